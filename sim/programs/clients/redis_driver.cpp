#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "core/user_text.h"
#include "sim/programs/clients/driver.h"
#include "sim/workload/calls/resp_reply.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

bool denies_execution(const RespReply& error) {
  constexpr std::string_view kRefusals[] = {
      "LOADING", "READONLY", "MISCONF", "MASTERDOWN", "CLUSTERDOWN", "NOREPLICAS",
      "NOAUTH",  "DENIED",   "OOM",     "ASK",        "EXECABORT",   "ERR unknown command"};
  return error.is_not_applied() ||
         std::ranges::any_of(kRefusals, [&](auto word) { return error.text.starts_with(word); });
}

// Servers have many words for "ask another node", so this lists those for "I do not work".
bool is_redirect(const RespReply& error) {
  constexpr std::string_view kTroubles[] = {"LOADING", "MISCONF", "MASTERDOWN", "CLUSTERDOWN"};
  return std::ranges::none_of(kTroubles, [&](auto word) { return error.text.starts_with(word); });
}

// It stays with one node until a request fails, and then turns to the next. It repeats nothing. For
// eventual consistency, its reads always go to its own node, and otherwise all that a reader asks.
class RedisDriver final : public Driver {
 public:
  RedisDriver(Programs& programs, uint32_t client, std::optional<size_t> reader)
      : programs_(programs),
        tcp_(*programs.env.tcp),
        poller_(tcp_),
        machine_(programs.node_count() + client),
        own_node_(programs.setup.node_of_client(reader.value_or(client))),
        is_reader_(reader.has_value()),
        turn_(reader.value_or(client)) {}
  ~RedisDriver() override { hang_up(); }

  std::optional<uint32_t> node() const override { return node_; }

  void send(const ClientCall& call) override {
    const ClusterSetup& setup = programs_.setup;
    call_ = call;
    const bool stays =
        setup.model->traits().reads_at_own_node ? setup.model->only_reads(call) : is_reader_;
    const uint32_t wanted = stays ? own_node_ : setup.node_of_client(turn_);
    if (std::exchange(node_, wanted) != wanted ||
        (socket_ != TcpSocket::kNone &&
         (tcp_.readiness(socket_) & (kTcpPeerEnded | kTcpBroken)) != 0)) {
      hang_up();
    }
    if (socket_ == TcpSocket::kNone) {
      socket_ = tcp_.connect(machine_, {node_, programs_.setup.redis_port}).socket;
      poller_.watch(socket_, kTcpReadable | kTcpWritable | kTcpPeerEnded | kTcpEdge);
    }
    later_.clear();
    for (const RedisCommand& one : setup.model->redis_commands(call))
      later_.push_back(resp_command(one));
    is_transaction_ = later_.size() > 1;
    take_command();
  }

  Step step() override {
    std::vector<TcpPoller::Ready> ready;
    poller_.poll(ready);
    if (!call_) return {};
    if (tcp_.error(socket_) == TcpStatus::kRefused) {
      return {fail(fmt::format("nobody listens at the port {} (redis_port of the built-in client)",
                               programs_.setup.redis_port))};
    }
    if (!unsent_.empty() && (tcp_.readiness(socket_) & kTcpWritable) != 0) {
      unsent_.erase(0, tcp_.send(socket_, unsent_).bytes);
    }
    TcpStatus status = TcpStatus::kOk;
    while (status == TcpStatus::kOk) status = tcp_.receive(socket_, 1 << 20, received_).status;
    std::string_view rest = received_;
    const std::optional<RespReply> reply = take_reply(rest);
    if (!reply)
      return status == TcpStatus::kWouldBlock ? Step() : Step{fail("the connection ends")};
    if (reply->type == '?')
      return {fail("this is not the protocol of Redis: " + excerpt(received_))};
    if (reply->type == '-') {
      Answer answer = fail(reply->text.substr(0, 150), denies_execution(*reply));
      answer.is_turned_away = is_redirect(*reply);
      return {answer};
    }
    received_ = std::string(rest);
    if (!later_.empty()) {
      take_command();
      return step();
    }
    if (is_transaction_) {
      if (reply->type == '_') return {fail("EXEC is aborted", /*is_refusal=*/true)};
      // Redis executes the other steps all the same.
      const auto error = std::ranges::find(reply->items, '-', &RespReply::type);
      if (error != reply->items.end()) return {fail(error->text.substr(0, 150))};
    }
    return {Answer{.text = programs_.setup.model->redis_answer(*std::exchange(call_, {}), *reply)}};
  }

  Answer abandon() override { return fail("no answer in time"); }

 private:
  void take_command() {
    unsent_ = std::move(later_.front());
    later_.pop_front();
  }

  Answer fail(const std::string& why, bool is_refusal = false) {
    Answer answer{is_refusal || !unsent_.empty() || !later_.empty() ? Call::Status::kFailed
                                                                    : Call::Status::kUnknown,
                  fmt::format("n{}: {}", node_ + 1, why)};
    hang_up();
    call_.reset();
    if (node_ == programs_.setup.node_of_client(turn_)) ++turn_;
    return answer;
  }

  void hang_up() {
    if (socket_ != TcpSocket::kNone) tcp_.close(std::exchange(socket_, TcpSocket::kNone));
    received_.clear();
  }

  Programs& programs_;
  SimTcp& tcp_;
  TcpPoller poller_;
  const uint32_t machine_;
  const uint32_t own_node_;
  const bool is_reader_;
  size_t turn_;
  uint32_t node_ = own_node_;
  TcpSocket socket_ = TcpSocket::kNone;
  std::optional<ClientCall> call_;  // the open request
  bool is_transaction_ = false;
  std::string unsent_;
  // Each waits for a reply, so that nothing is executed outside of a refused MULTI.
  std::deque<std::string> later_;
  std::string received_;
};

}  // namespace

std::unique_ptr<Driver> make_redis_driver(Programs& programs, uint32_t client,
                                          std::optional<size_t> reader) {
  return std::make_unique<RedisDriver>(programs, client, reader);
}

}  // namespace tally::sim
