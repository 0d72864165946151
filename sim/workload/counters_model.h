// CountersModel is a second, plain version of Counters (core/counter/counters.h), against which the
// simulator checks lifetimes. It has no index, no delayed removal, no hash and no snapshots.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/counter/change.h"
#include "core/types.h"

namespace tally::sim {

class CountersModel {
 public:
  // Forgets the counters whose lifetime has ended by `time`.
  void set_time(LogTime time);
  // Like the functions of StateMachine. `query` must be a value_query() or a lifetimes_query() for
  // a single page.
  bool apply(std::string_view command, std::string& reply);
  std::string read(std::string_view query) const;

 private:
  struct Counter {
    int64_t value = 0;
    std::optional<uint64_t> end_ms;
  };

  CounterAnswer increment(const Increment& increment);
  ChangeAnswer change(const Change& change);
  bool change_lifetime(const Change& change, Counter& counter) const;
  std::optional<uint64_t> left_ms(const Counter& counter) const;
  Counter get(std::string_view name) const;
  void put(std::string_view name, const Counter& counter);

  std::map<std::string, Counter, std::less<>> counters_;
  uint64_t next_full_ms_ = 0;
};

}  // namespace tally::sim
