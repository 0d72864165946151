// Locks is a lock service. A client takes a lock for some time, which is called a lease. If the
// client dies, its lease ends, and another client can take the lock.
//
// Commands and queries are texts:
//
//     take LOCK OWNER MS   OWNER gets the lock for so many milliseconds. If OWNER already has the
//                          lock, the lease begins again. Refused if somebody else has the lock.
//     free LOCK OWNER      OWNER gives the lock back. Refused if somebody else has the lock.
//     LOCK                 a query: who has the lock?
//
// The reply to all of them is the name of an owner, or "nobody".
#pragma once

#include <tally/core/small_state_machine.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <string_view>

class Locks : public tally::SmallStateMachine {
 public:
  std::string name() const override { return "locks"; }

  std::string command_error(std::string_view command) const override {
    return Command(command).is_valid ? "" : "write 'take LOCK OWNER MS' or 'free LOCK OWNER'";
  }

  // Use `now`, the timestamp of the log entry, to decide whether a lock has expired. The computer's
  // clock must not be used, because all nodes must come to the same result.
  bool apply(tally::LogTime now, std::string_view text, std::string& reply) override {
    const Command command(text);
    const auto lease = leases_.find(command.lock);
    const bool is_taken = lease != leases_.end() && lease->second.end_ns > now.value();
    const bool refused = is_taken && lease->second.owner != command.owner;
    if (!refused && command.verb == "take") {
      leases_[command.lock] = {command.owner, now.value() + command.ms * 1'000'000};
    } else if (!refused) {
      leases_.erase(command.lock);
    }
    read(command.lock, reply);
    return !refused;
  }

  bool read(std::string_view lock, std::string& reply) const override {
    const auto lease = leases_.find(std::string(lock));
    reply += lease == leases_.end() ? "nobody" : lease->second.owner;
    return true;
  }

  void pass_time(tally::LogTime /*from*/, tally::LogTime to) override {
    std::erase_if(leases_, [&](const auto& each) { return each.second.end_ns <= to.value(); });
  }

  tally::LogTime next_expiry() const override {
    tally::LogTime first = tally::kEndOfLogTime;
    for (const auto& [lock, lease] : leases_) first = std::min(first, tally::LogTime(lease.end_ns));
    return first;
  }

  std::string invariant_error() const override {
    for (const auto& [lock, lease] : leases_) {
      if (lease.owner.empty()) return lock + " is taken, but has no owner";
    }
    return "";
  }

  // From time to time, a node saves its state in a snapshot. It loads the snapshot after a restart.
  std::string save() const override {
    std::ostringstream saved;
    for (const auto& [lock, lease] : leases_) {
      saved << lock << ' ' << lease.owner << ' ' << lease.end_ns << '\n';
    }
    return saved.str();
  }

  std::string load(std::string_view saved) override {
    std::istringstream words{std::string(saved)};
    std::string lock;
    Lease lease;
    while (words >> lock >> lease.owner >> lease.end_ns) leases_[lock] = lease;
    return "";
  }

  std::unique_ptr<tally::StateMachine> make_new() const override {
    return std::make_unique<Locks>();
  }

 private:
  struct Command {
    explicit Command(std::string_view text) {
      std::istringstream words{std::string(text)};
      std::string rest;
      words >> verb >> lock >> owner;
      is_valid = (verb == "take" && words >> ms && ms <= 86'400'000) || (verb == "free" && words);
      is_valid = is_valid && !(words >> rest);
    }
    std::string verb;
    std::string lock;
    std::string owner;
    uint64_t ms = 0;
    bool is_valid = false;
  };

  struct Lease {
    std::string owner;
    uint64_t end_ns = 0;
  };

  std::map<std::string, Lease> leases_;
};
