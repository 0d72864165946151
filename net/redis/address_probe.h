// AddressProbe keeps sending a PING with a secret to the address that this node advertises.
//
// Behind some NATs, a node cannot reach its own address, and a proxy for TLS does not answer. So an
// address is dead only if it does less than it has done before.
#pragma once

#include "net/tcp/dialer.h"

namespace tally {

class AddressProbe final : private Watcher {
 public:
  AddressProbe(Platform& platform, std::string address);

  static constexpr std::string_view kPingHead = "*2\r\n$4\r\nPING\r\n$30\r\n\x01tallyd-probe-";
  // Returns the reply to the PING of any node's probe. `own` may be null.
  static std::string_view answer(std::string_view ping, AddressProbe* own);

  bool has_never_connected() const { return !leads_here() && usual_reach_ == Reach::kNothing; }
  bool leads_elsewhere() const { return !leads_here() && has_met_other_node_; }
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
  bool has_met_other_node_ = false;
  Time next_at_;
  std::unique_ptr<Dialer> dialer_;
  std::unique_ptr<Socket> socket_;
  std::unique_ptr<Pending> timer_;
};

}  // namespace tally
