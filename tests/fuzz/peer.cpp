// Fuzz target for an attack by a member of the group, which has passed the handshake and then sends
// forged messages. `./dev fuzz peer` builds and runs it.
//
// Three nodes form a group. The input decides which forged messages one of them receives, and what
// happens in between. Afterwards, the group must elect a leader that can commit a command. The
// target also reports a crash, a failed CHECK, and nodes that send messages to each other
// endlessly.
//
// Only one of the nodes receives forged messages. If an attacker told several nodes that different
// entries are committed, the group could never agree again. Raft cannot prevent this; only
// certificates can keep the attacker out.
//
// The target forges only Raft messages. The messages of the network layer, such as HelloReply and
// LogProgress, need real sockets and the real time, but this group runs in simulated time. The test
// TransportTest.RandomLiesDoNotSeparateHonestNodes sends them to the real network layer.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/check.h"
#include "core/counter/counters.h"
#include "core/node/node.h"
#include "core/session/log_command.h"
#include "core/wire/codec.h"
#include "storage/wal.h"
#include "tests/core/forger.h"
#include "tests/storage/disk_world.h"

namespace tally {
namespace {

constexpr uint64_t kMemberCount = 3;
constexpr GroupId kForgedGroup{.cluster_id = 7, .group_id = 9};

// Simulates a group of three nodes. Delivers the messages between them, and provides their clock.
class PeerFuzz {
 public:
  explicit PeerFuzz(std::string_view input) : forger_(input) {
    for (uint64_t id = 1; id <= kMemberCount; ++id) {
      members_.push_back(std::make_unique<Member>(*this, id));
    }
    for (const auto& member : members_) member->start();
  }

  void run() {
    advance_time(std::chrono::seconds(3));
    target_ = members_[forger_.choose(kMemberCount)].get();
    while (!forger_.is_done()) act();
    expect_recovery();
  }

 private:
  // One node of the group, with its own disk.
  class Member final : private Clock, private Network {
   public:
    Member(PeerFuzz& group, uint64_t id) : group_(group), id_(id), world_(id) {}

    void start() {
      ++start_count_;
      world_.disk.crash();
      world_.disk.detach_client();
      wal_ = std::make_unique<Wal>(world_.disk, WalConfig{4096, 1024});
      NodeConfig config;
      config.identity = {kForgedGroup.cluster_id, kForgedGroup.group_id, NodeId(id_), id_};
      config.raft.id = NodeId(id_);
      for (uint64_t id = 1; id <= kMemberCount; ++id) config.raft.voters.emplace_back(id);
      config.raft.seed = 1;
      config.raft.append_entry_count_max = 4;
      config.snapshot_log_bytes = 200;
      config.snapshot_piece_bytes = 100;
      config.kept_log_bytes = 100;
      config.incarnation = start_count_;
      Clock& clock = *this;
      Network& network = *this;
      node_ = std::make_unique<Node>(config, clock, network, *wal_, std::make_unique<Counters>());
      node_->start();
      CHECK(node_->running(), "node {} does not start again: {}", id_, node_->message());
      settle();
    }
    void receive(Envelope&& envelope) {
      node_->receive(std::move(envelope));
      settle();
    }
    // Wakes the node repeatedly until it has nothing more to do at the current time.
    void settle() {
      size_t step_count = 0;
      do {
        node_->wake();
        CHECK(node_->running(), "node {} has stopped: {}", id_, node_->message());
        CHECK(++step_count < 100'000, "node {} does not come to rest", id_);
      } while (world_.step() || deadline_ <= group_.now_);
    }
    Time deadline() const { return deadline_; }
    Node& node() { return *node_; }
    uint64_t id() const { return id_; }

   private:
    Time now() override { return group_.now_; }
    void set_deadline(Time deadline) override { deadline_ = deadline; }
    void send(Envelope&& envelope) override { group_.send(std::move(envelope)); }

    PeerFuzz& group_;
    const uint64_t id_;
    sim::DiskWorld world_;
    uint64_t start_count_ = 0;
    Time deadline_ = kNever;
    std::unique_ptr<Wal> wal_;
    std::unique_ptr<Node> node_;
  };

  void send(Envelope&& envelope) {
    if (!is_client(envelope.to)) {
      CHECK(envelope.to.value() >= 1 && envelope.to.value() <= kMemberCount,
            "a message for node {}", envelope.to.value());
      messages_.push_back(std::move(envelope));
    } else if (const auto* response = std::get_if<ClientResponse>(&envelope.message)) {
      served_ |= response->outcome == Outcome::kOk;
    }
  }

  void deliver_all() {
    for (size_t count = 0; !messages_.empty(); ++count) {
      CHECK(count < 100'000, "the messages never end");
      Envelope envelope = std::move(messages_.front());
      messages_.pop_front();
      members_[envelope.to.value() - 1]->receive(std::move(envelope));
    }
  }

  void advance_time(Duration duration) {
    const Time until = now_ + duration;
    while (true) {
      deliver_all();
      Time next = until;
      for (const auto& member : members_) next = std::min(next, member->deadline());
      if (next >= until) break;
      now_ = std::max(now_, next);
      for (const auto& member : members_) member->settle();
    }
    now_ = until;
  }

  // Carries out the next action, which the input chooses.
  void act() {
    switch (forger_.choose(16)) {
      case 0: return advance_time(std::chrono::milliseconds(10 * forger_.choose(256)));
      case 1: return deliver_all();
      case 2: return target_->start();  // restarts the node if it has crashed
      case 3: return send_probe(1 + forger_.choose(kMemberCount));
      default: break;
    }
    const uint64_t from = (target_->id() + forger_.choose(kMemberCount - 1)) % kMemberCount + 1;
    forge({endpoint_of(NodeId(from)), endpoint_of(NodeId(target_->id())), message()});
  }

  // A real attacker can only send bytes, which the node must decode. So encode the forged message
  // and decode it again. Deliver it to the node under test only if this succeeds.
  void forge(const Envelope& envelope) {
    std::string bytes;
    encode_frame(envelope, kForgedGroup, bytes);
    Envelope received;
    size_t consumed = 0;
    std::string error;
    if (decode_frame(bytes, kForgedGroup, received, consumed, error) != FrameStatus::kOk) return;
    target_->receive(std::move(received));
  }

  Message message() {
    const Raft& raft = target_->node().raft();
    switch (forger_.choose(8)) {
      case 0: return snapshot_piece();
      case 1: {
        ClientRequest request;
        request.request_id = forger_.choose(8);
        request.forwarded = forger_.choose(2) == 0;
        if (forger_.choose(2) == 0) {
          request.operation = OpenSessionRequest{};
        } else {
          request.operation = QueryRequest{value_query("a")};
        }
        return request;
      }
      case 2: {
        ClientResponse response;
        response.request_id = forger_.choose(8);
        response.index = LogIndex(UINT64_MAX - forger_.choose(2));
        return response;
      }
      default: break;
    }
    Message message = forger_.message(raft, now_);
    if (auto* append = std::get_if<AppendRequest>(&message)) {
      for (Entry& entry : append->entries) {
        if (entry.type == EntryType::kCommand && forger_.choose(4) > 0) entry.data = command();
      }
    }
    return message;
  }

  // Returns the data of a log entry with a valid command, so that a node can apply it.
  Bytes command() {
    LogCommand command;
    command.kind = static_cast<LogCommand::Kind>(1 + forger_.choose(4));
    command.timeout_ns = forger_.choose(2) == 0 ? UINT64_MAX : forger_.choose(256);
    command.session_count_max = forger_.choose(256);
    command.session = SessionId(forger_.choose(16));
    command.sequence = forger_.choose(2) == 0 ? UINT64_MAX : forger_.choose(128);
    command.first_outstanding = forger_.choose(2) == 0 ? UINT64_MAX : forger_.choose(128);
    command.key.low = forger_.choose(8);
    command.key_lifetime_ns = forger_.choose(2) == 0 ? UINT64_MAX : forger_.choose(256);
    command.key_count_max = forger_.choose(8);
    const Bytes increment = increment_command({.name = "a", .delta = INT64_MAX});
    if (forger_.choose(4) > 0) command.command = increment.view();
    std::string data;
    append_log_command(command, data);
    return Bytes(data);
  }

  // Forges a message that carries one piece of a valid snapshot. The snapshot id in the message is
  // sometimes wrong on purpose.
  SnapshotRequest snapshot_piece() {
    ReplicatedState state(std::make_unique<Counters>());
    const uint64_t last = 1 + forger_.choose(64);
    for (uint64_t i = 1; i <= last; ++i) {
      state.apply({LogIndex(i), Term(1), LogTime(i), EntryType::kNoop, Bytes()});
    }
    SnapshotEncoder encoder(state, 10);
    std::vector<std::string> pieces;
    while (!encoder.take_piece(pieces.emplace_back())) {
    }
    SnapshotRequest request;
    request.term = target_->node().raft().term() + forger_.choose(2);
    request.id.last = {LogIndex(last + forger_.choose(2)), Term(1), LogTime(last)};
    request.id.piece_count = pieces.size();
    for (const std::string& piece : pieces) {
      request.id.hash = snapshot_hash(request.id.hash, piece);
    }
    request.id.hash += forger_.choose(2);
    request.piece = forger_.choose(pieces.size());
    request.data = Bytes(pieces[request.piece]);
    return request;
  }

  // Sends `node` a client request, to see whether the group still works. The request closes a
  // session that does not exist. This is harmless and can be repeated, but the group must commit a
  // log entry to answer it.
  void send_probe(uint64_t node) {
    members_[node - 1]->receive(
        {kFirstClient, endpoint_of(NodeId(node)),
         ClientRequest{.request_id = ++request_count_,
                       .operation = CloseSessionRequest{SessionId(1'000'000)}}});
  }

  // Checks that the group serves requests again once the forged messages have stopped.
  void expect_recovery() {
    served_ = false;
    // Give the group as much time to recover as the attack lasted, plus a minute. The attack may
    // have been raising one node's term all that time. The other nodes must catch up with this
    // term, and they may raise their own terms only at a limited rate.
    const Time until = now_ + (now_ - kBegin) + std::chrono::seconds(60);
    while (!served_) {
      CHECK(now_ < until, "the group does not serve any more");
      for (const auto& member : members_) {
        if (member.get() != target_) send_probe(member->id());
      }
      advance_time(std::chrono::milliseconds(500));
    }
  }

  static constexpr Time kBegin{std::chrono::hours(1)};

  Forger forger_;
  Time now_ = kBegin;
  std::vector<std::unique_ptr<Member>> members_;
  Member* target_ = nullptr;  // the only node that receives forged messages
  std::deque<Envelope> messages_;
  uint64_t request_count_ = 0;
  bool served_ = false;  // true when the client's request has succeeded
};

}  // namespace
}  // namespace tally

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  tally::PeerFuzz({reinterpret_cast<const char*>(data), size}).run();
  return 0;
}
