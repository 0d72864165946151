// The part of a kernel that sockets see. It includes the files, because Unix sockets have paths.
#pragma once

#include "sim/programs/process/files/file_layer.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {

struct SocketLayer : FileLayer {
  using FileLayer::FileLayer;

  // As net.ipv4.ip_unprivileged_port_start in Linux.
  uint16_t first_unprivileged_port() const {
    return policies().reserves_low_ports && files.copies_real_files() ? 1024 : 0;
  }

  // Fails a call that programs normally do without. If the program fails soon after it has first
  // been refused `what`, and has not met a failing disk since, then that counts as a lack.
  virtual int refuse(const std::string& what, int error) = 0;
  // The same for a name or an address of the world outside.
  virtual void refuse_host(const std::string& host) = 0;
  // Of a process that is gone, that with which programs start.
  virtual Owner owner_of(int pid) const = 0;
  // For a file without an inode.
  virtual uint64_t inode_number(OpenFile& file) = 0;
  // May stop the call at a step, as before_change() does.
  // `count` is that of the earlier steps with this verb on the socket.
  virtual void before_transfer(std::string_view verb, TcpSocket socket, int& count) = 0;

  std::shared_ptr<Sockets> sockets;
};

}  // namespace tally::sim::os
