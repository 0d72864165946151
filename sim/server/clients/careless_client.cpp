#include "sim/server/clients/careless_client.h"

#include <fmt/format.h>

#include <array>
#include <string_view>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/workload/calls/resp_reply.h"

namespace tally::sim {

namespace {

enum Aspect : uint64_t { kHost, kPort, kText, kCount, kEnds, kFloods };

constexpr std::array kPorts = {kMainPort, kRedisPort, kRedisPort, kHttpPort, kMetricsPort};

// None of these changes a counter that a client uses. Each is wrong for most ports.
constexpr auto kTexts = std::to_array<std::string_view>({
    "",
    "PING\r\nECHO \"a b\\n\" \r\nQUIT\r\n",
    "*2\r\n$3\r\nGET\r\n$99999999\r\n",
    "*3\r\n$4\r\nPING",
    "MULTI\r\nINCR\r\nEXEC\r\nDISCARD\r\nWATCH a\r\nMULTI\r\nPING\r\nEXEC\r\nRESET\r\n",
    "HELLO 3\r\nDBSIZE\r\nCOMMAND\r\nCLIENT ID\r\nAUTH nobody\r\nINCRBY a x\r\nINFO all\r\n",
    "TALLY.INCRBY a 1\r\nTALLY.INCRBY a 1 SESSION 1-0 SEQ 1 FIRST 1\r\nTALLY.OUTCOME a\r\n",
    "GET /nowhere HTTP/1.1\r\nHost: a\r\n\r\nHEAD /healthz HTTP/1.1\r\nHost: a\r\n\r\n",
    "GET /v1/tables/counters/records?selector=value&limit=1 HTTP/1.0\r\n\r\n",
    "PUT /v1/tables/t/records/a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n[[[",
    "POST /v1/tables/t/records HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999\r\n\r\n",
    "TLNT and then no handshake at all, but only these words",
    "\x16\x03\x01 is how TLS begins, and this is long enough to be the header of a frame, too",
});

// The Redis port counts unread replies in blocks of this size, and fills one more.
constexpr size_t kReplyBlockBytes = size_t{64} << 10;
constexpr size_t kEchoBytes = 4000;

}  // namespace

CarelessClient::CarelessClient(ClientMachine& machine)
    : machine_(machine),
      period_(ms(machine.env().params.server().careless_ms())),
      next_at_(period_) {}

void CarelessClient::stop() {
  period_ = Duration(0);
  connections_.clear();
  flood_.reset();
}

void CarelessClient::on_wake() {
  if (period_ == Duration(0)) return;
  if (machine_.now() >= next_at_) {
    next_at_ = machine_.now() + period_;
    connections_.clear();
    act(draw(machine_.env().seed, static_cast<uint64_t>(Stream::kCareless), ++act_count_));
  }
  machine_.wake_at(next_at_);
  for (ByteConnection& connection : connections_) {
    connection.send();
    const bool ends = draw(act_count_, kEnds) % 2 == 0 && connection.out.empty();
    if (ends) machine_.env().tcp->shutdown(connection.socket());
  }
  if (flood_) continue_flood();
}

void CarelessClient::act(uint64_t bits) {
  const Params& params = machine_.env().params;
  const auto pick = [&](Aspect aspect, size_t count) { return scale(draw(bits, aspect), count); };
  const auto host = static_cast<uint32_t>(pick(kHost, static_cast<size_t>(params.nodes())));
  // With tiny buffers, a flood would take too many events.
  const Params::Server& server = params.server();
  const bool can_flood = server.unread_bytes() > 0 && params.tcp().client_buffer_bytes() >= 16384 &&
                         (server.read_bytes() == 0 || server.read_bytes() >= 1024);
  if (can_flood && pick(kFloods, 4) == 0 && !std::exchange(has_flooded_, true)) {
    machine_.trace(fmt::format("sends many commands to n{} without reading", host + 1));
    flood_.emplace(machine_, host, kRedisPort);
    if (server.passwords()) flood_->out = resp_command({"AUTH", kPassword});
    const std::string command = resp_command({"ECHO", std::string(kEchoBytes, 'x')});
    // More than the sockets hold, and than the server may keep.
    const auto buffer_bytes = static_cast<size_t>(params.tcp().client_buffer_bytes());
    while (flood_->out.size() < replies_allowed() + buffer_bytes + 2 * kReplyBlockBytes) {
      flood_->out += command;
    }
    return;
  }
  const uint16_t port = kPorts[pick(kPort, kPorts.size())];
  const std::string_view text = kTexts[pick(kText, kTexts.size())];
  // The main port keeps room for 128 handshakes.
  const uint64_t size = pick(kCount, 32);
  const size_t count = size == 0 && port == kMainPort ? 150 : size < 4 ? 10 : 1;
  for (size_t i = 0; i < count; ++i) connections_.emplace_back(machine_, host, port).out = text;
}

// The most bytes of replies that can be waiting for a client that has read none.
size_t CarelessClient::replies_allowed() const {
  const Params& params = machine_.env().params;
  return static_cast<size_t>(params.server().unread_bytes() + params.tcp().client_buffer_bytes()) +
         3 * kReplyBlockBytes;
}

void CarelessClient::continue_flood() {
  flood_->send();
  const bool is_broken = (machine_.env().tcp->readiness(flood_->socket()) & kTcpBroken) != 0;
  if (!flood_->out.empty() && !is_broken) return;
  const bool is_open = flood_->receive();
  flood_reply_bytes_ += std::exchange(flood_->in, {}).size();
  if (flood_reply_bytes_ > replies_allowed() + kReplyBlockBytes) {
    machine_.oracles().violate(
        Oracle::kResources, "a server keeps more unread replies than its limit allows",
        fmt::format(
            "n{} has kept executing the commands of a client that read nothing: it has sent "
            "{} bytes of replies, but server.unread_bytes is {}",
            flood_->host() + 1, flood_reply_bytes_, machine_.env().params.server().unread_bytes()));
  }
  if (!is_open) flood_.reset();
}

}  // namespace tally::sim
