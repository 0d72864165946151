#include "sim/programs/clients/padding.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/param_drawer.h"
#include "sim/workload/model_workload.h"

namespace tally::sim {
namespace {

constexpr size_t kHeadBytes = 12;  // enough to tell all values apart
// Each read of a set or a log returns all its values, so a run has only so many of the largest
// size.
constexpr size_t kLargestCountMax = 32;

bool is_padding(char letter) { return letter >= 'A' && letter <= 'Z'; }

}  // namespace

const std::string& Padding::padded(const std::string& value, size_t bytes_max) {
  const auto [known, is_new] = padded_.try_emplace(value, value);
  if (!is_new || total_bytes_ >= kLargestCountMax * bytes_max) return known->second;
  const ParamDrawer drawer(ParamDrawer(0).bits(value));
  const int64_t most =
      static_cast<int64_t>(bytes_max) >> drawer.one_of("scale", {0, 0, 0, 0, 1, 2, 4, 6});
  const auto size = static_cast<size_t>(drawer.between("size", most / 2, most));
  if (drawer.chance("short", 40) || size < value.size() + kHeadBytes) return known->second;
  // Random letters, because many servers compress.
  std::string letters(size - value.size(), 'A');
  uint64_t random = drawer.bits("letters");
  for (char& letter : letters) {
    random = draw(random, 1);
    letter = static_cast<char>('A' + scale(random, 26));
  }
  values_by_head_[letters.substr(0, kHeadBytes)] = value;
  total_bytes_ += size;
  return known->second = letters + value;
}

ClientCall Padding::with(ClientCall call, size_t bytes_max) {
  if (bytes_max == 0) return call;
  const std::vector<std::string> values = call.arguments;
  for (std::string& argument : call.arguments) argument = padded(argument, bytes_max);
  if (call.arguments != values) call.request = encode_call(call);
  return call;
}

void Padding::learn(const ClientCall& call, size_t bytes_max) {
  Padding sender;
  sender.with(call, bytes_max);
  padded_.merge(sender.padded_);
  values_by_head_.merge(sender.values_by_head_);
}

std::string Padding::without(std::string answer) {
  if (!is_used()) return answer;
  std::string plain;
  for (std::string_view rest = answer; !rest.empty();) {
    const auto known = is_padding(rest.front())
                           ? values_by_head_.find(std::string(rest.substr(0, kHeadBytes)))
                           : values_by_head_.end();
    size_t length = 1;
    if (known == values_by_head_.end()) {
      plain += rest.front();
    } else if (rest.starts_with(padded_.at(known->second))) {
      plain += known->second;
      length = padded_.at(known->second).size();
    } else {
      length = static_cast<size_t>(std::ranges::find_if_not(rest, is_padding) - rest.begin());
      const auto intact = std::ranges::mismatch(rest, padded_.at(known->second)).in1 - rest.begin();
      plain += fmt::format("<damaged-after-{}-bytes>", intact);
      has_seen_damage_ = true;
    }
    rest.remove_prefix(length);
  }
  return plain;
}

}  // namespace tally::sim
