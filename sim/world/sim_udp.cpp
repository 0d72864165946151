#include "sim/world/sim_udp.h"

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/world/sim_network.h"

namespace tally::sim {

SimUdp::SimUdp(uint64_t seed, const Params& params, EventQueue& queue, SimNetwork& network)
    : seed_(seed),
      duplicate_ppm_(params.network().duplicate_ppm()),
      queue_(queue),
      network_(network),
      machines_(network.endpoint_count()) {}

void SimUdp::unbind(TcpAddress address) {
  Machine& machine = machines_[address.ip];
  const auto port = machine.ports.find(address.port);
  CHECK(port != machine.ports.end());
  machine.ports.erase(port);
  if (machine.ports.contains(address.port)) return;
  std::erase_if(machine.arrived, [&](const Datagram& one) { return one.to == address; });
}

void SimUdp::send(const Datagram& datagram) {
  if (datagram.to.ip >= machines_.size()) return;
  transmit(datagram);
  const uint64_t bits = draw(seed_, static_cast<uint64_t>(Stream::kTcp), kFirstEvent, sent_count_);
  if (std::cmp_less(scale(bits, 1'000'000), duplicate_ppm_)) transmit(datagram);
}

void SimUdp::refuse(const Datagram& datagram) {
  if (datagram.is_refusal) return;
  transmit({datagram.to, datagram.from, datagram.bytes.substr(0, kQuotedBytes), true});
}

std::vector<SimUdp::Datagram> SimUdp::take(uint32_t machine,
                                           const std::function<bool(uint16_t)>& is_own_port) {
  std::vector<Datagram> taken;
  std::vector<Datagram>& arrived = machines_[machine].arrived;
  for (Datagram& one : std::exchange(arrived, {})) {
    std::vector<Datagram>& place = is_own_port(one.to.port) ? taken : arrived;
    place.push_back(std::move(one));
  }
  return taken;
}

void SimUdp::transmit(const Datagram& datagram) {
  const uint64_t number = kFirstEvent + ++sent_count_;
  if (network_.is_cut(datagram.from.ip, datagram.to.ip)) return;
  const SimNetwork::Transit transit =
      network_.transit(datagram.from.ip, datagram.to.ip, datagram.bytes.size());
  if (transit.was_lost) return;
  in_flight_[number] = datagram;
  queue_.push(queue_.now() + transit.after, EventKind::kSegment, datagram.to.ip, number);
}

bool SimUdp::on_event(const Event& event) {
  // Only a paused machine collects so many, and its sockets would have dropped the rest.
  constexpr size_t kArrivedMax = 4096;
  Datagram datagram = std::move(in_flight_.extract(event.a).mapped());
  Machine& machine = machines_[datagram.to.ip];
  if (!machine.has_power || network_.is_cut(datagram.from.ip, datagram.to.ip)) return false;
  if (!machine.ports.contains(datagram.to.port)) {
    refuse(datagram);
    return false;
  }
  if (machine.arrived.size() == kArrivedMax) return false;
  machine.arrived.push_back(std::move(datagram));
  return true;
}

}  // namespace tally::sim
