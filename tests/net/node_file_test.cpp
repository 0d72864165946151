// Tests the file NODE, which says to which node a data directory belongs. The saved data must be
// read back unchanged, every changed byte must be noticed, and a node must refuse the file of
// another node.
#include "net/identity/node_file.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "core/check.h"
#include "net/identity/admission.h"
#include "net/identity/receipts.h"
#include "net/identity/refusal_policy.h"
#include "net/tcp/frame.h"
#include "tests/net/test_node_file.h"

namespace tally {
namespace {

class NodeFileTest : public ::testing::Test {
 protected:
  NodeFileTest() {
    std::string pattern = std::filesystem::temp_directory_path() / "tally-test-XXXXXX";
    CHECK(mkdtemp(pattern.data()) != nullptr);
    directory_ = pattern;
    TestNodeFile file(platform_);
    EXPECT_EQ(file.open(directory_), "");
    EXPECT_FALSE(file.exists());
    file.create(identity(), "tally", "counter", {1, 2, 3});
    EXPECT_EQ(file.wait_until_stored(), "");
    file.remember_peer(NodeId(3), 0x4711, /*peer_was_added=*/false);
    EXPECT_EQ(file.wait_until_stored(), "");
    file.record_peer_batch_count(0x4711, {70, "proof"});
    file.record_batch_count(5);
    EXPECT_EQ(file.wait_until_stored(), "");
  }
  ~NodeFileTest() override { std::filesystem::remove_all(directory_); }

  static Identity identity(const std::string& cluster = "tally", uint64_t node = 1) {
    return {name_id(cluster), name_id("counter"), NodeId(node), 0x1234};
  }
  std::string read() const {
    std::ostringstream text;
    text << std::ifstream(directory_ + "/NODE").rdbuf();
    return text.str();
  }
  // Writes `text` to the file NODE, loads the file, and returns the error message.
  std::string load(const std::string& text) {
    std::ofstream(directory_ + "/NODE") << text;
    NodeFile file;
    const std::string error = file.load(platform_, directory_);
    EXPECT_EQ(file.exists(), error.empty()) << "nothing of a damaged file is believed";
    return error;
  }
  static bool contains(const std::string& error, const std::string& what) {
    return error.find(what) != std::string::npos;
  }

  PosixPlatform platform_;
  std::string directory_;
};

TEST_F(NodeFileTest, SavedFieldsAreLoadedUnchanged) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  EXPECT_TRUE(file.exists());
  EXPECT_EQ(file.batch(), 5u);
  EXPECT_EQ(file.peer_batch_count(0x4711).number, 70u);
  EXPECT_EQ(file.peer_batch_count(0x4711).proof, "proof");
  EXPECT_EQ(file.peer_batch_count(0x4712).number, 0u);
  EXPECT_EQ(file.directory_id(), 0x1234u);
  EXPECT_EQ(file.peer_directory_id(NodeId(3)), 0x4711u);
  EXPECT_EQ(file.peer_directory_id(NodeId(2)), 0u);
}

TEST_F(NodeFileTest, AReceiptCountsOnlyUnchangedAndForALaterProcess) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::string proof = file.sign_batch_count(9, std::string(NodeFile::kContextBytes, '\0'));
  Receipts signer(file, 0);
  EXPECT_TRUE(signer.take(9, proof));
  EXPECT_FALSE(signer.take(9, "x" + proof.substr(1)));
  EXPECT_FALSE(signer.take(9, proof.substr(NodeFile::kContextBytes)));
  EXPECT_EQ(signer.known_batch(), 0u);
  Receipts later(file, 1);
  EXPECT_FALSE(later.take(10, proof));
  EXPECT_TRUE(later.take(9, proof));
  EXPECT_EQ(later.known_batch(), 9u);
}

TEST_F(NodeFileTest, ARefusalBindsOnlyWhileItsRuleApplies) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::string abandoned = Objection{NodeId(3), net::REFUSAL_LEFT_BEHIND, "go away"}.encode();
  EXPECT_EQ(Objection::decode(abandoned, file).text, "go away");
  EXPECT_EQ(Objection::decode("2 REFUSAL_UNKNOWN_NODE\nx\n", file).from, kNoNode) << "not new";
  EXPECT_EQ(Objection::decode("2 nonsense", file).from, kNoNode);
  file.become_sole_member({.id = NodeId(1)}, {});
  ASSERT_EQ(file.wait_until_stored(), "");
  EXPECT_EQ(Objection::decode(abandoned, file).from, kNoNode);
}

TEST_F(NodeFileTest, RejectsADifferentNodeOrCluster) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  EXPECT_EQ(file.check(identity()), "");
  EXPECT_TRUE(contains(file.check(identity("tally", 2)), "belongs to node 1"));
  EXPECT_TRUE(contains(file.check(identity("tally", 2)), "but --id is 2"));
  EXPECT_TRUE(contains(file.check(identity("other")), "cluster 'tally'"));
}

TEST_F(NodeFileTest, AnyChangedByteOrTruncationIsDetected) {
  const std::string original = read();
  ASSERT_EQ(load(original), "");
  for (size_t at = 0; at < original.size(); ++at) {
    for (const char changed : {static_cast<char>(original[at] ^ 1), ' ', '\n', '7'}) {
      if (changed == original[at]) continue;
      std::string text = original;
      text[at] = changed;
      const std::string error = load(text);
      ASSERT_TRUE(contains(error, directory_ + "/NODE: ")) << at << ": " << error;
    }
    ASSERT_NE(load(original.substr(0, at)), "") << at;
  }
  EXPECT_NE(load(original + "\n"), "");
  const std::string error = load(original.substr(0, original.size() - 2) + "\n");
  EXPECT_TRUE(contains(error, "its checksum does not match). This file says which node")) << error;
  EXPECT_TRUE(contains(error, "Restore it from any copy of this directory")) << error;
}

TEST_F(NodeFileTest, BatchCountsAreSavedOnlyOnRequest) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::string before = read();
  file.record_batch_count(9);
  ASSERT_EQ(file.wait_until_stored(), "");
  file.record_peer_batch_count(0x4711, {90, ""});
  file.record_peer_batch_count(0x4712, {7, ""});  // this node does not know the directory 0x4712
  EXPECT_EQ(file.batch(), 9u);
  EXPECT_EQ(read(), before);
  file.store_batch_counts();
  ASSERT_EQ(file.wait_until_stored(), "");
  TestNodeFile again(platform_);
  ASSERT_EQ(again.open(directory_), "");
  EXPECT_EQ(again.batch(), 9u);
  EXPECT_EQ(again.peer_batch_count(0x4711).number, 90u);
  EXPECT_EQ(again.peer_batch_count(0x4712).number, 0u);
  again.record_batch_count(9);
  again.store_batch_counts();
  EXPECT_TRUE(again.is_stored()) << "the same count needs no write";
}

TEST_F(NodeFileTest, ANewMembersReceiptIsSavedWhenItsAdditionIsCommitted) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  file.record_peer_batch_count(0x4712, {7, "proof"});
  EXPECT_EQ(file.peer_batch_count(0x4712).number, 7u);
  const Member added{.id = NodeId(9), .votes = false, .directory_id = 0x4712, .address = "a:1"};
  file.store_members({.index = LogIndex(1000), .members = {added}});
  ASSERT_EQ(file.wait_until_stored(), "");
  TestNodeFile again(platform_);
  ASSERT_EQ(again.open(directory_), "");
  EXPECT_EQ(again.peer_batch_count(0x4712).number, 7u);
  EXPECT_EQ(again.peer_batch_count(0x4712).proof, "proof");
}

TEST_F(NodeFileTest, ASignatureIsValidOnlyForItsBatchCountAndDirectory) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::string proof = file.sign_batch_count(7);
  TestNodeFile again(platform_);  // the same directory after a restart, or a copy of it
  ASSERT_EQ(again.open(directory_), "");
  EXPECT_TRUE(again.is_valid_proof(7, proof));
  EXPECT_FALSE(again.is_valid_proof(8, proof));
  EXPECT_FALSE(again.is_valid_proof(7, ""));
  EXPECT_FALSE(again.is_valid_proof(7, proof.substr(0, 1)));
  again.remove();
  again.create(identity(), "tally", "counter", {1, 2, 3});
  ASSERT_EQ(again.wait_until_stored(), "");
  EXPECT_FALSE(again.is_valid_proof(7, proof)) << "each directory has its own key";
}

// Peers keep signatures on their disks, so every release must make the same ones.
TEST_F(NodeFileTest, ASignatureIsTheBeginningOfAnHmacWithSha256) {
  std::string text = read();
  text = text.substr(0, text.find("key: ")) + "key: \"secret\"\n";
  ASSERT_EQ(load(fmt::format("{}# checksum {:016x}\n", text, name_id(text))), "");
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  for (int i = 0; i < 2; ++i) {
    std::string hex;
    for (const char c : file.sign_batch_count(7))
      hex += fmt::format("{:02x}", static_cast<uint8_t>(c));
    EXPECT_EQ(hex, "b46cf6051613a7e74deb55d6d5fcaa03");
  }
}

TEST_F(NodeFileTest, AMissingSigningKeyIsCreatedAndSavedWithBatchCounts) {
  std::string text = read();
  const size_t key = text.find("key: ");
  ASSERT_NE(key, std::string::npos);
  text.erase(key);  // the key and the checksum are the last lines
  ASSERT_EQ(load(fmt::format("{}# checksum {:016x}\n", text, name_id(text))), "");
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::string proof = file.sign_batch_count(7);
  EXPECT_TRUE(file.is_valid_proof(9, "made with a lost key"));
  // The file had no signing key, so load() has created one. store_members() must not save this key.
  //
  // A node signs the length of its log and sends it to its peers. They send it back later, so that
  // the node can notice lost entries. A node without a saved key cannot check the signature, so it
  // trusts the peers. Once the new key is saved, the node rejects lengths that were signed before,
  // and must rely on its own file. So only store_batch_counts(), which updates the length in the
  // file, may save the key.
  file.store_members({LogIndex(5), {{.id = NodeId(3), .directory_id = 0x33}}});
  ASSERT_EQ(file.wait_until_stored(), "");
  TestNodeFile again(platform_);
  ASSERT_EQ(again.open(directory_), "");
  EXPECT_TRUE(again.is_valid_proof(9, "made with a lost key"));
  file.store_batch_counts();
  ASSERT_EQ(file.wait_until_stored(), "");
  TestNodeFile last(platform_);
  ASSERT_EQ(last.open(directory_), "");
  EXPECT_TRUE(last.is_valid_proof(7, proof));
  EXPECT_FALSE(last.is_valid_proof(9, "made with a lost key"));
}

// After losing its log, a node receives the old entries again, including outdated lists of members.
// These must not overwrite the newer list that NodeFile has saved.
TEST_F(NodeFileTest, AnOldListOfMembersChangesNothing) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  const std::vector<Member> with_new_node = {{.id = NodeId(3), .directory_id = 0x33}};
  const std::vector<Member> with_lost_node = {{.id = NodeId(3), .directory_id = 0x4711}};
  file.store_members({LogIndex(9), with_new_node});
  ASSERT_EQ(file.wait_until_stored(), "");
  file.store_members({LogIndex(5), with_lost_node});
  ASSERT_EQ(file.wait_until_stored(), "");
  ASSERT_EQ(file.open(directory_), "");
  EXPECT_EQ(file.members().members, with_new_node);
  EXPECT_TRUE(file.accepts(NodeId(3), 0x33, /*peer_was_added=*/true));
  EXPECT_FALSE(file.accepts(NodeId(3), 0x4711, /*peer_was_added=*/false));
}

TEST_F(NodeFileTest, ANewNodeAcceptsEveryPeerUntilItIsAMember) {
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  file.remove();
  file.create(identity(), "tally", "counter", {});
  ASSERT_EQ(file.wait_until_stored(), "");
  std::vector<Member> members = {{.id = NodeId(3), .directory_id = 0x33}};
  file.store_members({LogIndex(5), members});
  ASSERT_EQ(file.wait_until_stored(), "");
  EXPECT_TRUE(file.accepts(NodeId(3), 0x44, /*peer_was_added=*/true));
  members.push_back({.id = NodeId(1), .directory_id = 0x1234});
  file.store_members({LogIndex(6), members});
  ASSERT_EQ(file.wait_until_stored(), "");
  EXPECT_FALSE(file.accepts(NodeId(3), 0x44, /*peer_was_added=*/true));
}

// The founder has never met the lost node, so only the word of the new node tells the two apart.
TEST_F(NodeFileTest, ANodeThatWaitsToJoinDoesNotPassForTheFounderWithItsId) {
  NodeFile founder;
  ASSERT_EQ(founder.load(platform_, directory_), "");
  TestNodeFile joiner(platform_);
  ASSERT_EQ(joiner.open(directory_), "");
  joiner.remove();
  joiner.create(identity("tally", 2), "tally", "counter", {});
  ASSERT_EQ(joiner.wait_until_stored(), "");
  const MemberLists lists;
  const net::Hello hello = Admission("counters", joiner, lists).make_hello(NodeId(1));
  EXPECT_FALSE(founder.accepts(NodeId(2), hello.directory_id(), hello.was_added()));
}

// Delete the line that says "this node has written a log" from the NODE file. Loading must fail, or
// a lost log could go unnoticed.
TEST_F(NodeFileTest, LoadingFailsIfTheBatchCountLineIsDeleted) {
  std::string text = read();
  // This line says that the node has written at least 5 batches to its log.
  const std::string batch_line = "batch: 5\n";
  ASSERT_NE(text.find(batch_line), std::string::npos);
  EXPECT_NE(load(text.replace(text.find(batch_line), batch_line.size(), "")), "");
}

// `tallyctl unsafe-recover` removes all members of a group except one survivor. The survivor must
// never accept the removed nodes again.
TEST_F(NodeFileTest, ANodeRemovedByUnsafeRecoverIsRefusedByDirectoryId) {
  const Member self{.id = NodeId(1), .directory_id = 0x1234};
  const Member added{.id = NodeId(3), .directory_id = 0x4712};
  TestNodeFile file(platform_);
  ASSERT_EQ(file.open(directory_), "");
  EXPECT_FALSE(file.was_left_behind(0x4711));
  file.become_sole_member(self, {});
  ASSERT_EQ(file.wait_until_stored(), "");
  EXPECT_EQ(file.members().members, std::vector<Member>{self});
  file.store_members({LogIndex(9), {self, added}});
  ASSERT_EQ(file.wait_until_stored(), "");
  TestNodeFile again(platform_);
  ASSERT_EQ(again.open(directory_), "");
  EXPECT_TRUE(again.was_left_behind(0x4711));
  EXPECT_FALSE(again.was_left_behind(0x4712));
  // Node 3 was removed, and a new node 3 was added. They differ only in the id of their data
  // directory. The new node (0x4712) must be accepted, and the old one (0x4711) refused.
  EXPECT_TRUE(again.accepts(NodeId(3), 0x4712, /*peer_was_added=*/true));
  EXPECT_FALSE(again.accepts(NodeId(3), 0x4711, /*peer_was_added=*/false));
}

TEST_F(NodeFileTest, AnUnsupportedFormatVersionIsReported) {
  const std::string error = load("version: 2 cluster: \"tally\" node_id: 1");
  EXPECT_TRUE(contains(
      error, "format 2, but this program reads only format 4; run the release that wrote it"))
      << error;
  EXPECT_TRUE(
      contains(load("version: 4 cluster: \"tally\" node_id: 1"), "its checksum is missing"));
}

}  // namespace
}  // namespace tally
