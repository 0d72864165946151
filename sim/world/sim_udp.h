// SimUdp carries datagrams between machines, over the links of SimNetwork. They can be lost,
// delayed, overtaken and copied, and none crosses a cut link. SimTcp owns it, and passes on the
// events and the power of the machines.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/world/sim_tcp.h"

namespace tally::sim {

class SimUdp {
 public:
  struct Datagram {
    TcpAddress from;
    TcpAddress to;
    std::string bytes = {};
    bool is_refusal = false;  // ICMP: `from` has no socket for the bytes that `to` has sent
    int ttl = 0;
    int tos = 0;
  };

  // So much of a datagram comes back in its refusal.
  static constexpr size_t kQuotedBytes = 520;

  SimUdp(uint64_t seed, const Params& params, EventQueue& queue, SimNetwork& network);

  // ---- For programs. Several sockets can have one address.
  void bind(TcpAddress address) { machines_[address.ip].ports.insert(address.port); }
  void unbind(TcpAddress address);
  void send(const Datagram& datagram);
  // Answers a datagram for which there is no socket.
  void refuse(const Datagram& datagram);
  // Returns what has arrived at the caller's own ports of the machine since the last call.
  std::vector<Datagram> take(uint32_t machine, const std::function<bool(uint16_t)>& is_own_port);

  // ---- For SimTcp
  static bool owns(const Event& event) { return event.a >= kFirstEvent; }
  // Returns true if take() has something new for the machine `event.who`.
  bool on_event(const Event& event);
  void set_power(uint32_t machine, bool has_power) { machines_[machine].has_power = has_power; }
  void heal() { duplicate_ppm_ = 0; }

  void set_seed(uint64_t seed) { seed_ = seed; }
  void set_duplicate_ppm(int64_t ppm) { duplicate_ppm_ = ppm; }

 private:
  static constexpr uint64_t kFirstEvent = uint64_t{1} << 63;

  struct Machine {
    bool has_power = true;
    std::multiset<uint16_t> ports;
    std::vector<Datagram> arrived;
  };

  void transmit(const Datagram& datagram);

  uint64_t seed_;
  int64_t duplicate_ppm_;
  EventQueue& queue_;
  SimNetwork& network_;
  std::vector<Machine> machines_;
  std::map<uint64_t, Datagram> in_flight_;  // by Event::a
  uint64_t sent_count_ = 0;
};

}  // namespace tally::sim
