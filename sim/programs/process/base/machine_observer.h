// Learns what the programs of a Machine do with the network and the disk. It cannot change a run,
// and must not call the machine.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/world/program_record.h"

namespace tally::sim {

class MachineObserver {
 public:
  virtual ~MachineObserver() = default;

  // A program tries to connect to the machine with this number.
  virtual void on_connect(uint32_t /*to*/) {}
  // A program has accepted a connection from another machine.
  virtual void on_accept() {}
  // Bytes have gone to, or were read from, the machine with this number.
  virtual void on_sent(uint32_t /*to*/, uint64_t /*bytes*/) {}
  virtual void on_received(uint32_t /*from*/) {}
  // A sync below /data has succeeded, and has made so many bytes durable.
  virtual void on_synced(uint64_t /*bytes*/) {}
  // A program tries to open a path below /data for reading. The file need not exist.
  virtual void on_opened(const std::string& /*path*/) {}
  // A power loss has taken a change of these paths. `text` says which.
  virtual void on_lost(const std::vector<std::string>& /*paths*/, const std::string& /*text*/) {}
  // `change` has no place yet.
  virtual void on_file_change(const FileChange& /*change*/) {}
  // A line of output has `size` bytes now. To date the new bytes, the observer adds to `writes`.
  virtual void on_output(size_t /*size*/, OutputWrites& /*writes*/) {}
  // A call has failed as unknown, unsupported or forbidden, such as "socket (EAFNOSUPPORT)".
  virtual void on_refused(const std::string& /*call*/) {}
};

}  // namespace tally::sim
