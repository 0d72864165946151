#include "sim/server/platform/sim_platform.h"

#include "core/check.h"
#include "core/draw.h"
#include "core/integers.h"
#include "sim/plan/streams.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/sim_tls.h"

namespace tally::sim {

namespace {

enum Aspect : uint64_t { kRandomWord, kLookupTime, kLookupFails };

constexpr Duration kLookupTimeMax = ms(20);

SocketStatus to_socket_status(TcpStatus status) {
  switch (status) {
    case TcpStatus::kOk: return SocketStatus::kOk;
    case TcpStatus::kWouldBlock: return SocketStatus::kWouldBlock;
    case TcpStatus::kEnded: return SocketStatus::kEnded;
    case TcpStatus::kRefused: return SocketStatus::kRefused;
    case TcpStatus::kReset: return SocketStatus::kReset;
    case TcpStatus::kBrokenPipe: return SocketStatus::kBrokenPipe;
    case TcpStatus::kTimedOut: return SocketStatus::kTimedOut;
    case TcpStatus::kNoDescriptors: return SocketStatus::kNoResources;
    case TcpStatus::kAddressInUse: return SocketStatus::kAddressInUse;
  }
  return SocketStatus::kFailed;
}

// Returns the events that correspond to the bits of `from`, where `pairs` says which do.
uint32_t translate(uint32_t from, std::initializer_list<std::pair<uint32_t, uint32_t>> pairs) {
  uint32_t to = 0;
  for (const auto& [given, meant] : pairs) to |= (from & given) != 0 ? meant : 0;
  return to;
}

}  // namespace

// An open socket of the process.
class SimPlatform::Descriptor {
 public:
  Descriptor(SimPlatform& owner, TcpSocket opened)
      : platform(owner), tcp(owner.config_.tcp), socket(opened) {
    platform.watchers_[socket] = nullptr;
  }
  Descriptor(const Descriptor&) = delete;
  ~Descriptor() {
    platform.watchers_.erase(socket);
    tcp.close(socket);
  }

  void watch(Events events, Watcher& watcher) {
    platform.watchers_[socket] = &watcher;
    const bool is_of_client = (events & kOfClient) != 0;
    (is_of_client ? platform.poller_ : platform.clients_poller_).unwatch(socket);
    (is_of_client ? platform.clients_poller_ : platform.poller_)
        .watch(socket, translate(events, {{kReadable, kTcpReadable},
                                          {kWritable, kTcpWritable},
                                          {kReadAgain, kTcpPeerEnded},
                                          {kEdgeTriggered, kTcpEdge}}));
  }

  SimPlatform& platform;
  SimTcp& tcp;
  const TcpSocket socket;
};

class SimPlatform::SimSocket final : public Socket {
 public:
  SimSocket(SimPlatform& platform, TcpSocket socket)
      : own_(platform, socket),
        remote_(to_socket_address(own_.tcp.remote_address(socket), platform.config_.is_ipv6)) {}
  ~SimSocket() override {
    if (own_.platform.config_.on_close) own_.platform.config_.on_close(remote_, head_);
  }

  void watch(Events events, Watcher& watcher) override { own_.watch(events, watcher); }
  Arrived receive(size_t bytes_max) override {
    CHECK(bytes_max > 0 && bytes_max <= kReceiveBytesMax);
    std::string& buffer = own_.platform.received_;
    buffer.clear();
    const TcpStatus status = own_.tcp.receive(own_.socket, bytes_max, buffer).status;
    if (head_.size() < 2) head_.append(buffer, 0, 2 - head_.size());
    return {to_socket_status(status), buffer};
  }
  Sent send(std::string_view bytes) override {
    CHECK(!bytes.empty());
    const SimTcp::Moved moved = own_.tcp.send(own_.socket, bytes);
    return {to_socket_status(moved.status), moved.bytes};
  }
  void end_sending() override { own_.tcp.shutdown(own_.socket); }
  void end_receiving() override { own_.tcp.shutdown_receiving(own_.socket); }
  SocketStatus connect_status() override { return to_socket_status(own_.tcp.error(own_.socket)); }
  void set_unacknowledged_timeout(Duration time) override {
    own_.tcp.set_timeout(own_.socket, time);
  }
  const SocketAddress& remote_address() const override { return remote_; }

 private:
  Descriptor own_;
  const SocketAddress remote_;
  std::string head_;
};

class SimPlatform::SimListener final : public ListeningSocket {
 public:
  SimListener(SimPlatform& platform, TcpSocket socket) : own_(platform, socket) {}

  void watch(Events events, Watcher& watcher) override { own_.watch(events, watcher); }
  Opened<Socket> accept() override {
    const SimTcp::Opened opened = own_.tcp.accept(own_.socket);
    if (opened.status != TcpStatus::kOk) return {nullptr, to_socket_status(opened.status)};
    return {std::make_unique<SimSocket>(own_.platform, opened.socket)};
  }
  SocketAddress local_address() const override {
    return to_socket_address(own_.tcp.local_address(own_.socket), own_.platform.config_.is_ipv6);
  }

 private:
  Descriptor own_;
};

class SimPlatform::Timer final : public Pending {
 public:
  Timer(SimPlatform& platform, TimerKey key) : platform_(platform), key_(std::move(key)) {}
  ~Timer() override { platform_.timers_.erase(key_); }

 private:
  SimPlatform& platform_;
  const TimerKey key_;
};

SimPlatform::SimPlatform(Config config)
    : config_(std::move(config)),
      poller_(config_.tcp),
      clients_poller_(config_.tcp),
      directories_(config_.disk, config_.main_directory) {}

uint64_t SimPlatform::random_word() { return draw(config_.seed, kRandomWord, ++random_count_); }

Time SimPlatform::deadline(Poll which) {
  if (has_pending_events(which)) return Time::min();
  return timers_.empty() ? kNever : timers_.begin()->first.first;
}

bool SimPlatform::has_pending_events(Poll which) {
  return directories_.has_results() || poller_.has_ready() ||
         (which == Poll::kAll && clients_poller_.has_ready()) ||
         (!timers_.empty() && timers_.begin()->first.first <= now());
}

bool SimPlatform::poll(Time until, Poll which) {
  if (config_.wait && until > now() && !has_pending_events(which)) config_.wait(until);
  // Timers that the callbacks below set must wait for the next poll.
  const uint64_t known_timers = timer_count_;
  bool has_called = directories_.report_results();
  ready_.clear();
  poller_.poll(ready_);
  if (which == Poll::kAll) clients_poller_.poll(ready_);
  for (const TcpPoller::Ready& ready : ready_) {
    const auto watcher = watchers_.find(ready.socket);
    if (watcher == watchers_.end()) continue;
    has_called = true;
    watcher->second->on_ready(translate(ready.events, {{kTcpReadable, kReadable},
                                                       {kTcpWritable, kWritable},
                                                       {kTcpPeerEnded, kReadAgain},
                                                       {kTcpBroken, kBroken}}));
  }
  while (!timers_.empty()) {
    const auto [time, number] = timers_.begin()->first;
    if (time > now() || number > known_timers) break;
    has_called = true;
    timers_.extract(timers_.begin()).mapped()();
  }
  return has_called;
}

std::unique_ptr<Pending> SimPlatform::call_at(Time time, std::function<void()> callback) {
  const TimerKey key{std::max(time, now()), ++timer_count_};
  timers_[key] = std::move(callback);
  return std::make_unique<Timer>(*this, key);
}

std::unique_ptr<Pending> SimPlatform::resolve(const HostAndPort& name,
                                              std::function<void(Resolved)> callback) {
  const uint64_t count = ++lookup_count_;
  uint32_t id = 0;
  const bool is_known = name.host.starts_with('n') && read_integer(name.host.substr(1), id);
  Resolved resolved;
  if (!is_known) {
    resolved.error = "Name or service not known";
  } else if (percent_chance(draw(config_.seed, kLookupFails, count),
                            config_.failed_lookup_percent)) {
    resolved.error = "Temporary failure in name resolution";
  } else {
    if (config_.has_dead_addresses) {
      resolved.addresses.push_back(to_socket_address({kDeadIp, name.port}, config_.is_ipv6));
    }
    resolved.addresses.push_back(to_socket_address({id - 1, name.port}, config_.is_ipv6));
  }
  const auto time_max = static_cast<uint64_t>(kLookupTimeMax.count());
  const Duration time(scale(draw(config_.seed, kLookupTime, count), time_max));
  return call_at(now() + time,
                 [done = std::move(callback), result = std::move(resolved)] { done(result); });
}

Opened<ListeningSocket> SimPlatform::listen(const SocketAddress& address) {
  const SimTcp::Opened opened = config_.tcp.listen(config_.machine, address.port);
  if (opened.status != TcpStatus::kOk) return {nullptr, to_socket_status(opened.status)};
  return {std::make_unique<SimListener>(*this, opened.socket)};
}

Opened<Socket> SimPlatform::connect(const SocketAddress& address) {
  const SimTcp::Opened opened = config_.tcp.connect(config_.machine, to_tcp_address(address));
  if (opened.status != TcpStatus::kOk) return {nullptr, to_socket_status(opened.status)};
  return {std::make_unique<SimSocket>(*this, opened.socket)};
}

std::unique_ptr<TlsCredentials> SimPlatform::make_credentials(const std::string& directory,
                                                              const std::string& cluster,
                                                              NodeId self) {
  return std::make_unique<SimCredentials>(*this, directory, cluster, self);
}

FileContent SimPlatform::read_file(const std::string& path) {
  if (config_.files == nullptr || !config_.files->contains(path)) {
    return directories_.read_file(path);
  }
  return {.bytes = config_.files->at(path)};
}

bool SimPlatform::write_log(std::string_view lines) {
  if (config_.on_log) config_.on_log(lines);
  return true;
}

}  // namespace tally::sim
