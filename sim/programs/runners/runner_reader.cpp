#include "sim/programs/runners/runner_reader.h"

#include "core/integers.h"

namespace tally::sim::runners {

FailedTest& TestList::add(std::string_view name, VirtualTime at) {
  name = name.substr(0, kKeptBytesMax);
  if (const auto it = positions_.find(name); it != positions_.end()) return tests_[it->second];
  if (name.empty() || tests_.size() == count_max_) return dummy_ = {};
  positions_.emplace(name, next_position_);
  return tests_[next_position_++] = {.name = std::string(name), .at = at};
}

void TestList::insert(const FailedTest& test) {
  if (find(test.name) == nullptr) add(test.name) = test;
}

const FailedTest* TestList::find(std::string_view name) const {
  const auto it = positions_.find(name.substr(0, kKeptBytesMax));
  return it == positions_.end() ? nullptr : &tests_.at(it->second);
}

FailedTest TestList::take(std::string_view name) {
  const auto it = positions_.find(name.substr(0, kKeptBytesMax));
  if (it == positions_.end()) return {};
  FailedTest test = std::move(tests_.extract(it->second).mapped());
  positions_.erase(it);
  return test;
}

void TestList::rename(std::string_view source, std::string_view target) {
  const auto it = positions_.find(source.substr(0, kKeptBytesMax));
  if (it == positions_.end()) return;
  const uint64_t position = it->second;
  FailedTest test = take(source);
  test.name = target.substr(0, kKeptBytesMax);
  if (positions_.emplace(test.name, position).second) tests_[position] = std::move(test);
}

std::vector<FailedTest> TestList::all() const {
  std::vector<FailedTest> tests;
  for (const auto& [position, test] : tests_) tests.push_back(test);
  return tests;
}

void extend(Reason& reason, std::string_view line) {
  constexpr size_t kLineCountMax = 8;
  line = trimmed(line).substr(0, kKeptBytesMax);
  if (!line.empty() && reason.size() < kLineCountMax) reason.emplace_back(line);
}

bool consume(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

std::optional<uint32_t> consume_number(std::string_view& text) {
  return take_integer<uint32_t>(text);
}

uint64_t count_of(std::string_view text, std::string_view word) {
  for (size_t at = text.find(word); at != text.npos; at = text.find(word, at + 1)) {
    if (at < 2 || text[at - 1] != ' ') continue;
    std::string_view digits = text.substr(0, at - 1);
    digits.remove_prefix(digits.find_last_not_of("0123456789") + 1);
    if (!digits.empty()) return number_at(digits);
  }
  return 0;
}

}  // namespace tally::sim::runners
