#include "net/identity/identity_keeper.h"

#include <utility>

namespace tally {
namespace {

IdentityRecord record_of(const net::IdentityRecord& message) {
  return {message.value(), Term(message.term()), message.settled()};
}

net::IdentityRecord message_of(const IdentityRecord& record) {
  net::IdentityRecord message;
  message.set_value(record.value);
  message.set_term(record.term.value());
  message.set_settled(record.is_settled);
  return message;
}

}  // namespace

void IdentityKeeper::on_progress(NodeId peer, const net::LogProgress& progress) {
  if (!progress.has_identity()) return;
  agreement_.on_report(peer, {record_of(progress.identity()), Term(progress.term())});
}

bool IdentityKeeper::step(const Raft& raft) {
  if (report_ && report_->record.is_settled) return false;
  IdentityReport own{record_of(file_.identity_record()), raft.term()};
  if (!own.record.is_settled && file_.is_stored() && raft.is_term_durable()) {
    const uint64_t fresh_value = raft.is_leader() ? file_.fingerprint(raft.members().list()) : 0;
    const IdentityRecord next =
        agreement_.next_record({raft.id(), own, raft.is_leader(), fresh_value}, raft.members());
    if (next != std::exchange(own.record, next)) file_.store_identity_record(message_of(next));
  }
  // A settled value is durable on a quorum, so it need not wait for this node's disk.
  waits_for_file_ = !own.record.is_settled && !file_.is_stored();
  const bool may_report = own.record.is_settled || (file_.is_stored() && raft.is_term_durable());
  const bool is_new = may_report && report_ != own;
  report_ = may_report ? std::optional(own) : std::nullopt;
  return is_new;
}

void IdentityKeeper::fill_in(net::LogProgress& progress) const {
  if (!report_) return;
  *progress.mutable_identity() = message_of(report_->record);
  progress.set_term(report_->term.value());
}

}  // namespace tally
