// Writes the web page of a sweep, and puts the timelines of its failures beside it. A function
// that returns false has printed the reason.
#pragma once

#include <filesystem>
#include <string>

#include "sim/cli/sweep/sweep.h"
#include "sim/cli/sweep/sweep_summary.h"

namespace tally::tools {

std::string page_path(const std::string& directory);
// Empty if the current folder was deleted.
std::string current_folder();
// Call this first, so that a command which ends early leaves no page of an earlier sweep.
// Does nothing if `directory` is empty. Returns false if the page is the user's own.
bool remove_page(const std::string& directory);

// Notes that the failures which `record` has just got are from the results in `file`. Their
// capsules and timelines lie beside that file.
void note_origin(const std::filesystem::path& file, sim::SweepRecord& record);

// For `sweep`, after it has saved its results. The page of a shard includes the other shards that
// have finished in the same directory. Does nothing without --out.
bool write_sweep_page(const SweepOptions& options, sim::SweepRecord record,
                      const SweepVerdict& verdict);
// For `merge`. It runs nothing. Does nothing if `directory` is empty.
bool write_merged_page(const std::string& directory, const sim::SweepRecord& record,
                       const SweepVerdict& verdict);

// `tallysim report --sweep`: writes the page into the file `out`, and draws the timelines that
// are missing. `source` is a directory of `sweep --out`, or the output of `sweep --json`.
int sweep_report_command(const std::string& source, const std::string& out);

}  // namespace tally::tools
