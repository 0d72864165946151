// Dialer: opens one TCP connection to HOST:PORT.
//
// A name can have several addresses, and one of them may drop all packets, as filtered IPv6 does.
// So the dialer tries the next address after a short time, without giving up the earlier ones. The
// first connection wins. While an address is silent, those that have refused are asked again,
// because their process may be starting.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/system/platform.h"

namespace tally {

// A connection between Tally's programs fails if sent data stays unacknowledged for this long.
// Reconnecting is faster than waiting for TCP, whose retries can be minutes apart.
inline constexpr Duration kUnacknowledgedTimeout = std::chrono::seconds(2);

class Dialer {
 public:
  struct Result {
    std::unique_ptr<Socket> socket = {};  // null after a failure
    std::string error = {};
    bool was_refused = false;      // no process listens at the address
    bool is_host_unknown = false;  // the name could not be looked up
    bool lacks_resources = false;
  };
  // May destroy the dialer. The socket of the result must be given a new watcher, or be destroyed.
  using OnDone = std::function<void(Result result)>;

  // Destroying the dialer ends all attempts.
  Dialer(Platform& platform, OnDone on_done) : platform_(platform), on_done_(std::move(on_done)) {}

  // Returns the result if it fails at once. Otherwise, `on_done` gets it later. Call it only once.
  std::optional<Result> start(const std::string& address);
  bool is_looking_up() const { return lookup_ != nullptr; }
  // When the look-up, or the attempt at the latest address, began.
  Time begun_at() const { return begun_at_; }

 private:
  struct Attempt final : Watcher {
    Attempt(Dialer& its_dialer, const SocketAddress& to, bool repeats)
        : dialer(its_dialer), address(to), is_repetition(repeats) {}
    void on_ready(Events /*events*/) override { dialer.on_attempt_ended(*this); }

    Dialer& dialer;
    const SocketAddress address;
    const bool is_repetition;
    std::unique_ptr<Socket> socket;
  };

  void on_resolved(Resolved resolved);
  bool begin_attempt(const SocketAddress& address, bool is_repetition);
  bool try_next_address();
  void continue_or_fail();
  void on_attempt_ended(Attempt& attempt);
  void record(const SocketAddress& address, SocketStatus status);
  void finish(Result result);

  Platform& platform_;
  OnDone on_done_;
  std::string address_;
  Time begun_at_;
  std::unique_ptr<Pending> lookup_;
  std::vector<SocketAddress> untried_;  // the next one is the last
  std::vector<SocketAddress> refusing_;
  std::list<Attempt> attempts_;
  std::unique_ptr<Pending> next_attempt_;
  SocketStatus failure_ = SocketStatus::kFailed;
};

}  // namespace tally
