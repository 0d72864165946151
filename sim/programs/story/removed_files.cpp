#include "sim/programs/story/removed_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/story/file_mentions.h"

namespace tally::sim {
namespace {

// What one change has done to one path.
struct PathChange {
  const FileChange* change;
  bool takes_file;  // the file that had this path has it no more
};
using PathHistories = std::map<std::string, std::vector<PathChange>>;  // by path, oldest first

PathHistories path_histories(const std::vector<FileChange>& changes) {
  PathHistories histories;
  for (const FileChange& change : changes) {
    histories[change.path].push_back({&change, change.kind != FileChange::kCreate});
    if (!change.target.empty())
      histories[change.target].push_back({&change, change.kind != FileChange::kRename});
    for (const std::string& below : change.contents) {
      histories[change.path + below].push_back({&change, true});
      histories[change.target + below].push_back({&change, false});
    }
  }
  return histories;
}

// An error may give only the end of a path. If it gives a directory, that must be the right one,
// because each part of a database can have its own LOCK. A shared volume has other paths elsewhere.
bool error_names(std::string_view error, std::string_view path, bool is_shared) {
  const std::string_view name = last_name_in(path);
  const std::string_view directory = path.substr(0, path.size() - name.size() - 1);
  const bool is_small_number = name.size() < 4 && name.find_first_not_of("0123456789") == name.npos;
  return std::ranges::any_of(mentions_of(path, error), [&](const FileMention& mention) {
    if (is_small_number && !mention.is_in_path) return false;
    return mention.directory.empty() || is_shared || mention.directory == last_name_in(directory);
  });
}

bool is_complaint(const TraceLine& line, std::string_view verdict) {
  constexpr size_t kComparedBytes = 200;  // verdicts shorten lines
  const std::string words = without_colours(line.words);
  if (!line.is_log()) return line.who.kind == Who::kClient && is_error_line(words);
  return is_error_line(words) ||
         verdict.find(trimmed(words).substr(0, kComparedBytes)) != verdict.npos;
}

std::string change_text(const FileChange& change) {
  switch (change.kind) {
    case FileChange::kCreate: return fmt::format("creates {} again", change.path);
    case FileChange::kRemove: return fmt::format("removes {}", change.path);
    case FileChange::kRename: return fmt::format("renames {} to {}", change.path, change.target);
    case FileChange::kReplace:
      return fmt::format("replaces {} by renaming {}", change.target, change.path);
    case FileChange::kExchange: return fmt::format("swaps {} and {}", change.path, change.target);
  }
  return {};
}

// Adds the changes of the path that say what `error` has found there. `lines` is by ordinal.
void add_last_changes(Who who, const std::string& path, const std::vector<PathChange>& history,
                      const TraceLine& error, std::map<uint64_t, TraceLine>& lines) {
  const auto last = std::find_if(history.rbegin(), history.rend(), [&](const PathChange& one) {
    return one.change->place.ordinal < error.ordinal;
  });
  const auto taken = std::ranges::find_if(last, history.rend(), &PathChange::takes_file);
  // Many servers fill their directory under another name, and then name it in every error.
  if (taken == history.rend() && (last == taken || !last->change->contents.empty())) return;
  for (const auto& one : {last, taken}) {
    if (one == history.rend()) continue;
    const FileChange& change = *one->change;
    const std::string words = fmt::format("its process {} {} (a later error names {})",
                                          change.program, change_text(change), last_name_in(path));
    TraceLine line{.who = who, .words = printable(words)};
    line.move_to(change.place);
    lines.try_emplace(line.ordinal, std::move(line));
  }
}

}  // namespace

std::vector<TraceLine> removal_lines(const std::vector<ProgramRecord>& programs,
                                     const std::vector<TraceLine>& shown,
                                     std::string_view verdict) {
  // `explain --all` can have many thousand errors, and a database as many files.
  constexpr size_t kErrorCountMax = 200;
  std::vector<const TraceLine*> errors;
  for (auto line = shown.rbegin(); line != shown.rend() && errors.size() < kErrorCountMax; ++line) {
    if (is_complaint(*line, verdict)) errors.push_back(&*line);
  }
  std::map<uint64_t, TraceLine> by_ordinal;
  for (size_t node = 0; node < programs.size(); ++node) {
    const Who who = Who::node(node + 1);
    for (const auto& [path, history] : path_histories(programs[node].file_changes)) {
      const bool is_shared = history.front().change->is_shared;
      for (const TraceLine* error : errors) {
        // A client passes on the errors of any node.
        const bool can_mean_it = error->who == who || error->who.kind == Who::kClient || is_shared;
        if (can_mean_it && error_names(error->words, path, is_shared))
          add_last_changes(who, path, history, *error, by_ordinal);
      }
    }
  }
  std::vector<TraceLine> lines;
  for (auto& [ordinal, line] : by_ordinal) lines.push_back(std::move(line));
  return lines;
}

}  // namespace tally::sim
