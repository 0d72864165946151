#include "sim/workload/replicas.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/text.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

// The twin loads about this many bytes of snapshots per entry, so a large state costs no more than
// a small one.
constexpr uint64_t kLoadedBytesPerEntry = 256;
constexpr uint64_t kKeptItemBytesMax = 32 << 20;
constexpr size_t kTwinPieceBytes = 64 << 10;

enum class TwinAspect : uint64_t { kRestore, kQuery };

uint64_t twin_bits(uint64_t seed, LogIndex index, TwinAspect aspect) {
  return draw(seed, static_cast<uint64_t>(Stream::kTwin), index.value(),
              static_cast<uint64_t>(aspect));
}

}  // namespace

std::string readable_text(const SimpleWorkload::Text& text, std::string_view bytes) {
  if (text) return text(bytes);
  constexpr size_t kShownBytesMax = 1000;
  if (bytes.size() <= kShownBytesMax) return printable(bytes);
  return fmt::format("{}... ({} bytes)", printable(bytes.substr(0, kShownBytesMax)), bytes.size());
}

Replicas::Replicas(const Setting& setting)
    : setting_(setting),
      reference_(new_state(Version::kCurrent)),
      twin_(new_state(Version::kCurrent)) {}

const StateMachine& Replicas::machine_of(Version version) const {
  CHECK(version == Version::kCurrent || setting_.previous != nullptr);
  return version == Version::kPrevious ? *setting_.previous : setting_.machine;
}

ReplicatedState Replicas::new_state(Version version) const {
  return ReplicatedState(machine_of(version).make_new());
}

void Replicas::catch_up(Oracles& oracles) {
  while (records_.size() < setting_.log.size() && !oracles.violation()) {
    const Entry& entry = setting_.log[records_.size()];
    apply_to_reference(entry, oracles);
    if (oracles.violation()) return;
    // A scenario may go on with new commands. Nobody can go back then.
    if (setting_.previous != nullptr && has_previous_at(entry.index - 1) &&
        new_state(Version::kPrevious).entry_error(entry).empty()) {
      previous_until_ = entry.index;
    }
    if (twin_version_ == Version::kCurrent || has_previous_at(entry.index))
      apply_to_twin(entry, oracles);
    const uint64_t gap = loads_every_snapshot_ ? 1 : 1 + snapshot_bytes_ / kLoadedBytesPerEntry;
    const bool restores =
        scale(twin_bits(setting_.seed, entry.index, TwinAspect::kRestore), gap) == 0;
    if ((restores || twin_.applied_index() < entry.index) && !oracles.violation())
      restore_twin(oracles);
  }
}

void Replicas::apply_to_reference(const Entry& entry, Oracles& oracles) {
  CHECK(entry.index == LogIndex(records_.size() + 1), "the reference skips an entry");
  StateMachine& machine = reference_.machine();
  Record record;
  record.has_expiry = machine.next_expiry() <= entry.log_time;
  const std::span<const Answer> answers = reference_.apply(entry);
  record.executions = executions_of(entry, answers);
  record.hash = machine.hash();
  record.query = setting_.requests.query(twin_bits(setting_.seed, entry.index, TwinAspect::kQuery));
  record.answer = answer_query(machine, record.query, entry.index);
  if (kept_item_bytes_ < kKeptItemBytesMax) {
    record.items = items_of(machine);
    for (const std::string& item : *record.items)
      kept_item_bytes_ += sizeof(std::string) + item.size();
  }
  records_.push_back(std::move(record));
  check_invariant({"the reference", Version::kCurrent, {entry, answers, reference_}}, oracles);
}

void Replicas::apply_to_twin(const Entry& entry, Oracles& oracles) {
  const AppliedEntry applied{entry, twin_.apply(entry), twin_};
  const Copy twin{"the twin", twin_version_, applied};
  if (agrees(twin)) return check_invariant(twin, oracles);
  encoder_.reset();
  report_difference(twin, oracles);
}

// Replaces the twin by one that has loaded its last snapshot, and has applied the entries since.
void Replicas::restore_twin(Oracles& oracles) {
  const LogIndex last(records_.size());
  if (encoder_) {
    const Version version = twin_version_ == Version::kCurrent && has_previous_at(last)
                                ? Version::kPrevious
                                : Version::kCurrent;
    SnapshotLoader loader(machine_of(version));
    const std::string error = load(*encoder_, loader, snapshot_bytes_);
    encoder_.reset();
    if (!error.empty()) return report_snapshot(error, version, loader, oracles);
    ++load_count_;
    twin_ = loader.take_state();
    twin_version_ = version;
    CHECK(twin_.applied_index() == saved_index_, "the twin has loaded another snapshot");
    while (twin_.applied_index() < last && !oracles.violation())
      apply_to_twin(entry_at(twin_.applied_index() + 1), oracles);
  }
  saved_index_ = last;
  encoder_.emplace(twin_, kTwinPieceBytes);
}

std::string Replicas::load(SnapshotEncoder& encoder, SnapshotLoader& loader, uint64_t& bytes) {
  bytes = 0;
  for (bool is_last = false; !is_last;) {
    std::string piece;
    is_last = encoder.take_piece(piece);
    bytes += piece.size();
    if (std::string error = loader.add(piece); !error.empty()) return error;
  }
  return {};
}

void Replicas::try_every_snapshot(Oracles& oracles) const {
  Replicas again(setting_);
  again.loads_every_snapshot_ = true;
  again.catch_up(oracles);
  if (!oracles.violation()) again.restore_twin(oracles);
}

bool Replicas::agrees(const Copy& copy) const {
  const Entry& entry = copy.applied.entry;
  CHECK(entry.index.value() <= records_.size(), "{} is ahead of the reference", copy.name);
  const Record& record = record_at(entry.index);
  const StateMachine& machine = copy.applied.state.machine();
  if (!std::ranges::equal(executions_of(entry, copy.applied.answers), record.executions,
                          &Execution::has_result_of) ||
      machine.hash() != record.hash) {
    return false;
  }
  // The replies to queries are not stored, so a new version may change them.
  if (copy.version == Version::kPrevious) return true;
  const OperationResult answer = answer_query(machine, record.query, entry.index);
  return answer.status == record.answer.status && answer.reply == record.answer.reply;
}

void Replicas::compare(const Copy& copy, Oracles& oracles) const {
  agrees(copy) ? check_invariant(copy, oracles) : report_difference(copy, oracles);
}

}  // namespace tally::sim
