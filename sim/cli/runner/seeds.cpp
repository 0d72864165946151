#include "sim/cli/runner/seeds.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "core/integers.h"
#include "sim/cli/runner/load.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

// Seeds can be computed from a git commit ID. Only its first 7 digits are used, because git prints
// at least that many. A short and a long ID of the same commit therefore give the same seeds.
constexpr size_t kIdDigits = 7;
constexpr uint64_t kCountMax = uint64_t{1} << 40;

bool is_commit(std::string_view id) {
  return id.size() >= kIdDigits && id.size() <= 40 &&
         id.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

std::string seeds_of_commit(std::string_view text, size_t plus, SeedRange& range) {
  std::string id(text.substr(0, plus));
  if (id == "sources") id = sources_id();
  if (id == "commit") {
    id = commit_id();
    id = id.substr(0, id.find('-'));
    if (!is_commit(id)) {
      return fmt::format(
          "--seeds {}: this program does not know which commit it was built from (it has only "
          "'{}'); replace the word `commit` with a commit ID",
          text, commit_id());
    }
  }
  uint64_t count = 0;
  if (!is_commit(id) || !read_integer(text.substr(plus + 1), count) || count < 1 ||
      count > kCountMax) {
    return fmt::format(
        "--seeds {}: give ID+COUNT, where ID is a commit ID (7 to 40 hexadecimal digits), `commit` "
        "or `sources`, and COUNT is the number of seeds",
        text);
  }
  // Hash the commit ID, so that each commit tests different seeds. Use only 52 bits for the first
  // seed, so that the whole range stays below the largest allowed seed (kSeedMax).
  range.first = (XXH3_64bits(id.data(), kIdDigits) >> 24) << 12;
  range.last = range.first + count - 1;
  return {};
}

// Reads a number from an environment variable. If the variable is not set, leaves `value`
// unchanged. Returns an empty string on success, and otherwise an error message.
std::string from_environment(const char* name, uint64_t& value, bool& is_set) {
  const char* text = std::getenv(name);
  is_set = text != nullptr;
  if (!is_set || read_integer(text, value)) return {};
  return fmt::format("{} is '{}', which is not a number", name, text);
}

// The environment variables with which Slurm describes an array job and the current task within it.
struct SlurmTask {
  uint64_t id = 0;
  uint64_t id_min = 1;
  uint64_t id_max = 0;  // the highest task ID, or 0 if Slurm does not set this variable
  uint64_t step = 1;
  uint64_t count = 0;  // the number of tasks, or 0 if Slurm does not set this variable
};

std::string read_slurm(SlurmTask& task, bool& is_set) {
  std::string error = from_environment("SLURM_ARRAY_TASK_ID", task.id, is_set);
  if (!error.empty() || !is_set) return error;
  const std::pair<const char*, uint64_t*> others[] = {{"SLURM_ARRAY_TASK_MIN", &task.id_min},
                                                      {"SLURM_ARRAY_TASK_MAX", &task.id_max},
                                                      {"SLURM_ARRAY_TASK_STEP", &task.step},
                                                      {"SLURM_ARRAY_TASK_COUNT", &task.count}};
  for (const auto& [name, value] : others) {
    bool ignored = false;
    error = from_environment(name, *value, ignored);
    if (!error.empty()) return error;
  }
  return {};
}

// The seeds are divided among `count` parallel Slurm tasks. Sets `index` to this task's number,
// counting from 1. Returns an error message, or an empty string on success.
std::string shard_of_slurm(const SlurmTask& task, uint64_t& index, uint64_t& count) {
  // If the user gave the total number of tasks (`count`), use it. Slurm's total is wrong when the
  // user restarts only some of the tasks.
  if (count > 0) {
    index = task.id;
    if (task.step == 1 && index >= 1 && index <= count) return {};
    return fmt::format(
        "SLURM_ARRAY_TASK_ID is {} and the array's step is {}, but auto/N needs task IDs from 1 to "
        "N in steps of 1; submit the job with --array=1-{}",
        task.id, task.step, count);
  }
  if (task.count == 0) {
    return "SLURM_ARRAY_TASK_COUNT is not set; give auto/N, where N is the number of parts";
  }
  const bool whole =
      task.id_min <= 1 && task.step > 0 && task.id >= task.id_min &&
      (task.id - task.id_min) % task.step == 0 &&
      (task.id_max == 0 || task.id_max == task.id_min + (task.count - 1) * task.step);
  if (!whole) {
    return fmt::format(
        "this Slurm array (task count {}, first ID {}, step {}, this task's ID {}) looks like a "
        "resubmitted part of a larger array; give auto/N, and submit the job with --array=1-N",
        task.count, task.id_min, task.step, task.id);
  }
  index = (task.id - task.id_min) / task.step + 1;
  // The caller passed 0 for `count`, which means "use the number of tasks that Slurm reports".
  count = task.count;
  return {};
}

// Slurm or Kubernetes can start many copies of this program, which divide the seeds among them.
// Reads the environment variables to find this copy's share: part `index` of `count`. Returns an
// error message, or an empty string on success.
std::string shard_of_job(uint64_t& index, uint64_t& count) {
  bool is_set = false;
  SlurmTask task;
  std::string error = read_slurm(task, is_set);
  if (!error.empty()) return error;
  if (is_set) return shard_of_slurm(task, index, count);
  error = from_environment("JOB_COMPLETION_INDEX", index, is_set);
  if (!error.empty()) return error;
  if (!is_set) {
    return "neither SLURM_ARRAY_TASK_ID nor JOB_COMPLETION_INDEX is set; outside a Slurm or "
           "Kubernetes job, give I/N, as in 3/8";
  }
  ++index;  // Kubernetes counts from 0
  return count == 0 ? "Kubernetes does not tell a job how many parts there are; give auto/N, where "
                      "N is the number of parts"
                    : "";
}

}  // namespace

std::string parse_seeds(const std::string& text, SeedRange& range) {
  const std::string_view view = text;
  const size_t plus = view.find('+');
  if (plus != std::string_view::npos) return seeds_of_commit(view, plus, range);
  const size_t dots = view.find("..");
  if (dots == std::string_view::npos || !parse_seed(view.substr(0, dots), range.first) ||
      !parse_seed(view.substr(dots + 2), range.last) || range.first > range.last) {
    return fmt::format(
        "--seeds {}: give A..B with 0 <= A <= B < 2^53, as in 1..1000, or commit+1000", text);
  }
  return {};
}

std::string take_shard(std::string& text, SeedRange& range) {
  const std::string_view view = text;
  const size_t slash = view.find('/');
  const std::string_view which = view.substr(0, slash);
  uint64_t index = 0;
  uint64_t count = 0;
  bool fits = slash == std::string_view::npos ? which == "auto"
                                              : read_integer(view.substr(slash + 1), count);
  if (fits && which == "auto") {
    const std::string error = shard_of_job(index, count);
    if (!error.empty()) return fmt::format("--shard {}: {}", text, error);
  } else {
    fits = fits && read_integer(which, index);
  }
  if (!fits || index < 1 || index > count) {
    return fmt::format("--shard {}: give I/N with 1 <= I <= N, as in 3/8, or auto", text);
  }
  const uint64_t total = range.last - range.first + 1;
  if (count > total) {
    return fmt::format(
        "--shard {}: there are more parts than seeds; the number of parts can be at most {}", text,
        total);
  }
  const auto begin_of = [&](uint64_t shard) {
    return range.first +
           static_cast<uint64_t>(static_cast<unsigned __int128>(total) * shard / count);
  };
  range = {begin_of(index - 1), begin_of(index) - 1};
  text = fmt::format("{}/{}", index, count);
  return {};
}

}  // namespace tally::tools
