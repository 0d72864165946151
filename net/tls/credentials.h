// TlsCredentials: the TLS certificate that proves the identity of this program, and the certificate
// authorities that it trusts.
//
// They are stored as three PEM files in one directory. The names are the same as in Kubernetes and
// cert-manager:
//
//   tls.crt  this program's certificate, followed by any intermediate certificates
//   tls.key  the private key of this certificate, without a passphrase
//   ca.crt   the certificates of all trusted authorities
//
// A certificate identifies its owner with a URI in the field "subject alternative name":
//
//   tally://CLUSTER/node/3        node 3 of the cluster
//   tally://CLUSTER/client/count  a client with the permission to count
//
// Tally supports only TLS 1.3. All current client libraries support this version, and it does not
// have the features renegotiation and compression, which made attacks on older versions possible.
// Session tickets are disabled, so that the certificates are checked for every connection.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/system/permission.h"
#include "net/system/platform.h"

namespace tally {

// Says to whom a certificate belongs: to a node, or to a client with certain permissions.
struct TlsIdentity {
  NodeId node;  // kNoNode: the owner is a client
  // What the certificate's owner is allowed to do as a client. kNone means that the certificate is
  // not valid for this cluster.
  Permission permission = Permission::kNone;
};

class TlsSession;

// Platform::make_credentials() returns the implementation.
class TlsCredentials {
 public:
  using Uris = std::vector<std::string>;  // those of one certificate

  // `directory` must contain the files tls.crt, tls.key and ca.crt. The certificate in tls.crt must
  // be valid for `cluster`. A node passes its own id as `self`, and the certificate must name that
  // id. A client passes kNoNode.
  TlsCredentials(Platform& platform, std::string directory, std::string cluster, NodeId self);
  virtual ~TlsCredentials() = default;

  // Loads or reloads the files. Only later connections use the new certificates.
  //
  // Returns an empty string on success. Otherwise, returns an error message that names the file,
  // and keeps the old certificates.
  virtual std::string load() = 0;
  // Returns true if the authorities before the last load() do not trust the new certificate.
  bool breaks_with_previous() const { return breaks_with_previous_; }

  // When the first of this program's certificate and of those that sign it expires, in seconds
  // since 1970.
  uint64_t expires_at() const { return expires_at_; }
  // Returns the URI that a certificate for `node` must contain.
  std::string uri_of(NodeId node) const;
  // Returns the node or client to which a certificate belongs. Does not check that a trusted
  // authority has signed the certificate, because the handshake does that.
  TlsIdentity identity_of(const Uris& uris) const;
  // Returns the URIs as text for error messages.
  static std::string uris_text(const Uris& uris);

  // The session waits for the other side's handshake, unless its begin() is called. This object and
  // `socket` must outlive it.
  // REQUIRES: load() was successful.
  virtual std::unique_ptr<TlsSession> new_session(Socket& socket, bool needs_certificate) const = 0;

  // A TLS handshake needs much more processor time than any other request of an unknown client. An
  // attacker could use this to overload a node. So in each iteration of the event loop, only a few
  // milliseconds are spent on handshakes of incoming connections. The remaining handshakes continue
  // in the next iteration, so that heartbeats and requests are processed in between.
  //
  // There are two time limits of this kind: one for connections from the IP addresses of other
  // nodes, and one for all others. So other nodes can connect quickly, even while an attacker sends
  // more handshakes than this node can process.
  Time now() const { return platform_.now(); }
  void begin_turn() { handshake_times_ = {}; }
  bool has_handshake_time(Origin origin) const;
  void spend_handshake_time(Origin origin, Duration time);
  // Remembers that the IP address `origin` belongs to another node, so that its handshakes need not
  // wait behind those of clients. Call this when that node has proven its identity.
  void add_node_origin(Origin origin);

  // Records that somebody has connected without TLS. Before an operator makes TLS mandatory, the
  // time of the last such connection shows whether anybody would be locked out.
  void record_plain_connection(Time now) { last_plain_at_ = now; }
  std::optional<Time> last_plain_at() const { return last_plain_at_; }

 protected:
  // Returns an error message unless a certificate with these URIs fits this program.
  std::string owner_error(const Uris& own) const;

  Platform& platform_;
  const std::string directory_;
  const NodeId self_;
  uint64_t expires_at_ = 0;
  bool breaks_with_previous_ = false;

 private:
  bool is_node_origin(Origin origin) const;

  const std::string uri_prefix_;      // all URIs for this cluster begin with this text
  std::vector<Origin> node_origins_;  // the IP addresses of other nodes, newest last
  // The time spent on TLS handshakes in this iteration of the event loop: [1] for other nodes, [0]
  // for everybody else. Each has its own limit.
  std::array<Duration, 2> handshake_times_{};
  std::optional<Time> last_plain_at_;
};

}  // namespace tally
