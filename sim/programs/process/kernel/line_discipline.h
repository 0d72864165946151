// LineDiscipline is what lies between the two ends of a pseudo-terminal: it edits and echoes what
// is typed, and converts what is printed. It follows drivers/tty/n_tty.c of Linux, and knows no
// processes. ECHOPRT, EXTPROC and marks for parity errors have no effect.
#pragma once

#include <termios.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>

namespace tally::sim::os {

// The struct termios2 of Linux, with the values of a new pseudo-terminal. Its struct termios ends
// before the speeds.
struct TerminalModes {
  uint32_t input = ICRNL | IXON;
  uint32_t output = OPOST | ONLCR;
  uint32_t control = 017 | CS8 | CREAD;  // 38,400 baud
  uint32_t local = ISIG | ICANON | ECHO | ECHOE | ECHOK | ECHOCTL | ECHOKE | IEXTEN;
  uint8_t line = 0;
  uint8_t keys[19] = {3, 28, 127, 21, 4, 0, 1, 0, 17, 19, 26, 0, 18, 15, 23, 22};
  uint32_t input_speed = 38'400;
  uint32_t output_speed = 38'400;
};

class LineDiscipline {
 public:
  // `on_signal` gets the signal for a key such as Ctrl-C.
  explicit LineDiscipline(std::function<void(int)> on_signal) : on_signal_(std::move(on_signal)) {}

  const TerminalModes& modes() const { return modes_; }
  void set_modes(const TerminalModes& modes);
  bool edits_lines() const { return has_local(ICANON); }

  // ---- From the master to the slave
  bool can_type() const;
  // Returns how many of the bytes there was room for.
  size_t type(std::string_view bytes);
  // A line counts once it is complete. It is empty if it consists of Ctrl-D.
  bool has_input() const { return edits_lines() ? complete_count_ > 0 : !input_.empty(); }
  size_t input_bytes() const;
  // Takes at most one line. REQUIRES: has_input()
  std::string take_input(size_t count_max);
  void drop_input();
  // Drops what still waits for room.
  void drop_backlog() { backlog_.clear(); }

  // ---- From the slave to the master
  bool can_print() const;
  // Returns how many of the bytes there was room for.
  size_t print(std::string_view bytes);
  size_t output_bytes() const;
  std::string take_output(size_t count_max);
  // Unless `drops_all`, what the master could read at once stays.
  void drop_output(bool drops_all);
  // As tcflow() does. Unlike Ctrl-S, no key undoes this.
  void suspend_output(bool is_suspended);

 private:
  struct Typed {
    char byte;  // 0 for Ctrl-D
    bool ends_line = false;
  };

  bool has_input_flag(uint32_t flag) const { return (modes_.input & flag) != 0; }
  bool has_output_flag(uint32_t flag) const { return (modes_.output & flag) != 0; }
  bool has_local(uint32_t flags) const { return (modes_.local & flags) == flags; }
  bool is_key(char byte, size_t index) const;
  bool continues_character(char byte) const;

  void work_off_backlog();
  void receive(char byte);
  bool controls_flow_or_signals(char byte);
  bool edits(char byte);
  void add_input(Typed typed);
  void erase(char key);
  void echo_erasure(char erased);
  void echo(char byte);
  void echo_plain(std::string_view bytes);
  void convert(char byte, std::string& out);

  const std::function<void(int)> on_signal_;
  TerminalModes modes_;
  std::deque<char> backlog_;   // typed, but `input_` has no room yet
  std::deque<Typed> input_;    // the slave has not read it yet
  size_t complete_count_ = 0;  // of `input_`, in complete lines; 0 unless edits_lines()
  bool is_next_literal_ = false;
  std::string output_;  // the master has not read it yet
  std::string echoes_;  // wait here while the output is stopped
  bool is_stopped_ = false;
  bool is_suspended_ = false;
  size_t column_ = 0;
  size_t line_column_ = 0;  // where the line that is being typed has begun
};

}  // namespace tally::sim::os
