// The part of Replicas that tells the author of a state machine what has gone wrong.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/text.h"
#include "sim/workload/replicas.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

constexpr std::string_view kStatesDiffer = "the same entries lead to different states";
constexpr std::string_view kVersionsDiffer = "the two versions of the state machine disagree";

std::string_view version_words(Version version) {
  return version == Version::kPrevious ? "the previous version" : "the current version";
}

std::string origin_text(const Replicas::Copy& copy, bool names_version) {
  const LogIndex loaded = copy.applied.state.loaded_index();
  return fmt::format(
      "{}, which {}has loaded {}", copy.name,
      names_version && copy.version == Version::kPrevious ? "runs the previous version and " : "",
      loaded == LogIndex(0) ? "no snapshot"
                            : fmt::format("a snapshot of entry {}", loaded.value()));
}

}  // namespace

// Returns true if a new copy agrees with the reference up to `last`. It loads its own snapshot
// after the entry `restored`, unless that is 0.
bool Replicas::agrees_anew(Version version, LogIndex last, LogIndex restored) const {
  ReplicatedState state = new_state(version);
  while (state.applied_index() < last) {
    const Entry& entry = entry_at(state.applied_index() + 1);
    if (!agrees({"", version, {entry, state.apply(entry), state}})) return false;
    if (entry.index != restored) continue;
    SnapshotLoader loader(state.machine());
    uint64_t bytes = 0;
    if (SnapshotEncoder encoder(state, /*piece_bytes=*/1); !load(encoder, loader, bytes).empty())
      return false;
    state = loader.take_state();
  }
  return true;
}

// Returns true if the current version can load its own snapshot, which is read without a delay.
bool Replicas::loads_at_once(LogIndex index) const {
  ReplicatedState state = new_state(Version::kCurrent);
  while (state.applied_index() < index) state.apply(entry_at(state.applied_index() + 1));
  SnapshotEncoder encoder(state, /*piece_bytes=*/1);
  SnapshotLoader loader(setting_.machine);
  uint64_t bytes = 0;
  return load(encoder, loader, bytes).empty();
}

FailureText Replicas::entry_text(LogIndex index) const {
  const Record& record = record_at(index);
  std::vector<std::string> calls;
  if (record.has_expiry || record.executions.empty()) {
    calls.push_back(fmt::format("pass_time() up to {} ms",
                                ms_text(static_cast<int64_t>(entry_at(index).log_time.value()))));
  }
  for (const Execution& each : record.executions) {
    calls.push_back(fmt::format(
        "the command '{}'", readable_text(setting_.requests.command_text, each.request.command)));
  }
  return FailureText::sentence(fmt::format("Entry {} runs {}{}", index.value(),
                                           record.executions.empty() ? "only " : "",
                                           fmt::join(calls, ", then ")));
}

// Shows the first reply in which `copy` differs from the reference, or else the equal ones.
FailureText Replicas::results_text(const Copy& copy) const {
  const SimpleWorkload& requests = setting_.requests;
  const Entry& entry = copy.applied.entry;
  const Record& record = record_at(entry.index);
  const auto quoted = [&](bool is_accepted, std::string_view reply) {
    return fmt::format("{} '{}'", is_accepted ? "replies" : "refuses with",
                       readable_text(requests.reply_text, reply));
  };
  const auto contrast = [&](const std::string& request, const std::string& own,
                            const std::string& expected) {
    return FailureText::sentence(
        fmt::format("To '{}', {} {}, but the reference {}", request, copy.name, own, expected));
  };
  const std::vector<Execution> executions = executions_of(entry, copy.applied.answers);
  const auto [own, expected] =
      std::ranges::mismatch(executions, record.executions, &Execution::has_result_of);
  if (own != executions.end() && expected != record.executions.end()) {
    return contrast(readable_text(requests.command_text, own->request.command),
                    quoted(own->is_accepted, own->reply),
                    quoted(expected->is_accepted, expected->reply));
  }
  if (executions.size() != record.executions.size())
    return FailureText::sentence("Their sessions or keys let different commands through");
  std::vector<std::string> replies;
  for (const Execution& each : executions) replies.push_back(quoted(each.is_accepted, each.reply));
  FailureText text = FailureText::sentence(
      replies.empty() ? "" : fmt::format("Each {}", fmt::join(replies, ", then ")));
  const OperationResult answer =
      answer_query(copy.applied.state.machine(), record.query, entry.index);
  if (copy.version == Version::kPrevious ||
      (answer.status == record.answer.status && answer.reply == record.answer.reply)) {
    return text;
  }
  return text +
         contrast("query " + readable_text(requests.query_text, record.query),
                  quoted(answer.status == Operation::Status::kOk, answer.reply),
                  quoted(record.answer.status == Operation::Status::kOk, record.answer.reply));
}

void Replicas::check_invariant(const Copy& copy, Oracles& oracles) const {
  const std::string error = copy.applied.state.machine().invariant_error();
  if (error.empty()) return;
  const LogIndex index = copy.applied.entry.index;
  FailureText text =
      fmt::format("after entry {}, invariant_error() says: {}", index.value(), error);
  text += entry_text(index);
  if (&copy.applied.state != &reference_) {
    text += FailureText::sentence(
        fmt::format("This is only so on {}. Likely cause: {}", origin_text(copy, true),
                    copy.applied.state.loaded_index() == LogIndex(0)
                        ? "the invariant uses data that hash() or save() does not cover"
                        : "the invariant uses a field that save() or load() leaves out"));
  } else if (index > LogIndex(1) && record_at(index).items) {
    text += FailureText::sentence(
        snapshot_difference_text({"the state before", *record_at(index - 1).items},
                                 {"the state after", *record_at(index).items}));
  }
  oracles.violate(Oracle::kStateMachineSafety, "an invariant of the state machine is broken", text,
                  {}, {}, index);
}

void Replicas::report_difference(const Copy& copy, Oracles& oracles) const {
  const LogIndex index = copy.applied.entry.index;
  const Record& record = record_at(index);
  const LogIndex loaded = copy.applied.state.loaded_index();
  std::string_view clause = kStatesDiffer;
  std::string_view cause;
  if (!agrees_anew(Version::kCurrent, index)) {
    cause =
        "A further copy without any snapshot differs too, so the class is not deterministic. "
        "Likely causes: it uses a clock instead of the log time, a random number, an address, or a "
        "static or uninitialised variable";
  } else if (copy.version == Version::kPrevious && !agrees_anew(Version::kPrevious, index)) {
    clause = kVersionsDiffer;
    cause =
        "The previous version also differs without any snapshot. Likely causes: this command has "
        "changed its meaning or its reply, or save() or hash() has changed for old data";
  } else if (loaded == LogIndex(0)) {
    cause =
        "A further copy agrees. Likely causes: read() or a snapshot changes the state, or the "
        "class seldom uses a clock, a random number or a static variable";
  } else if (setting_.previous != nullptr && agrees_anew(Version::kCurrent, index, loaded)) {
    clause = kVersionsDiffer;
    cause =
        "The current version agrees if it loads only its own snapshot. Likely cause: a field is "
        "lost in save() or load() of the previous version, or on the way between the versions";
  } else {
    cause =
        "A copy without any snapshot agrees. Likely causes: save() or load() leaves out a field "
        "that is used here, or the result follows the order of a hash table";
  }
  FailureText text =
      fmt::format("after entry {}, {}, first differs from a reference that applies the whole log",
                  index.value(), origin_text(copy, clause == kVersionsDiffer));
  text += entry_text(index) + results_text(copy);
  if (record.items && !copy.applied.is_in_snapshot) {
    text += FailureText::sentence(snapshot_difference_text(
        {copy.name, items_of(copy.applied.state.machine())}, {"the reference", *record.items}));
  }
  oracles.violate(Oracle::kStateMachineSafety, clause,
                  text + FailureText::sentence(std::string(cause)), {}, {}, index);
}

void Replicas::report_snapshot(const std::string& error, Version loading, SnapshotLoader& loader,
                               Oracles& oracles) const {
  const bool is_own_fault = !loads_at_once(saved_index_);
  const bool is_version_fault =
      !is_own_fault && (loading == Version::kPrevious || twin_version_ == Version::kPrevious);
  StateMachine* const loaded = loader.whole_machine();
  FailureText text = fmt::format(
      "{} of entry {} {}",
      is_version_fault ? fmt::format("in {}, a snapshot by {}", version_words(loading),
                                     version_words(twin_version_))
                       : "a snapshot",
      saved_index_.value(),
      loaded == nullptr ? "is refused by load(): " + error : "gives a state with another hash");
  if (const Record& record = record_at(saved_index_); loaded != nullptr && record.items) {
    text += FailureText::sentence(snapshot_difference_text(
        {"the saved state", *record.items}, {"the loaded state", items_of(*loaded)}));
  }
  text += FailureText::sentence(
      is_own_fault ? "Likely causes: save() follows the order of a hash table or of addresses, "
                     "load() skips or misreads something, or hash() covers more than the snapshot"
      : is_version_fault
          ? "The current version loads its own snapshot. Likely cause: the format has changed"
          : "It can be loaded if it is read at once. Likely cause: the object from "
            "begin_snapshot() shows the changes of later entries");
  oracles.violate(Oracle::kStateMachineSafety,
                  is_version_fault ? kVersionsDiffer : "a snapshot does not restore the state",
                  text, {}, {}, saved_index_);
}

}  // namespace tally::sim
