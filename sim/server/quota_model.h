// QuotaModel says what the commands of docs/expiry.md may answer, for two counters that only one
// client uses. It is written from that page, and shares no code with the server.
//
// A client cannot know how much log time has passed: anything from none to as much as the fastest
// clock shows. So the model keeps every state that explains the replies so far.
#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/workload/resp_reply.h"

namespace tally::sim {

// All times are milliseconds of a clock that no node's clock outruns.
struct QuotaLifetime {
  int64_t ms = 0;
  int64_t sent_at_ms = 0;  // when the client sent the command

  // It may still have anything from this to `ms` left. Both ends are rounded.
  int64_t left_ms_min(int64_t now_ms) const { return ms - (now_ms - sent_at_ms) - 2; }
  auto operator<=>(const QuotaLifetime&) const = default;
};

struct QuotaCommand {
  // The names end in the number of their counter, 0 or 1.
  std::vector<std::string> words;
  // What the time or date among the words amounts to.
  std::optional<QuotaLifetime> lifetime = {};
};

class QuotaModel {
 public:
  QuotaModel();

  struct Counter {
    int64_t value = 0;
    std::optional<QuotaLifetime> lifetime = {};
    bool is_held = false;  // the current transaction has written it

    bool exists() const { return value != 0 || lifetime || is_held; }
    auto operator<=>(const Counter&) const = default;
  };
  struct State {
    std::array<Counter, 2> counters = {};
    // For each counter: it has existed since the scan began, and the scan has not returned it.
    std::array<bool, 2> is_owed = {};
    bool holds = false;  // in a transaction of feature level 3

    auto operator<=>(const State&) const = default;
  };

  // The arguments say whether the group may be at feature level 3, and whether it may be below.
  void begin_transaction(bool may_hold, bool may_drop);
  void end_transaction();

  // Returns an empty string if some state explains `reply`, and otherwise the replies that one
  // would explain.
  std::string apply(const QuotaCommand& command, const RespReply& reply, int64_t now_ms);

 private:
  std::set<State> states_;
};

}  // namespace tally::sim
