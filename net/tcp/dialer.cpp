#include "net/tcp/dialer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// How long an address may be silent before the next one is tried as well.
constexpr Duration kNextAttemptDelay = std::chrono::milliseconds(50);

// Lets IPv4 and IPv6 take turns, because a filter usually drops all addresses of one kind.
std::vector<SocketAddress> interleave(std::vector<SocketAddress> addresses) {
  for (auto each = addresses.begin() + 1; each < addresses.end(); ++each) {
    const auto other = std::find_if(each, addresses.end(), [&](const SocketAddress& address) {
      return address.is_v4() != (each - 1)->is_v4();
    });
    if (other != addresses.end()) std::rotate(each, other, other + 1);
  }
  return addresses;
}

}  // namespace

std::optional<Dialer::Result> Dialer::start(const std::string& address) {
  address_ = address;
  begun_at_ = platform_.now();
  const std::optional<HostAndPort> name = HostAndPort::parse(address);
  if (!name) {
    std::string host;
    std::string port;
    return Result{.error = parse_address(address, host, port)};
  }
  const std::optional<SocketAddress> number = name->numeric();
  if (!number) {
    lookup_ = platform_.resolve(*name, [this](Resolved found) { on_resolved(std::move(found)); });
    return std::nullopt;
  }
  untried_ = {*number};
  if (try_next_address()) return std::nullopt;
  return Result{.error = fmt::format("cannot connect to {}: {}", address, to_string(failure_)),
                .was_refused = failure_ == SocketStatus::kRefused,
                .lacks_resources = failure_ == SocketStatus::kNoResources};
}

void Dialer::on_resolved(Resolved resolved) {
  lookup_ = nullptr;
  if (resolved.addresses.empty()) {
    return finish({.error = fmt::format("cannot look up {}: {}", address_, resolved.error),
                   .is_host_unknown = true});
  }
  untried_ = interleave(std::move(resolved.addresses));
  std::reverse(untried_.begin(), untried_.end());
  continue_or_fail();
}

bool Dialer::begin_attempt(const SocketAddress& address, bool is_repetition) {
  Opened<Socket> opened = platform_.connect(address);
  if (opened.socket == nullptr) {
    record(address, opened.status);
    return false;
  }
  Attempt& attempt = attempts_.emplace_back(*this, address, is_repetition);
  attempt.socket = std::move(opened.socket);
  attempt.socket->set_unacknowledged_timeout(kUnacknowledgedTimeout);
  attempt.socket->watch(kWritable, attempt);
  return true;
}

// Returns false if no first attempt is under way afterwards.
bool Dialer::try_next_address() {
  next_attempt_ = nullptr;
  while (!untried_.empty()) {
    const bool has_begun = begin_attempt(untried_.back(), /*is_repetition=*/false);
    untried_.pop_back();
    if (!has_begun) continue;
    begun_at_ = platform_.now();
    if (!untried_.empty()) {
      next_attempt_ =
          platform_.call_at(begun_at_ + kNextAttemptDelay, [this] { continue_or_fail(); });
    }
    break;
  }
  if (std::ranges::all_of(attempts_, &Attempt::is_repetition)) return false;
  if (untried_.empty() && !refusing_.empty()) {
    next_attempt_ = platform_.call_at(platform_.now() + kNextAttemptDelay, [this] {
      for (const SocketAddress& address : std::exchange(refusing_, {}))
        begin_attempt(address, /*is_repetition=*/true);
      continue_or_fail();
    });
  }
  return true;
}

void Dialer::continue_or_fail() {
  if (try_next_address()) return;
  finish({.error = fmt::format("cannot connect: {}", to_string(failure_)),
          .was_refused = failure_ == SocketStatus::kRefused});
}

void Dialer::on_attempt_ended(Attempt& attempt) {
  const SocketStatus status = attempt.socket->connect_status();
  if (status == SocketStatus::kOk) return finish({.socket = std::move(attempt.socket)});
  record(attempt.address, status);
  attempts_.remove_if([&](const Attempt& each) { return &each == &attempt; });
  continue_or_fail();
}

// A refusal says more than other errors: the computer is there, but the process is not.
void Dialer::record(const SocketAddress& address, SocketStatus status) {
  if (status == SocketStatus::kRefused) refusing_.push_back(address);
  if (failure_ != SocketStatus::kRefused) failure_ = status;
}

void Dialer::finish(Result result) {
  next_attempt_ = nullptr;
  attempts_.clear();
  std::exchange(on_done_, nullptr)(std::move(result));
}

}  // namespace tally
