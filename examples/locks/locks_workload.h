// What the simulated clients ask of the lock service, and the model that knows the right answers.
#pragma once

#include <tally/sim/workload/simple_workload.h>

#include <array>
#include <span>
#include <vector>

#include "locks.h"

// Returns a random command. There are only two locks and three owners, so that the clients often
// want the same lock.
inline std::string draw_command(uint64_t random) {
  const std::string lock = random % 2 == 0 ? "door" : "gate";
  const std::string owner = std::array{"ann", "bob", "eve"}[random / 2 % 3];
  if (random / 6 % 4 == 0) return "free " + lock + " " + owner;
  return "take " + lock + " " + owner + " " + std::to_string(1 + random / 24 % 5000);
}

inline std::string draw_query(uint64_t random) { return random % 2 == 0 ? "door" : "gate"; }

// A client that has just taken a lock often gives it back.
inline std::string follow_up(uint64_t random, std::span<const tally::sim::Reply> replies) {
  const tally::sim::Reply& last = replies.back();
  if (random % 2 == 0 || !last.is_accepted || !last.request.starts_with("take ")) return "";
  return "free " + last.request.substr(5, last.request.rfind(' ') - 5);
}

// A second, independent implementation of Locks. The simulator checks that the clients got the same
// replies as this model gives. The model simply keeps a list of all events, which is slow, but
// leaves little room for bugs.
class LockModel : public tally::sim::Model {
 public:
  bool apply(tally::LogTime now, std::string_view command, std::string& reply) override {
    std::istringstream words{std::string(command)};
    std::string verb, lock, owner;
    uint64_t ms = 0;
    words >> verb >> lock >> owner >> ms;
    const Event last = last_event(lock);
    const bool refused = last.owner != "nobody" && last.owner != owner;
    if (!refused && verb == "free") events_.push_back({lock, "nobody", 0});
    if (!refused && verb == "take") events_.push_back({lock, owner, now.value() + ms * 1'000'000});
    reply += last_event(lock).owner;
    return !refused;
  }
  bool read(std::string_view lock, std::string& reply) const override {
    reply += last_event(lock).owner;
    return true;
  }
  void pass_time(tally::LogTime /*from*/, tally::LogTime to) override { now_ns_ = to.value(); }

 private:
  struct Event {
    std::string lock;
    std::string owner;
    uint64_t end_ns;
  };
  Event last_event(std::string_view lock) const {
    for (auto event = events_.rbegin(); event != events_.rend(); ++event) {
      if (event->lock != lock) continue;
      if (event->end_ns > now_ns_) return *event;
      break;
    }
    return {std::string(lock), "nobody", 0};
  }

  std::vector<Event> events_;
  uint64_t now_ns_ = 0;
};

inline tally::sim::SimpleWorkload locks_workload() {
  const auto make_model = [] { return std::make_unique<LockModel>(); };
  return {.command = draw_command,
          .query = draw_query,
          .make_model = make_model,
          .follow_up = follow_up};
}
