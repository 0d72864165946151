#include "net/tls/session.h"

#include <fmt/format.h>

namespace tally {

void TlsSession::finish_handshake(bool has_certificate) {
  handshake_done_ = true;
  if (!has_certificate) return;
  identity_ = credentials_.identity_of(peer_uris());
  if (wanted_node_ == kNoNode || identity_->node == wanted_node_) return;
  certificate_refused_ = true;
  error_ = fmt::format("its certificate is for {}, not for {}", certificate_uris(),
                       credentials_.uri_of(wanted_node_));
}

}  // namespace tally
