// RedisGenerator draws commands from the rules of sim/server/models/redis_rules.h: with all
// their options, with values at the edges of each type, and sometimes with a word too many, too few
// or misplaced. It does not know which of them are valid. That is for RedisModel.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/server/models/redis_rules.h"
#include "sim/server/platform/picker.h"

namespace tally::sim {

class RedisGenerator : public Picker {
 public:
  using Words = std::vector<std::string>;

  // Lifetimes are of the order of `pause_ms`, the time between two commands.
  RedisGenerator(uint64_t seed, int64_t pause_ms, std::string cluster)
      : Picker(seed, Stream::kQuotas), pause_ms_(pause_ms), cluster_(std::move(cluster)) {}

  // From now on, the two valid names are the new prefix() and '0' or '1'. They may be as long as a
  // name can be.
  void take_new_names();
  const std::string& prefix() const { return prefix_; }

  // `date_ms` is the time of day at the server.
  Words draw_any(int64_t date_ms);
  Words draw_for_counters(int64_t date_ms);
  Words draw(const RedisRule& rule, int64_t date_ms);

 private:
  std::string draw_word(std::string_view type, int64_t date_ms);
  std::string draw_name();
  std::string draw_value();
  std::string draw_time(int64_t unit_ms, int64_t from_ms);
  void spoil(Words& words);

  const int64_t pause_ms_;
  const std::string cluster_;
  uint64_t prefix_count_ = 0;
  std::string prefix_;
};

}  // namespace tally::sim
