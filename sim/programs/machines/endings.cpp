#include "sim/programs/machines/endings.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/plan/failure_id.h"

namespace tally::sim {
namespace {

constexpr int kTrapSignal = 5;  // with which V8 and others end after a failed check
constexpr int kAbortSignal = 6;
constexpr int kFaultSignals[] = {4, 7, 8, 11};  // SIGILL, SIGBUS, SIGFPE and SIGSEGV

// What runtimes say where a program in C would get such a signal, or worse.
constexpr std::string_view kDefects[] = {"panic: runtime error",
                                         "nil map",
                                         "interface conversion",
                                         "closed channel",
                                         "nil channel",
                                         "fatal error: concurrent map",
                                         "fatal error: sync:",
                                         "fatal error: stack overflow",
                                         "fatal error: all goroutines",
                                         "fatal error: unexpected signal",
                                         "fatal error: fault",
                                         "sigsegv: ",
                                         "sigbus: ",
                                         "sigfpe: ",
                                         "sigill: ",
                                         "on a `none` value",
                                         "index out of bounds",
                                         "out of range for slice",
                                         "with overflow",
                                         "divide by zero",
                                         "nullpointerexception",
                                         "indexoutofbounds",
                                         "classcastexception",
                                         "arithmeticexception",
                                         "stackoverflowerror",
                                         "concurrentmodification",
                                         "attributeerror",
                                         "typeerror",
                                         "nameerror",
                                         "unboundlocalerror",
                                         "indexerror",
                                         "keyerror",
                                         "zerodivisionerror",
                                         "recursionerror",
                                         "referenceerror",
                                         "rangeerror",
                                         "free(): ",
                                         "malloc(): ",
                                         "double free",
                                         "stack smashing"};

constexpr std::string_view kDiskErrorWords[] = {
    "no space left", "input/output error", "i/o error",   "enospc",
    "eio:",          "disk full",          "disk is full"};

bool has_any(std::string_view text, std::span<const std::string_view> parts) {
  const std::string small = lower_case(text);
  return std::ranges::any_of(parts,
                             [&](std::string_view part) { return small.find(part) != small.npos; });
}

bool says_any(const std::vector<std::string>& lines, std::span<const std::string_view> parts) {
  return std::ranges::any_of(lines, [&](const std::string& line) { return has_any(line, parts); });
}

// Returns where the lines begin that lead to the end without a pause. A program has survived what
// it has printed before these.
size_t begin_of_last_words(const PrintedLines& lines, VirtualTime at) {
  constexpr Duration kGapMax = ms(10);
  size_t begin = lines.size();
  while (begin > 0 && at - lines[begin - 1].at <= kGapMax) at = lines[--begin].at;
  return begin;
}

bool is_fatal(const RuntimeReport& report, const PrintedLines& lines, const Death& death,
              VirtualTime at) {
  const Duration age = at - lines[std::min(report.end_line, lines.size()) - 1].at;
  const bool fails = death.exit->code != 0 || death.own_signal != 0;
  const bool has_its_code = report.exit_code == death.exit->code;
  const bool may_be_its_end = has_its_code || death.own_signal != 0;
  const bool is_last = report.end_line >= lines.size();
  using enum RuntimeReport::Proof;
  switch (report.proof) {
    case kOwnCode: return has_its_code || (fails && age <= kMoment);
    case kCodeSoon: return may_be_its_end && at - lines[report.first_line].at <= kShutdownTime;
    case kLastWords: return may_be_its_end && age <= (is_last ? kShutdownTime : kMoment);
    case kAnyEnd: return (fails || (is_last && death.exit->signal == 0)) && age <= kMoment;
  }
  return false;
}

// One panic often causes another, so the first among the last words counts.
std::optional<RuntimeReport> fatal_report(const PrintedLines& lines, const Death& death,
                                          VirtualTime at) {
  std::optional<RuntimeReport> found;
  for (RuntimeReport& report : runtime_reports_in(lines)) {
    if (found && found->first_line >= begin_of_last_words(lines, at)) break;
    if (is_fatal(report, lines, death, at)) found = std::move(report);
  }
  return found;
}

LogQuote quote_from(const PrintedLines& lines, size_t first) {
  LogQuote quote(lines[first].text);
  for (size_t next = first + 1; next < lines.size(); ++next) {
    if (!quote.wants_more() && !lines[next].text.starts_with("  what():")) break;
    if (!lines[next].text.empty()) quote.add(lines[next].text);
  }
  return quote;
}

// For a program without a runtime's report, returns the line with which it says why it ends.
std::optional<size_t> fatal_line(const PrintedLines& lines, VirtualTime at, Ending::Kind kind) {
  // A program may flush or sleep between its message and its end, but nothing delays a signal.
  const bool may_linger = kind != Ending::Kind::kDefect && kind != Ending::Kind::kKilled &&
                          !lines.empty() && at - lines.back().at <= kShutdownTime;
  size_t begin = begin_of_last_words(lines, at);
  const bool ends_at_once = begin < lines.size();
  if (may_linger && !ends_at_once) begin = lines.size() - std::min<size_t>(lines.size(), 2);
  for (size_t line = lines.size(); line-- > begin;) {
    if (!is_fatal_line(lines[line].text)) continue;
    if (!ends_at_once && line + 1 < lines.size() && !LogQuote(lines[line].text).wants_more()) break;
    const bool has_heading = line > begin && is_fatal_line(lines[line - 1].text) &&
                             LogQuote(lines[line - 1].text).wants_more();
    return has_heading ? line - 1 : line;
  }
  if (kind != Ending::Kind::kAbort || !ends_at_once) return std::nullopt;
  const std::string& last = lines.back().text;
  return is_error_line(last) || has_any(last, kDefects) ? std::optional(lines.size() - 1)
                                                        : std::nullopt;
}

void add_part(std::string& symptom, const std::string& part) {
  if (!part.empty()) symptom = symptom.empty() ? part : with_symptom(symptom, part);
}

// The last line of a failing program says why, unless it only takes leave after an error.
std::string parting_words(const PrintedLines& lines, VirtualTime at) {
  std::string words;
  bool is_in_summary = false;  // of a test runner, which has the reason further up
  const size_t begin = begin_of_last_words(lines, at);
  for (size_t line = lines.size(); line-- > begin;) {
    const std::string& text = lines[line].text;
    const bool is_history = text.starts_with('{') && text.find("process") != text.npos;
    if (is_history || (!words.empty() && lines.back().at - lines[line].at > ms(1))) break;
    if (says_only_that_it_fails(text)) {
      is_in_summary = true;
    } else if (is_error_line(text)) {
      add_part(words, LogQuote(text).symptom());
      break;
    }
    if (words.empty() && !text.starts_with(' ') && !is_in_summary) words = LogQuote(text).symptom();
  }
  return words;
}

void take_report(const RuntimeReport& report, Ending& end) {
  LogQuote quote(report.message[0]);
  if (report.message.size() > 1) quote.add(report.message[1]);
  end.kind = std::max(end.kind, Ending::Kind::kAbort);
  end.message = quote.lines();
  end.symptom = quote.symptom();
  if (report.stack.frames.empty()) return;
  end.scene.stacks = {report.stack};
  // Many an exception has no words of its own.
  const std::string& place = own_frame(report.stack).line;
  if (end.symptom.find(' ') == std::string::npos && place.find(':') != place.npos)
    add_part(end.symptom, printable("line " + place.substr(place.rfind(':') + 1)));
}

// A program that catches its exception at the top logs it, and exits with the same words each time.
std::string logged_cause(const PrintedLines& lines, VirtualTime at) {
  if (lines.empty() || at - lines.back().at > kShutdownTime) return {};
  const std::optional<RuntimeReport> logged =
      logged_exception_in(lines, begin_of_last_words(lines, lines.back().at));
  if (!logged) return {};
  Ending end;
  take_report(*logged, end);
  add_part(end.symptom, top_frames_text(logged->stack));
  return end.symptom;
}

}  // namespace

std::string exit_text_of(const ProgramExit& exit) {
  if (exit.is_out_of_memory) return "is killed for lack of memory";
  return exit.signal != 0 ? fmt::format("dies of the signal {}", exit.signal)
                          : fmt::format("exits with the code {}", exit.code);
}

bool is_forced(const ProgramExit& exit) {
  constexpr int kRequests[] = {0, 1, 2,
                               3, 9, 15};  // none, SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGTERM
  return exit.is_out_of_memory || std::ranges::count(kRequests, exit.signal) == 0;
}

// A report may list thousands of threads behind its message.
void Endings::Output::push(PrintedLine line) {
  constexpr size_t kLineCountMin = 300;
  constexpr size_t kLineCountMax = 50'000;
  while (lines.size() > kLineCountMax ||
         (lines.size() > kLineCountMin && line.at - lines.front().at > kShutdownTime))
    lines.pop_front();
  if (line.text.ends_with('\r')) line.text.pop_back();
  lines.push_back({line.at, without_colours(line.text)});
}

void Endings::add(int pid, VirtualTime at, std::string_view bytes) {
  add({.kind = TextUse::Kind::kPrint, .pid = pid}, at, bytes);
}

void Endings::add(const TextUse& use, VirtualTime at, std::string_view bytes) {
  constexpr size_t kKeptBytesMax = 600;
  Output& output = outputs_[use.pid];
  while (!bytes.empty()) {
    const size_t end = bytes.find('\n');
    output.rest.at = at;
    output.rest.text += bytes.substr(0, std::min(end, kKeptBytesMax - output.rest.text.size()));
    if (end == bytes.npos) return;
    output.push(std::exchange(output.rest, {}));
    if (hints_at_dead_thread(output.lines.back().text)) {
      const std::string_view program = use.program.substr(use.program.rfind('/') + 1);
      suspicions_.try_emplace(use.pid, Suspicion{at, at + kMoment, use.tid, printable(program)});
    }
    bytes.remove_prefix(end + 1);
  }
}

std::map<int, VirtualTime> Endings::suspects() const {
  std::map<int, VirtualTime> all;
  for (const auto& [pid, suspicion] : suspicions_) all[pid] = suspicion.due_at;
  return all;
}

std::optional<Ending> Endings::dead_thread(int pid, const std::function<bool(int tid)>& lives) {
  auto taken = suspicions_.extract(pid);
  if (!taken) return std::nullopt;
  Suspicion& suspicion = taken.mapped();
  const PrintedLines& lines = outputs_[pid].lines;
  bool may_unwind = false;
  for (const RuntimeReport& report : runtime_reports_in(lines)) {
    using enum RuntimeReport::Thread;
    const VirtualTime at = lines[std::min(report.end_line, lines.size()) - 1].at;
    if (at < suspicion.at || report.thread == kLives) continue;
    if (report.thread == kMayCatch && lives(suspicion.tid)) {
      may_unwind = true;
      continue;
    }
    Ending end{.program = suspicion.program,
               .how = "loses a thread",
               .began_at = lines[report.first_line].at,
               .scene = {at}};
    take_report(report, end);
    end.names_disk_error = says_any(end.message, kDiskErrorWords);
    if (says_any(end.message, kDefects)) end.kind = Ending::Kind::kDefect;
    if (!end.scene.stacks.empty()) add_part(end.symptom, top_frames_text(end.scene.stacks[0]));
    return end;
  }
  // Destructors may wait.
  suspicion.due_at += kMoment;
  if (may_unwind && suspicion.due_at <= suspicion.at + kShutdownTime)
    suspicions_.insert(std::move(taken));
  return std::nullopt;
}

void Endings::on_hold(int pid, VirtualTime at, Duration length) {
  const auto found = outputs_.find(pid);
  if (found == outputs_.end()) return;
  Output& output = found->second;
  const VirtualTime from = std::max(at, output.held_until);
  output.held_until = std::max(from, at + length);
  for (PrintedLine& line : output.lines) line.at += output.held_until - from;
  output.rest.at += output.held_until - from;
}

Ending Endings::classify(const Death& death, VirtualTime at, Stack stack, bool is_violent) {
  Output output = std::move(outputs_[death.pid]);
  // Another thread may have gone on during a hold.
  VirtualTime next_at = output.rest.at = std::min(output.rest.at, at);
  if (output.rest.text.empty()) next_at = at;
  for (size_t i = output.lines.size(); i-- > 0;)
    next_at = output.lines[i].at = std::min(output.lines[i].at, next_at);
  outputs_.erase(death.pid);
  suspicions_.erase(death.pid);
  if (!output.rest.text.empty()) output.push(output.rest);
  const PrintedLines& lines = output.lines;
  const int signal = death.own_signal;
  Ending end{.program = printable(death.program),
             .how = exit_text_of(signal != 0 ? ProgramExit{.signal = signal} : *death.exit),
             .scene = {at}};
  const size_t begin = begin_of_last_words(lines, at);
  end.began_at = begin < lines.size() ? lines[begin].at : at;
  // A script speaks through its commands.
  const auto pass_on = [&] {
    for (size_t line = begin; line < lines.size(); ++line) outputs_[death.parent].push(lines[line]);
  };
  if (signal == 0 && !death.exit->has_failed() && !death.ends_program) {
    pass_on();
    return end;
  }
  if (is_violent || signal == kTrapSignal) {
    end.kind = Ending::Kind::kKilled;
    end.symptom = end.text();
  }
  if (signal == kAbortSignal) end.kind = Ending::Kind::kAbort;
  if (std::ranges::count(kFaultSignals, signal) > 0) end.kind = Ending::Kind::kDefect;
  if (signal != 0) {
    stack.state = "as it " + end.how;
    end.scene = {at, {}, death.pid, signal, {std::move(stack)}};
    end.symptom = end.text();
  }

  // At a signal in code of C, the stack that Go prints says less than the real one.
  const std::optional<RuntimeReport> report = fatal_report(lines, death, at);
  const bool is_of_c = report && report->message[0].starts_with("SIG");
  const std::optional<size_t> line =
      report && !is_of_c ? std::nullopt : fatal_line(lines, at, end.kind);
  if (report && (!is_of_c || signal == 0)) {
    take_report(*report, end);
    end.began_at = std::min(end.began_at, lines[report->first_line].at);
  }
  if (line) {
    end.message = quote_from(lines, *line).lines();
    add_part(end.symptom, quote_from(lines, *line).symptom());
    end.began_at = std::min(end.began_at, lines[*line].at);
  }
  end.names_disk_error = std::ranges::any_of(lines, [&](const PrintedLine& one) {
    const bool is_reason =
        one.at >= end.began_at ||
        (!end.is_crash() && at - one.at <= kShutdownTime && is_error_line(one.text));
    return is_reason && has_any(one.text, kDiskErrorWords);
  });
  if (end.is_crash() && says_any(end.message, kDefects)) end.kind = Ending::Kind::kDefect;
  if (!end.is_crash()) pass_on();
  if (end.symptom.empty()) end.symptom = parting_words(lines, at);
  if (!end.scene.stacks.empty()) add_part(end.symptom, top_frames_text(end.scene.stacks[0]));
  if (!report && signal == 0 && death.exit->has_failed()) end.where = logged_cause(lines, at);
  return end;
}

}  // namespace tally::sim
