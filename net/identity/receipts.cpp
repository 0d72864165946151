#include "net/identity/receipts.h"

#include <string>

#include "core/little_endian.h"

namespace tally {
namespace {

bool decides_alone(const Raft& raft) {
  const Members& members = raft.members();
  return !members.is_changing() && members.voter_count() == 1 && members.is_voter(raft.id());
}

}  // namespace

void Receipts::on_start(const Raft& raft, uint64_t batch) {
  if (!raft.votes_lost()) batch_at_start_ = batch;
}

void Receipts::sign(const Raft& raft, uint64_t batch) {
  if (batch == own_.batch() || !file_.has_stored_batch()) return;
  // The index must never fall, because a peer keeps only the newest receipt.
  const bool is_committed = raft.members_index() <= raft.commit_index();
  const LogIndex index =
      std::max(file_.members_index(), is_committed ? raft.members_index() : LogIndex(0));
  std::string context(NodeFile::kContextBytes, '\0');
  put_little_endian(process_, context.data());
  put_little_endian(index.value(), context.data() + sizeof(process_));
  own_.set_batch(batch);
  own_.set_proof(file_.sign_batch_count(batch, context));
}

bool Receipts::take(uint64_t batch, std::string_view proof) {
  if (!file_.is_valid_proof(batch, proof)) return false;
  if (!NodeFile::has_context(proof)) {
    undated_batch_ = std::max(undated_batch_, batch);
  } else if (get_little_endian<uint64_t>(proof.data()) != process_) {
    const LogIndex index(get_little_endian<uint64_t>(proof.data() + sizeof(process_)));
    earlier_batch_ = std::max(earlier_batch_, batch);
    members_index_ = std::max(members_index_, index);
  }
  return true;
}

bool Receipts::expose(const Raft& raft, uint64_t batch) const {
  // A sole voter goes on writing, so after another restart, only its members give it away.
  return known_batch() > batch || earlier_batch_ > batch_at_start_ ||
         (members_index_ > raft.members_index() && !raft.is_repairing() && decides_alone(raft));
}

}  // namespace tally
