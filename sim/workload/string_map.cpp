#include "sim/workload/string_map.h"

#include <fmt/format.h>

#include <sstream>
#include <utility>
#include <vector>

#include "core/draw.h"

namespace tally::sim {
namespace {

constexpr std::string_view kNoValue = "-";

std::vector<std::string> split_words(std::string_view text) {
  std::istringstream stream{std::string(text)};
  std::vector<std::string> words;
  for (std::string word; stream >> word;) words.push_back(word);
  return words;
}

// A second implementation of StringMap, against which the simulator checks the nodes' answers. It
// deliberately works in a different way.
class StringMapModel final : public Model {
 public:
  bool apply(LogTime /*time*/, std::string_view command, std::string& reply) override {
    std::istringstream words{std::string(command)};
    std::string verb, key, first, second;
    words >> verb >> key >> first >> second;
    const std::string before = value_of(key);
    reply += before;
    if (verb == "swap" && before != first) return false;
    written_.emplace_back(key, verb == "swap" ? second : first);
    return true;
  }
  bool read(std::string_view key, std::string& reply) const override {
    reply += value_of(key);
    return true;
  }

 private:
  std::string value_of(std::string_view key) const {
    for (auto write = written_.rbegin(); write != written_.rend(); ++write) {
      if (write->first == key) return write->second;
    }
    return "-";
  }

  // All writes as (key, value), oldest first. The newest write to a key gives its value.
  std::vector<std::pair<std::string, std::string>> written_;
};

}  // namespace

std::string StringMap::command_error(std::string_view command) const {
  const std::vector<std::string> words = split_words(command);
  const std::string verb = words.empty() ? "" : words[0];
  const bool valid = (verb == "put" && words.size() == 3) || (verb == "swap" && words.size() == 4);
  return valid ? "" : "a command is 'put KEY VALUE' or 'swap KEY OLD NEW'";
}

bool StringMap::apply(LogTime /*time*/, std::string_view command, std::string& reply) {
  const std::vector<std::string> words = split_words(command);
  std::string before;
  read(words[1], before);
  reply += before;
  if (words[0] == "swap" && before != words[2]) return false;
  values_[words[1]] = words.back();
  if (words.back() == kNoValue) values_.erase(words[1]);
  return true;
}

bool StringMap::read(std::string_view query, std::string& reply) const {
  const auto found = values_.find(query);
  reply += found == values_.end() ? kNoValue : std::string_view(found->second);
  return true;
}

std::string StringMap::save() const {
  std::string saved;
  for (const auto& [key, value] : values_) saved += key + ' ' + value + '\n';
  return saved;
}

std::string StringMap::load(std::string_view saved) {
  const std::vector<std::string> words = split_words(saved);
  if (words.size() % 2 != 0) return "a key has no value";
  for (size_t i = 0; i < words.size(); i += 2) values_[words[i]] = words[i + 1];
  return {};
}

SimpleWorkload string_map_workload() {
  const auto command = [](uint64_t random) {
    const auto pick = [&](uint64_t aspect, uint64_t count) {
      return scale(draw(random, aspect), count);
    };
    const std::string key = fmt::format("k{}", pick(1, 4));
    const auto value = [&](uint64_t aspect) {
      const uint64_t number = pick(aspect, 5);
      return number == 0 ? std::string(kNoValue) : fmt::format("v{}", number);
    };
    if (pick(2, 3) == 0) return fmt::format("swap {} {} {}", key, value(3), value(4));
    return fmt::format("put {} {}", key, value(3));
  };
  const auto query = [](uint64_t random) { return fmt::format("k{}", scale(random, 4)); };
  return {.command = command, .query = query, .make_model = [] {
            return std::make_unique<StringMapModel>();
          }};
}

}  // namespace tally::sim
