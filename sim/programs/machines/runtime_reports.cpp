#include "sim/programs/machines/runtime_reports.h"

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/process/machine.h"

namespace tally::sim {
namespace {

using Proof = RuntimeReport::Proof;
using MaybeReport = std::optional<RuntimeReport>;

// Python says this of a thread that the module `threading` has not started.
constexpr std::string_view kRawThreadDies = "Exception ignored in thread started by";

std::string line_at(const PrintedLines& lines, size_t at) {
  return at < lines.size() ? lines[at].text : "";
}

bool has_part(std::string_view text, std::string_view part) { return text.find(part) != text.npos; }

// Returns "" if `before` is missing, and all the rest if `after` is.
std::string part_between(std::string_view text, std::string_view before,
                         std::string_view after = "\n") {
  if (!has_part(text, before)) return {};
  text.remove_prefix(text.find(before) + before.size());
  return std::string(text.substr(0, text.find(after)));
}

StackFrame printed_frame(const std::string& function, const std::string& line, bool is_library) {
  return {.function = function,
          .line = line.substr(line.rfind('/') + 1),
          .symbol = function,
          .is_library = is_library};
}

MaybeReport go_report_at(const PrintedLines& lines, size_t at) {
  constexpr size_t kLineCountMax = 300;
  std::string head = lines[at].text;
  // The program may have left a line unfinished.
  if (has_part(head, "panic: ") && head[0] != '\t' &&
      (line_at(lines, at + 1).starts_with("[signal ") ||
       line_at(lines, at + 2).starts_with("goroutine ")))
    head.erase(0, head.find("panic: "));
  const bool is_panic = head.starts_with("panic: ");
  const bool is_signal = head.starts_with("SIG") && line_at(lines, at + 1).starts_with("PC=") &&
                         !head.starts_with("SIGQUIT");
  if (!is_panic && !is_signal && !head.starts_with("fatal error: ")) return std::nullopt;
  RuntimeReport report{at, lines.size(),     {head.substr(0, head.find(" [recovered"))},
                       {}, Proof::kCodeSoon, 2};
  std::string text;
  for (size_t i = at; i < std::min(lines.size(), at + kLineCountMax); ++i)
    text += lines[i].text + "\n";
  if (!is_panic && !has_part(text, "\ngoroutine ")) return std::nullopt;
  if (const std::vector<Stack> stacks = printed_stacks(text); !stacks.empty())
    report.stack = stacks[0];
  for (StackFrame& frame : report.stack.frames) frame.symbol = frame.function;
  report.stack.state = "as it panics";
  return report;
}

MaybeReport rust_report_at(const PrintedLines& lines, size_t at) {
  const std::string& head = lines[at].text;
  if (!has_part(head, "panicked at ")) return std::nullopt;
  RuntimeReport report{at,
                       at + 1,
                       {head.substr(head.find("panicked at "))},
                       {},
                       has_part(head, "thread '") ? Proof::kOwnCode : Proof::kCodeSoon,
                       101};
  if (has_part(head, "thread '")) report.thread = RuntimeReport::Thread::kMayCatch;
  if (head.ends_with(':')) report.message.push_back(line_at(lines, report.end_line++));
  return report;
}

// Adds the frames and causes that follow the first line of `report`.
void read_java_trace(const PrintedLines& lines, RuntimeReport& report) {
  for (size_t next = report.end_line; next < report.end_line + 3;
       ++next) {  // a message may have more lines
    const std::string line = line_at(lines, next);
    if (line.starts_with("Exception in thread")) break;
    if (line.starts_with("Caused by: ")) {
      report.message = {report.message[0], line};
      report.stack.frames.clear();
    } else if (line.starts_with("\tat ")) {
      const std::string method = part_between(line, "at ", "(");
      report.stack.frames.push_back(
          printed_frame(method.substr(method.rfind('/') + 1), part_between(line, "(", ")"),
                        method.starts_with("java.") || method.starts_with("jdk.")));
    } else if (!line.starts_with('\t')) {
      continue;
    }
    report.end_line = next + 1;
  }
}

MaybeReport java_report_at(const PrintedLines& lines, size_t at) {
  const std::string& head = lines[at].text;
  if (!head.starts_with("Exception in thread \"")) return std::nullopt;
  const std::string thread = part_between(head, "\"", "\" ");
  RuntimeReport report{at,
                       at + 1,
                       {part_between(head, "\" ")},
                       {"Java's thread " + thread, "as it throws"},
                       thread == "main" ? Proof::kOwnCode : Proof::kAnyEnd,
                       1,
                       RuntimeReport::Thread::kIsDead};
  read_java_trace(lines, report);
  return report;
}

MaybeReport python_traceback_at(const PrintedLines& lines, size_t at) {
  if (!lines[at].text.ends_with("Traceback (most recent call last):")) return std::nullopt;
  const size_t margin = has_part(lines[at].text, "+ Exception Group") ? 4 : 0;
  RuntimeReport report{at, at + 1, {}, {"Python", "as it raises"}, Proof::kLastWords, 1};
  std::vector<StackFrame>& frames = report.stack.frames;
  while (report.message.empty()) {
    const std::string line = line_at(lines, report.end_line++).erase(0, margin);
    if (!line.starts_with(' ')) report.message = {line};
    if (!line.starts_with("  File \"") || !has_part(line, ", in ")) continue;
    const std::string file = part_between(line, "\"", "\"");
    const bool is_library = file.starts_with("<frozen") ||
                            (has_part(file, "/lib/python3") && !has_part(file, "-packages/"));
    frames.insert(frames.begin(),
                  printed_frame(part_between(line, ", in "),
                                file + ":" + part_between(line, ", line ", ","), is_library));
  }
  // A group says nothing but how many exceptions it has, so the first of these is added.
  for (; margin > 0 && line_at(lines, report.end_line).starts_with("  "); ++report.end_line) {
    const std::string inner = part_between(lines[report.end_line].text, "| ");
    if (report.message.size() == 1 && !inner.empty() && inner[0] != ' ' &&
        !has_part(inner, "Traceback"))
      report.message.push_back(inner);
  }
  return report;
}

// The traceback of a caught exception begins where it was caught, and not at the top of its thread.
MaybeReport python_report_at(const PrintedLines& lines, size_t at) {
  MaybeReport report = python_traceback_at(lines, at);
  if (!report) return report;
  const std::string top = report->stack.frames.empty() ? "" : report->stack.frames.back().function;
  if (at > 0 && lines[at - 1].text.starts_with(kRawThreadDies)) {
    report->proof = Proof::kAnyEnd;
    report->thread = RuntimeReport::Thread::kIsDead;
    return report;
  }
  if (top == "_bootstrap_inner") {
    report->proof = Proof::kAnyEnd;
    report->thread = RuntimeReport::Thread::kIsDead;
  }
  const std::string next = line_at(lines, report->end_line + 1);
  const bool is_chained = next.starts_with("During handling of the above") ||
                          next.starts_with("The above exception was");
  if (is_chained ||
      (top != "<module>" && top != "_run_module_as_main" && !top.starts_with("_bootstrap")))
    return std::nullopt;
  return report;
}

StackFrame node_frame_in(const std::string& line) {
  const bool has_name = has_part(line, " (");
  const std::string place = has_name ? part_between(line, " (", ")") : part_between(line, "at ");
  return printed_frame(has_name ? part_between(line, "at ", " (") : "<anonymous>",
                       place.substr(0, place.rfind(':')),
                       place.starts_with("node:") || place.starts_with("internal/"));
}

// Node prints FILE:LINE, that line of the source with a mark below it, and then what was thrown.
MaybeReport node_report_at(const PrintedLines& lines, size_t at) {
  const std::string& head = lines[at].text;
  const size_t colon = head.find_last_not_of("0123456789");
  if (colon == head.npos || head[colon] != ':' || colon + 1 == head.size() ||
      line_at(lines, at + 2).find_first_not_of(" \t^") != std::string::npos)
    return std::nullopt;
  size_t next = at + 3;
  while (next < lines.size() && lines[next].text.empty()) ++next;
  RuntimeReport report{
      at, next + 1, {line_at(lines, next)}, {"JavaScript", "as it throws"}, Proof::kOwnCode, 1};
  if (const std::string reason = part_between(report.message[0], "rejected with the reason ", "]");
      !reason.empty())
    report.message = {"UnhandledPromiseRejection: " + reason};
  for (; next < lines.size() && !lines[next].text.starts_with("Node.js v"); ++next) {
    const std::string& line = lines[next].text;
    if (!line.starts_with("    at ") || (!report.stack.frames.empty() && next > report.end_line))
      continue;
    report.stack.frames.push_back(node_frame_in(line));
    report.end_line = next + 1;
  }
  // Before version 17, no line ends the report.
  const bool is_old = !report.stack.frames.empty() && has_part(line_at(lines, at + 2), "^");
  if (next >= lines.size()) report.proof = Proof::kLastWords;
  return next < lines.size() || is_old ? MaybeReport(report) : std::nullopt;
}

}  // namespace

bool hints_at_dead_thread(std::string_view line) {
  return line.starts_with("Exception in thread \"") || line.ends_with(", in _bootstrap_inner") ||
         line.starts_with(kRawThreadDies) || has_part(line, "panicked at ");
}

std::vector<RuntimeReport> runtime_reports_in(const PrintedLines& lines) {
  std::vector<RuntimeReport> all;
  for (size_t at = 0; at < lines.size(); ++at) {
    for (const auto read :
         {go_report_at, rust_report_at, java_report_at, python_report_at, node_report_at}) {
      if (MaybeReport report = read(lines, at)) all.push_back(std::move(*report));
    }
  }
  return all;
}

std::optional<RuntimeReport> logged_exception_in(const PrintedLines& lines, size_t begin) {
  MaybeReport last;
  for (size_t at = begin; at < lines.size(); at = std::max(at + 1, last ? last->end_line : 0)) {
    RuntimeReport report{at, at + 1, {lines[at].text}};
    if (MaybeReport traceback = python_traceback_at(lines, at)) {
      report = std::move(*traceback);
    } else if (line_at(lines, at + 1).starts_with("\tat ")) {
      read_java_trace(lines, report);
      if (report.message.size() > 1) report.message = {part_between(report.message[1], ": ")};
    } else {
      for (; line_at(lines, report.end_line).starts_with("    at "); ++report.end_line)
        report.stack.frames.push_back(node_frame_in(lines[report.end_line].text));
    }
    if (report.end_line > at + 1) last = std::move(report);
  }
  return last;
}

}  // namespace tally::sim
