// Sockets of the families AF_INET, AF_INET6, AF_UNIX and AF_NETLINK. Bytes for another machine
// cross SimTcp or SimUdp, as IPv4. Everything else stays within the machine, where only Loopback
// delays it.
#pragma once

#include <sys/socket.h>

#include <tuple>

#include "sim/programs/process/base/addresses.h"
#include "sim/programs/process/sockets/loopback.h"

namespace tally::sim {
class TcpPoller;
enum class TcpSocket : uint32_t;
enum class TcpStatus : uint8_t;
}  // namespace tally::sim

namespace tally::sim::os {

struct SocketLayer;
class Socket;

// The default of Linux for the buffers of sockets within a machine, and its limit for all.
inline constexpr size_t kSocketBufferBytes = 212'992;
inline constexpr size_t kLoopbackSegmentBytes = 65'536;
inline constexpr int kMtu = 1500;  // between machines

// All sockets of a machine.
class Sockets {
 public:
  explicit Sockets(SocketLayer& kernel);
  ~Sockets();
  // Takes note of what has arrived from other machines.
  void poll();
  // The text of /proc/net/tcp for SOCK_STREAM, and of /proc/net/udp for SOCK_DGRAM.
  std::string table(int kind, bool is_ipv6) const;
  bool has_fixed_port() const;
  void lose_power() { time_waits_.clear(); }
  // Fails a CHECK if the state is inconsistent. It looks at every socket and parcel.
  void check_invariants() const;

  Loopback loopback;
  std::map<std::string, size_t> lookup_counts;  // by name; see name_server.cpp

 private:
  friend class Socket;
  // What keeps others from a name: the address, the port, SO_REUSEADDR, SO_REUSEPORT, the version.
  using Claim = std::tuple<uint32_t, uint16_t, bool, bool, IpVersion>;

  void receive_datagrams();

  SocketLayer& kernel_;
  std::unique_ptr<TcpPoller> poller_;
  std::vector<Socket*> all_;
  std::map<TcpSocket, Socket*> by_wire_;
  std::vector<Socket*> knocking_;        // they connect to a full backlog of this machine
  std::map<Claim, int64_t> time_waits_;  // of closed connections, with their ends
  uint16_t port_count_;
};

class Socket final : public OpenFile, public std::enable_shared_from_this<Socket> {
 public:
  Socket(SocketLayer& kernel, int socket_family, int socket_kind, int open_flags);
  ~Socket() override;
  static void join(Socket& one, Socket& other);

  // These throw Errno.
  void bind(SocketName name);
  void listen(int backlog);
  std::shared_ptr<Socket> accept();  // null if nobody waits
  void shutdown(int how);
  // As the call does without blocking. So it is repeated to learn the outcome.
  int connect(SocketName name);
  void disconnect();  // of a socket for datagrams
  // `extras` has what control messages ask for, and `to` is null for the peer. These return a count
  // of bytes, or a negative errno. A datagram arrives whole, even if it is longer than `count_max`.
  int64_t send(std::string_view bytes, Parcel extras, const SocketName* to);
  int64_t receive(size_t count_max, bool peeks, Parcel& out);
  int pending_error() const;
  int take_error();
  // The oldest entry of the queue of IP_RECVERR.
  std::optional<Parcel> take_returned_datagram();
  bool is_connected() const;
  // Returns true if a stream has some bytes but fewer than `count`, and more may come.
  bool lacks_bytes(size_t count);
  size_t unsent_bytes() const;
  int mtu_towards(uint32_t ip) const { return is_on_this_machine(ip) ? 65535 : kMtu; }

  // ---- socket_options.cpp
  void set_option(int level, int name, const std::string& bytes);
  std::string option_bytes(int level, int name);
  int option(int level, int name) const;  // one that is a number
  std::optional<int64_t> linger_seconds() const;
  size_t low_water_bytes() const;

  int64_t read(size_t count_max, std::string& out) override;
  int64_t write(std::string_view bytes) override { return send(bytes, {}, nullptr); }
  size_t readable_bytes() const override;
  uint32_t events() override;
  uint64_t edge_count(uint32_t wanted) override;
  mode_t type() const override { return S_IFSOCK; }

  int domain() const { return is_ipv6 ? AF_INET6 : family; }

  const int family;  // AF_INET also stands for AF_INET6
  const bool is_ipv6;
  const int kind;
  const int owner_pid;
  int peer_pid = 0;
  bool is_listening = false;
  SocketName local;
  std::optional<SocketName> peer;

 private:
  friend class Sockets;

  bool has_connections() const { return kind == SOCK_STREAM || kind == SOCK_SEQPACKET; }
  bool has_wire() const { return wire_ != TcpSocket{}; }
  bool is_on_this_machine(uint32_t ip) const;
  void require_route(uint32_t source_ip, uint32_t target_ip) const;
  void require_version(const SocketName& target) const;
  Socket* find_receiver(const SocketName& name, const SocketName& from = {}) const;
  bool tells_watchers() const override { return true; }
  uint32_t raw_events();
  int tcp_state();
  Sockets::Claim claim() const;
  bool is_taken(const SocketName& name) const;
  bool has_udp_port() const;
  void apply_options();
  size_t buffer_bytes(int name) const;
  void use_wire(TcpSocket wire);
  void close_wire();
  // Linux gives up on an address of its network after three requests of ARP.
  bool lacks_neighbour() const;
  int error_of(TcpStatus status) const;
  void end_outgoing();
  // Returns false if the listener's backlog is full.
  bool connect_locally(const SocketName& name);
  bool begin_connecting(const SocketName& name);
  void take_datagram(Parcel parcel);
  bool has_room_for(const Parcel& datagram) const;
  void take_back(Parcel datagram, int error);
  void send_udp(Parcel datagram, SocketName to);
  int64_t send_datagram(Parcel parcel, const SocketName* to);

  SocketLayer& kernel_;
  TcpSocket wire_{};
  Edges own_edges_{.files = {this}};
  std::map<std::pair<int, int>, std::string> options_;  // by level and name
  const std::shared_ptr<Queue> incoming_;
  std::shared_ptr<Queue> outgoing_;
  std::deque<std::shared_ptr<Socket>> backlog_;
  size_t backlog_max_ = 0;
  std::optional<SocketName> knocks_at_;
  SocketName asked_name_;  // as bind() got it
  std::vector<Parcel> returned_datagrams_;
  bool has_ephemeral_port_ = false;
  bool has_ended_first_ = false;
  // After shutdown(), where no queue or wire knows of it.
  bool has_stopped_reading_ = false;
  bool has_stopped_sending_ = false;
  bool is_queued_ = false;      // in a backlog
  bool is_connecting_ = false;  // the program has not yet learnt the outcome from connect()
  int send_count_ = 0;          // these two name steps
  int receive_count_ = 0;
  int error_ = 0;
  bool has_reported_error_ = false;
};

}  // namespace tally::sim::os
