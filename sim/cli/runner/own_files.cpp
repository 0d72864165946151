#include "sim/cli/runner/own_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <optional>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/load.h"
#include "sim/plan/page_mark.h"
#include "sim/replay/scenario.h"

namespace tally::tools {
namespace {

// Returns nullopt if the file cannot be read, and "" if another shard has just removed it.
std::optional<std::string> beginning_of(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file && errno != ENOENT) return std::nullopt;
  std::string head(64 << 10, '\0');
  file.read(head.data(), std::ssize(head));
  head.resize(static_cast<size_t>(file.gcount()));
  return head;
}

bool starts_with_any(std::string_view text, std::initializer_list<std::string_view> prefixes) {
  return std::ranges::any_of(prefixes, [&](std::string_view one) { return text.starts_with(one); });
}

// Only the pages of sweeps have the mark, and not in all releases. See page_head() for the others.
bool is_own_page(std::string_view head) {
  return starts_with_any(
      head, {sim::kPageMark,
             "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n"
             "<meta http-equiv=\"Content-Security-Policy\"\n content=\"default-src 'none'; "
             "style-src 'unsafe-inline'; script-src 'unsafe-inline'"});
}

bool is_own_results(std::string_view head) {
  const std::string_view line = head.substr(0, head.find('\n'));
  return line.starts_with(R"({"swept":{"flags":)") ||
         (line.starts_with(R"({"verdict":")") && line.find(R"(","seed":)") != line.npos);
}

bool is_own_capsule(std::string_view head) {
  return head.starts_with("# A failing run. `tallysim replay FILE` ");
}

bool is_own_story(std::string_view head) { return head.starts_with("# Shrunk from seed "); }

bool is_own_export(std::string_view head) {
  return is_own_page(head) ||
         starts_with_any(head, {R"({"at_ns":0,"type":"run",)",
                                "{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n",
                                R"((?<time>\S+ ms) )", "sequenceDiagram\n    participant "});
}

// Clients that print their own history choose its format.
bool is_history(std::string_view head) {
  const std::string_view line = head.substr(0, head.find('\n'));
  return line.starts_with(R"({"client":)") ||
         (line.starts_with('{') &&
          (line.find(R"("process")") != line.npos || line.find(":process") != line.npos));
}

// A simulator that is built with the library has its own name. That name, with the flags of the
// sweep, also begins the class of each case.
bool is_own_junit(std::string_view head) {
  constexpr std::string_view kStart =
      "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"";
  if (!head.starts_with(kStart)) return false;
  head.remove_prefix(kStart.size());
  const std::string_view name = head.substr(0, head.find('"'));
  return name == "tallysim" || name.starts_with("tallysim --") ||
         head.find(fmt::format("\n<testcase classname=\"{}: ", name)) != head.npos;
}

bool holds_scenario(const std::string& path) {
  const CleanText read = read_clean_text(std::ifstream(path, std::ios::binary), 32 << 20);
  sim::Scenario scenario;
  // Any file that has only comments would parse.
  return read.ok() && sim::parse_scenario(read.text, path, scenario).empty() &&
         scenario.ByteSizeLong() > 0;
}

// REQUIRES: `path` leads to a regular file.
bool is_empty_or_of_kind(const std::string& path, FileKind kind) {
  const std::optional<std::string> head = beginning_of(path);
  if (!head || head->empty()) return head.has_value();
  switch (kind) {
    case FileKind::kPage: return is_own_page(*head);
    case FileKind::kResults: return is_own_results(*head);
    case FileKind::kCapsule: return is_own_capsule(*head);
    case FileKind::kStory: return is_own_story(*head) || is_own_capsule(*head);
    case FileKind::kScenario:
      return is_own_story(*head) || is_own_capsule(*head) || holds_scenario(path);
    case FileKind::kExport: return is_own_export(*head);
    case FileKind::kPlan: return head->starts_with(kPlanMark);
    case FileKind::kHistory: return is_history(*head);
    case FileKind::kOwnJunit: return is_own_junit(*head);
    case FileKind::kAnyJunit:
      return head->find("<testsuite") != head->npos && trimmed(*head).starts_with('<');
  }
  return false;
}

std::string_view words_for(FileKind kind) {
  switch (kind) {
    case FileKind::kPage: return "a page that Tally has written";
    case FileKind::kResults: return "the result of a sweep";
    case FileKind::kCapsule: return "a capsule that Tally has written";
    case FileKind::kStory: return "a scenario that Tally has written";
    case FileKind::kScenario: return "a scenario";
    case FileKind::kExport: return "a report that Tally has written";
    case FileKind::kPlan: return "a plan that this flag has written";
    case FileKind::kHistory: return "a history";
    case FileKind::kOwnJunit: return "a JUnit report that Tally has written";
    case FileKind::kAnyJunit: return "a JUnit report";
  }
  return {};
}

}  // namespace

bool may_take_name(const std::string& path, FileKind kind) {
  std::error_code ignored;  // writing the file finds the same error
  const std::filesystem::file_status status = std::filesystem::symlink_status(path, ignored);
  if (!exists(status) || is_directory(status)) return true;  // no write can replace a directory
  if (is_regular_file(status) && is_empty_or_of_kind(path, kind)) return true;
  usage_error(fmt::format(
      "--out would replace {}, which is {}; move it away, or give --out another directory", path,
      is_symlink(status) ? "a symbolic link" : fmt::format("not {}", words_for(kind))));
  return false;
}

bool write_own_file(const std::string& path, FileKind kind, std::string_view text) {
  return may_take_name(path, kind) && write_text_file(path, text);
}

int check_replacement(std::string_view flag, const std::string& path, FileKind kind) {
  // The shell may have sent such a stream into a file that has other output already.
  const bool is_stream =
      starts_with_any(path, {"/dev/stdout", "/dev/stderr", "/dev/fd/", "/proc/self/fd/"});
  std::error_code ignored;  // writing the file finds the same error
  if (!is_stream && std::filesystem::is_regular_file(path, ignored) &&
      !is_empty_or_of_kind(path, kind)) {
    return usage_error(
        fmt::format("{0} would replace {1}, which is not {2}; remove it, or give {0} another file",
                    flag, path, words_for(kind)));
  }
  return kExitOk;
}

int check_named_file(std::string_view flag, const std::string& path, FileKind kind) {
  if (const int code = check_replacement(flag, path, kind); code != kExitOk) return code;
  return may_write_file(path) ? kExitOk : kExitEnvironment;
}

}  // namespace tally::tools
