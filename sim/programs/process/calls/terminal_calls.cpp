// The forms of read() and ioctl() for pseudo-terminals.
#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/kernel/terminal.h"

namespace tally::sim::os {
namespace {

// The headers of the C library lack the struct for these.
constexpr uint32_t kGetModes2 = _IOR('T', 0x2a, TerminalModes);
constexpr uint32_t kSetModes2 = _IOW('T', 0x2b, TerminalModes);
constexpr uint32_t kSetModesAfterDrain2 = _IOW('T', 0x2c, TerminalModes);
constexpr uint32_t kSetModesAfterFlush2 = _IOW('T', 0x2d, TerminalModes);

size_t modes_bytes(uint32_t request) {
  return _IOC_SIZE(request) != 0 ? sizeof(TerminalModes) : offsetof(TerminalModes, input_speed);
}

int set_modes(const Call& call, LineDiscipline& line, uint32_t request, Address address) {
  TerminalModes modes = line.modes();
  call.task.read(address, &modes, modes_bytes(request));
  if (request == TCSETSF || request == kSetModesAfterFlush2) line.drop_input();
  line.set_modes(modes);
  return 0;
}

int flush_queues(const TerminalEnd& end, uint64_t which) {
  LineDiscipline& line = end.terminal->line;
  require(which <= TCIOFLUSH, EINVAL);
  const bool drops_read = which != TCOFLUSH;
  const bool drops_written = which != TCIFLUSH;
  if (end.is_master ? drops_written : drops_read) line.drop_backlog();
  if (!end.is_master && drops_read) line.drop_input();
  if (end.is_master ? drops_read : drops_written) line.drop_output(/*drops_all=*/end.is_master);
  return 0;
}

int control_flow(const Call& call, const TerminalEnd& end, uint64_t action) {
  LineDiscipline& line = end.terminal->line;
  require(action <= TCION, EINVAL);
  if (end.is_master) call.kernel.lack("tcflow on the master of a terminal", EINVAL);
  if (action == TCOOFF || action == TCOON) {
    line.suspend_output(action == TCOOFF);
  } else if (const uint8_t key = line.modes().keys[action == TCIOFF ? VSTOP : VSTART]) {
    line.print(bytes_of(key));
  }
  return 0;
}

int set_foreground(const Call& call, Terminal& terminal, int group) {
  require(group >= 0, EINVAL);
  require(controlling_terminal(call.process).get() == &terminal, ENOTTY);
  for (const auto& [pid, process] : call.kernel.processes()) {
    if (process->group != group && pid != group) continue;
    require(process->session == terminal.session, EPERM);
    terminal.foreground = group;
    return 0;
  }
  return -ESRCH;
}

// Returns nullopt unless the request is one that only the foreground may make.
std::optional<int64_t> change_terminal(const Call& call, const std::shared_ptr<TerminalEnd>& end,
                                       uint32_t request, Address argument) {
  Terminal& terminal = *end->terminal;
  std::function<int()> change;
  switch (request) {
    case TCSETS:
    case TCSETSW:
    case TCSETSF:
    case kSetModes2:
    case kSetModesAfterDrain2:
    case kSetModesAfterFlush2:
      change = [=, &terminal] { return set_modes(call, terminal.line, request, argument); };
      break;
    case TCFLSH: change = [=] { return flush_queues(*end, argument); }; break;
    case TCXONC: change = [=] { return control_flow(call, *end, argument); }; break;
    case TIOCSPGRP:
      change = [=, &terminal] {
        return set_foreground(call, terminal, call.task.get<int>(argument));
      };
      break;
    // Nothing is ever on its way, and a pseudo-terminal has no breaks.
    case TCSBRK:
    case TCSBRKP:
    case TIOCSBRK:
    case TIOCCBRK: change = [] { return 0; }; break;
    default: return std::nullopt;
  }
  return call.repeat(true, 0, [=] {
    const int error = end->check_foreground(SIGTTOU);
    if (error != 0) return error == -EIO && request == TIOCSPGRP ? -ENOTTY : error;
    ++end->terminal->change_count;
    call.kernel.scheduler.note_movement();
    return change();
  });
}

std::optional<int64_t> master_ioctl(const Call& call, const std::shared_ptr<Terminal>& terminal,
                                    uint32_t request, Address argument) {
  const auto value = static_cast<int>(argument);
  switch (request) {
    case TIOCGPTN: return call.give(argument, terminal->index);
    case TIOCGPTLCK: return call.give(argument, int{terminal->is_locked});
    case TIOCSPTLCK: terminal->is_locked = call.task.get<int>(argument) != 0; return 0;
    case TIOCGPTPEER: {
      const FilePtr slave = open_slave(terminal, value & (O_ACCMODE | O_NONBLOCK | O_NOCTTY));
      slave->flags &= ~O_NOCTTY;
      return call.process.add(slave, value & O_CLOEXEC);
    }
    case TIOCSIG:
      require(value == SIGINT || value == SIGQUIT || value == SIGTSTP, EINVAL);
      terminal->signal_foreground(value);
      return 0;
    case TIOCPKT:
      if (call.task.get<int>(argument) != 0)
        call.kernel.lack("the packet mode of a terminal", EINVAL);
      return 0;
    default: return std::nullopt;
  }
}

}  // namespace

int64_t terminal_ioctl(const Call& call, const std::shared_ptr<TerminalEnd>& end, uint32_t request,
                       Address argument) {
  Terminal& terminal = *end->terminal;
  require(!terminal.has_hung_up, request == TIOCSPGRP ? ENOTTY : EIO);
  if (const auto result = change_terminal(call, end, request, argument)) return *result;
  if (const auto result =
          end->is_master ? master_ioctl(call, end->terminal, request, argument) : std::nullopt)
    return *result;
  const bool is_controlling = controlling_terminal(call.process) == end->terminal;
  switch (request) {
    case TCGETS:
    case kGetModes2:
      call.task.write(argument, bytes_of(terminal.line.modes()).substr(0, modes_bytes(request)));
      return 0;
    case TIOCGWINSZ: return call.give(argument, terminal.window);
    case TIOCSWINSZ: {
      const winsize old = std::exchange(terminal.window, call.task.get<winsize>(argument));
      if (bytes_of(old) != bytes_of(terminal.window)) terminal.signal_foreground(SIGWINCH);
      return 0;
    }
    case TIOCSCTTY:
      if (is_controlling && call.process.session == call.process.pid) return 0;
      return take_control(call.process, end->terminal) ? 0 : -EPERM;
    case TIOCNOTTY:
      require(is_controlling && !end->is_master, ENOTTY);
      give_up_control(call.process);
      return 0;
    case TIOCGPGRP:
      require(is_controlling || end->is_master, ENOTTY);
      return call.give(argument, terminal.foreground);
    case TIOCGSID:
      require((is_controlling || end->is_master) && terminal.session != 0, ENOTTY);
      return call.give(argument, terminal.session);
    case TIOCEXCL:
    case TIOCNXCL:
      if (!end->is_master) terminal.is_exclusive = request == TIOCEXCL;
      return 0;
    case TIOCOUTQ:
    case TIOCGETD: return call.give(argument, 0);
    case TIOCSTI:
    case TIOCSETD:
    case TCGETA: call.kernel.lack(fmt::format("ioctl {:#x} of a terminal", request), ENOTTY);
    default: return -ENOTTY;  // such as those for serial lines
  }
}

// As n_tty_read() in Linux.
int64_t read_terminal(const Call& call, const std::shared_ptr<TerminalEnd>& end,
                      const Buffers& buffers) {
  // Only a read that was under way gets EIO.
  if (end->terminal->has_hung_up || buffers.size() == 0) return 0;
  const LineDiscipline& line = end->terminal->line;
  const bool is_raw = !end->is_master && !line.edits_lines();
  const size_t least = std::min<size_t>(is_raw ? line.modes().keys[VMIN] : 1, buffers.size());
  const int64_t pause_ns = is_raw ? line.modes().keys[VTIME] * kSecondNs / 10 : 0;
  // With VMIN, the time counts from the last byte, and otherwise from the call.
  const std::shared_ptr<Timer> timer =
      least == 0 || pause_ns > 0 ? call.kernel.make_timer() : nullptr;
  if (least == 0) timer->next_ns = call.after_ns(pause_ns);
  const auto got = std::make_shared<std::string>();
  const auto finish = [=](int64_t result) {
    return got->empty() ? result : buffers.scatter(call, *got);
  };
  const auto attempt = [=]() -> int64_t {
    if (const int error = end->is_master ? 0 : end->check_foreground(SIGTTIN))
      return error == -EAGAIN ? kWaits : finish(error);
    std::string bytes;
    const int64_t result = end->read(buffers.size() - got->size(), bytes);
    if (result != -EAGAIN) {
      call.kernel.scheduler.note_movement();
      *got += bytes;
      if (result <= 0 || got->size() >= least) return finish(result);
      if (timer) timer->next_ns = call.after_ns(pause_ns);
    }
    if ((least == 0 && pause_ns == 0) || (timer && timer->expired_count > 0)) return finish(0);
    return end->blocks() ? kWaits : finish(-EAGAIN);
  };
  return call.wait({.attempt = attempt, .signal_result = kRestarts, .on_give_up = finish});
}

}  // namespace tally::sim::os
