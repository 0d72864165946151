#include "sim/cli/sweep/coverage.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <string_view>

#include "sim/cli/output/output.h"
#include "sim/plan/declared.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"

namespace tally::tools {

void Coverage::add(const sim::RunResult& result) {
  for (size_t i = 0; const uint64_t count : result.notes) notes_[i++] += count;
  // A run goes on after a known assertion. After another known failure, nobody sees a recovery.
  if (!result.is_known() || result.violates(sim::Oracle::kAssertion)) {
    for (size_t i = 0; const uint64_t count : result.faults_fired) faults_[i++] += count;
  }
  for (size_t kind = 0; kind < result.faults_fired.size(); ++kind) {
    if (result.faults_fired[kind] > 0) fired_.insert(static_cast<sim::FaultKind>(kind));
  }
  const std::pair<const char*, uint64_t> effects[] = {
      {"fault_corrupt_frame", result.frames_corrupted},
      {"fault_write_lost", result.disk_losses.writes_lost},
      {"fault_write_torn", result.disk_losses.writes_torn},
      {"fault_name_lost", result.disk_losses.names_lost},
      {"change_committed", result.member_changes.committed},
      {"change_rolled_back", result.member_changes.rolled_back},
      {"change_abandoned", result.member_changes.abandoned}};
  for (const auto& [name, count] : effects) {
    if (count > 0 || has_levels(subject_)) others_[name] += count;
  }
  for (const auto& [name, count] : result.reached) others_[name] += count;
}

std::map<std::string, uint64_t> Coverage::counts(bool has_server_runs) const {
  std::map<std::string, uint64_t> all = others_;
  for (size_t i = 0; i < kNoteCount; ++i) {
    const auto note = static_cast<NoteKind>(i);
    const bool is_expected = subject_.reports(note) && missing_field(note) == nullptr;
    if (!is_impossible(note) && (is_expected || notes_[i] > 0))
      all.emplace(kNoteNames[i], notes_[i]);
  }
  sim::Params largest = subject_.planner->calm();
  largest.set_nodes(7);
  subject_.planner->adjust(largest);
  for (const sim::FaultKind kind : subject_.faults) {
    const bool lacks_level = has_levels(subject_) && !has_server_runs &&
                             traits_of(kind).group == sim::FaultGroup::kServer;
    const uint64_t count = faults_[static_cast<size_t>(kind)];
    if (count > 0 || fired_.contains(kind) ||
        (can_be_drawn(subject_, largest, kind) && !lacks_level &&
         subject_.parameters.contains("faults." + fault_name(kind)))) {
      all["fault_" + fault_name(kind)] = count;
    }
  }
  for (const std::string& state : missed_states()) all[state] = 0;
  return all;
}

std::vector<std::string> Coverage::missed_states() const {
  std::vector<std::string> missed = subject_.required_states;
  std::erase_if(missed, [&](const std::string& state) { return others_.contains(state); });
  return missed;
}

// The simulator infers a foreign node's notes from its status. Returns the field that it would
// need for this note if no run has shown that field, and otherwise null.
const char* Coverage::missing_field(NoteKind note) const {
  if (!subject_.infers_notes) return nullptr;
  const auto lacks = [&](NoteKind one, NoteKind other) {
    return (note == one || note == other) && notes_[static_cast<size_t>(one)] == 0 &&
           notes_[static_cast<size_t>(other)] == 0;
  };
  if (lacks(NoteKind::vote_granted, NoteKind::vote_granted)) return "voted_for";
  if (lacks(NoteKind::leader_found, NoteKind::leader_found)) return "leader";
  if (lacks(NoteKind::snapshot_saved, NoteKind::snapshot_installed)) return "base_index";
  const bool lacks_changes = lacks(NoteKind::members_change_begun, NoteKind::members_changed);
  return lacks_changes ? "is_changing_members" : nullptr;
}

std::vector<std::string> Coverage::gaps() const {
  std::set<std::string_view> fields;
  for (const NoteKind note : subject_.notes) {
    if (const char* field = missing_field(note)) fields.insert(field);
  }
  if (fields.empty()) return {};
  return {fmt::format("unknown, because no follower's status() has shown it: {}",
                      fmt::join(fields, ", "))};
}

}  // namespace tally::tools
