#include "net/tls/credentials.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "core/integers.h"

namespace tally {
namespace {

constexpr Duration kHandshakeTimePerTurn = std::chrono::milliseconds(3);
// We remember up to this many IP addresses of other nodes, to give their TLS handshakes priority.
// Without a limit, the list could grow forever where addresses keep changing, as in Kubernetes.
constexpr size_t kNodeOriginsMax = 64;

// Encodes `text` for use as a part of a URI: special characters are replaced by codes such as %2F.
std::string percent_encode(std::string_view text) {
  constexpr std::string_view kPlain =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
  std::string out;
  for (const char byte : text) {
    if (kPlain.find(byte) != std::string_view::npos) {
      out += byte;
    } else {
      out += fmt::format("%{:02X}", static_cast<uint8_t>(byte));
    }
  }
  return out;
}

}  // namespace

TlsCredentials::TlsCredentials(Platform& platform, std::string directory, std::string cluster,
                               NodeId self)
    : platform_(platform),
      directory_(std::move(directory)),
      self_(self),
      uri_prefix_(fmt::format("tally://{}/", percent_encode(cluster))) {}

std::string TlsCredentials::uri_of(NodeId node) const {
  return fmt::format("{}node/{}", uri_prefix_, node.value());
}

TlsIdentity TlsCredentials::identity_of(const Uris& uris) const {
  constexpr std::string_view kNode = "node/";
  for (const std::string& uri : uris) {
    if (!uri.starts_with(uri_prefix_)) continue;
    const std::string_view owner = std::string_view(uri).substr(uri_prefix_.size());
    for (const Permission permission :
         {Permission::kRead, Permission::kCount, Permission::kAdminister}) {
      if (owner == fmt::format("client/{}", to_string(permission))) return {kNoNode, permission};
    }
    uint64_t id = 0;
    if (!owner.starts_with(kNode) || !read_integer(owner.substr(kNode.size()), id) || id == 0)
      continue;
    // The certificate of a node also grants all permissions of an administrator. This adds no risk:
    // whoever has such a certificate could act as a node of the cluster, and change any data that
    // way.
    return {NodeId(id), Permission::kAdminister};
  }
  return {};
}

std::string TlsCredentials::uris_text(const Uris& uris) {
  std::string text;
  for (const std::string& uri : uris) text += (text.empty() ? "" : ", ") + uri;
  return text.empty() ? "nobody (it contains no URI)" : text;
}

std::string TlsCredentials::owner_error(const Uris& own) const {
  const TlsIdentity identity = identity_of(own);
  if (self_ == kNoNode ? identity.permission != Permission::kNone : identity.node == self_)
    return {};
  return fmt::format("{}/tls.crt: the certificate is for {}, not for {}", directory_,
                     uris_text(own), self_ == kNoNode ? uri_prefix_ + "..." : uri_of(self_));
}

bool TlsCredentials::is_node_origin(Origin origin) const {
  return std::find(node_origins_.begin(), node_origins_.end(), origin) != node_origins_.end();
}

void TlsCredentials::add_node_origin(Origin origin) {
  if (is_node_origin(origin)) return;
  // If the list is full, forget the oldest address.
  if (node_origins_.size() == kNodeOriginsMax) node_origins_.erase(node_origins_.begin());
  node_origins_.push_back(origin);
}

bool TlsCredentials::has_handshake_time(Origin origin) const {
  return handshake_times_[is_node_origin(origin) ? 1 : 0] < kHandshakeTimePerTurn;
}

void TlsCredentials::spend_handshake_time(Origin origin, Duration time) {
  handshake_times_[is_node_origin(origin) ? 1 : 0] += time;
}

}  // namespace tally
