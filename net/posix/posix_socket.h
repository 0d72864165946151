// The sockets of net/system/socket.h with Linux, and the system's resolver.
#pragma once

#include <memory>
#include <string>

#include "net/posix/loop.h"
#include "net/system/platform.h"

namespace tally {

// What all sockets of a platform share.
struct SocketContext {
  Loop loop;                 // watches everything but clients
  Loop clients_loop;         // watches clients, and also `loop`
  bool has_clients = false;  // `clients_loop` has been used
  std::string buffer = std::string(Socket::kReceiveBytesMax, '\0');
};

// Takes over `fd`, a connected stream socket that does not block.
std::unique_ptr<Socket> adopt_socket(SocketContext& context, int fd);
Opened<Socket> connect_socket(SocketContext& context, const SocketAddress& address);
Opened<ListeningSocket> listen_socket(SocketContext& context, const SocketAddress& address);
// May wait for seconds.
Resolved look_up(const HostAndPort& name);

// ---- For programs that work with descriptors. `address` is HOST:PORT. A name is looked up, which
// may take seconds. On failure, these functions return -1 and set `error`.

// Starts to connect, and returns a socket that does not block.
int connect_to(const std::string& address, std::string& error);
int listen_on(const std::string& address, std::string& error);
// Returns the local address of the socket `fd`, such as "127.0.0.1:41234".
std::string local_address(int fd);

}  // namespace tally
