// AddressProbe keeps sending a PING with a secret to the address that this node advertises.
//
// Behind some NATs, a node cannot reach its own address, and a proxy for TLS does not answer. So an
// address is dead only if it does less than it has done before.
#pragma once

#include <algorithm>

#include "net/tcp/dialer.h"

namespace tally {

class AddressProbe final : private Watcher {
 public:
  AddressProbe(Platform& platform, std::string address);

  // Call this with what arrives at the node's own Redis port. Returns true if it is the PING.
  bool recognises(std::string_view bytes) {
    if (bytes == ping_) reach_ = Reach::kOwnPort;
    return bytes == ping_;
  }
  bool is_dead() const { return miss_count_ >= kInARow; }
  bool leads_here() const { return stray_count_ < kInARow; }

 private:
  enum class Reach : uint8_t { kNothing, kConnection, kAnswer, kOwnPort };
  static constexpr uint64_t kInARow = 3;

  void begin();
  void on_ready(Events events) override;
  void end();
  void rest();

  Platform& platform_;
  const std::string address_;
  const std::string ping_;
  Reach reach_ = Reach::kNothing;
  Reach usual_reach_ = Reach::kNothing;
  uint64_t miss_count_ = 0;
  uint64_t stray_count_ = 0;
  Time next_at_;
  std::unique_ptr<Dialer> dialer_;
  std::unique_ptr<Socket> socket_;
  std::unique_ptr<Pending> timer_;
};

}  // namespace tally
