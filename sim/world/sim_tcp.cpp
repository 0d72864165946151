#include "sim/world/sim_tcp.h"

#include <algorithm>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/world/sim_network.h"
#include "sim/world/sim_udp.h"

namespace tally::sim {

namespace {

// On a cut link, a sender waits as long as the stall has lasted before it tries again, but within
// these bounds.
constexpr Duration kRepeatMin = ms(200);
constexpr Duration kRepeatMax = ms(1000);
// See leave_alone().
constexpr Duration kLoneProbeDelay = ms(10'000);
constexpr uint16_t kFirstClientPort = 32768;

}  // namespace

SimTcp::SimTcp(uint64_t seed, const Params& params, EventQueue& queue, SimNetwork& network)
    : seed_(seed),
      params_(params.tcp()),
      host_count_(static_cast<uint32_t>(params.nodes())),
      queue_(queue),
      network_(network),
      machines_(network.endpoint_count()),
      udp_(std::make_unique<SimUdp>(seed, params, queue, network)) {}

SimTcp::~SimTcp() = default;

void SimTcp::set_seed(uint64_t seed) {
  seed_ = seed;
  udp_->set_seed(seed);
}

void SimTcp::set_noise(const Params& params) {
  params_.set_split_percent(params.tcp().split_percent());
  udp_->set_duplicate_ppm(params.network().duplicate_ppm());
}

// ---- For programs

SimTcp::Opened SimTcp::open_socket(uint32_t machine, End::State state) {
  Machine& owner = machines_[machine];
  if (owner.is_out_of_descriptors || !owner.has_power) return {TcpStatus::kNoDescriptors};
  connections_.push_back(std::make_unique<Connection>());
  const auto socket = static_cast<TcpSocket>(2 * connections_.size());
  End& own = end(socket);
  own.state = state;
  own.machine = machine;
  own.has_descriptor = true;
  connection(socket).capacity = capacity_of(machine);
  owner.sockets.push_back(socket);
  return {TcpStatus::kOk, socket};
}

SimTcp::Opened SimTcp::listen(uint32_t machine, uint16_t port, bool shares) {
  if (!shares && !machines_[machine].listeners[port].empty()) return {TcpStatus::kAddressInUse};
  const Opened opened = open_socket(machine, End::State::kListening);
  if (opened.status != TcpStatus::kOk) return opened;
  end(opened.socket).address = {machine, port};
  machines_[machine].listeners[port].push_back(opened.socket);
  return opened;
}

SimTcp::Opened SimTcp::accept(TcpSocket listener) {
  End& own = end(listener);
  if (own.backlog.empty()) return {TcpStatus::kWouldBlock};
  if (machines_[own.machine].is_out_of_descriptors) return {TcpStatus::kNoDescriptors};
  const TcpSocket socket = own.backlog.front();
  own.backlog.erase(own.backlog.begin());
  end(socket).has_descriptor = true;
  machines_[own.machine].sockets.push_back(socket);
  return {TcpStatus::kOk, socket};
}

SimTcp::Opened SimTcp::connect(uint32_t machine, TcpAddress to, uint16_t from_port) {
  const Opened opened = open_socket(machine, End::State::kConnecting);
  if (opened.status != TcpStatus::kOk) return opened;
  const uint64_t count = ++machines_[machine].connect_count;
  End& remote = end(other(opened.socket));
  const auto route = routes_.find(to.ip);
  remote.machine = route != routes_.end()     ? route->second.value_or(kNoMachine)
                   : to.ip < machines_.size() ? to.ip
                                              : kNoMachine;
  remote.address = to;
  if (from_port == 0) from_port = static_cast<uint16_t>(kFirstClientPort | count);
  end(opened.socket).address = {machine, from_port};
  Connection& made = connection(opened.socket);
  made.key = draw(seed_, static_cast<uint64_t>(Stream::kTcp), machine, to.ip, to.port, count);
  transmit(opened.socket, Segment::Kind::kOpen);
  return opened;
}

SimTcp::Moved SimTcp::send(TcpSocket socket, std::string_view bytes) {
  End& own = end(socket);
  if (own.error == TcpStatus::kReset && own.got_end) return {TcpStatus::kBrokenPipe};
  if (own.error != TcpStatus::kOk) return {own.error};
  if (own.state == End::State::kConnecting) return {TcpStatus::kWouldBlock};
  if (own.state != End::State::kOpen || own.sent_end) return {TcpStatus::kBrokenPipe};
  Connection& both = connection(socket);
  End& remote = end(other(socket));
  const size_t asked = own.options.send_buffer_bytes;
  const size_t capacity = (asked != 0 ? asked : both.capacity - both.capacity / 2) +
                          receive_buffer_bytes(other(socket));
  const size_t room = capacity - std::min(capacity, remote.stream.size() - remote.read_count);
  const size_t count = std::min(room, bytes.size());
  if (count == room && !std::exchange(own.is_full, true)) {
    own.full_since = queue_.now();
    if (own.options.is_user_timeout) {
      schedule(socket, queue_.now() + own.options.timeout, Due::kStillFull);
    }
  }
  if (count == 0) return {bytes.empty() ? TcpStatus::kOk : TcpStatus::kWouldBlock};
  remote.stream.append(bytes.substr(0, count));
  const uint64_t bits = draw(++both.key, count);
  const bool is_split = count > 1 && percent_chance(bits, params_.split_percent());
  const size_t first = is_split ? 1 + bits % (count - 1) : count;
  transmit(socket, Segment::Kind::kData, first);
  if (is_split) transmit(socket, Segment::Kind::kData, count - first);
  return {TcpStatus::kOk, count};
}

SimTcp::Moved SimTcp::receive(TcpSocket socket, size_t bytes_max, std::string& out) {
  End& own = end(socket);
  const size_t count = std::min(bytes_max, own.arrived_count - own.read_count);
  if (count == 0) {
    if (own.got_end && own.arrived_count == own.read_count) return {TcpStatus::kEnded};
    return {own.error == TcpStatus::kOk ? TcpStatus::kWouldBlock : own.error};
  }
  out.append(own.stream, own.read_count, count);
  own.read_count += count;
  if (2 * own.read_count >= own.stream.size()) {
    own.stream.erase(0, own.read_count);
    own.arrived_count -= std::exchange(own.read_count, 0);
  }
  if (end(other(socket)).is_full && !own.announces_room && own.state == End::State::kOpen) {
    own.announces_room = true;
    transmit(socket, Segment::Kind::kRoom);
  }
  return {TcpStatus::kOk, count};
}

void SimTcp::shutdown(TcpSocket socket) {
  End& own = end(socket);
  if (own.state != End::State::kOpen || std::exchange(own.sent_end, true)) return;
  transmit(socket, Segment::Kind::kEnd);
  if (own.got_end) notify(socket);
}

void SimTcp::shutdown_receiving(TcpSocket socket) {
  end(socket).got_end = true;
  notify(socket);
}

void SimTcp::release_descriptor(TcpSocket socket) {
  End& own = end(socket);
  if (own.poller != nullptr) own.poller->unwatch(socket);
  own.is_closed = true;
  if (std::exchange(own.has_descriptor, false)) {
    Machine& owner = machines_[own.machine];
    std::erase(owner.sockets, socket);
    if (connection(socket).silence && --owner.silent_count == 0)
      owner.silence_ended_at = queue_.now();
  }
  if (own.state == End::State::kListening) {
    std::erase(machines_[own.machine].listeners[own.address.port], socket);
  }
}

void SimTcp::close(TcpSocket socket) {
  End& own = end(socket);
  release_descriptor(socket);
  if (own.state == End::State::kListening) {
    for (const TcpSocket waiting : std::exchange(own.backlog, {})) {
      if (end(waiting).state == End::State::kOpen) transmit(waiting, Segment::Kind::kReset);
      fail(waiting, TcpStatus::kReset);
    }
  }
  if (own.state == End::State::kOpen) {
    if (own.arrived_count == own.read_count) return shutdown(socket);
    transmit(socket, Segment::Kind::kReset);
  }
  fail(socket, TcpStatus::kReset);
}

void SimTcp::abort(TcpSocket socket) {
  if (end(socket).state == End::State::kOpen) {
    transmit(socket, Segment::Kind::kReset);
    fail(socket, TcpStatus::kReset);
  }
  close(socket);
}

void SimTcp::set_options(TcpSocket socket, const TcpOptions& options) {
  const TcpOptions old = std::exchange(end(socket).options, options);
  if (old.keep_alive != options.keep_alive) plan_probe(socket, queue_.now());
}

void SimTcp::set_timeout(TcpSocket socket, Duration timeout) {
  end(socket).options.open_timeout = end(socket).options.timeout = timeout;
}

size_t SimTcp::capacity_of(uint32_t opener) const {
  return static_cast<size_t>(opener < host_count_ ? params_.buffer_bytes()
                                                  : params_.client_buffer_bytes());
}

size_t SimTcp::default_buffer_bytes(uint32_t machine, TcpSocket socket) const {
  return (socket == TcpSocket::kNone ? capacity_of(machine) : connection(socket).capacity) / 2;
}

size_t SimTcp::receive_buffer_bytes(TcpSocket socket) const {
  const size_t asked = end(socket).options.receive_buffer_bytes;
  return asked != 0 ? asked : connection(socket).capacity / 2;
}

size_t SimTcp::unacknowledged_bytes(TcpSocket socket) const {
  const End& remote = end(other(socket));
  return remote.stream.size() -
         std::min(remote.arrived_count, remote.read_count + receive_buffer_bytes(other(socket)));
}

TcpEvents SimTcp::readiness(TcpSocket socket) const {
  const End& own = end(socket);
  switch (own.state) {
    case End::State::kAbsent: return kTcpReadable | kTcpWritable | kTcpPeerEnded | kTcpBroken;
    case End::State::kListening: return own.backlog.empty() ? 0 : kTcpReadable;
    case End::State::kConnecting: return 0;
    case End::State::kOpen: break;
  }
  TcpEvents events = own.is_full && !own.sent_end ? 0 : kTcpWritable;
  if (own.arrived_count > own.read_count) events |= kTcpReadable;
  if (own.got_end) events |= kTcpReadable | kTcpPeerEnded | (own.sent_end ? kTcpBroken : 0);
  return events;
}

std::optional<uint32_t> SimTcp::remote_machine(TcpSocket socket) const {
  const uint32_t machine = end(other(socket)).machine;
  return machine == kNoMachine ? std::nullopt : std::optional(machine);
}

// ---- Faults

void SimTcp::heal() {
  udp_->heal();
  const VirtualTime latest = queue_.now() + network_.normal_latency_max();
  for (size_t i = 2; i < 2 * connections_.size() + 2; ++i) {
    const auto socket = static_cast<TcpSocket>(i);
    auto& incoming = end(socket).incoming;
    if (!incoming.empty() && incoming.front().due > latest) schedule(socket, latest);
    for (Segment& segment : incoming) segment.due = std::min(segment.due, latest);
  }
}

void SimTcp::end_process(uint32_t machine) {
  while (!machines_[machine].sockets.empty()) close(machines_[machine].sockets.front());
}

void SimTcp::power_on(uint32_t machine) {
  machines_[machine].has_power = true;
  udp_->set_power(machine, machines_[machine].receives());
}

void SimTcp::set_interface(uint32_t machine, bool is_there) {
  machines_[machine].has_interface = is_there;
  udp_->set_power(machine, machines_[machine].receives());
}

void SimTcp::power_off(uint32_t machine) {
  udp_->set_power(machine, false);
  if (!std::exchange(machines_[machine].has_power, false)) return;
  for (uint32_t each = 2; each < 2 * connections_.size() + 2; ++each) {
    const auto socket = static_cast<TcpSocket>(each);
    End& own = end(socket);
    if (own.machine != machine || (own.state == End::State::kAbsent && !own.has_descriptor))
      continue;
    release_descriptor(socket);
    own.backlog.clear();
    vanish(socket, TcpStatus::kReset);
  }
}

size_t SimTcp::reset_connections(uint32_t from, uint32_t to) {
  size_t count = 0;
  for (uint32_t each = 2; each < 2 * connections_.size() + 2; each += 2) {
    const auto opener = static_cast<TcpSocket>(each);
    if (end(opener).machine != from || end(other(opener)).machine != to) continue;
    if (reset_connection(opener)) ++count;
  }
  return count;
}

bool SimTcp::reset_connection(TcpSocket socket) {
  if (end(socket).state != End::State::kOpen) return false;
  // A closed connection matters as long as it has something to deliver.
  if (end(socket).is_closed && end(other(socket)).incoming.empty()) return false;
  connection(socket).was_disturbed = true;
  for (const TcpSocket each : {socket, other(socket)}) {
    end(each).incoming = {{Segment::Kind::kReset, queue_.now()}};
    end(each).stalled_since.reset();
    schedule(each, queue_.now());
  }
  return !end(socket).is_closed;
}

void SimTcp::silence_connections(uint32_t from, uint32_t to, Fault::Silence silence) {
  for (const TcpSocket socket : machines_[from].sockets) {
    const End& remote = end(other(socket));
    Connection& both = connection(socket);
    const bool is_opener = number(socket) % 2 == 0;
    if (!is_opener || remote.machine != to || !remote.has_descriptor || both.silence) continue;
    if (draw(both.key, 0) % 4 == 0) continue;
    both.silence = silence;
    both.was_disturbed = true;
    ++machines_[from].silent_count;
    ++machines_[to].silent_count;
  }
}

// The machine forgets this end of the connection. Its program gets `error` from now on.
void SimTcp::fail(TcpSocket socket, TcpStatus error) {
  End& own = end(socket);
  if (std::exchange(own.state, End::State::kAbsent) == End::State::kAbsent) return;
  own.error = error;
  notify(socket);
}

// Like fail(), but the other end is not told. It finds out when it sends something.
void SimTcp::vanish(TcpSocket socket, TcpStatus error) {
  connection(socket).was_disturbed = true;
  fail(socket, error);
  const End& remote = end(other(socket));
  if (remote.state == End::State::kOpen && !remote.is_closed) leave_alone(other(socket));
}

// The other end is gone without a word. Unasked, Linux repeats only its opening and bytes that were
// not acknowledged, and probes only a full stream. In all other cases, the connection stays
// half-open until the program sends.
void SimTcp::leave_alone(TcpSocket socket) {
  const End& own = end(socket);
  const End& remote = end(other(socket));
  if (remote.incoming.empty() && remote.arrived_count < remote.stream.size()) {
    schedule(socket, queue_.now() + kRepeatMax, Due::kLoneProbe);
  } else if (own.options.probes_vanished_peer || own.is_full ||
             own.state == End::State::kConnecting) {
    schedule(socket, queue_.now() + kLoneProbeDelay, Due::kLoneProbe);
  }
}

// ---- Keep-alive

void SimTcp::probe_vanished_clients(uint32_t machine) {
  for (const TcpSocket socket : machines_[machine].sockets) {
    const End& own = end(socket);
    const End& remote = end(other(socket));
    if (own.state == End::State::kOpen && own.options.probes_vanished_peer &&
        remote.state == End::State::kAbsent && remote.machine >= host_count_) {
      schedule(socket, queue_.now(), Due::kLoneProbe);
    }
  }
}

void SimTcp::plan_probe(TcpSocket socket, VirtualTime at) {
  End& own = end(socket);
  if (own.state != End::State::kOpen || own.is_closed || !own.options.keep_alive) return;
  own.probe_at = at;
  schedule(socket, at, Due::kKeepAlive);
}

// A probe and its answer take no time.
void SimTcp::keep_alive(TcpSocket socket) {
  End& own = end(socket);
  const End& remote = end(other(socket));
  const VirtualTime now = queue_.now();
  if (own.probe_at != now || own.is_closed || !own.options.keep_alive) return;
  const TcpOptions::KeepAlive how = *own.options.keep_alive;
  // As in Linux, there are no probes while bytes are being repeated.
  if (remote.stalled_since) return plan_probe(socket, now + how.idle);
  if (now < own.heard_at + how.idle) {
    own.unanswered_count = 0;
    return plan_probe(socket, own.heard_at + how.idle);
  }
  const bool is_over = own.options.is_user_timeout
                           ? own.unanswered_count > 0 && now >= own.heard_at + own.options.timeout
                           : own.unanswered_count >= how.count;
  if (is_over) return vanish(socket, TcpStatus::kTimedOut);
  const bool is_answered = can_reach(own.machine, remote.machine) &&
                           can_reach(remote.machine, own.machine) &&
                           machines_[remote.machine].receives() &&
                           connection(socket).silence.value_or(Fault::MUTE) == Fault::MUTE;
  if (is_answered && remote.state != End::State::kAbsent) {
    own.heard_at = now;
    own.unanswered_count = 0;
    return plan_probe(socket, now + how.idle);
  }
  if (is_answered) transmit(other(socket), Segment::Kind::kReset);
  ++own.unanswered_count;
  plan_probe(socket, now + how.interval);
}

// ---- Segments

void SimTcp::transmit(TcpSocket from, Segment::Kind kind, size_t bytes) {
  End& remote = end(other(from));
  SimNetwork::Transit transit;
  if (remote.machine != kNoMachine) {
    transit = network_.transit(end(from).machine, remote.machine, bytes);
  }
  // A lost reset comes again, because the other end repeats what has caused it.
  const bool was_lost = transit.was_lost && kind != Segment::Kind::kReset;
  remote.incoming.push_back({kind, queue_.now() + transit.after, bytes, was_lost});
  if (remote.incoming.size() == 1) schedule(other(from), remote.incoming.front().due);
}

void SimTcp::schedule(TcpSocket to, VirtualTime at, Due what) {
  // If the address leads nowhere, the event belongs to the machine that waits in vain.
  const uint32_t machine = end(to).machine == kNoMachine ? end(other(to)).machine : end(to).machine;
  queue_.push(at, EventKind::kSegment, machine, number(to) | static_cast<uint64_t>(what) << 32);
}

bool SimTcp::can_reach(uint32_t from, uint32_t to) const {
  return from != kNoMachine && to != kNoMachine && !network_.is_cut(from, to);
}

// Returns kNone if nobody listens at the port of this end.
TcpSocket SimTcp::listener_for(TcpSocket to) const {
  const auto& listeners = machines_[end(to).machine].listeners;
  const auto group = listeners.find(end(to).address.port);
  if (group == listeners.end() || group->second.empty()) return TcpSocket::kNone;
  const TcpAddress from = remote_address(to);
  return group->second[scale(draw(from.ip, from.port), group->second.size())];
}

// Linux drops the opening of a connection while the listener's backlog is full.
bool SimTcp::is_refused_for_now(TcpSocket to, const Segment& segment) const {
  if (segment.kind != Segment::Kind::kOpen) return false;
  const TcpSocket listener = listener_for(to);
  return listener != TcpSocket::kNone &&
         end(listener).backlog.size() >= end(listener).options.backlog_max;
}

bool SimTcp::on_segment(const Event& event) {
  if (SimUdp::owns(event)) return udp_->on_event(event);
  const auto socket = static_cast<TcpSocket>(event.a & UINT32_MAX);
  const auto due = static_cast<Due>(event.a >> 32);
  has_notified_ = false;
  if (due == Due::kSegment) {
    deliver_due(socket);
  } else if (due == Due::kKeepAlive) {
    if (end(socket).state == End::State::kOpen) keep_alive(socket);
  } else if (due == Due::kStillFull) {
    const End& own = end(socket);
    const bool is_over = own.is_full && queue_.now() >= own.full_since + own.options.timeout;
    if (is_over && own.state == End::State::kOpen) vanish(socket, TcpStatus::kTimedOut);
  } else if (due == Due::kTimeout || end(socket).state == End::State::kConnecting) {
    vanish(socket, TcpStatus::kTimedOut);
  } else if (end(socket).state == End::State::kOpen) {
    transmit(socket, Segment::Kind::kEmpty);
  }
  return has_notified_;
}

// Delivers the segments on their way to `to` whose time has come.
void SimTcp::deliver_due(TcpSocket to) {
  End& own = end(to);
  End& sender = end(other(to));
  // reset_connections() and heal() leave events behind whose segments are gone.
  if (own.incoming.empty() || own.incoming.front().due > queue_.now()) return;
  while (!own.incoming.empty() && own.incoming.front().due <= queue_.now()) {
    const Segment segment = own.incoming.front();
    if (connection(to).silence == Fault::MUTE) {
      own.stalled_since.reset();
      own.incoming.erase(own.incoming.begin());
      continue;
    }
    const bool gets_through = can_reach(sender.machine, own.machine) &&
                              machines_[own.machine].receives() && !connection(to).silence &&
                              !is_refused_for_now(to, segment) &&
                              !network_.loses_segment(sender.machine, own.machine, segment.bytes);
    const bool is_repeated = segment.was_lost || own.stalled_since || !gets_through;
    if (is_repeated && sender.state == End::State::kAbsent) {
      // Nobody is left to repeat the segment, and what follows it cannot be used.
      own.incoming.clear();
      own.stalled_since.reset();
      connection(to).was_disturbed = true;
      if (own.state != End::State::kAbsent) leave_alone(to);
      return;
    }
    if (!gets_through) return stall(to);
    own.heard_at = queue_.now();
    arrive(to, segment);
    if (sender.state != End::State::kAbsent && !can_reach(own.machine, sender.machine)) {
      // The segment has arrived, but its acknowledgement cannot.
      own.incoming.front() = {Segment::Kind::kEmpty, segment.due};
      return stall(to);
    }
    sender.heard_at = queue_.now();
    own.stalled_since.reset();
    own.incoming.erase(own.incoming.begin());
  }
  if (!own.incoming.empty()) schedule(to, own.incoming.front().due);
}

// The first segment on its way to `to` was not acknowledged. Its sender repeats it, or gives up.
void SimTcp::stall(TcpSocket to) {
  End& own = end(to);
  connection(to).was_disturbed = true;
  if (!own.stalled_since) own.stalled_since = queue_.now();
  const End& sender = end(other(to));
  const bool is_opening = sender.state == End::State::kConnecting;
  const VirtualTime ends_at =
      *own.stalled_since + (is_opening ? sender.options.open_timeout : sender.options.timeout);
  if (queue_.now() >= ends_at) {
    own.incoming.clear();
    own.stalled_since.reset();
    // This needs an event of its own, because it happens on the sender's machine.
    return schedule(other(to), queue_.now(), Due::kTimeout);
  }
  const Duration pause = std::clamp(queue_.now() - *own.stalled_since, kRepeatMin, kRepeatMax);
  own.incoming.front().due = std::min(queue_.now() + pause, ends_at);
  schedule(to, own.incoming.front().due);
}

void SimTcp::arrive(TcpSocket to, const Segment& segment) {
  using Kind = Segment::Kind;
  End& own = end(to);
  if (segment.kind == Kind::kOpen) return on_open(to);
  if (segment.kind == Kind::kReset) {
    return fail(to, own.state == End::State::kConnecting ? TcpStatus::kRefused : TcpStatus::kReset);
  }
  if (own.state == End::State::kAbsent || (own.is_closed && segment.kind == Kind::kData)) {
    fail(to, TcpStatus::kReset);
    if (end(other(to)).state != End::State::kAbsent) transmit(to, Kind::kReset);
    return;
  }
  switch (segment.kind) {
    case Kind::kAccepted:
      own.state = End::State::kOpen;
      plan_probe(to, queue_.now());
      break;
    case Kind::kData: own.arrived_count += segment.bytes; break;
    case Kind::kEnd: own.got_end = true; break;
    case Kind::kRoom:
      end(other(to)).announces_room = false;
      own.is_full = false;
      break;
    case Kind::kOpen:
    case Kind::kReset:
    case Kind::kEmpty: return;
  }
  notify(to);
}

void SimTcp::on_open(TcpSocket to) {
  const TcpSocket listener = listener_for(to);
  if (listener == TcpSocket::kNone) return transmit(to, Segment::Kind::kReset);
  end(to).state = End::State::kOpen;
  set_options(to, end(listener).options);
  transmit(to, Segment::Kind::kAccepted);
  end(listener).backlog.push_back(to);
  notify(listener);
}

// Something has changed at this socket, so its poller must look at it.
void SimTcp::notify(TcpSocket socket) {
  End& own = end(socket);
  if (own.poller == nullptr || own.poller->events_of(socket) == 0) return;
  has_notified_ = true;
  if (!std::exchange(own.is_listed, true)) own.poller->listed_.push_back(socket);
}

// ---- TcpPoller

TcpEvents TcpPoller::events_of(TcpSocket socket) const {
  return tcp_.readiness(socket) & (tcp_.end(socket).watched | kTcpBroken);
}

void TcpPoller::watch(TcpSocket socket, TcpEvents events) {
  SimTcp::End& end = tcp_.end(socket);
  if (end.is_closed) return;
  CHECK(end.poller == nullptr || end.poller == this);
  end.poller = this;
  end.watched = events;
  tcp_.notify(socket);
}

void TcpPoller::unwatch(TcpSocket socket) {
  SimTcp::End& end = tcp_.end(socket);
  if (end.poller != this) return;
  end.poller = nullptr;
  if (std::exchange(end.is_listed, false)) std::erase(listed_, socket);
}

void TcpPoller::poll(std::vector<Ready>& ready) {
  size_t kept = 0;
  for (const TcpSocket socket : listed_) {
    const TcpEvents events = events_of(socket);
    if (events != 0) ready.push_back({socket, events});
    SimTcp::End& end = tcp_.end(socket);
    end.is_listed = events != 0 && (end.watched & kTcpEdge) == 0;
    if (end.is_listed) listed_[kept++] = socket;
  }
  listed_.resize(kept);
}

bool TcpPoller::has_ready() const {
  return std::ranges::any_of(listed_, [&](TcpSocket socket) { return events_of(socket) != 0; });
}

}  // namespace tally::sim
