#include "net/identity/node_file.h"

#include <fmt/format.h>
#include <google/protobuf/text_format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/params.h>

#include <algorithm>
#include <string_view>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <utility>

#include "core/check.h"
#include "core/little_endian.h"
#include "core/proto_errors.h"
#include "net/identity/name_id.h"
#include "storage/log_format.h"

namespace tally {
namespace {

constexpr uint32_t kVersion = 4;
// The last line of the file consists of this text and a checksum: the XXH3-64 hash of all lines
// before it. Because the line begins with '#', the protobuf parser treats it as a comment.
constexpr std::string_view kChecksumPrefix = "# checksum ";
constexpr std::string_view kRestoreAdvice =
    "This file says which node the data directory belongs to. Restore it from any copy of this "
    "directory, unless 'unsafe-recover' has run since. Without a copy, replace the node, or, if "
    "its group has no majority without it, "
    "let 'tallyctl unsafe-recover' write the file again";

constexpr std::string_view kFileName = "NODE";
// After a failed write, for example to a full disk, the file is written again after this time.
constexpr Duration kRetryDelay = std::chrono::milliseconds(500);

// The size of the signatures that sign_batch_count() creates. A signature is the first half of an
// HMAC-SHA256. These 128 bits are enough to prevent guessing.
constexpr size_t kProofBytes = 16;
// No real log ever gets this many writes. So if a peer claims that our log has lost more writes
// than this, the claim is false.
constexpr uint64_t kUnprovenBatchesMax = uint64_t{1} << 48;

// Returns a new secret key for the file.
std::string random_key(Platform& platform) {
  const Bits128 bits = platform.random_bits();
  std::string key(sizeof(bits.high) + sizeof(bits.low), '\0');
  put_little_endian(bits.high, key.data());
  put_little_endian(bits.low, key.data() + sizeof(bits.high));
  return key;
}

// Returns a context in which a signature with `key` has begun. Looking the algorithm up and
// preparing a key each cost more than a signature, which every sync needs.
EVP_MAC_CTX* begin_hmac(const std::string& key) {
  using Context = std::unique_ptr<EVP_MAC_CTX, decltype(&EVP_MAC_CTX_free)>;
  static thread_local const Context context = [] {
    EVP_MAC* hmac = EVP_MAC_fetch(nullptr, "HMAC", nullptr);
    CHECK(hmac != nullptr);
    Context made(EVP_MAC_CTX_new(hmac), &EVP_MAC_CTX_free);
    EVP_MAC_free(hmac);
    char digest[] = "SHA256";
    const OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string("digest", digest, 0),
                                 OSSL_PARAM_construct_end()};
    CHECK(made != nullptr && EVP_MAC_CTX_set_params(made.get(), params) == 1);
    return made;
  }();
  static thread_local std::string last_key;
  const bool is_new = key != last_key;
  if (is_new) last_key = key;
  const auto* bytes = is_new ? reinterpret_cast<const unsigned char*>(key.data()) : nullptr;
  CHECK(EVP_MAC_init(context.get(), bytes, is_new ? key.size() : 0, nullptr) == 1);
  return context.get();
}

}  // namespace

std::string checksum_line(std::string_view text) {
  return fmt::format("{}{:016x}\n", kChecksumPrefix, XXH3_64bits(text.data(), text.size()));
}

uint64_t name_id(std::string_view name) { return XXH3_64bits(name.data(), name.size()); }

bool has_node_file(Platform& platform, const std::string& directory) {
  return platform.read_file(directory + "/NODE").status != FileContent::Status::kNotFound;
}

std::string find_group_directory(Platform& platform, const std::string& data,
                                 const std::string& group) {
  // `data` is the process's data directory. A process with only one Raft group stores its files
  // directly in `data`. A process with several groups gives each group a subdirectory.
  const std::string own = data + "/" + group;
  return !has_node_file(platform, data) && has_node_file(platform, own) ? own : data;
}

std::string NodeFile::load(Platform& platform, const std::string& directory) {
  platform_ = &platform;
  directory_ = directory;
  const std::string path = directory + "/NODE";
  const FileContent file = platform.read_file(path);
  if (file.status == FileContent::Status::kNotFound) return {};
  if (file.status != FileContent::Status::kOk) return fmt::format("{}: {}", path, file.error);
  const std::string& text = file.bytes;
  ProtoErrors errors;  // ignored, because this function has its own message
  google::protobuf::TextFormat::Parser parser;
  parser.RecordErrorsTo(&errors);
  // Accept unknown fields, which a file in a newer format may contain. The check below can then
  // report the version of the format, which is more helpful than a parse error.
  parser.AllowUnknownField(true);
  net::NodeFile content;
  const bool parsed = parser.ParseFromString(text, &content) && content.version() != 0;
  const size_t end = text.rfind(kChecksumPrefix);
  const bool has_checksum = end != std::string::npos;
  const bool intact = has_checksum && text.substr(end) == checksum_line(text.substr(0, end));
  // If the file has another format version, report the version instead of calling the file damaged.
  // Do so even if the checksum is missing, because old formats had no checksum.
  if (parsed && content.version() != kVersion && (intact || !has_checksum)) {
    return fmt::format(
        "{}: the file has format {}, but this program reads only format {}; run the release that "
        "wrote it",
        path, content.version(), kVersion);
  }
  is_damaged_ = !parsed || !intact;
  if (is_damaged_) {
    return fmt::format("{}: the file is damaged ({}). {}", path,
                       has_checksum ? "its checksum does not match" : "its checksum is missing",
                       kRestoreAdvice);
  }
  content_ = content;
  has_stored_batch_ = content_.batch() > 0;
  has_stored_wait_ = awaits_founders();
  new_key_ = content_.key().empty() ? random_key(*platform_) : std::string();
  return {};
}

net::Member to_message(const Member& member) {
  net::Member message;
  message.set_id(member.id.value());
  message.set_votes(member.votes);
  message.set_address(member.address);
  message.set_directory_id(member.directory_id);
  return message;
}

Member from_message(const net::Member& message) {
  return {.id = NodeId(message.id()),
          .votes = message.votes(),
          .directory_id = message.directory_id(),
          .address = message.address()};
}

void NodeFile::create(const Identity& identity, const std::string& cluster,
                      const std::string& group, const std::vector<uint64_t>& voters) {
  CHECK(!exists());
  net::NodeFile content;
  content.set_version(kVersion);
  content.set_cluster(cluster);
  content.set_group(group);
  content.set_node_id(identity.node_id.value());
  content.set_directory_id(identity.directory_id);
  content.mutable_voters()->Assign(voters.begin(), voters.end());
  content.set_awaits_founders(voters.size() > 1);
  content.set_key(random_key(*platform_));
  save(content);
}

void NodeFile::remove() {
  if (exists()) save(net::NodeFile());
}

void NodeFile::store_identity_record(const net::IdentityRecord& record) {
  *content_.mutable_identity() = record;
  save(content_);
}

uint64_t NodeFile::fingerprint(const std::vector<Member>& members) const {
  std::string text = "identity";
  for (const Member& member : members) {
    const bool is_self = member.id.value() == content_.node_id();
    text += fmt::format(" {}", is_self ? directory_id() : peer_directory_id(member.id));
  }
  char hash[EVP_MAX_MD_SIZE];
  CHECK(EVP_Digest(text.data(), text.size(), reinterpret_cast<unsigned char*>(hash), nullptr,
                   EVP_sha256(), nullptr) == 1);
  return std::max<uint64_t>(get_little_endian<uint64_t>(hash), 1);
}

void NodeFile::set_kind(const std::string& kind) {
  content_.set_kind(kind);
  save(content_);
}

void NodeFile::store_restored_from(uint64_t checksum) {
  content_.set_restored_from(checksum);
  save(content_);
}

void NodeFile::store_outvoted(bool is_outvoted) {
  if (content_.outvoted() == is_outvoted) return;
  content_.set_outvoted(is_outvoted);
  save(content_);
}

std::vector<NodeId> NodeFile::known_peers() const {
  std::vector<NodeId> ids;
  for (const auto& peer : content_.peers()) ids.emplace_back(peer.id());
  return ids;
}

std::vector<Member> NodeFile::addresses() const {
  std::vector<Member> nodes;
  for (const net::Member& node : content_.addresses()) nodes.push_back(from_message(node));
  return nodes;
}

void NodeFile::set_addresses(const std::vector<Member>& nodes) {
  content_.clear_addresses();
  for (const Member& node : nodes) *content_.add_addresses() = to_message(node);
}

std::vector<NodeId> NodeFile::voters() const {
  return {content_.voters().begin(), content_.voters().end()};
}

void NodeFile::end_founding(const std::vector<Member>& founders) {
  CHECK(awaits_founders());
  for (const Member& founder : founders) {
    const bool is_peer = founder.id.value() != content_.node_id() &&
                         std::ranges::count(content_.voters(), founder.id.value()) > 0;
    if (is_peer && founder.directory_id != 0 &&
        founder.directory_id != peer_directory_id(founder.id)) {
      set_directory(content_, founder.id, founder.directory_id);
    }
  }
  content_.clear_awaits_founders();
  save(content_);
}

std::vector<Member> NodeFile::founders() const {
  std::vector<Member> founders;
  for (const NodeId id : voters()) {
    const bool is_self = id.value() == content_.node_id();
    founders.push_back(
        {.id = id, .directory_id = is_self ? directory_id() : peer_directory_id(id)});
  }
  return founders;
}

bool NodeFile::is_sole_voter() const {
  if (content_.members().empty()) return content_.voters_size() == 1;
  return std::ranges::all_of(content_.members(), [&](const net::Member& member) {
    return member.votes() == (member.id() == content_.node_id());
  });
}

MemberList NodeFile::members() const {
  MemberList list{.index = LogIndex(content_.members_index()), .members = {}};
  for (const net::Member& member : content_.members()) list.members.push_back(from_message(member));
  return list;
}

// Stores `directory_id` as the id of the data directory of peer `id`. Everything that `content`
// said about this peer before is removed.
void NodeFile::set_directory(net::NodeFile& content, NodeId id, uint64_t directory_id) {
  auto& peers = *content.mutable_peers();
  peers.erase(std::remove_if(peers.begin(), peers.end(),
                             [&](const auto& peer) { return peer.id() == id.value(); }),
              peers.end());
  auto* peer = content.add_peers();
  peer->set_id(id.value());
  peer->set_directory_id(directory_id);
  if (const auto newcomer = newcomers_.extract(directory_id)) {
    peer->set_batch(newcomer.mapped().number);
    peer->set_batch_proof(newcomer.mapped().proof);
  }
}

void NodeFile::store_members(const MemberList& list) {
  if (list.index.value() <= content_.members_index()) return;
  net::NodeFile content = content_;
  content.set_members_index(list.index.value());
  content.clear_members();
  for (const Member& member : list.members) {
    *content.add_members() = to_message(member);
    const bool is_known = member.directory_id == 0 || member.id.value() == content.node_id() ||
                          member.directory_id == peer_directory_id(member.id);
    if (!is_known) set_directory(content, member.id, member.directory_id);
  }
  save(content);
}

Identity NodeFile::identity() const {
  return {name_id(content_.cluster()), name_id(content_.group()), NodeId(content_.node_id()),
          content_.directory_id()};
}

std::string NodeFile::check(const Identity& identity) const {
  const Identity stored = this->identity();
  const bool same = identity.node_id == stored.node_id &&
                    identity.cluster_id == stored.cluster_id &&
                    identity.group_id == stored.group_id;
  if (same) return {};
  const std::string given_id = identity.node_id == stored.node_id
                                   ? ""
                                   : fmt::format(", but --id is {}", identity.node_id.value());
  return fmt::format(
      "the data directory {} belongs to node {} of cluster '{}', group '{}'{}; check --data, --id, "
      "--cluster and --group",
      directory_, content_.node_id(), content_.cluster(), content_.group(), given_id);
}

bool NodeFile::predates_recovery(uint64_t log_batch) const {
  return batch() / kBatchesPerRecovery < log_batch / kBatchesPerRecovery;
}

void NodeFile::record_batch_count(uint64_t batch) {
  // After the first log write, record on disk right away that a log exists. Otherwise, a node that
  // lost its log would look like one that never had a log.
  if (batch <= content_.batch()) return;
  const bool first = content_.batch() == 0;
  content_.set_batch(batch);
  has_new_counts_ = true;
  if (first) save(content_);
}

const net::NodeFile::Peer* NodeFile::find_peer(NodeId peer) const {
  for (const auto& each : content_.peers()) {
    if (each.id() == peer.value()) return &each;
  }
  return nullptr;
}

uint64_t NodeFile::peer_directory_id(NodeId peer) const {
  const net::NodeFile::Peer* found = find_peer(peer);
  return found == nullptr ? 0 : found->directory_id();
}

bool NodeFile::is_waiting_to_join() const {
  return was_added() && tally::is_waiting_to_join(members().members, NodeId(content_.node_id()),
                                                  content_.directory_id());
}

bool NodeFile::accepts(NodeId peer, uint64_t directory_id, bool peer_was_added) const {
  return accepts_directory(may_meet_again() ? 0 : peer_directory_id(peer), directory_id,
                           peer_was_added, is_waiting_to_join());
}

NodeFile::PeerBatchCount NodeFile::peer_batch_count(uint64_t directory_id) const {
  for (const auto& peer : content_.peers()) {
    if (peer.directory_id() == directory_id) return {peer.batch(), peer.batch_proof()};
  }
  const auto newcomer = newcomers_.find(directory_id);
  return newcomer == newcomers_.end() ? PeerBatchCount() : newcomer->second;
}

bool NodeFile::record_peer_batch_count(uint64_t directory_id, const PeerBatchCount& batch) {
  // A long proof would only fill this node's memory.
  if (batch.proof.size() > kContextBytes + kProofBytes) return false;
  const PeerBatchCount old = peer_batch_count(directory_id);
  if (std::pair(batch.number, batch.proof.size()) <= std::pair(old.number, old.proof.size())) {
    return false;
  }
  for (auto& peer : *content_.mutable_peers()) {
    if (peer.directory_id() != directory_id) continue;
    peer.set_batch(batch.number);
    peer.set_batch_proof(batch.proof);
    has_new_counts_ = true;
    return has_context(batch.proof) &&
           old.proof.compare(0, kContextBytes, batch.proof, 0, kContextBytes) != 0;
  }
  // Additions that were undone leave their entries behind.
  if (old.number == 0 && newcomers_.size() >= kMembersMax) newcomers_.erase(newcomers_.begin());
  newcomers_[directory_id] = batch;
  return false;
}

void NodeFile::store_batch_counts() {
  if (!has_new_counts_ && !content_.key().empty()) return;
  if (!new_key_.empty()) content_.set_key(new_key_);
  save(content_);
}

bool NodeFile::has_context(std::string_view proof) {
  return proof.size() == kContextBytes + kProofBytes;
}

std::string NodeFile::sign_batch_count(uint64_t batch, std::string_view context) const {
  CHECK(context.empty() || context.size() == kContextBytes);
  const std::string& key = new_key_.empty() ? content_.key() : new_key_;
  CHECK(!key.empty());
  unsigned char text[2 * sizeof(uint64_t) + kContextBytes];
  put_little_endian(uint64_t{content_.directory_id()}, reinterpret_cast<char*>(text));
  put_little_endian(batch, reinterpret_cast<char*>(text) + sizeof(uint64_t));
  std::ranges::copy(context, reinterpret_cast<char*>(text) + 2 * sizeof(uint64_t));
  unsigned char code[EVP_MAX_MD_SIZE];
  EVP_MAC_CTX* hmac = begin_hmac(key);
  CHECK(EVP_MAC_update(hmac, text, 2 * sizeof(uint64_t) + context.size()) == 1);
  CHECK(EVP_MAC_final(hmac, code, nullptr, sizeof(code)) == 1);
  return std::string(context).append(reinterpret_cast<const char*>(code), kProofBytes);
}

bool NodeFile::is_valid_proof(uint64_t batch, std::string_view proof) const {
  // Older releases did not sign the count of log writes that they reported to their peers. So in
  // the first run after an upgrade, when the signing key is new, accept an unsigned count unless it
  // is implausibly high.
  const std::string_view context = proof.substr(0, has_context(proof) ? kContextBytes : 0);
  if (!new_key_.empty() && context.empty()) return batch <= content_.batch() + kUnprovenBatchesMax;
  return proof.size() == context.size() + kProofBytes &&
         CRYPTO_memcmp(sign_batch_count(batch, context).data(), proof.data(), proof.size()) == 0;
}

void NodeFile::remember_peer(NodeId peer, uint64_t directory_id, bool peer_was_added) {
  // Skip a peer that was added to a running group, because store_members() gets its directory id
  // from the Raft log. Also skip a peer whose id we already know.
  const uint64_t known = peer_directory_id(peer);
  if (peer_was_added || known == directory_id || (known != 0 && !may_meet_again())) return;
  set_directory(content_, peer, directory_id);
  save(content_);
  unstored_peers_[peer] = version_;
}

void NodeFile::become_sole_member(const Member& self, const std::vector<Member>& members) {
  net::NodeFile content = content_;
  for (const auto& peer : content_.peers()) content.add_left_behind(peer.directory_id());
  // This node is going to continue alone, so it must refuse all its former peers. The loop above
  // has banned the peers that we saved on disk, but a very new member may not be saved yet. So also
  // ban every other member that the Raft log lists.
  for (const Member& member : members) {
    const bool is_other = member.id != self.id && member.directory_id != 0;
    if (is_other) content.add_left_behind(member.directory_id);
  }
  content.clear_peers();
  content.clear_awaits_founders();
  content.clear_members();
  *content.add_members() = to_message(self);
  content.mutable_identity()->set_value(platform_->random_word() | 1);
  content.mutable_identity()->set_settled(true);
  content.set_key(random_key(*platform_));  // the receipts of the old history are void
  save(content);
}

bool NodeFile::was_left_behind(uint64_t directory_id) const {
  const auto& left = content_.left_behind();
  return std::find(left.begin(), left.end(), directory_id) != left.end();
}

// Makes `content` the content in memory, and begins to write it. Empty content removes the file.
void NodeFile::save(const net::NodeFile& content) {
  content_ = content;
  ++version_;
  has_new_counts_ = false;
  write();
}

void NodeFile::write() {
  if (is_stored() || disk_->is_changing(kFileName)) return;
  retry_ = nullptr;
  auto done = [this, version = version_, has_batch = batch() > 0, waits = awaits_founders(),
               removes = !exists()](DiskStatus status) {
    if (status != DiskStatus::kOk && !(removes && status == DiskStatus::kNotFound)) {
      store_error_ = fmt::format("{}/NODE cannot be written: {}", directory_, to_string(status));
      retry_ = platform_->call_at(platform_->now() + kRetryDelay, [this] { write(); });
      return;
    }
    store_error_.clear();
    stored_version_ = version;
    has_stored_batch_ = has_batch;
    has_stored_wait_ = waits;
    std::erase_if(unstored_peers_, [&](const auto& each) { return each.second <= version; });
    write();
  };
  if (!exists()) return disk_->remove_file(kFileName, done);
  std::string text;
  CHECK(google::protobuf::TextFormat::PrintToString(content_, &text));
  disk_->replace_file(kFileName, text + checksum_line(text), done);
}

std::string NodeFile::wait_until_stored() {
  while (!is_stored() && store_error_.empty()) platform_->poll(kNever, Poll::kAll);
  return store_error_;
}

}  // namespace tally
