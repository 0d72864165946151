// Signal-driven I/O: a file with O_ASYNC sends SIGIO to its owner when it can be read, or written
// again. See fcntl(2).
#pragma once

#include <fcntl.h>

#include <cstdint>
#include <memory>
#include <vector>

#include "sim/programs/process/files/inode.h"

namespace tally::sim::os {

struct Kernel;

class AsyncIo {
 public:
  struct Settings {
    f_owner_ex owner = {F_OWNER_PID, 0};
    int signal = 0;  // 0 is SIGIO, without details
  };

  explicit AsyncIo(Kernel& kernel) : kernel_(kernel) {}

  // Sets or clears O_ASYNC. Returns false if this kind of file sends no signals.
  bool set_on(const FilePtr& file, int descriptor, bool is_on);
  // Throws ESRCH.
  void set_owner(const FilePtr& file, f_owner_ex owner);
  Settings& settings(const FilePtr& file) { return entry(file).settings; }
  // Call this between two turns.
  void send_signals();

 private:
  struct Entry {
    std::weak_ptr<OpenFile> file;
    Settings settings = {};
    int descriptor = 0;
    // At the last look.
    uint32_t events = 0;
    uint64_t edge_count = 0;
  };

  Entry& entry(const FilePtr& file);
  void send(const Entry& entry, uint32_t events);

  Kernel& kernel_;
  std::vector<Entry> entries_;
};

}  // namespace tally::sim::os
