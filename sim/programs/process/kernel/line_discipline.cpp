#include "sim/programs/process/kernel/line_discipline.h"

#include <algorithm>
#include <csignal>
#include <utility>

#include "core/check.h"

namespace tally::sim::os {
namespace {

// What either end can read at once.
constexpr size_t kReadableBytesMax = 4095;
// What can wait behind that. In Linux, it depends on the sizes of the writes.
constexpr size_t kBacklogBytesMax = 16'384;

bool is_control(char byte) { return static_cast<uint8_t>(byte) < ' ' || byte == 127; }
bool is_upper(char byte) { return byte >= 'A' && byte <= 'Z'; }
bool is_lower(char byte) { return byte >= 'a' && byte <= 'z'; }
bool is_of_word(char byte) {
  return is_upper(byte) || is_lower(byte) || (byte >= '0' && byte <= '9') || byte == '_';
}

}  // namespace

bool LineDiscipline::is_key(char byte, size_t index) const {
  return byte != 0 && static_cast<uint8_t>(byte) == modes_.keys[index];
}

bool LineDiscipline::continues_character(char byte) const {
  return has_input_flag(IUTF8) && (byte & 0xc0) == 0x80;
}

void LineDiscipline::set_modes(const TerminalModes& modes) {
  const bool has_edited = edits_lines();
  modes_ = modes;
  modes_.control = (modes.control & ~uint32_t{CSIZE | PARENB}) | CS8 | CREAD;
  if (has_edited != edits_lines()) {
    // All that has been typed becomes one line.
    for (Typed& typed : input_) typed.ends_line = false;
    complete_count_ = edits_lines() ? input_.size() : 0;
    if (complete_count_ > 0) input_.back().ends_line = true;
    is_next_literal_ = false;
  }
  if (!has_input_flag(IXON)) is_stopped_ = false;
  work_off_backlog();
}

// ---- Input

bool LineDiscipline::can_type() const { return backlog_.size() < kBacklogBytesMax; }

size_t LineDiscipline::type(std::string_view bytes) {
  size_t count = 0;
  for (; count < bytes.size() && can_type(); ++count) {
    backlog_.push_back(bytes[count]);
    work_off_backlog();
  }
  return count;
}

void LineDiscipline::work_off_backlog() {
  // A line that is too long still takes keys, or else it could never end.
  while (!backlog_.empty() && (input_.size() < kReadableBytesMax || !has_input())) {
    const char byte = backlog_.front();
    backlog_.pop_front();
    receive(byte);
  }
  if (!is_stopped_ && !is_suspended_) output_ += std::exchange(echoes_, {});
}

void LineDiscipline::receive(char byte) {
  if (has_input_flag(ISTRIP)) byte &= 0x7f;
  if (has_input_flag(IUCLC) && has_local(IEXTEN) && is_upper(byte)) byte |= 0x20;
  if (!std::exchange(is_next_literal_, false)) {
    if (controls_flow_or_signals(byte) || (byte == '\r' && has_input_flag(IGNCR))) return;
    const bool becomes_newline = byte == '\r' && has_input_flag(ICRNL);
    if (byte == '\n' && has_input_flag(INLCR)) byte = '\r';
    if (becomes_newline) byte = '\n';
    if (edits_lines() && edits(byte)) return;
    if (becomes_newline) {
      if (has_local(ECHO)) echo_plain("\n");
      return add_input({byte});
    }
  }
  if (input_.size() == complete_count_) line_column_ = column_;
  echo(byte);
  add_input({byte});
}

bool LineDiscipline::controls_flow_or_signals(char byte) {
  if (has_input_flag(IXON) && (is_key(byte, VSTART) || is_key(byte, VSTOP))) {
    is_stopped_ = !is_key(byte, VSTART);
    return true;
  }
  if (has_input_flag(IXANY)) is_stopped_ = false;
  const int signal = is_key(byte, VINTR)   ? SIGINT
                     : is_key(byte, VQUIT) ? SIGQUIT
                     : is_key(byte, VSUSP) ? SIGTSTP
                                           : 0;
  if (signal == 0 || !has_local(ISIG)) return false;
  on_signal_(signal);
  if (!has_local(NOFLSH)) {
    input_.clear();
    complete_count_ = 0;
    echoes_.clear();
    drop_output(/*drops_all=*/false);
  }
  is_stopped_ = false;
  echo(byte);
  return true;
}

// Returns false for a byte that is just part of the line.
bool LineDiscipline::edits(char byte) {
  const bool is_extended = has_local(IEXTEN);
  if (is_key(byte, VERASE) || is_key(byte, VKILL) || (is_extended && is_key(byte, VWERASE))) {
    erase(byte);
  } else if (is_extended && is_key(byte, VLNEXT)) {
    is_next_literal_ = true;
    if (has_local(ECHO | ECHOCTL)) echo_plain("^\b");
  } else if (is_extended && has_local(ECHO) && is_key(byte, VREPRINT)) {
    echo(byte);
    echo_plain("\n");
    for (size_t i = complete_count_; i < input_.size(); ++i) echo(input_[i].byte);
  } else if (byte == '\n') {
    if (has_local(ECHO) || has_local(ECHONL)) echo_plain("\n");
    add_input({byte, true});
  } else if (is_key(byte, VEOF)) {
    add_input({0, true});
  } else if (is_key(byte, VEOL) || (is_extended && is_key(byte, VEOL2))) {
    echo(byte);
    add_input({byte, true});
  } else {
    return false;
  }
  return true;
}

void LineDiscipline::add_input(Typed typed) {
  if (input_.size() >= kReadableBytesMax && !typed.ends_line) return;
  input_.push_back(typed);
  if (typed.ends_line) complete_count_ = input_.size();
}

void LineDiscipline::erase(char key) {
  if (input_.size() == complete_count_) return;
  const bool is_single = is_key(key, VERASE);
  const bool is_word = !is_single && is_key(key, VWERASE);
  if (!is_single && !is_word && !has_local(ECHO | ECHOK | ECHOKE | ECHOE)) {
    input_.resize(complete_count_);
    echo(key);
    if (has_local(ECHO | ECHOK)) echo_plain("\n");
    return;
  }
  for (bool is_in_word = false; input_.size() > complete_count_;) {
    size_t first = input_.size() - 1;
    while (first > complete_count_ && continues_character(input_[first].byte)) --first;
    const char erased = input_[first].byte;
    if (continues_character(erased) || (is_word && is_in_word && !is_of_word(erased))) return;
    is_in_word |= is_of_word(erased);
    input_.resize(first);
    is_single && !has_local(ECHOE) ? echo(key) : echo_erasure(erased);
    if (is_single) return;
  }
}

size_t LineDiscipline::input_bytes() const {
  if (!edits_lines()) return input_.size();
  const auto is_end_of_file = [](const Typed& one) { return one.ends_line && one.byte == 0; };
  return complete_count_ - static_cast<size_t>(std::ranges::count_if(input_, is_end_of_file));
}

std::string LineDiscipline::take_input(size_t count_max) {
  CHECK(has_input() && complete_count_ <= input_.size());
  std::string bytes;
  for (bool has_ended = false; !has_ended && has_input();) {
    const Typed next = input_.front();
    // Ctrl-D goes with the last byte of its line, or else the next read would see an end of file.
    const bool is_end_of_file = next.ends_line && next.byte == 0;
    if (bytes.size() == count_max && !is_end_of_file) break;
    if (!is_end_of_file) bytes += next.byte;
    input_.pop_front();
    if (edits_lines()) --complete_count_;
    has_ended = next.ends_line;
  }
  work_off_backlog();
  return bytes;
}

void LineDiscipline::drop_input() {
  input_.clear();
  complete_count_ = 0;
  work_off_backlog();
}

// ---- Echoes

void LineDiscipline::echo(char byte) {
  if (!has_local(ECHO)) return;
  const bool is_shown = has_local(ECHOCTL) && is_control(byte) && byte != '\t';
  echo_plain(is_shown ? std::string{'^', static_cast<char>(byte ^ 0x40)} : std::string{byte});
}

// As in Linux, echoes that nobody reads are lost in the end.
void LineDiscipline::echo_plain(std::string_view bytes) {
  if (output_.size() + echoes_.size() > 2 * kReadableBytesMax + kBacklogBytesMax) return;
  for (const char byte : bytes) convert(byte, echoes_);
}

void LineDiscipline::echo_erasure(char erased) {
  if (!has_local(ECHO)) return;
  const auto width_of = [&](char byte) -> size_t {
    if (is_control(byte)) return has_local(ECHOCTL) ? 2 : 0;
    return continues_character(byte) ? 0 : 1;
  };
  if (erased != '\t') {
    for (size_t i = 0; i < width_of(erased); ++i) echo_plain("\b \b");
    return;
  }
  size_t column = line_column_;
  for (size_t i = complete_count_; i < input_.size(); ++i)
    column = input_[i].byte == '\t' ? 0 : column + width_of(input_[i].byte);
  echo_plain(std::string(8 - column % 8, '\b'));
}

// ---- Output

void LineDiscipline::convert(char byte, std::string& out) {
  if (!has_output_flag(OPOST)) return out.push_back(byte);
  if (byte == '\n') {
    if (has_output_flag(ONLCR)) out += '\r';
    if (has_output_flag(ONLCR | ONLRET)) column_ = 0;
    line_column_ = column_;
  } else if (byte == '\r') {
    if (has_output_flag(ONOCR) && column_ == 0) return;
    if (has_output_flag(OCRNL)) byte = '\n';
    if (byte == '\r' || has_output_flag(ONLRET)) line_column_ = column_ = 0;
  } else if (byte == '\t') {
    const size_t width = 8 - column_ % 8;
    column_ += width;
    if ((modes_.output & TABDLY) == XTABS) return void(out.append(width, ' '));
  } else if (byte == '\b') {
    if (column_ > 0) --column_;
  } else if (!is_control(byte)) {
    if (has_output_flag(OLCUC) && is_lower(byte)) byte ^= 0x20;
    if (!continues_character(byte)) ++column_;
  }
  out += byte;
}

bool LineDiscipline::can_print() const {
  return !is_stopped_ && !is_suspended_ && output_.size() < kReadableBytesMax + kBacklogBytesMax;
}

size_t LineDiscipline::print(std::string_view bytes) {
  size_t count = 0;
  for (; count < bytes.size() && can_print(); ++count) convert(bytes[count], output_);
  return count;
}

size_t LineDiscipline::output_bytes() const { return std::min(output_.size(), kReadableBytesMax); }

std::string LineDiscipline::take_output(size_t count_max) {
  std::string bytes = output_.substr(0, std::min(count_max, output_bytes()));
  output_.erase(0, bytes.size());
  return bytes;
}

void LineDiscipline::drop_output(bool drops_all) { output_.resize(drops_all ? 0 : output_bytes()); }

void LineDiscipline::suspend_output(bool is_suspended) {
  if (std::exchange(is_suspended_, is_suspended) && !is_suspended) is_stopped_ = false;
  work_off_backlog();
}

}  // namespace tally::sim::os
