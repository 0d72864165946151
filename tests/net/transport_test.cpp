// Tests who may connect to a node's port, and which certificate is needed for this.
#include "net/tcp/transport.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <unistd.h>

#include <cstdlib>
#include <deque>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/check.h"
#include "core/draw.h"
#include "net/posix/posix_platform.h"
#include "net/tcp/client_network.h"
#include "net/tls/openssl_credentials.h"
#include "tests/net/certificates.h"
#include "tests/net/test_node_file.h"
#include "tests/support/effort.h"

namespace tally {
namespace {

using testing::HasSubstr;

// Returns an address for a node. All addresses 127.x.y.z belong to the local computer, so each test
// process can use addresses of its own.
std::string address_of(uint64_t node) {
  return fmt::format("127.{}.{}.{}:8081", 1 + getpid() / 256 % 250, getpid() % 256, node);
}

std::unique_ptr<TlsCredentials> load_credentials(Platform& platform, const std::string& name) {
  if (name.empty()) return nullptr;
  auto credentials =
      std::make_unique<OpenSslCredentials>(platform, certificates().path(name), "tally", kNoNode);
  EXPECT_EQ(credentials->load(), "");
  return credentials;
}

struct TlsSettings {
  std::string certificate;  // "" means without TLS
  bool allows_plain = false;
};

// The state that a test node keeps for one of its Raft groups, including a temporary data
// directory.
class TestGroup final : private TransportOwner {
 public:
  TestGroup(Platform& platform, const std::string& name, uint64_t id, uint64_t node_count)
      : file(platform) {
    std::string pattern = std::filesystem::temp_directory_path() / "tally-test-XXXXXX";
    CHECK(mkdtemp(pattern.data()) != nullptr);
    directory_ = pattern;
    std::vector<uint64_t> voters;
    for (uint64_t node = 1; node <= node_count; ++node) {
      config_.members.push_back({NodeId(node), address_of(node)});
      voters.push_back(node);
    }
    config_.group = name;
    // Peers recognise a data directory by its id, which is normally random. For simplicity, this
    // directory has the same id as its node.
    config_.identity = {name_id("tally"), name_id(name), NodeId(id), id};
    EXPECT_EQ(file.open(directory_), "");
    file.create(config_.identity, "tally", name, voters);
    EXPECT_EQ(file.wait_until_stored(), "");
  }
  ~TestGroup() override {
    file.close();
    std::filesystem::remove_all(directory_);
  }

  void start(Port& port) {
    EXPECT_EQ(file.open(directory_), "");
    TransportOwner& owner = *this;
    transport = std::make_unique<Transport>(port, config_, file, owner);
  }
  net::Status status() const {
    net::Status status;
    transport->add_status(status);
    return status;
  }
  bool is_connected() const { return status().peers(0).connected(); }

  TestNodeFile file;
  std::unique_ptr<Transport> transport;
  size_t received_count = 0;
  std::vector<std::string> events;

 private:
  void on_envelope(Envelope&&) override { ++received_count; }
  void on_status_request(net::Status& status) override { status.set_role("follower"); }
  std::string on_snapshot_command() override { return {}; }
  std::string on_transfer_command(NodeId) override { return {}; }
  std::string on_members_command(const net::MembersCommand&) override { return {}; }
  net::BackupPart on_backup_request(Endpoint, const net::BackupRequest&) override { return {}; }
  void on_peer_reached(NodeId) override {}
  void on_progress(NodeId, const net::LogProgress&) override {}
  void on_peer_gone(NodeId) override {}
  void on_refused(Objection) override {}
  void on_transport_event(const std::string& text) override { events.push_back(text); }

  std::string directory_;
  TransportConfig config_;
};

// A node with only its networking code: a listening port, and one Transport for each of its groups.
// Tests connect such nodes to each other.
class TestNode final {
 public:
  // `node_count` is the number of nodes in each group.
  TestNode(PosixPlatform& platform, uint64_t id, const TlsSettings& tls,
           uint16_t version = kWireVersion, uint64_t node_count = 2,
           const std::vector<std::string>& groups = {"counter"})
      : platform_(platform), credentials_(load_credentials(platform, tls.certificate)) {
    config_.node = NodeId(id);
    config_.listen = ListenAddress::numeric(address_of(id));
    config_.credentials = credentials_.get();
    config_.allows_plain = tls.allows_plain;
    config_.wire_version = version;
    for (const std::string& name : groups) groups_.emplace_back(platform, name, id, node_count);
    restart();
  }

  // Starts the node again. It knows only what is in its data directories.
  void restart() {
    for (TestGroup& group : groups_) EXPECT_EQ(group.file.wait_until_stored(), "");
    port_ = std::make_unique<Port>(platform_, config_,
                                   [this](const std::string& text) { last_event_ = text; });
    for (TestGroup& group : groups_) group.start(*port_);
    EXPECT_EQ(port_->start(), "");
    turn();
  }

  void turn() {
    const Time now = monotonic_now();
    port_->on_time(now);
    for (TestGroup& group : groups_) {
      if (now >= group.transport->deadline()) group.transport->on_time(now);
    }
    port_->flush();
  }
  TestGroup& group(size_t position) { return groups_[position]; }
  // Returns this node's view of one of its peers, such as whether it is connected. Uses the node's
  // first Raft group.
  net::Status::Peer peer(int position = 0) const { return groups_[0].status().peers(position); }
  Transport& transport() { return *groups_[0].transport; }
  TlsCredentials& credentials() { return *credentials_; }
  const NodeFile& file() const { return groups_[0].file; }
  // Returns the newest diagnostic message from this node's Port, the object that manages its
  // connections.
  const std::string& last_event() const { return last_event_; }

 private:
  PosixPlatform& platform_;
  std::unique_ptr<TlsCredentials> credentials_;
  PortConfig config_;
  std::unique_ptr<Port> port_;
  std::deque<TestGroup> groups_;
  std::string last_event_;
};

// A fake node or client that connects to node 1, sends messages, and records the answers.
// `claimed_node` is its node id, or 0 for a client.
class FakeCaller final : private ConnectionOwner {
 public:
  FakeCaller(PosixPlatform& platform, const std::string& certificate, uint64_t claimed_node)
      : FakeCaller(platform, certificate, claimed_node, claimed_node) {}
  FakeCaller(PosixPlatform& platform, const std::string& certificate, uint64_t claimed_node,
             uint64_t directory_id)
      : credentials_(load_credentials(platform, certificate)),
        connection_(platform, *this, {name_id("tally"), name_id("counter")}, 0) {
    net::Hello& hello = *messages_.emplace_back().mutable_hello();
    hello.set_wire_version(kWireVersion);
    hello.set_newest_wire_version(kWireVersion);
    hello.set_cluster_id(name_id("tally"));
    hello.set_group_id(name_id("counter"));
    hello.set_node_id(claimed_node);
    hello.set_directory_id(directory_id);
    // Nodes 1 to 3 are the group's original members.
    hello.set_was_added(claimed_node > 3);
    messages_.emplace_back().mutable_transfer();
    EXPECT_EQ(connection_.connect(address_of(1), {credentials_.get(), NodeId(1)}), "");
  }

  // Adds a message that this fake peer or client will send once it has connected. Returns the
  // message, for the test to fill in.
  net::NetMessage& add_message() { return messages_.emplace_back(); }
  // Queues a message that says: "As of log index `index`, the group consists of `members`."
  void add_member_list(uint64_t index, const std::vector<Member>& members) {
    net::LogProgress& progress = *add_message().mutable_log_progress();
    progress.set_members_index(index);
    for (const Member& member : members) *progress.add_members() = to_message(member);
  }

  // Queues one more Hello message, for `group`. A node that belongs to several Raft groups sends
  // one Hello for each.
  net::Hello& add_hello(const std::string& group) {
    messages_[0].set_group_id(name_id("counter"));
    messages_[1].set_group_id(name_id("counter"));
    net::NetMessage message = messages_[0];
    message.set_group_id(name_id(group));
    message.mutable_hello()->set_group_id(name_id(group));
    return *messages_.emplace_back(message).mutable_hello();
  }
  // Sends a frame for `group` at once.
  void send(const std::string& group, const Envelope& envelope) {
    connection_.queue(envelope, {name_id("tally"), name_id(group)});
    connection_.flush();
  }

  std::vector<net::NetMessage> answers;
  std::string close_reason;

 private:
  void on_connected(Connection&) override {
    for (const net::NetMessage& message : messages_) connection_.queue(message);
    connection_.flush();
  }
  void on_frame(Connection&, Envelope&) override {}
  void on_net_message(Connection&, const net::NetMessage& message) override {
    answers.push_back(message);
  }
  void on_broken(Connection&, const std::string& why) override { close_reason = why; }

  std::unique_ptr<TlsCredentials> credentials_;
  std::vector<net::NetMessage> messages_;
  Connection connection_;
};

// A malicious node 3. It accepts connections, and answers every handshake with the forged `reply`.
class MaliciousNode final : private ConnectionOwner {
 public:
  MaliciousNode(PosixPlatform& platform, net::HelloReply reply)
      : platform_(platform),
        reply_(std::move(reply)),
        listener_(platform, 0,
                  [this](std::unique_ptr<Socket> socket) { accept(std::move(socket)); }) {
    reply_.set_node_id(3);
    reply_.set_directory_id(3);
    reply_.set_wire_version(kWireVersion);
    EXPECT_EQ(listener_.start(ListenAddress::numeric(address_of(3))), "");
  }

 private:
  void accept(std::unique_ptr<Socket> socket) {
    ConnectionOwner& owner = *this;
    const GroupId group{name_id("tally"), name_id("counter")};
    connections_.push_back(std::make_unique<Connection>(platform_, owner, group, 0));
    connections_.back()->adopt(std::move(socket));
  }
  void on_connected(Connection&) override {}
  void on_frame(Connection&, Envelope&) override {}
  void on_net_message(Connection& connection, const net::NetMessage& message) override {
    if (!message.has_hello()) return;
    net::NetMessage answer;
    *answer.mutable_hello_reply() = reply_;
    connection.queue(answer);
    connection.flush();
  }
  void on_broken(Connection&, const std::string&) override {}

  PosixPlatform& platform_;
  net::HelloReply reply_;
  Listener listener_;
  std::vector<std::unique_ptr<Connection>> connections_;
};

// The network of a client of the nodes 1 to `node_count`.
class TestClient final : private ClientNetworkOwner {
 public:
  TestClient(Platform& platform, uint64_t node_count)
      : network(platform, "tally", "counter", {}, nullptr, *this) {
    for (uint64_t id = 1; id <= node_count; ++id) network.set_node({NodeId(id), address_of(id)});
  }
  // Sends a read to node 1, unless the last one is under way.
  void ask() {
    if (!std::exchange(is_waiting, true)) network.send(NodeId(1), {.operation = QueryRequest()});
    network.flush();
  }

  ClientNetwork network;
  bool is_waiting = false;  // false once the last request has certainly not arrived

 private:
  void on_response(NodeId, const ClientResponse&) override {}
  void on_node_broken(NodeId node, const std::string&, bool maybe_arrived) override {
    if (node == NodeId(1)) is_waiting = maybe_arrived;
  }
};

class TransportTest : public testing::Test {
 protected:
  // Runs the event loop until `done` returns true. Fails the test after ten seconds.
  void run(const std::vector<TestNode*>& nodes, const std::function<bool()>& done) {
    const Time until = monotonic_now() + std::chrono::seconds(10);
    while (!done()) {
      ASSERT_LT(monotonic_now(), until) << nodes[0]->peer().error();
      platform_.poll(monotonic_now() + std::chrono::milliseconds(5), Poll::kAll);
      for (TestNode* node : nodes) node->turn();
    }
  }
  // Runs `node` until it has received everything that `caller` has sent. To detect this, the
  // visitor sends a status request last, and waits for the answer.
  void run_until_received(TestNode& node, FakeCaller& caller) {
    caller.add_message().mutable_status_request();
    run({&node}, [&] { return !caller.answers.empty() && caller.answers.back().has_status(); });
  }
  // Tries to connect to node 1 as `claimed_node`, using `certificate`. Returns why node 1 refused,
  // or "" if it accepted.
  std::string refusal_reason(const std::string& certificate, uint64_t claimed_node) {
    TestNode node(platform_, 1, {"good/node1"});
    FakeCaller caller(platform_, certificate, claimed_node);
    run({&node}, [&] { return !caller.answers.empty() || !caller.close_reason.empty(); });
    if (caller.answers.empty()) return caller.close_reason;
    if (caller.answers[0].hello_reply().refusal() == net::REFUSAL_NONE) return {};
    EXPECT_EQ(caller.answers[0].hello_reply().refusal(), net::REFUSAL_CERTIFICATE);
    // Get the exact reason for the refusal from node 1's event log, because node 1 does not send it
    // to the visitor.
    return node.last_event();
  }

  PosixPlatform platform_;
};

TEST_F(TransportTest, NodesWithCertificatesReachEachOther) {
  TestNode one(platform_, 1, {"good/node1"});
  TestNode two(platform_, 2, {"good/node2"});
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  EXPECT_FALSE(one.peer().without_tls() || two.peer().without_tls());
  // A node spends only a limited time on TLS handshakes with unknown IP addresses. Pretend that one
  // such address has used up all of this time.
  const Origin stranger(1);
  one.credentials().spend_handshake_time(stranger, std::chrono::seconds(1));
  EXPECT_FALSE(one.credentials().has_handshake_time(stranger));
  // An attacker has just flooded node 1 with TLS handshakes. This must not lock out the other
  // nodes. So check that node 1 would still accept a handshake from node 2's address, 127.0.0.1.
  EXPECT_TRUE(one.credentials().has_handshake_time(Origin(INADDR_LOOPBACK)));
}

TEST_F(TransportTest, NodesOfTwoReleasesAgreeOnTheOlderWireVersion) {
  TestNode one(platform_, 1, {}, kWireVersion);
  TestNode two(platform_, 2, {}, kWireVersion + 1);
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  EXPECT_EQ(one.transport().links().group_version(), kWireVersion);
  EXPECT_EQ(two.transport().links().group_version(), kWireVersion);
  EXPECT_TRUE(one.transport().links().is_outdated());
  EXPECT_FALSE(two.transport().links().is_outdated());
}

// In the following tests, an attacker has taken over the computer of node 3.

TEST_F(TransportTest, AForgedMemberListDoesNotSeparateHonestNodes) {
  TestNode one(platform_, 1, {}, kWireVersion, 3);
  FakeCaller liar(platform_, "", 3);
  liar.add_member_list(UINT64_MAX,
                       {{.id = NodeId(2), .directory_id = 99, .address = address_of(9)}});
  run_until_received(one, liar);
  EXPECT_EQ(one.peer().address(), address_of(2));
  TestNode two(platform_, 2, {}, kWireVersion, 3);
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
}

// A peer that lies about a new member must not be able to keep that member from connecting.
TEST_F(TransportTest, AForgedMemberListCannotLockOutANewMember) {
  // Node 4 has just joined the cluster. Two peers will tell node 1 about it, but one of them lies.
  // This is the list that the honest peer sends.
  const std::vector<Member> real = {{.id = NodeId(4), .directory_id = 4, .address = address_of(4)}};
  // Build a false list of members for a dishonest peer to send. Node 4 gets the wrong directory id,
  // and nodes 5 to 199 do not exist at all.
  std::vector<Member> invented;
  for (uint64_t id = 4; id < 200; ++id) {
    invented.push_back({.id = NodeId(id), .directory_id = 99, .address = address_of(id)});
  }
  for (const bool liar_is_first : {true, false}) {
    SCOPED_TRACE(liar_is_first);
    TestNode one(platform_, 1, {}, kWireVersion, 3);
    std::vector<std::unique_ptr<FakeCaller>> reporters;
    for (const bool lies : {liar_is_first, !liar_is_first}) {
      reporters.push_back(std::make_unique<FakeCaller>(platform_, "", lies ? 3 : 2));
      reporters.back()->add_member_list(lies ? 1000 : 7, lies ? invented : real);
      run_until_received(one, *reporters.back());
    }
    FakeCaller newcomer(platform_, "", 4);
    run({&one}, [&] { return !newcomer.answers.empty(); });
    EXPECT_EQ(newcomer.answers[0].hello_reply().refusal(), net::REFUSAL_NONE);
    // Node 1's status must still list only two peers. Node 4 does not count until node 1's own log
    // says that it is a member.
    net::Status status;
    one.transport().add_status(status);
    EXPECT_EQ(status.peers_size(), 2);
  }
}

// Node 2 has moved to a new address while node 1 was down. Node 1 hears the new address only from
// node 3, and must use it.
TEST_F(TransportTest, ANodeThatHasMovedIsFoundAtItsNewAddress) {
  TestNode one(platform_, 1, {"good/node1"}, kWireVersion, 1);
  const std::vector<Member> old = {{.id = NodeId(1), .address = address_of(1)},
                                   {.id = NodeId(2), .address = address_of(9)},
                                   {.id = NodeId(3), .address = address_of(3)}};
  one.transport().set_members({.index = LogIndex(5), .members = old});
  FakeCaller honest(platform_, "good/node3", 3);
  // Node 3 tells node 1 the new address of node 2. Node 1 can safely try this address, because
  // whoever answers there must show node 2's certificate.
  honest.add_member_list(7, {{.id = NodeId(2), .directory_id = 2, .address = address_of(2)}});
  run_until_received(one, honest);
  TestNode two(platform_, 2, {"good/node2"}, kWireVersion, 3);
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
}

// An administrator has stored a wrong address for node 2 in the group's list of members. Node 1
// must fall back on the address in its option --peers. Otherwise, the group could lose its
// majority, and nobody could correct the mistake.
TEST_F(TransportTest, AWrongAddressDoesNotSeparateNodes) {
  TestNode one(platform_, 1, {});
  TestNode two(platform_, 2, {});
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  const std::vector<Member> wrong = {{.id = NodeId(1), .address = address_of(1)},
                                     {.id = NodeId(2), .address = address_of(9)}};
  one.transport().set_members({.index = LogIndex(5), .members = wrong});
  EXPECT_FALSE(one.peer().connected()) << "it must try the new address first";
  run({&one, &two}, [&] { return one.peer().connected(); });
  EXPECT_EQ(one.peer().address(), address_of(9)) << "the status shows what the group was told";
}

TEST_F(TransportTest, APeerCannotInventABatchNumber) {
  for (const size_t proof_bytes : {size_t{0}, size_t{16}}) {
    TestNode one(platform_, 1, {}, kWireVersion, 3);
    net::HelloReply lie;
    lie.set_known_batch(uint64_t{1} << 40);
    lie.set_known_batch_proof(std::string(proof_bytes, 'x'));
    MaliciousNode liar(platform_, lie);
    run({&one}, [&] { return one.peer(1).connected(); });
    EXPECT_EQ(one.transport().receipts().known_batch(), 0u);
  }
}

// Each node tells its peers how many batches it has written to its log. If it later restarts with
// fewer batches than its peers remember, it knows that it has lost data.
TEST_F(TransportTest, AnOlderCopyOfADataDirectoryIsNoticed) {
  TestNode one(platform_, 1, {});
  TestNode two(platform_, 2, {});
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  one.transport().broadcast_log_progress(70);
  run({&one, &two}, [&] { return two.file().peer_batch_count(1).number == 70; });
  // Simulate restoring an old backup: after the restart, node 1's log has 0 batches instead of 70.
  one.restart();
  EXPECT_EQ(one.file().batch(), 0u);
  run({&one, &two}, [&] { return one.peer().connected(); });
  // Node 2 remembers that node 1 had written 70 batches to its log. It must tell the restarted node
  // 1 this number, so that node 1 notices that it has lost data.
  EXPECT_EQ(one.transport().receipts().known_batch(), 70u);
}

// Fills `message` with a random, bogus list of group members. Works for both HelloReply and
// LogProgress messages.
template <class NetMessage>
void lie_about_members(uint64_t seed, NetMessage& message) {
  uint64_t count = 0;
  const auto choose = [&](uint64_t limit) { return draw(seed, ++count) % limit; };
  message.set_members_index(choose(2) == 0 ? UINT64_MAX : choose(10));
  for (uint64_t left = choose(100); left > 0; --left) {
    net::Member& member = *message.add_members();
    member.set_id(choose(20) == 0 ? UINT64_MAX : choose(10));
    member.set_directory_id(choose(10));
    switch (choose(8)) {
      case 0: break;  // no address
      case 1: member.set_address("nonsense"); break;
      case 2: member.set_address(fmt::format("{:a>400}:1", "")); break;
      default: member.set_address(address_of(1 + choose(9)));
    }
  }
}

TEST_F(TransportTest, RandomLiesDoNotSeparateHonestNodes) {
  for (uint64_t seed = 1; seed <= effort(20); ++seed) {
    SCOPED_TRACE(seed);
    net::HelloReply lie;
    lie_about_members(draw(seed, 1), lie);
    lie.set_known_batch(draw(seed, 2));
    lie.set_known_batch_proof(std::string(draw(seed, 3) % 40, 'x'));
    MaliciousNode answering(platform_, lie);
    TestNode one(platform_, 1, {}, kWireVersion, 3);
    FakeCaller calling(platform_, "", 3);
    for (uint64_t i = 0; i < 5; ++i) {
      net::LogProgress& progress = *calling.add_message().mutable_log_progress();
      lie_about_members(draw(seed, 4, i), progress);
      progress.set_batch(draw(seed, 5, i));
      progress.set_batch_proof(std::string(draw(seed, 6, i) % 40, 'x'));
    }
    run_until_received(one, calling);
    TestNode two(platform_, 2, {}, kWireVersion, 3);
    run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
    EXPECT_EQ(one.transport().receipts().known_batch(), 0u);
  }
}

// When a connection between two nodes is refused, the status must tell an administrator which node
// refuses the other, and what to do about it.
TEST_F(TransportTest, TheStatusSaysWhyAPeerIsRefused) {
  TestNode one(platform_, 1, {});
  {
    TestNode two(platform_, 2, {});
    run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  }
  FakeCaller wiped(platform_, "", 2, /*directory_id=*/22);
  run({&one}, [&] { return !wiped.answers.empty() && !one.peer().connected(); });
  EXPECT_EQ(wiped.answers[0].hello_reply().refusal(), net::REFUSAL_OTHER_DIRECTORY);
  EXPECT_THAT(one.peer().refused_because(), HasSubstr("node 2 has a different data directory"));
  EXPECT_THAT(one.peer().refused_because(), HasSubstr("tallyctl members replace 2 2=HOST:PORT"));
}

// The caller may be a healthy node of another cluster, which stops if most peers call it wiped.
TEST_F(TransportTest, ANodeWithoutAnIdentityDoesNotCallANodeWithOneWiped) {
  TestNode one(platform_, 1, {}, kWireVersion, 3, {"counter", "other"});
  NodeFile& file = one.group(1).file;
  file.remember_peer(NodeId(2), 22, false);
  file.record_batch_count(1);
  file.set_kind("counters");
  ASSERT_EQ(file.wait_until_stored(), "");
  ASSERT_FALSE(file.is_new());
  FakeCaller foreign(platform_, "", 2);
  foreign.add_hello("other").set_identity(7);
  run({&one}, [&] { return foreign.answers.size() == 3; });
  EXPECT_EQ(foreign.answers.at(2).hello_reply().refusal(), net::REFUSAL_TOO_MANY);
}

TEST_F(TransportTest, ANodeWithoutTlsConnectsOnlyIfPlaintextIsAllowed) {
  {
    TestNode one(platform_, 1, {.certificate = "good/node1", .allows_plain = true});
    TestNode two(platform_, 2, {});
    run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
    EXPECT_TRUE(one.peer().without_tls());
  }
  TestNode one(platform_, 1, {"good/node1"});
  TestNode two(platform_, 2, {});
  const auto has_error = [](const TestNode& node, std::string_view error) {
    return node.peer().error().find(error) != std::string::npos;
  };
  run({&one, &two}, [&] {
    return has_error(one, "perhaps it does not speak TLS") &&
           has_error(two, "without a suitable certificate");
  });
}

TEST_F(TransportTest, ABadCertificateDoesNotSeparateNodesWhileTheyMoveToTls) {
  TestNode one(platform_, 1, {.certificate = "good/node1", .allows_plain = true});
  TestNode two(platform_, 2, {.certificate = "foreign/node2", .allows_plain = true});
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  EXPECT_TRUE(one.peer().without_tls() && two.peer().without_tls());
}

TEST_F(TransportTest, ACertificateProvesWhoConnects) {
  EXPECT_EQ(refusal_reason("good/node2", 2), "");
  EXPECT_EQ(refusal_reason("good/client", 0), "");
  // A client may connect with a node's certificate. This allows an administrator on a node's
  // computer to use the certificate that is already there.
  EXPECT_EQ(refusal_reason("good/node2", 0), "");
  EXPECT_THAT(refusal_reason("good/client", 2),
              HasSubstr("the certificate is for tally://tally/client/count, not for "
                        "tally://tally/node/2"));
  EXPECT_THAT(refusal_reason("good/node3", 2),
              HasSubstr("the certificate is for tally://tally/node/3, not for "
                        "tally://tally/node/2"));
  EXPECT_THAT(refusal_reason("", 0), HasSubstr("only connections with TLS are accepted"));
  EXPECT_THAT(refusal_reason("", 2), HasSubstr("only connections with TLS are accepted"));
}

TEST_F(TransportTest, AnAdminCommandRequiresAnAdminCertificate) {
  TestNode node(platform_, 1, {"good/node1"});
  for (const auto& [certificate, accepted] :
       {std::pair{"good/client", false}, {"good/admin", true}}) {
    FakeCaller caller(platform_, certificate, 0);
    run({&node}, [&] { return caller.answers.size() == 2; });
    EXPECT_EQ(caller.answers[1].command_reply().accepted(), accepted) << certificate;
  }
}

// ---- Several groups on one connection

Envelope heartbeat_to_one() { return {Endpoint(2), Endpoint(1), AppendRequest()}; }

TEST_F(TransportTest, ANodeWithTheIdOfAnotherMemberGetsNoLogAndHasNoVote) {
  TestNode one(platform_, 1, {});
  TestNode two(platform_, 2, {});
  run({&one, &two}, [&] { return one.peer().connected() && two.peer().connected(); });
  one.transport().set_members(
      {.index = LogIndex(5),
       .members = {{.id = NodeId(1)}, {.id = NodeId(2), .directory_id = 99}}});
  one.transport().send({Endpoint(1), Endpoint(2), AppendRequest()});
  one.transport().send({Endpoint(1), Endpoint(2), SnapshotRequest()});
  EXPECT_EQ(one.peer().dropped_messages(), 2u);
  // Both arrive together, and only the request counts.
  two.transport().send({Endpoint(2), Endpoint(1), VoteReply()});
  two.transport().send(heartbeat_to_one());
  run({&one, &two}, [&] { return one.group(0).received_count > 0; });
  EXPECT_EQ(one.group(0).received_count, 1u);
}

TEST_F(TransportTest, GroupsShareConnectionsAndGetOnlyTheirOwnMessages) {
  TestNode one(platform_, 1, {"good/node1"}, kWireVersion, 2, {"a", "b"});
  TestNode two(platform_, 2, {"good/node2"}, kWireVersion, 2, {"a", "b"});
  run({&one, &two}, [&] { return two.group(0).is_connected() && two.group(1).is_connected(); });
  EXPECT_EQ(one.group(0).status().connections(), 2u);
  two.group(1).transport->send(heartbeat_to_one());
  run({&one, &two}, [&] { return one.group(1).received_count == 1; });
  EXPECT_EQ(one.group(0).received_count, 0u);
}

// Node 2 hosts the groups "a" and "b", but node 1 hosts only one of them. Node 1 refuses the
// connection for the other group. The nodes must still connect for the group that they share.
TEST_F(TransportTest, ARefusedGroupDoesNotKeepTheOthersOut) {
  const std::vector<std::string> names = {"a", "b"};
  for (const size_t common : {size_t{0}, size_t{1}}) {
    TestNode one(platform_, 1, {}, kWireVersion, 2, {names[common]});
    TestNode two(platform_, 2, {}, kWireVersion, 2, names);
    run({&one, &two}, [&] {
      return one.peer().connected() && two.group(common).is_connected() &&
             two.group(1 - common).transport->links().refusing_count() == 1;
    });
  }
}

TEST_F(TransportTest, APeerThatLeavesOneGroupStaysConnectedInTheOthers) {
  TestNode one(platform_, 1, {}, kWireVersion, 2, {"a", "b"});
  TestNode two(platform_, 2, {}, kWireVersion, 2, {"a", "b"});
  run({&one, &two}, [&] { return two.group(0).is_connected() && two.group(1).is_connected(); });
  two.group(1).events.clear();
  one.transport().set_members(
      {.index = LogIndex(5), .members = {{.id = NodeId(1), .address = address_of(1)}}});
  two.group(0).transport->send(heartbeat_to_one());
  two.group(1).transport->send(heartbeat_to_one());
  run({&two, &one}, [&] {
    return two.transport().links().refusing_count() == 1 && one.group(1).received_count == 1;
  });
  EXPECT_EQ(one.group(0).received_count, 0u);
  EXPECT_THAT(two.group(1).events, testing::IsEmpty());
}

TEST_F(TransportTest, AHandshakeForOneGroupOpensNoOtherGroup) {
  TestNode one(platform_, 1, {}, kWireVersion, 3, {"counter", "other"});
  one.group(0).file.end_founding({});
  one.group(1).file.end_founding({{.id = NodeId(2), .directory_id = 22}});
  EXPECT_EQ(one.group(1).file.wait_until_stored(), "");
  FakeCaller wiped(platform_, "", 2);
  wiped.add_hello("other");
  run({&one}, [&] { return wiped.answers.size() == 3; });
  EXPECT_EQ(wiped.answers.at(2).hello_reply().refusal(), net::REFUSAL_OTHER_DIRECTORY);
  for (const char* group : {"other", "unknown", "counter"}) wiped.send(group, heartbeat_to_one());
  run({&one}, [&] { return one.group(0).received_count == 1; });

  FakeCaller client(platform_, "", 0);
  run({&one}, [&] { return client.answers.size() == 2; });
  client.send("other", {kFirstClient, Endpoint(1), ClientRequest()});
  run({&one}, [&] { return !client.close_reason.empty(); });
  EXPECT_THAT(one.last_event(), HasSubstr("a message that it is not allowed to send"));
  EXPECT_EQ(one.group(1).received_count, 0u);
}

TEST_F(TransportTest, AllHandshakesOfAConnectionMustNameTheSameNode) {
  TestNode one(platform_, 1, {}, kWireVersion, 3, {"counter", "other"});
  FakeCaller caller(platform_, "", 2);
  caller.add_hello("other").set_node_id(3);
  run({&one}, [&] { return !caller.close_reason.empty(); });
  EXPECT_THAT(one.last_event(), HasSubstr("its handshakes name different nodes"));
}

TEST_F(TransportTest, ARequestThatHasCertainlyNotArrivedIsNeverSentLater) {
  TestNode one(platform_, 1, {});
  TestClient client(platform_, 1);
  client.ask();
  client.network.give_up_handshakes();
  ASSERT_FALSE(client.is_waiting);
  run({&one}, [&] {
    client.ask();
    return one.group(0).received_count > 0;
  });
  EXPECT_EQ(one.group(0).received_count, 1u);
}

TEST_F(TransportTest, AClientThatHasGivenUpAsksAllNodesAgainBeforeItTrustsOne) {
  TestNode one(platform_, 1, {});
  TestNode two(platform_, 2, {});
  TestClient client(platform_, 2);
  client.ask();
  client.network.give_up_handshakes();
  const Time pause_ends_at = monotonic_now() + std::chrono::milliseconds(50);
  run({&one, &two}, [&] { return monotonic_now() > pause_ends_at; });
  client.ask();
  EXPECT_NE(client.network.connection_error(NodeId(2)), "not connected");
}

}  // namespace
}  // namespace tally
