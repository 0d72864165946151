#include "net/backup/backup_source.h"

#include <cstddef>
#include <string_view>

#include "net/tcp/frame.h"

namespace tally {
namespace {

constexpr size_t kPartBytesMax = size_t{32} << 10;
static_assert(kPartBytesMax <= kNetPayloadBytesMax / 2);

net::BackupPart failure(std::string_view error) {
  net::BackupPart part;
  part.set_error(std::string(error));
  return part;
}

}  // namespace

net::BackupPart BackupSource::answer(Endpoint client, const net::BackupRequest& request, Time now) {
  on_time(now);
  if (request.begins()) return begin(client, LogIndex(request.at_least()), now);
  if (!copy_ || copy_->client != client) return failure("it has given up the copy");
  copy_->asked_at = now;
  if (copy_->unsent.empty()) {
    SnapshotEncoder* encoder = node_.export_encoder();
    if (encoder == nullptr) {
      end();
      return failure("a snapshot from the leader has replaced its state");
    }
    if (encoder->encode_some(kPartBytesMax)) copy_->is_encoded = encoder->take_piece(copy_->unsent);
  }
  net::BackupPart part;
  part.set_data(copy_->unsent.substr(0, kPartBytesMax));
  copy_->unsent.erase(0, kPartBytesMax);
  part.set_is_last(copy_->is_encoded && copy_->unsent.empty());
  if (part.is_last()) end();
  return part;
}

net::BackupPart BackupSource::begin(Endpoint client, LogIndex at_least, Time now) {
  if (copy_ && copy_->client != client) return failure("another backup is under way");
  end();
  if (node_.raft().is_outvoted()) return failure("its state differs from that of a majority");
  const ReplicatedState& state = node_.state();
  if (state.applied_index() == LogIndex(0) || state.applied_index() < at_least) {
    return failure("it has not applied the newest entries yet");
  }
  // The pieces are smaller than a part, because the last item of a piece overshoots its size.
  if (!node_.begin_export(kPartBytesMax - kPartBytesMax / 8)) {
    return failure("it is taking a snapshot");
  }
  copy_ = Copy{client, now};
  const EntryMark last = node_.raft().log().mark_at(state.applied_index());
  net::BackupPart part;
  part.set_kind(state.machine().name());
  part.set_index(last.index.value());
  part.set_term(last.term.value());
  part.set_log_time(last.log_time.value());
  part.set_record_count(state.machine().record_count());
  part.set_key_count(state.key_count());
  return part;
}

void BackupSource::on_time(Time now) {
  if (copy_ && (now - copy_->asked_at > kBackupIdleMax || !is_connected_(copy_->client))) end();
}

void BackupSource::end() {
  copy_.reset();
  node_.end_export();
}

}  // namespace tally
