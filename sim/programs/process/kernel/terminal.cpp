#include "sim/programs/process/kernel/terminal.h"

#include <sys/sysmacros.h>

#include "core/check.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

FilePtr open_master(Kernel& kernel, const InodePtr& file, const InodePtr& folder, int flags) {
  constexpr int kTerminalCountMax = 4096;  // kernel.pty.max
  constexpr uint32_t kTtyGroup = 5;
  int index = 0;
  while (!kernel.terminals[index].expired()) require(++index < kTerminalCountMax, ENOSPC);
  const auto terminal = std::make_shared<Terminal>(kernel, index);
  kernel.terminals[index] = terminal;
  Inode& slave =
      *(terminal->slave_inode = kernel.files.add(folder, std::to_string(index), S_IFCHR | 0620));
  slave.owner = Owner{kernel.caller().user.uid.effective, kTtyGroup};
  slave.device = makedev(136, static_cast<uint32_t>(index));
  slave.note_write(kernel.wall_ns());
  slave.open = [weak = std::weak_ptr(terminal)](int slave_flags) {
    require(!weak.expired(), EIO);
    return open_slave(weak.lock(), slave_flags);
  };
  return std::make_shared<TerminalEnd>(terminal, true, flags, file);
}

void hang_up(Terminal& terminal) {
  terminal.has_hung_up = true;
  Inode& slave = *terminal.slave_inode;
  slave.link_count = 0;
  if (const InodePtr folder = slave.parent.lock()) folder->entries.erase(slave.name);
  // The foreground learns of it only when the leader ends.
  Process* leader = terminal.kernel.find_process(terminal.session);
  if (leader == nullptr) return;
  for (const int signal : {SIGHUP, SIGCONT})
    queue_signal(terminal.kernel, *leader, nullptr, signal_info(signal, SI_KERNEL, 0));
}

}  // namespace

Terminal::Terminal(Kernel& own_kernel, int own_index)
    : kernel(own_kernel),
      index(own_index),
      line([this](int signal) { signal_foreground(signal); }) {}

void Terminal::signal_foreground(int signal) const { signal_group(kernel, foreground, signal); }

// ---- TerminalEnd

TerminalEnd::TerminalEnd(std::shared_ptr<Terminal> shared, bool of_master, int open_flags,
                         InodePtr file)
    : OpenFile(open_flags, std::move(file)), terminal(std::move(shared)), is_master(of_master) {
  if (is_master) return;
  ++terminal->slave_count;
  terminal->had_slave = true;
}

TerminalEnd::~TerminalEnd() {
  CHECK(is_master ? !terminal->has_hung_up : terminal->slave_count > 0);
  ++terminal->change_count;
  if (is_master) hang_up(*terminal);
  if (!is_master) --terminal->slave_count;
}

int64_t TerminalEnd::read(size_t count_max, std::string& out) {
  LineDiscipline& line = terminal->line;
  if (terminal->has_hung_up) return -EIO;
  if (is_master && line.output_bytes() == 0) return (events() & POLLHUP) != 0 ? -EIO : -EAGAIN;
  if (!is_master && !line.has_input()) return -EAGAIN;
  out = is_master ? line.take_output(count_max) : line.take_input(count_max);
  ++terminal->change_count;
  return std::ssize(out);
}

int64_t TerminalEnd::write(std::string_view bytes) {
  LineDiscipline& line = terminal->line;
  if (terminal->has_hung_up) return -EIO;
  if (!is_master && (line.modes().local & TOSTOP) != 0) {
    if (const int error = check_foreground(SIGTTOU)) return error;
  }
  if (bytes.empty()) return 0;
  const size_t count = is_master ? line.type(bytes) : line.print(bytes);
  if (count == 0) return -EAGAIN;
  ++terminal->change_count;
  return static_cast<int64_t>(count);
}

size_t TerminalEnd::readable_bytes() const {
  return is_master ? terminal->line.output_bytes() : terminal->line.input_bytes();
}

uint32_t TerminalEnd::events() {
  const LineDiscipline& line = terminal->line;
  if (terminal->has_hung_up) return POLLIN | POLLOUT | POLLERR | POLLHUP;
  if (is_master) {
    return (line.output_bytes() > 0 ? POLLIN : 0) | (line.can_type() ? POLLOUT : 0) |
           (terminal->had_slave && terminal->slave_count == 0 ? POLLHUP : 0);
  }
  const uint8_t* keys = line.modes().keys;
  const bool is_enough = line.edits_lines() || keys[VTIME] > 0 || line.input_bytes() >= keys[VMIN];
  return (line.has_input() && is_enough ? POLLIN : 0) | (line.can_print() ? POLLOUT : 0);
}

// As __tty_check_change() in Linux.
int TerminalEnd::check_foreground(int signal) const {
  Kernel& kernel = terminal->kernel;
  const Thread& thread = *kernel.current;
  const Process& process = *thread.process;
  if (controlling_terminal(process) != terminal || process.group == terminal->foreground) return 0;
  if (process.actions[static_cast<size_t>(signal)].is_ignored() ||
      (thread.mask & signal_bit(signal)) != 0)
    return signal == SIGTTIN ? -EIO : 0;
  if (is_in_orphaned_group(kernel, process)) return -EIO;
  signal_group(kernel, process.group, signal);
  return -EAGAIN;
}

// ---- Files and sessions

void add_terminal_files(Kernel& kernel) {
  const InodePtr folder = kernel.files.add("/dev/pts", S_IFDIR | 0755);
  const InodePtr master = kernel.files.add("/dev/ptmx", S_IFCHR | 0666);
  master->device = makedev(5, 2);
  master->open = [&kernel, folder, own = std::weak_ptr(master)](int flags) {
    return open_master(kernel, own.lock(), folder, flags);
  };
  const InodePtr controlling = kernel.files.add("/dev/tty", S_IFCHR | 0666);
  controlling->device = makedev(5, 0);
  controlling->open = [&kernel, own = std::weak_ptr(controlling)](int flags) {
    const std::shared_ptr<Terminal> terminal = controlling_terminal(*kernel.current->process);
    require(terminal != nullptr, ENXIO);
    return std::make_shared<TerminalEnd>(terminal, false, flags, own.lock());
  };
}

FilePtr open_slave(const std::shared_ptr<Terminal>& terminal, int flags) {
  require(!terminal->is_locked && !terminal->has_hung_up, EIO);
  require(!terminal->is_exclusive, EBUSY);
  const auto end = std::make_shared<TerminalEnd>(terminal, false, flags, terminal->slave_inode);
  if ((flags & O_NOCTTY) == 0 && end->can_read())
    take_control(*terminal->kernel.current->process, terminal);
  return end;
}

std::shared_ptr<Terminal> controlling_terminal(const Process& process) {
  const std::shared_ptr<Terminal> terminal = process.terminal.lock();
  return terminal && terminal->session == process.session && !terminal->has_hung_up ? terminal
                                                                                    : nullptr;
}

bool take_control(Process& process, const std::shared_ptr<Terminal>& terminal) {
  if (process.session != process.pid || controlling_terminal(process) || terminal->session != 0)
    return false;
  process.terminal = terminal;
  terminal->session = process.session;
  terminal->foreground = process.group;
  return true;
}

void give_up_control(Process& process) {
  const std::shared_ptr<Terminal> terminal = std::exchange(process.terminal, {}).lock();
  if (!terminal || terminal->session != process.pid) return;
  terminal->signal_foreground(SIGHUP);
  if (terminal->has_hung_up) terminal->signal_foreground(SIGCONT);
  terminal->session = terminal->foreground = 0;
}

}  // namespace tally::sim::os
