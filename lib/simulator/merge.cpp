#include "lib/simulator/merge.h"

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "core/text.h"
#include "core/user_text.h"
#include "lib/simulator/junit.h"
#include "lib/simulator/load.h"
#include "lib/simulator/output.h"
#include "lib/simulator/sweep_summary.h"

namespace tally::tools {
namespace {

// These two return an error message, or an empty string on success.
std::string merge_file(const std::string& path, sim::SweepRecord& record) {
  constexpr size_t kBytesMax = size_t{256} << 20;
  constexpr uint64_t kShardsMax = 1'000'000;  // each missing one is listed
  const CleanText lines = read_clean_text(std::ifstream(path), kBytesMax);
  if (!lines.ok()) return fmt::format("{}: {}", path, lines.error);
  std::string error = read_sweep(lines.text, path, record);
  if (!error.empty()) return error;
  if (record.seed_count != record.ok_count + record.violation_count + record.vacuous_count +
                               record.undecided_count + record.unsupported_count) {
    return path + ": the verdicts in the summary do not add up to its seeds";
  }
  for (const sim::SweepRecord::Part& part : record.parts) {
    if (part.shard_count > kShardsMax)
      return fmt::format("{}: at most {} shards can be merged", path, with_commas(kShardsMax));
  }
  return {};
}

std::string merge_path(const std::string& path, sim::SweepRecord& record) {
  std::error_code code;
  if (!std::filesystem::is_directory(path, code)) return merge_file(path, record);
  std::set<std::string> files;
  for (const auto& entry : std::filesystem::directory_iterator(path, code)) {
    const std::string name = entry.path().filename();
    if (name.starts_with("sweep") && name.ends_with(".json")) files.insert(entry.path());
  }
  if (code) return fmt::format("{}: {}", path, code.message());
  if (files.empty())
    return path + " contains no file sweep*.json, which `sweep --out` writes when it ends";
  for (const std::string& file : files) {
    if (std::string error = merge_file(file, record); !error.empty()) return error;
  }
  return {};
}

void print_merged_json(const sim::SweepRecord& record) {
  for (const FailureKind& runs : kinds_of(record)) {
    const sim::FailedRun& shortest = *runs.front();
    const Json kind = Json::object({{"fingerprint", shortest.kind},
                                    {"count", runs.size()},
                                    {"seed", shortest.seed},
                                    {"events", shortest.event_count},
                                    {"replay", Json::null_if_empty(shortest.replay)}});
    fmt::print("{}", kind.line());
  }
  Json summary = Json::object();
  add_totals(record, summary);
  fmt::print("{}", summary.add("missing", Json::array_of(missing_shards(record))).line());
  fmt::print(stderr, "{}", printable_lines(sim::properties_text(record.properties)));
}

void print_merged_text(const sim::SweepRecord& record) {
  std::string text = verdicts_text(record, false);
  for (const FailureKind& runs : kinds_of(record)) {
    const sim::FailedRun& shown = shown_run(record, runs);
    text +=
        fmt::format("{}, as with seed {}: {}\n  {}\n  replay: {}\n", counted(runs.size(), "time"),
                    shown.seed, shown.kind, shown.message, shown.replay);
  }
  text += checks_text(record) + untested_text(record);
  for (const auto& [kind, story] : record.stories) text += story_text(kind, story);
  fmt::print("{}", printable_lines(text));
}

}  // namespace

int merge_command(const MergeOptions& options) {
  const bool has_junit = !options.junit_file.empty();
  if (has_junit && !prepare_junit_file(options.junit_file)) return kExitEnvironment;
  sim::SweepRecord record;
  for (const std::string& path : options.paths) {
    const std::string error = merge_path(path, record);
    if (!error.empty()) return usage_error(error);
  }
  (options.json ? print_merged_json : print_merged_text)(record);
  std::fflush(stdout);
  for (const std::string& shortfall : shortfalls_of(record, SweepScope::kWhole)) {
    fmt::print(stderr, "{}: {}\n", program_name(), printable(shortfall));
  }
  if (has_junit && !write_text_file(options.junit_file, junit_xml(record, SweepScope::kWhole)))
    return kExitEnvironment;
  return exit_code(record, SweepScope::kWhole);
}

}  // namespace tally::tools
