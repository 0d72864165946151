// What one Redis command does to two counters that only one client uses, and what it replies. This
// is written from the manual, and shares no code with the server.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/workload/calls/resp_reply.h"

namespace tally::sim {

struct RedisRequest {
  std::vector<std::string> words;
  // When the client sent it, by a clock that no node's clock outruns, and by the server's.
  int64_t sent_at_ms = 0;
  int64_t date_ms = 0;
  // For a SCAN whose pattern fits both counters and no other, and whose cursor is 0 or the last.
  bool is_own_scan = false;
};

struct ModelLifetime {
  int64_t ms = 0;
  int64_t sent_at_ms = 0;

  // It may still have anything from this to `ms` left. Both ends are rounded.
  int64_t left_ms_min(int64_t now_ms) const { return ms - (now_ms - sent_at_ms) - 2; }
  auto operator<=>(const ModelLifetime&) const = default;
};

// For how long a write lets its counter exist at 0, without a lifetime.
enum class Zero : uint8_t {
  kDropped,  // below feature level 3
  kHeld,     // at level 3: until the command or its transaction ends
  kKept,     // until it is deleted
};

struct ModelCounters {
  struct Key {
    std::string increment;  // empty: a question came first
    std::string reply;

    auto operator<=>(const Key&) const = default;
  };
  struct Counter {
    int64_t value = 0;
    std::optional<ModelLifetime> lifetime = {};
    Zero zero = Zero::kDropped;

    bool exists() const { return value != 0 || lifetime || zero != Zero::kDropped; }
    auto operator<=>(const Counter&) const = default;
  };

  std::array<Counter, 2> counters = {};
  // By the name of the counter and the key. They are assumed not to expire.
  std::map<std::pair<std::string, std::string>, Key> keys = {};
  // For each counter: it has existed since the scan began, and the scan has not returned it.
  std::array<bool, 2> is_owed = {};
  Zero zero = Zero::kDropped;  // of the current command

  auto operator<=>(const ModelCounters&) const = default;
};

struct ModelResult {
  ModelCounters after;
  std::string reply;  // as RespReply::notation() writes it
};

// Returns what the command may do. Where the manual allows a range of replies, the one nearest to
// `reply` stands for it. The valid names are `prefix` and '0' or '1'.
// REQUIRES: the command has a rule about counters, and as many words as that accepts.
std::vector<ModelResult> possible_results(const ModelCounters& before, std::string_view prefix,
                                          const RedisRequest& request, const RespReply& reply,
                                          int64_t now_ms);

// Reads a 64-bit integer as Redis does, which accepts only the shortest form.
std::optional<int64_t> strict_integer(std::string_view word);

}  // namespace tally::sim
