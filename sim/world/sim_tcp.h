// SimTcp simulates TCP as a program on Linux sees it through non-blocking sockets. It knows nothing
// of Tally. A connection is two bounded byte streams over the links of SimNetwork. Within a stream,
// bytes are never lost, repeated or reordered. It simulates:
//
// - Short reads: the bytes of one send() may arrive in two pieces. As on Linux, a read that returns
//   less than was asked for has emptied the socket.
// - Short writes and full buffers: a stream holds a limited number of unread bytes.
// - Refusals, resets and half-closed connections.
// - Stalls: a lost segment arrives late and holds up those behind it. On a cut link, the sender
//   tries again with growing pauses, until its timeout ends the connection.
// - Half-open connections: a machine that loses its power tells nobody.
// - Connections that stay dead or mute, although new ones work.
// - A lack of descriptors, and full backlogs.
// - Keep-alive probes.
// - Level-triggered and edge-triggered readiness (TcpPoller).
//
// A send() is one or two segments, whatever its size, and there is no congestion control.
// tests/sim/server_level/socket_conformance_test.cpp compares it with real sockets.
//
// Machines have the numbers of SimNetwork::endpoint_number(): first the hosts, then the clients.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"

namespace tally::sim {

class SimNetwork;
class SimUdp;
class TcpPoller;

// A socket. Numbers are never used twice in a run.
enum class TcpSocket : uint32_t { kNone = 0 };

struct TcpAddress {
  uint32_t ip = 0;  // each machine has the IP address with its own number (see SimTcp::route())
  uint16_t port = 0;

  auto operator<=>(const TcpAddress&) const = default;
};

enum class TcpStatus : uint8_t {
  kOk,
  kWouldBlock,
  kEnded,  // the other end has stopped sending, and all its bytes were read
  kRefused,
  kReset,
  kBrokenPipe,  // send(): the connection was ended before
  kTimedOut,
  kNoDescriptors,
  kAddressInUse,
};

// A set of these bits says what a socket is ready for, or what a TcpPoller should watch for.
using TcpEvents = uint32_t;
inline constexpr TcpEvents kTcpReadable = 1;
inline constexpr TcpEvents kTcpWritable = 2;
inline constexpr TcpEvents kTcpPeerEnded = 4;  // the other end has stopped sending
inline constexpr TcpEvents kTcpBroken = 8;     // ended in both directions; always watched
inline constexpr TcpEvents kTcpEdge = 16;      // report each change once, and not the state

// The settings of a socket. A connection inherits those of its listener.
struct TcpOptions {
  struct KeepAlive {
    Duration idle{0};
    Duration interval{0};
    int count = 0;

    bool operator==(const KeepAlive&) const = default;
  };

  // The connection fails with kTimedOut if its opening, or something that it has sent, stays
  // unacknowledged for this long.
  Duration open_timeout = std::chrono::minutes(2);
  Duration timeout = std::chrono::minutes(2);
  // As TCP_USER_TIMEOUT: `timeout` also limits a full stream, and replaces KeepAlive::count.
  bool is_user_timeout = false;
  std::optional<KeepAlive> keep_alive = {};
  // A stand-in for keep-alive without its events: one probe, 10 s after the other end has vanished.
  bool probes_vanished_peer = true;
  // A stream holds what both buffers hold. 0: half of the run's parameter.
  size_t send_buffer_bytes = 0;
  size_t receive_buffer_bytes = 0;
  size_t backlog_max = SIZE_MAX;
};

class SimTcp {
 public:
  struct Opened {
    TcpStatus status = TcpStatus::kOk;
    TcpSocket socket = TcpSocket::kNone;
  };
  struct Moved {
    TcpStatus status = TcpStatus::kOk;
    size_t bytes = 0;
  };

  // `queue` and `network` must outlive this object.
  SimTcp(uint64_t seed, const Params& params, EventQueue& queue, SimNetwork& network);
  ~SimTcp();
  // For new connections, and for datagrams.
  void set_seed(uint64_t seed);
  // Takes how often bytes are split and datagrams are copied.
  void set_noise(const Params& params);

  // ---- For programs. Every socket counts as a descriptor of its machine until close().

  // Listens at `port` of every IP address that leads to `machine`. With `shares`, the port may have
  // listeners already. The address of its opener then decides which of them gets a connection.
  Opened listen(uint32_t machine, uint16_t port, bool shares = false);
  Opened accept(TcpSocket listener);
  // Begins to connect. The socket becomes writable when this has succeeded or failed. error() says
  // which. With `from_port` 0, the simulator chooses a port.
  Opened connect(uint32_t machine, TcpAddress to, uint16_t from_port = 0);
  Moved send(TcpSocket socket, std::string_view bytes);
  // Appends at most `bytes_max` bytes to `out`. Bytes that arrived before a reset are still read.
  Moved receive(TcpSocket socket, size_t bytes_max, std::string& out);
  // The bytes that receive() would return. Valid until the next call.
  std::string_view peek(TcpSocket socket) const {
    const End& own = end(socket);
    return std::string_view(own.stream).substr(own.read_count, own.arrived_count - own.read_count);
  }
  // Stops sending. The other end reads kEnded after the last byte.
  void shutdown(TcpSocket socket);
  // Stops waiting for bytes: receive() returns kEnded whenever none have arrived.
  void shutdown_receiving(TcpSocket socket);
  // Like shutdown(), but resets the connection if bytes are unread, or if more arrive.
  void close(TcpSocket socket);
  // Like close(), but always resets the connection.
  void abort(TcpSocket socket);
  void set_options(TcpSocket socket, const TcpOptions& options);
  // Sets both timeouts of TcpOptions.
  void set_timeout(TcpSocket socket, Duration timeout);

  TcpEvents readiness(TcpSocket socket) const;
  // Why the connection has failed, or kOk.
  TcpStatus error(TcpSocket socket) const { return end(socket).error; }
  TcpAddress local_address(TcpSocket socket) const { return end(socket).address; }
  TcpAddress remote_address(TcpSocket socket) const { return end(other(socket)).address; }

  // The size of each buffer for which TcpOptions has none. `socket` may be kNone.
  size_t default_buffer_bytes(uint32_t machine, TcpSocket socket) const;
  // The bytes that were sent, and have not yet reached the other end's buffer.
  size_t unacknowledged_bytes(TcpSocket socket) const;
  // The datagrams of the same machines.
  SimUdp& udp() { return *udp_; }

  // ---- For the simulator

  // Handles an event of the kind kSegment. Returns true if a TcpPoller on the machine `event.who`
  // has something new to report.
  bool on_segment(const Event& event);
  // Closes all sockets of the machine, as the end of a process does. The TcpSocket numbers stay
  // valid for the destructors of the process, but calls with them have no effect.
  void end_process(uint32_t machine);
  // The machine forgets all its sockets without telling anybody, and is silent until power_on().
  void power_off(uint32_t machine);
  void power_on(uint32_t machine);
  // A machine without an interface gets nothing. What it has sent still arrives.
  void set_interface(uint32_t machine, bool is_there);
  bool has_interface(uint32_t machine) const { return machines_[machine].has_interface; }
  // Resets all connections that `from` has opened to `to`, as a firewall might. Returns their
  // number.
  size_t reset_connections(uint32_t from, uint32_t to);
  // The same for one. Returns true if a program has this end open.
  bool reset_connection(TcpSocket socket);
  // Lets keep-alive find the half-open connections of clients at this machine now, and not later.
  void probe_vanished_clients(uint32_t machine);
  // Lets three in four of the open connections from `from` to `to` carry nothing ever again.
  void silence_connections(uint32_t from, uint32_t to, Fault::Silence silence);
  // Returns when the machine has closed its last silent connection, or VirtualTime::max() while it
  // has one.
  VirtualTime silent_until(uint32_t machine) const {
    const Machine& own = machines_[machine];
    return own.silent_count > 0 ? VirtualTime::max() : own.silence_ended_at;
  }
  // Lets the segments that faults have delayed arrive within a normal latency. They would hold up
  // their connections long after SimNetwork::heal().
  void heal();
  // While this is true, the machine can neither open nor accept a connection.
  void set_out_of_descriptors(uint32_t machine, bool is_out) {
    machines_[machine].is_out_of_descriptors = is_out;
  }
  bool is_out_of_descriptors(uint32_t machine) const {
    return machines_[machine].is_out_of_descriptors;
  }
  // From now on, new connections to `ip` reach `machine`. With nullopt, they get no answer.
  void route(uint32_t ip, std::optional<uint32_t> machine) { routes_[ip] = machine; }

  uint32_t host_count() const { return host_count_; }
  uint32_t machine_count() const { return static_cast<uint32_t>(machines_.size()); }
  // The sockets that programs on this machine have not closed, oldest first.
  const std::vector<TcpSocket>& sockets_of(uint32_t machine) const {
    return machines_[machine].sockets;
  }
  static bool has_opened(TcpSocket socket) { return number(socket) % 2 == 0; }
  static TcpSocket other_end(TcpSocket socket) { return other(socket); }
  // The machine at the other end of the connection, or nullopt if there is none.
  std::optional<uint32_t> remote_machine(TcpSocket socket) const;
  // Returns true if the connection has ever suffered from a fault: a cut link, a loss of power or
  // reset_connections().
  bool was_disturbed(TcpSocket socket) const { return connection(socket).was_disturbed; }

 private:
  friend class TcpPoller;
  static constexpr uint32_t kNoMachine = UINT32_MAX;

  // What is due at an end when its event comes.
  enum class Due : uint8_t { kSegment, kLoneProbe, kTimeout, kKeepAlive, kStillFull };

  struct Segment {
    enum class Kind : uint8_t { kOpen, kAccepted, kData, kEnd, kReset, kRoom, kEmpty };
    Kind kind;
    VirtualTime due;
    size_t bytes = 0;
    bool was_lost = false;  // it arrives only if the sender still exists to repeat it
  };

  // One end of a connection, or a listener.
  struct End {
    enum class State : uint8_t {
      kAbsent,  // the machine does not know this connection, or not any more
      kListening,
      kConnecting,
      kOpen,
    };
    State state = State::kAbsent;
    TcpStatus error = TcpStatus::kOk;
    uint32_t machine = kNoMachine;
    TcpAddress address;
    bool has_descriptor = false;
    bool is_closed = false;  // no program will ever read from this end again
    bool sent_end = false;
    bool got_end = false;
    bool is_full = false;         // send() has filled the stream, and no room was announced since
    bool announces_room = false;  // a segment kRoom is on its way from this end
    TcpOptions options;
    VirtualTime full_since{};
    VirtualTime heard_at{};  // when the other end last sent or acknowledged something
    VirtualTime probe_at{};  // other events of the kind kKeepAlive are outdated
    int unanswered_count = 0;
    // The stream towards this end. The bytes before `read_count` were read, and those from
    // `arrived_count` on are still in flight.
    std::string stream;
    size_t read_count = 0;
    size_t arrived_count = 0;
    // The segments on their way to this end. An event is scheduled for the first.
    std::vector<Segment> incoming;
    std::optional<VirtualTime> stalled_since;  // since when the first has not got through
    std::vector<TcpSocket> backlog;            // of a listener: the connections to accept
    TcpPoller* poller = nullptr;
    TcpEvents watched = 0;
    bool is_listed = false;  // in TcpPoller::listed_
  };

  // The socket 2 * N + 2 is the end that has opened connection N, and 2 * N + 3 is the other one.
  struct Connection {
    End ends[2];
    size_t capacity = 0;
    uint64_t key = 0;  // for random choices; counts the connections and sends on one link
    bool was_disturbed = false;
    std::optional<Fault::Silence> silence;
  };

  struct Machine {
    bool receives() const { return has_power && has_interface; }

    bool has_power = true;
    bool has_interface = true;
    bool is_out_of_descriptors = false;
    std::vector<TcpSocket> sockets;
    std::map<uint16_t, std::vector<TcpSocket>> listeners;
    uint64_t connect_count = 0;
    size_t silent_count = 0;  // of `sockets`
    VirtualTime silence_ended_at = VirtualTime::min();
  };

  static uint32_t number(TcpSocket socket) { return static_cast<uint32_t>(socket); }
  static TcpSocket other(TcpSocket socket) { return static_cast<TcpSocket>(number(socket) ^ 1); }
  Connection& connection(TcpSocket socket) const { return *connections_[number(socket) / 2 - 1]; }
  End& end(TcpSocket socket) const { return connection(socket).ends[number(socket) % 2]; }

  Opened open_socket(uint32_t machine, End::State state);
  void release_descriptor(TcpSocket socket);
  void transmit(TcpSocket from, Segment::Kind kind, size_t bytes = 0);
  void schedule(TcpSocket to, VirtualTime at, Due what = Due::kSegment);
  bool can_reach(uint32_t from, uint32_t to) const;
  TcpSocket listener_for(TcpSocket to) const;
  bool is_refused_for_now(TcpSocket to, const Segment& segment) const;
  size_t capacity_of(uint32_t opener) const;
  size_t receive_buffer_bytes(TcpSocket socket) const;
  void plan_probe(TcpSocket socket, VirtualTime at);
  void keep_alive(TcpSocket socket);
  void leave_alone(TcpSocket socket);
  void deliver_due(TcpSocket to);
  void stall(TcpSocket to);
  void arrive(TcpSocket to, const Segment& segment);
  void on_open(TcpSocket to);
  void fail(TcpSocket socket, TcpStatus error);
  void vanish(TcpSocket socket, TcpStatus error);
  void notify(TcpSocket socket);

  uint64_t seed_;
  Params::Tcp params_;
  const uint32_t host_count_;
  EventQueue& queue_;
  SimNetwork& network_;
  std::vector<Machine> machines_;
  std::map<uint32_t, std::optional<uint32_t>> routes_;
  std::vector<std::unique_ptr<Connection>> connections_;
  const std::unique_ptr<SimUdp> udp_;
  bool has_notified_ = false;  // during on_segment(): a poller has something new to report
};

// Says which sockets are ready, like epoll.
class TcpPoller {
 public:
  struct Ready {
    TcpSocket socket;
    TcpEvents events;
  };

  // REQUIRES: `tcp` outlives the poller, and the poller outlives the watching of each socket.
  explicit TcpPoller(SimTcp& tcp) : tcp_(tcp) {}
  TcpPoller(const TcpPoller&) = delete;

  // Starts to watch the socket, or changes what it is watched for. If it is ready, the next poll()
  // reports it, even with kTcpEdge. Closing the socket ends the watching.
  // REQUIRES: no other poller watches the socket.
  void watch(TcpSocket socket, TcpEvents events);
  void unwatch(TcpSocket socket);

  // Appends the sockets that are ready to `ready`.
  void poll(std::vector<Ready>& ready);
  // Returns true if poll() would report something.
  bool has_ready() const;

 private:
  friend class SimTcp;

  TcpEvents events_of(TcpSocket socket) const;

  SimTcp& tcp_;
  std::vector<TcpSocket> listed_;  // the sockets that may be ready
};

}  // namespace tally::sim
