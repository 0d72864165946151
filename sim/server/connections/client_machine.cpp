#include "sim/server/connections/client_machine.h"

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/raft/message_narrator.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/sim_tls.h"

namespace tally::sim {

ClientMachine::ClientMachine(const HostEnv& env, uint32_t client, RaftOracles& oracles,
                             PortOracle& ports)
    : env_(env), client_(client), oracles_(oracles), ports_(ports), poller_(*env.tcp) {}

SimPlatform::Config ClientMachine::platform_config(uint64_t process) const {
  return {.tcp = *env_.tcp,
          .machine = number(),
          .seed = draw(env_.seed, static_cast<uint64_t>(Stream::kProcess), number(), process),
          .clock = [this] { return Time(now().time_since_epoch()); },
          .has_dead_addresses = env_.params.server().names() == 2,
          .is_ipv6 = env_.params.server().ipv6()};
}

void ClientMachine::wake_at(VirtualTime at) {
  at = std::max(at, now());
  if (at >= wake_at_) return;
  wake_at_ = at;
  env_.queue.push(at, EventKind::kClientWake, client_);
}

void ClientMachine::wake_at(Time at) {
  if (at != kNever) wake_at(VirtualTime(at.time_since_epoch()));
}

void ClientMachine::on_wake() {
  if (now() >= wake_at_) wake_at_ = VirtualTime::max();
  ready_.clear();
  poller_.poll(ready_);
}

void ClientMachine::trace(std::string text, TraceLine::Kind kind) const {
  if (!is_traced()) return;
  narrator_of(env_.network)
      ->narrator()
      .write_line({now(), Who::client(client_), std::move(text), kind});
}

ByteConnection::ByteConnection(ClientMachine& machine, uint32_t host, uint16_t port,
                               Permission permission)
    : tcp_(*machine.env().tcp),
      ports_(machine.ports()),
      host_(host),
      socket_(tcp_.connect(machine.number(), {host, port}).socket),
      opened_at_(machine.now()) {
  machine.poller_.watch(socket_, kTcpReadable | kTcpWritable | kTcpEdge);
  awaits_greeting_ = needs_tls(machine.env().params) && permission != Permission::kNone &&
                     (port == kRedisPort || port == kHttpPort);
  if (awaits_greeting_) greeting_ = tls_greeting(certificate_of(permission));
}

PortRequest ByteConnection::request(VirtualTime sent_at, std::string_view text) const {
  return {host_, sent_at, text, opened_at_};
}

ByteConnection::~ByteConnection() {
  ports_.on_abandoned(host_, waiting_count_);
  tcp_.close(socket_);
}

void ByteConnection::set_waiting_count(size_t count) {
  ports_.on_waiting(host_, std::exchange(waiting_count_, count), count);
}

void ByteConnection::send() {
  if (out.empty()) return;
  if (out.find("SUBSCRIBE") != std::string::npos) ports_.on_subscribed();
  out.insert(0, std::exchange(greeting_, {}));
  const size_t count = tcp_.send(socket_, out).bytes;
  has_sent_ |= count > 0;
  out.erase(0, count);
}

bool ByteConnection::receive() {
  // A server that is full refuses without a handshake.
  if (awaits_greeting_ && tcp_.peek(socket_).starts_with(kTlsHandshakeByte)) {
    const bool is_whole = tcp_.peek(socket_).size() >= kTlsGreetingBytes;
    if (!is_whole) return (tcp_.readiness(socket_) & kTcpPeerEnded) == 0;
    std::string greeting;
    tcp_.receive(socket_, kTlsGreetingBytes, greeting);
    awaits_greeting_ = false;
  }
  for (;;) {
    const TcpStatus status = tcp_.receive(socket_, SIZE_MAX, in).status;
    if (status != TcpStatus::kOk) return status == TcpStatus::kWouldBlock;
  }
}

std::string_view ByteConnection::end_text() const {
  switch (tcp_.error(socket_)) {
    case TcpStatus::kOk: return "is closed by the server";
    case TcpStatus::kRefused: return "is refused";
    case TcpStatus::kTimedOut: return "times out";
    default: return "is reset";
  }
}

}  // namespace tally::sim
