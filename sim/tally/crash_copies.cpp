#include "sim/tally/crash_copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "sim/tally/tally_host.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {
namespace {

// Enough for a write that is under way and the one after it, each with a confirmed marker.
constexpr uint64_t kLogSteps = 8;
// Enough to create, rename and remove a file, with the syncs in between.
constexpr uint64_t kDirectorySteps = 6;

}  // namespace

void CrashCopies::on_notes(const std::vector<Note>& notes) {
  if (window_count_ == 0) return;
  for (const Note& note : notes) {
    const NoteKind kind = note.kind;
    const bool changes_both =
        kind == NoteKind::repair_begun || kind == NoteKind::snapshot_installed;
    const bool changes_log =
        changes_both || kind == NoteKind::repair_index_known || kind == NoteKind::log_truncated;
    const bool changes_directory =
        changes_both || kind == NoteKind::repair_complete || kind == NoteKind::snapshot_begun ||
        kind == NoteKind::snapshot_saved || kind == NoteKind::snapshot_piece_received;
    if (!(changes_log || changes_directory) || ++opened_counts_[kind] > window_count_) continue;
    if (changes_log) log_steps_left_ = kLogSteps;
    if (changes_directory) directory_steps_left_ = kDirectorySteps;
  }
}

bool CrashCopies::take_step(std::string_view file) {
  uint64_t& left = file.empty() ? directory_steps_left_ : log_steps_left_;
  if (left == 0 || (!file.empty() && !segment_number(file))) return false;
  --left;
  return true;
}

Recovered CrashCopies::recover_copy(const SimDisk& disk, const WalConfig& config,
                                    const Identity& identity) {
  SimDisk copy = disk;
  copy.crash();
  copy.freeze();  // the copy shares its host with the real disk, and must schedule nothing there
  return Wal(copy, config).recover(identity, nullptr);
}

// Returns what is wrong with `found` as the content of the disk of `observed`, or "".
FailureText TallyOracles::crash_copy_error(uint32_t host, const Recovered& found) const {
  const ObservedNode& observed = nodes_[host];
  const bool is_damaged = found.outcome == Recovered::Outcome::kDamaged;
  if (found.outcome == Recovered::Outcome::kRefused || (is_damaged && !observed.repairing)) {
    return "it would be unusable: " + found.message;
  }
  const HardState& promised = observed.on_disk.hard_state;
  const bool keeps_vote = promised.voted_for == kNoNode || promised == found.hard_state;
  const bool may_forget = observed.votes_lost && found.hard_state.voted_for == kForgottenVote;
  if (!may_forget && (found.hard_state.term < promised.term ||
                      (found.hard_state.term == promised.term && !keeps_vote))) {
    return fmt::format("it would have {} instead of {}", hard_state_text(found.hard_state),
                       hard_state_text(promised));
  }
  Term previous = found.base.term;
  for (const Entry& entry : found.entries) {
    if (entry.term < previous) {
      return mentioning("its entry {} would come from an older log", entry.index);
    }
    previous = entry.term;
  }
  if (is_damaged) return {};
  const std::vector<Term>& terms = observed.on_disk.terms;
  const uint64_t held = std::min<uint64_t>(terms.size(), unreplaced_count(stores_[host]));
  const uint64_t base = found.base.index.value();
  for (uint64_t i = base; i < committed_entries_.size(); ++i) {
    const Term term = committed_entries_[i].term;
    // A new snapshot can close the gap before an old log, and so end a repair by itself. The node
    // then needs only what it had before.
    const std::vector<Term>& lost = observed.before_damage.terms;
    const bool was_lost = observed.repairing && i < observed.committed_at_repair_start &&
                          i < lost.size() && lost[i] == term;
    const bool is_needed = was_lost || (i < held && terms[i] == term);
    if (!is_needed) break;
    if (i - base >= found.entries.size() || found.entries[i - base].term != term) {
      return mentioning("it would lack the committed entry {}", LogIndex(i + 1));
    }
  }
  return {};
}

void TallyOracles::check_crash_copy(const TallyHost& host, const Recovered& found) {
  const FailureText error = crash_copy_error(host.number(), found);
  if (error.empty()) return;
  violate(Oracle::kDurability, "a crash after a disk call would do harm",
          mentioning("if the disk of {} lost its power now, ", host.id()) + error);
}

}  // namespace tally::sim
