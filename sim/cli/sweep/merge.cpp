#include "sim/cli/sweep/merge.h"

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/style.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/sweep/junit.h"
#include "sim/cli/sweep/sweep_page.h"
#include "sim/cli/sweep/sweep_screen.h"
#include "sim/cli/sweep/sweep_summary.h"
#include "sim/explain/layout.h"

namespace tally::tools {
namespace {

std::string inconsistency_in(const sim::SweepRecord& record, const std::string& path) {
  constexpr uint64_t kShardsMax = 1'000'000;  // each missing one is listed
  if (record.seed_count != record.verdict_count())
    return path + ": the verdicts in the summary do not add up to its seeds";
  for (const sim::SweepRecord::Part& part : record.parts) {
    if (part.shard_count > kShardsMax)
      return fmt::format("{}: at most {} shards can be merged", path, with_commas(kShardsMax));
  }
  return {};
}

void print_merged_json(const sim::SweepRecord& record, const SweepVerdict& verdict) {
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
  add_totals(record, verdict, summary);
  fmt::print("{}", summary.add("missing", Json::array_of(missing_shards(record))).line());
  fmt::print(stderr, "{}", printable_lines(sim::properties_text(record.properties)));
}

void print_merged_text(const sim::SweepRecord& record, const SweepVerdict& verdict,
                       const Closing& closing) {
  std::string text;
  Novelties novelties;
  for (FailureKind runs : kinds_of(record)) {
    runs.insert(runs.begin(), &shown_run(record, runs));
    for (const sim::FailedRun* run : runs) {
      if (!novelties.is_new(*run)) continue;
      text += failure_text(run->verdict, run->kind, run->seed, run->message);
      const auto told = record.stories.find(run->kind);
      const bool has_story =
          told != record.stories.end() && (closing.is_verbose || !told->second.explain.empty());
      if (!has_story || closing.is_verbose) text += labelled_command("  replay", run->replay);
      text += has_story ? "\n" + told_story(run->kind, told->second) + "\n" : "\n";
    }
  }
  if (closing.is_verbose)
    text += sim::wrapped_lines(verdicts_text(record, false) + checks_text(record) +
                               untested_text(record)) +
            "\n";
  fmt::print("{}{}", text, closing_text(record, verdict, closing));
}

}  // namespace

std::string read_results(
    const std::string& path, sim::SweepRecord& record,
    const std::function<std::string(const std::filesystem::path&)>& after_file) {
  constexpr size_t kBytesMax = size_t{256} << 20;  // enough for half a million failed runs
  std::set<std::string> files;
  if (std::error_code code; std::filesystem::is_directory(path, code)) {
    for (const auto& entry : std::filesystem::directory_iterator(path, code)) {
      const std::string name = entry.path().filename();
      if (name.starts_with("sweep") && name.ends_with(".json")) files.insert(entry.path());
    }
    if (code) return fmt::format("{}: {}", path, code.message());
  } else {
    files.insert(path);
  }
  if (files.empty())
    return path +
           " contains no file sweep.json, and no file sweep*.json of a shard; `sweep --out` writes "
           "one when it ends";
  for (const std::string& file : files) {
    const CleanText lines = read_clean_text(std::ifstream(file), kBytesMax);
    std::string error =
        lines.ok() ? read_sweep(lines.text, file, record) : file + ": " + lines.error;
    if (error.empty()) error = after_file(file);
    if (!error.empty()) return error;
  }
  return {};
}

int merge_command(const MergeOptions& options) {
  if (!remove_page(options.out_directory)) return kExitUsage;
  if (const int code = prepare_junit_file(options.junit_file, options.out_directory);
      code != kExitOk)
    return code;
  const bool has_junit = !options.junit_file.empty();
  sim::SweepRecord record;
  for (const std::string& path : options.paths) {
    const std::string error = read_results(path, record, [&](const std::filesystem::path& file) {
      note_origin(file, record);
      return inconsistency_in(record, file);
    });
    if (!error.empty()) return usage_error(error);
  }
  const SweepVerdict verdict = verdict_of(record, SweepScope::kWhole);
  const bool has_page = write_merged_page(options.out_directory, record, verdict);
  const bool is_written =
      (!has_junit || write_text_file(options.junit_file, junit_xml(record, verdict))) && has_page;
  const Closing closing{.directory = options.out_directory,
                        .is_written = is_written,
                        .is_verbose = options.is_verbose};
  options.json ? print_merged_json(record, verdict) : print_merged_text(record, verdict, closing);
  std::fflush(stdout);
  for (const std::string& shortfall : verdict.shortfalls) {
    if (options.json) fmt::print(stderr, "{}: {}\n", program_name(), printable(shortfall));
  }
  return is_written ? verdict.exit_code : kExitEnvironment;
}

}  // namespace tally::tools
