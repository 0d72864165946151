#include "core/session/snapshot.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/packed.h"

namespace tally {
namespace {

// The format of the state is this number plus the group's feature level. So a group writes only
// snapshots that all its members can load.
constexpr uint64_t kFormatBeforeLevels = 3;
constexpr uint64_t format_of(FeatureLevel level) {
  return kFormatBeforeLevels + static_cast<uint64_t>(level);
}

// The kinds of items in a snapshot, in the order in which they appear there. These numbers are
// stored on disk and sent to other nodes, so they must never change.
enum ItemKind : uint64_t { kStart = 1, kSession = 2, kKey = 3, kMachine = 4, kEnd = 5 };

// Even a tiny snapshot item takes time to process. So when we limit the work per call, each item
// counts as at least this many bytes.
constexpr size_t kItemWorkBytesMin = 16;
// The size limit for one piece of a snapshot, unless the caller asks for larger pieces. A longer
// value is split across several pieces.
constexpr size_t kPieceSplitBytes = 64 << 10;
// Each item of a snapshot begins with its length, which takes at most this many bytes.
constexpr size_t kNumberBytesMax = 10;

}  // namespace

SnapshotEncoder::SnapshotEncoder(ReplicatedState& state, size_t piece_bytes)
    : piece_bytes_(piece_bytes),
      hash_(state.snapshot_hash()),
      sessions_(state.sessions_.begin_snapshot()),
      keys_(state.keys_.begin_snapshot()),
      machine_(state.machine_->begin_snapshot()) {
  put_number(format_of(state.feature_level_), first_item_);
  put_number(state.applied_index_.value(), first_item_);
  put_number(state.log_time_.value(), first_item_);
  put_number(state.history_hash_, first_item_);
  if (!state.members_.list().empty()) put_text(state.members_.encode(), first_item_);
}

bool SnapshotEncoder::encode_some(size_t work_bytes) {
  while (stage_ != Stage::kDone && bytes_.size() - taken_bytes_ < piece_bytes_) {
    if (work_bytes == 0) return false;
    work_bytes -= std::min(work_bytes, std::max(add_next_item(), kItemWorkBytesMin));
  }
  return true;
}

// Appends the snapshot's next item, such as one session, to the output buffer. Returns the item's
// size in bytes, or 0 if nothing was appended.
size_t SnapshotEncoder::add_next_item() {
  item_.clear();
  ItemKind kind = kStart;
  switch (stage_) {
    case Stage::kStart:
      item_ = first_item_;
      stage_ = Stage::kSessions;
      break;
    case Stage::kSessions:
      kind = kSession;
      if (!sessions_->read(item_)) stage_ = Stage::kKeys;
      break;
    case Stage::kKeys:
      kind = kKey;
      if (!keys_->read(item_)) stage_ = Stage::kMachine;
      break;
    case Stage::kMachine:
      kind = kMachine;
      if (!machine_->read(item_)) stage_ = Stage::kEnd;
      break;
    case Stage::kEnd:
      kind = kEnd;
      put_number(hash_, item_);
      stage_ = Stage::kDone;
      break;
    case Stage::kDone: break;
  }
  // The read above may have produced no data, for example because the state machine is still
  // preparing it. That is not an error. Report 0 bytes, and the caller will try again.
  if (item_.empty()) return 0;
  bytes_.erase(0, std::exchange(taken_bytes_, 0));
  put_number(item_.size() + 1, bytes_);
  put_number(kind, bytes_);
  bytes_.append(item_);
  return item_.size();
}

bool SnapshotEncoder::take_piece(std::string& piece) {
  while (!encode_some(piece_bytes_)) {
  }
  // Copy the next chunk of the snapshot into `piece`. Limit its size, so that a huge value is
  // spread over several pieces.
  piece.assign(bytes_, taken_bytes_, std::max(piece_bytes_, kPieceSplitBytes));
  taken_bytes_ += piece.size();
  return stage_ == Stage::kDone && taken_bytes_ == bytes_.size();
}

std::string SnapshotLoader::add(std::string_view piece) {
  if (is_complete_) return "there is a piece after the last one";
  unread_.append(piece);
  std::string_view rest = unread_;
  while (!rest.empty()) {
    PackedReader reader(rest);
    const uint64_t size = reader.number();
    if (!reader.ok() && rest.size() >= kNumberBytesMax) return "the length of an item is not valid";
    if (!reader.ok() || reader.rest().size() < size) break;
    if (is_complete_) return "there is an item after the last one";
    const std::string error = add_item(reader.rest().substr(0, size));
    if (!error.empty()) return error;
    rest = reader.rest().substr(size);
  }
  if (is_complete_ && !rest.empty()) return "there are bytes after the last item";
  unread_.erase(0, unread_.size() - rest.size());
  return {};
}

std::string SnapshotLoader::add_item(std::string_view item) {
  PackedReader reader(item);
  const uint64_t kind = reader.number();
  const bool first = last_kind_ == 0;
  const bool repeats = kind == last_kind_ && kind != kStart && kind != kEnd;
  if (!reader.ok() || kind > kEnd || first != (kind == kStart) ||
      (kind <= last_kind_ && !repeats)) {
    return "an item is out of order or of an unknown kind";
  }
  last_kind_ = kind;
  if (kind == kSession) {
    return state_.sessions_.load(reader.rest()) ? "" : "a session is not valid or out of order";
  }
  if (kind == kKey) {
    return state_.keys_.load(reader.rest()) ? "" : "a key is not valid or out of order";
  }
  if (kind == kMachine) return state_.machine_->load(reader.rest());
  if (kind == kEnd) {
    const uint64_t hash = reader.number();
    if (!reader.is_complete()) return "the last item is not valid";
    if (hash != state_.snapshot_hash()) {
      return fmt::format("the loaded state has the hash {:016x}, but the saved state had {:016x}",
                         state_.snapshot_hash(), hash);
    }
    is_complete_ = true;
    return {};
  }
  const uint64_t format = reader.number();
  if (reader.ok() &&
      (format < format_of(FeatureLevel::k1) || format > format_of(kNewestFeatureLevel))) {
    return fmt::format(
        "the snapshot has format {}, and this program reads formats {} to {}; use the release that "
        "wrote it",
        format, format_of(FeatureLevel::k1), format_of(kNewestFeatureLevel));
  }
  state_.feature_level_ = static_cast<FeatureLevel>(format - kFormatBeforeLevels);
  state_.machine_->set_feature_level(state_.feature_level_);
  state_.applied_index_ = LogIndex(reader.number());
  state_.log_time_ = LogTime(reader.number());
  state_.machine_->pass_time(state_.log_time_, state_.log_time_);
  state_.history_hash_ = reader.number();
  if (reader.ok() && !reader.rest().empty()) {
    const std::optional<Members> members = Members::decode(reader.text());
    if (!members) return "the members of the group are not valid";
    state_.members_ = *members;
  }
  return reader.is_complete() ? "" : "the first item is not valid";
}

StateMachine* SnapshotLoader::whole_machine() {
  return last_kind_ == kEnd ? &state_.machine() : nullptr;
}

ReplicatedState SnapshotLoader::take_state() {
  CHECK(is_complete_);
  state_.loaded_index_ = state_.applied_index_;
  return std::move(state_);
}

}  // namespace tally
