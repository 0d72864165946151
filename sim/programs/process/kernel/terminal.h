// Pseudo-terminals: /dev/ptmx, /dev/pts/N and /dev/tty, and the sessions that they control. Unlike
// in Linux, what one end writes has arrived at the other end when the call returns.
#pragma once

#include <sys/ioctl.h>

#include "sim/programs/process/kernel/line_discipline.h"
#include "sim/programs/process/kernel/process.h"

namespace tally::sim::os {

struct Kernel;

// It lives while one of its ends is open.
struct Terminal {
  Terminal(Kernel& own_kernel, int own_index);
  void signal_foreground(int signal) const;

  Kernel& kernel;
  const int index;  // in /dev/pts
  InodePtr slave_inode;
  LineDiscipline line;
  winsize window{};
  int session = 0;     // that it controls, or 0
  int foreground = 0;  // a process group of that session, or 0
  int slave_count = 0;
  bool had_slave = false;
  bool is_locked = true;      // until unlockpt()
  bool is_exclusive = false;  // see TIOCEXCL
  bool has_hung_up = false;   // the master is closed, for good
  uint64_t change_count = 0;  // grows whenever the events of an end may change
};

class TerminalEnd final : public OpenFile {
 public:
  TerminalEnd(std::shared_ptr<Terminal> shared, bool of_master, int open_flags, InodePtr file);
  ~TerminalEnd() override;
  // Knows neither VMIN nor VTIME; see read_terminal().
  int64_t read(size_t count_max, std::string& out) override;
  int64_t write(std::string_view bytes) override;
  size_t readable_bytes() const override;
  uint32_t events() override;
  uint64_t edge_count(uint32_t) override { return terminal->change_count; }
  bool is_stream() const override { return true; }
  // Job control: returns 0 if the current process may use its terminal in the way for which
  // `signal` stands. Otherwise returns -EIO, or sends the signal and returns -EAGAIN.
  int check_foreground(int signal) const;

  const std::shared_ptr<Terminal> terminal;
  const bool is_master;
};

void add_terminal_files(Kernel& kernel);
// For the current process. Throws Errno.
FilePtr open_slave(const std::shared_ptr<Terminal>& terminal, int flags);
// Returns null if the process has none.
std::shared_ptr<Terminal> controlling_terminal(const Process& process);
// Returns false unless the process leads a session, and neither that nor the terminal is taken.
bool take_control(Process& process, const std::shared_ptr<Terminal>& terminal);
// If the process leads its session, the foreground gets SIGHUP, and the terminal becomes free.
void give_up_control(Process& process);

}  // namespace tally::sim::os
