#include "sim/cli/sweep/sweep_page.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <system_error>
#include <tuple>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/sweep/merge.h"
#include "sim/cli/sweep/sweep_stories.h"
#include "sim/plan/page_mark.h"
#include "sim/report/sweep_report.h"

namespace tally::tools {
namespace {

namespace fs = std::filesystem;

bool is_done_with(const fs::path& path, const std::error_code& error) {
  if (error) fmt::print(stderr, "{}: {}: {}\n", program_name(), path.string(), error.message());
  return !error;
}

// Copies the timeline of `story` into `directory`, if one of these runs has it.
bool fetch_timeline(const FailureKind& runs, const sim::FailureStory& story,
                    const fs::path& directory) {
  const fs::path target = directory / timeline_name(story);
  for (const sim::FailedRun* run : runs) {
    if (run->seed != story.seed) continue;
    const fs::path source = fs::path(run->origin).replace_filename(target.filename());
    std::error_code error;
    if (!fs::is_regular_file(source, error)) continue;
    if (fs::equivalent(source, target, error)) return true;
    if (!may_take_name(target, FileKind::kPage)) return false;
    fs::copy_file(source, target, fs::copy_options::overwrite_existing, error);
    return is_done_with(target, error);
  }
  return true;
}

bool write_page_file(const fs::path& out, const sim::SweepRecord& record,
                     const SweepVerdict& verdict) {
  sim::SweepPageFacts facts{.program = program_name(),
                            .has_passed = verdict.exit_code == kExitOk,
                            .has_violation = verdict.exit_code == kExitViolation,
                            .shortfalls = verdict.shortfalls};
  const bool has_swept_here = std::ranges::all_of(
      record.parts, [here = current_folder()](const auto& part) { return part.folder == here; });
  for (const FailureKind& runs : kinds_of(record)) {
    const sim::FailedRun& run = shown_run(record, runs);
    sim::ShownFailure& shown = facts.failures.emplace_back(sim::ShownFailure{runs, &run});
    if (facts.failures.size() > sim::kFailureCardsMax) continue;
    std::error_code ignored;
    if (std::string capsule = saved_capsule(run); fs::is_regular_file(capsule, ignored)) {
      if (!has_swept_here) capsule = fs::absolute(capsule, ignored);
      shown.replay_capsule = program_name() + " replay " + shell_word(capsule);
    }
    const auto told = record.stories.find(run.kind);
    if (told == record.stories.end()) continue;
    if (!fetch_timeline(runs, told->second, out.parent_path())) return false;
    const std::string name = timeline_name(told->second);
    if (fs::is_regular_file(out.parent_path() / name, ignored)) shown.timeline = name;
  }
  return write_text_file(out, sim::marked_page(sweep_html(record, facts)));
}

std::string read_with_origin(const std::string& path, sim::SweepRecord& record) {
  return read_results(path, record, [&](const fs::path& file) {
    note_origin(file, record);
    return std::string();
  });
}

void add_finished_shards(SweepOptions options, sim::SweepRecord& record) {
  // Each shard reads all others, so this work grows with the square of their number.
  constexpr uint64_t kSiblingCountMax = 256;
  const sim::SweepRecord::Part own = record.parts.front();
  if (own.shard_count > kSiblingCountMax) return;
  const auto sweep_of = [](const sim::SweepRecord::Part& part) {
    return std::tie(part.flags, part.whole_first_seed, part.whole_last_seed);
  };
  for (uint64_t shard = 1; shard <= own.shard_count; ++shard) {
    options.shard = fmt::format("{}/{}", shard, own.shard_count);
    const std::string path = results_path(options);
    // The file may be from another sweep, or half written. Then its shard writes the page later.
    sim::SweepRecord other;
    if (shard != own.shard && read_with_origin(path, other).empty() && other.parts.size() == 1 &&
        sweep_of(other.parts.front()) == sweep_of(own))
      read_with_origin(path, record);
  }
}

bool write_shard_page(const SweepOptions& options, sim::SweepRecord& record) {
  // With the lock, the shard that writes last has seen all results. On a file system without
  // locks, the rename at least keeps the page whole.
  const int lock = open(options.out_directory.c_str(), O_RDONLY | O_CLOEXEC);
  flock(lock, LOCK_EX);
  add_finished_shards(options, record);
  const bool is_whole = record.parts.size() == record.parts.front().shard_count;
  const fs::path draft =
      fs::path(results_path(options)).replace_extension(fmt::format("draft-{}.html", getpid()));
  const bool is_written = write_page_file(
      draft, record, verdict_of(record, is_whole ? SweepScope::kWhole : SweepScope::kShard));
  std::error_code error;
  if (is_written) fs::rename(draft, page_path(options.out_directory), error);
  close(lock);
  return is_written && is_done_with(page_path(options.out_directory), error);
}

}  // namespace

std::string page_path(const std::string& directory) { return fs::path(directory) / "index.html"; }

std::string current_folder() {
  std::error_code ignored;
  return fs::current_path(ignored);
}

bool remove_page(const std::string& directory) {
  if (directory.empty()) return true;
  if (!may_take_name(page_path(directory), FileKind::kPage)) return false;
  unlink(page_path(directory).c_str());
  return true;
}

void note_origin(const fs::path& file, sim::SweepRecord& record) {
  for (size_t i = record.failures.size(); i > 0 && record.failures[i - 1].origin.empty(); --i)
    record.failures[i - 1].origin = file.lexically_normal();
}

bool write_sweep_page(const SweepOptions& options, sim::SweepRecord record,
                      const SweepVerdict& verdict) {
  if (options.out_directory.empty()) return true;
  // The user may have written a page while the seeds ran.
  if (!may_take_name(page_path(options.out_directory), FileKind::kPage)) return false;
  sim::SweepRecord::Part part{
      .flags = run_flags(options.choice, options.scenario_name, options.assignments),
      .folder = current_folder(),
      .first_seed = options.first_seed,
      .last_seed = options.last_seed,
      .file = results_path(options),
      .whole_first_seed = options.whole_first_seed,
      .whole_last_seed = options.whole_last_seed};
  const bool is_shard = part.read_shard(options.shard);
  record.parts = {part};
  note_origin(part.file, record);
  if (!is_shard || record.seed_count == 0)
    return write_page_file(page_path(options.out_directory), record, verdict);
  record.shortfalls.insert(verdict.shortfalls.begin(), verdict.shortfalls.end());
  return write_shard_page(options, record);
}

bool write_merged_page(const std::string& directory, const sim::SweepRecord& record,
                       const SweepVerdict& verdict) {
  if (directory.empty()) return true;
  std::error_code error;
  fs::create_directories(directory, error);
  return is_done_with(directory, error) && write_page_file(page_path(directory), record, verdict);
}

int sweep_report_command(const std::string& source, const std::string& out) {
  sim::SweepRecord record;
  if (const std::string error = read_with_origin(source, record); !error.empty())
    return usage_error(error);
  if (const int code = check_named_file("--out", out, FileKind::kExport); code != kExitOk)
    return code;
  if (!write_page_file(out, record, verdict_of(record, SweepScope::kWhole)))
    return kExitEnvironment;
  fmt::print("{}: {} failed\n", out, counted(record.failed_count(), "run"));
  return kExitOk;
}

}  // namespace tally::tools
