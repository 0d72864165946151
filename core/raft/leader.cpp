// What a leader does: it takes proposals, sends entries to its followers, decides what is
// committed, and confirms reads (thesis §3.5, §3.6.2, §6.2, §6.4, §10.2.1).
#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/check.h"
#include "core/next_multiple.h"
#include "core/raft/raft.h"

namespace tally {
namespace {

// After trying to hand leadership to a node with a higher priority, the leader waits at least this
// many election timeouts before trying again.
constexpr int kHandoverBackoffMin = 4;
// A leader tries to hand leadership over to a node with a higher priority. If that fails, it tries
// again later, and doubles the pause each time. The pause never grows beyond this many election
// timeouts.
constexpr int kHandoverBackoffMax = 256;
// A leader keeps its snapshot and its log for a follower that catches up, until the follower has
// not answered for this many election timeouts. A busy link or disk can delay it for several.
constexpr int kCatchUpPatienceTimeouts = 10;
// Commands of a new feature level wait this many election timeouts for a silent member, and are
// then refused.
constexpr int kFirstAnswerTimeouts = 6;

}  // namespace

template <class Value, class Get>
Value Raft::quorum_value(Value own, Value least, Get get) const {
  return members().quorum_value<Value>([&](NodeId id) {
    if (id == config_.id) return own;
    const Progress& progress = *leadership_->find(id);
    // While a follower is repairing its damaged log, treat it as if it had never answered. It must
    // not help to form a quorum.
    return progress.repair == 0 ? get(progress) : least;
  });
}

void Raft::on_propose(Propose& propose) {
  if (!takes_proposals()) {
    out_->refused.push_back(propose.context);
    return;
  }
  append_to_log(EntryType::kCommand, std::move(propose.data));
  out_->accepted.push_back({propose.context, log_.last_index()});
}

// Begins to hand leadership over to a follower (thesis §3.10). Does nothing if a transfer is
// already under way.
void Raft::on_transfer(const Transfer& transfer) {
  if (transfer_to() != kNoNode) return;
  const Progress* chosen = nullptr;
  if (is_leader()) {
    chosen = transfer.to == kNoNode ? best_successor() : leadership_->find(transfer.to);
  }
  if (chosen == nullptr || chosen->repair != 0 || !members().is_voter(chosen->id)) {
    note(NoteKind::transfer_refused, transfer.to);
    return;
  }
  leadership_->transfer_to = chosen->id;
  leadership_->transfer_deadline = now_ + round_timeout();
  leadership_->transfer_sent = false;
  note(NoteKind::transfer_begun, chosen->id, log_.last_index().value());
}

// Returns true if this follower has almost the whole log: it lacks no more entries than one append
// message can contain.
bool Raft::is_nearly_caught_up(const Progress& progress) const {
  return log_.last_index() - progress.match_index <= config_.append_entry_count_max;
}

// Returns the follower that is best suited to be the next leader, or null if no follower can lead.
// Ignores followers whose log is damaged or whose disk is full. Also ignores followers that have
// not answered lately, because they may be down.
//
// Each node has a priority, which says how much it is preferred as the leader. Among the followers
// that have almost the whole log, the one with the highest priority is the best. If several have
// this priority, the one with the longest log is the best. If no follower has almost the whole log,
// priorities do not count, and the follower with the longest log is the best.
//
// There is one exception. A leader that was removed from the group steps down at once, and does not
// wait until its successor has caught up (see advance_members_change()). A successor that lacks
// committed entries could then not win the election. So in this case, priorities count only among
// followers that have everything that is committed.
const Raft::Progress* Raft::best_successor() const {
  const bool waits_for_successor = members().is_voter(config_.id);
  const auto rank = [&](const Progress& progress) {
    const bool ready =
        waits_for_successor ? is_nearly_caught_up(progress) : progress.match_index >= commit_index_;
    return std::tuple(ready, ready ? progress.priority : 0, progress.match_index);
  };
  const Progress* best = nullptr;
  for (const Progress& progress : leadership_->followers) {
    const bool can_lead = !is_silent(progress) && progress.repair == 0 && !progress.full;
    if (!can_lead || !members().is_voter(progress.id)) continue;
    if (best == nullptr || rank(progress) > rank(*best)) best = &progress;
  }
  return best;
}

// Hands leadership over to a follower that has caught up and has a higher priority than this
// leader. An outvoted leader takes any successor.
void Raft::maybe_hand_over() {
  if (is_outvoted_ && best_successor() != nullptr) return on_transfer(Transfer{kNoNode});
  const auto is_preferred = [&](const Progress& each) { return each.priority > priority(); };
  if (std::none_of(leadership_->followers.begin(), leadership_->followers.end(), is_preferred)) {
    return;
  }
  const bool is_settled = commit_index_ >= leadership_->term_start_index && !is_changing_members();
  if (transfer_to() != kNoNode || now_ < next_handover_at_ || !is_settled) return;
  const Progress* best = best_successor();
  if (best == nullptr || best->priority <= priority() || !is_nearly_caught_up(*best)) return;
  // Pause between attempts to hand leadership over, because the leader accepts no commands during
  // an attempt. Attempts can keep failing, for example if the chosen successor cannot reach a
  // quorum.
  const Duration backoff_min = kHandoverBackoffMin * config_.election_timeout_min;
  const Duration backoff_max = kHandoverBackoffMax * config_.election_timeout_min;
  const bool is_recent = now_ - next_handover_at_ < backoff_max;
  // Exponential backoff: each attempt to hand leadership over doubles the pause before the next
  // attempt, from `backoff_min` up to `backoff_max`. If there was no recent attempt, the pause goes
  // back to `backoff_min`.
  handover_backoff_ =
      std::clamp(is_recent ? 2 * handover_backoff_ : backoff_min, backoff_min, backoff_max);
  next_handover_at_ = now_ + handover_backoff_;
  on_transfer(Transfer{best->id});
}

// Completes a transfer of leadership by asking the chosen follower to start an election. Cancels
// the transfer if it takes too long.
void Raft::advance_transfer() {
  if (transfer_to() == kNoNode) return;
  const Progress* chosen = leadership_->find(transfer_to());
  if (chosen == nullptr || now_ >= leadership_->transfer_deadline) {
    note(NoteKind::transfer_given_up, transfer_to());
    // Cancel the leadership transfer. This does not restore our lease: if we have already told the
    // follower to take over, it may still do so.
    leadership_->transfer_to = kNoNode;
    return;
  }
  const LogIndex last = log_.last_index();
  // Hand leadership over only when all entries are committed and the chosen successor has them all.
  // Then no write is lost, and the successor can win the election.
  if (leadership_->transfer_sent || chosen->match_index < last || commit_index_ < last) return;
  leadership_->transfer_sent = true;
  leadership_->lease_given_up = true;
  note(NoteKind::transfer_sent, transfer_to());
  send(transfer_to(), TimeoutNow{term()});
}

// Returns true if the follower seems to be down: it has not answered for an election timeout, or
// the leader was told that its process has ended. As soon as the follower answers a new message,
// the function returns false again, however long that answer has taken.
bool Raft::is_silent(const Progress& progress) const {
  return progress.gone_at >= progress.contact_at || now_ - progress.heard_at >= answers_.limit();
}

std::string Raft::members_change_error(const std::vector<Member>& next) const {
  if (std::string error = members_error(next); !error.empty()) return error;
  if (is_changing_members()) {
    return "another change of the members is under way: wait until it is complete";
  }
  if (commit_index_ < leadership_->term_start_index || transfer_to() != kNoNode) {
    return "the leader has just changed, or is about to change: try again in a moment";
  }
  size_t voter_count = 0;
  std::vector<uint64_t> silent;  // includes damaged voters, because their answers do not count
  size_t unanswered_count = 0;  // voters that may be down, although they do not count as silent yet
  for (const Member& member : next) {
    const Member* existing = members().find(member.id);
    if (existing != nullptr && existing->directory_id != 0 &&
        existing->directory_id != member.directory_id) {
      return fmt::format(
          "node {} is already a member, but with a different data directory: remove that member "
          "first, and then add the node again",
          member.id.value());
    }
    if (!member.votes) continue;
    ++voter_count;
    if (member.id == config_.id) continue;
    const Progress* progress = leadership_->find(member.id);
    if (progress == nullptr) {
      return fmt::format(
          "node {} has no log entries yet: add it as a learner first, and make it a voter when it "
          "has caught up",
          member.id.value());
    }
    if (is_silent(*progress) || progress->repair != 0) {
      silent.push_back(member.id.value());
    } else if (!progress->has_answered) {
      ++unanswered_count;
    }
    const uint64_t lag = log_.last_index() - progress->match_index;
    // A learner may become a voter once it has almost the whole log. But if the log is short, that
    // is true even for an empty learner. So it must also have acknowledged at least one entry.
    const bool has_caught_up = progress->match_index > LogIndex(0) &&
                               is_nearly_caught_up(*progress) && progress->repair == 0;
    if (!existing->votes && !has_caught_up) {
      return fmt::format(
          "node {} lacks {} of {} log entries: make it a voter when it has caught up",
          member.id.value(), lag, log_.last_index().value());
    }
  }
  const size_t tolerated_failure_count = tolerated_failures(voter_count);
  if (silent.size() + unanswered_count <= tolerated_failure_count) return {};
  if (silent.size() <= tolerated_failure_count) {
    return "the leader is new, and has not heard from enough voters yet: try again in a moment";
  }
  return fmt::format(
      "the group would have no quorum after this change, because too many of its voters ({} of {}) "
      "do not answer or are damaged: node {}",
      silent.size(), voter_count, fmt::join(silent, ", node "));
}

void Raft::on_change_members(const ChangeMembers& change) {
  if (!is_leader() || !members_change_error(change.members).empty()) {
    note(NoteKind::members_change_refused);
    return;
  }
  append_members(members().change_to(change.members));
}

// Appends a log entry that contains the new members. This leader uses the new members from now on,
// even before the entry is committed (thesis §4.1).
void Raft::append_members(const Members& members) {
  append_to_log(EntryType::kMembers, Bytes(members.encode()));
  adopt_members_from(log_.at(log_.last_index()));
  note(members.is_changing() ? NoteKind::members_change_begun : NoteKind::members_changed, kNoNode,
       log_.last_index().value());
  update_followers(/*loss_known_at=*/now_);
  maybe_commit();  // the new quorum may have more than the old one
}

// Does the next step of a change of the members, if the previous step is committed.
//
// A change of the voters needs two log entries (joint consensus, thesis §4.3). After the first
// entry, each decision needs a quorum of the old voters and also a quorum of the new voters. When
// the first entry is committed, this function appends the second one, after which only the new
// voters count.
//
// When the whole change is committed, the leader may no longer be a voter. This function then asks
// the best suited voter to become the next leader, and steps down (§4.2.2).
void Raft::advance_members_change() {
  if (members_history_.back().index > commit_index_ || now_ < leadership_->no_commit_before) return;
  if (members().is_changing()) {
    append_members(members().without_previous());
    return;
  }
  if (members().is_voter(config_.id) || commit_index_ < leadership_->term_start_index) return;
  const Progress* next = best_successor();
  note(NoteKind::stepped_down_removed, kNoNode, term().value());
  if (next != nullptr) send(next->id, TimeoutNow{term()});
  become_follower(term(), kNoNode);
}

// Starts tracking the nodes that have joined the group, and stops tracking those that have left.
void Raft::update_followers(Time loss_known_at) {
  std::erase_if(leadership_->followers,
                [&](const Progress& each) { return members().find(each.id) == nullptr; });
  for (const Member& member : members().all()) {
    if (member.id == config_.id || leadership_->find(member.id) != nullptr) continue;
    Progress progress;
    progress.id = member.id;
    progress.next_index = log_.last_index() + 1;
    // A new follower has had no chance to answer yet. Pretend that it has just answered, so that
    // the leader does not think at once that it is down.
    progress.contact_at = progress.heard_at = progress.fed_at = now_;
    // This follower may have replaced a lost node with the same id. A late answer from the lost
    // node must not count for the new one. So ignore answers to messages that we sent before this
    // follower joined.
    progress.loss_known_at = loss_known_at;
    leadership_->followers.push_back(std::move(progress));
  }
}

void Raft::append_to_log(EntryType type, Bytes data) {
  Entry entry;
  entry.index = log_.last_index() + 1;
  entry.term = term();
  entry.log_time = log_time_now();
  entry.type = type;
  entry.data = std::move(data);
  next_persist_.merge({.first_index = entry.index});
  log_.append(std::move(entry));
}

// Returns the timestamp for a new entry (its log time).
LogTime Raft::log_time_now() const {
  // The clocks of different nodes may disagree, so the leader does not use the time of day. It
  // starts from the last timestamp that was in its log when it was elected. To this, it adds the
  // time since the election.
  const auto elapsed = static_cast<uint64_t>((now_ - leadership_->elected_at).count());
  return std::max(log_.last_log_time(), leadership_->log_time_base + elapsed);
}

// A read must see everything that is committed now. A new leader does not know yet what is
// committed, so the read also waits for the leader's own first entry.
LogIndex Raft::read_index() const { return std::max(commit_index_, leadership_->term_start_index); }

// Starts a read. The leader may answer it only after making sure that it is still the leader,
// either by asking a quorum (thesis §6.4) or by holding a lease.
void Raft::on_read_request(const ReadRequest& request) {
  if (!is_leader()) {
    out_->reads_refused.push_back(request.context);
    return;
  }
  const LogIndex index = read_index();
  const bool by_lease = has_lease();
  const uint64_t round = by_lease ? leadership_->read_round : leadership_->begin_read_round();
  leadership_->pending_reads.push_back({request.context, index, round});
  if (by_lease) confirm_reads();
}

// Returns true if this leader has a lease. It may then answer reads without asking its followers,
// because no newer leader can have committed anything yet.
//
// Each entry that this leader commits gives it a new lease (this method is called LeaseGuard):
// 1. Every newer leader has this entry in its log (thesis §3.6.3).
// 2. The message that brought the entry to the newer leader has also told it how long a lease is
//    (AppendRequest::lease). The newer leader commits nothing until this time has passed since it
//    received the message.
// 3. This leader counts the time from the moment at which it appended the entry, which was earlier,
//    and uses only half of the time. So its lease ends first, unless the other clock runs more than
//    twice as fast.
//
// A node that was restarted has forgotten how long a lease is. But before it can become the leader,
// it hears this from a leader again, or waits for an election timeout. No lease is longer than
// that, because all nodes must have the same election timeout.
//
// The answer to a read is correct even if this process is paused before it sends the answer. The
// read then takes effect at the time now_, which is after the arrival of the request.
//
// If a leader has committed nothing lately, its lease ends, and its reads wait for a quorum. It
// could append entries to renew the lease, but every node would have to write them to its disk.
bool Raft::has_lease() const {
  const EntryMark newest = log_.mark_at(commit_index_);
  if (newest.term != term() || leadership_->lease_given_up) return false;
  // Work out when we appended the newest committed entry. Log timestamps have a different starting
  // point from this node's clock, so we must convert.
  const uint64_t since_election = newest.log_time - leadership_->log_time_base;
  const Time appended_at = leadership_->elected_at + Duration(static_cast<int64_t>(since_election));
  return now_ - appended_at < config_.lease / 2;
}

// Returns how long a newly elected leader must wait before committing writes. Until then, an old
// leader may still answer reads on its own. An earlier commit would make those reads stale.
Duration Raft::longest_lease() const {
  return leases_end_at_ > now_ ? std::max(config_.lease, leases_end_at_ - now_) : config_.lease;
}

// Called when a follower asks this leader for a read index. Returns 0 if this leader cannot name
// the index at once.
//
// `follower_term` is the term of the follower. If it is also the term of this leader, the follower
// still followed this leader when it sent its request. If the two nodes together are a quorum, no
// newer leader can have been elected before that time. So this leader knows everything that was
// committed when the read began (thesis §6.4). In a group of three voters, a follower's read
// therefore takes a single round trip.
//
// This function also returns 0 if the leader has not sent all committed entries to the follower
// yet. The follower could not answer the read soon, even with a read index. So the leader asks its
// followers to confirm that it still leads, and the same messages bring them the missing entries.
LogIndex Raft::read_index_for(NodeId from, Term follower_term) const {
  const Progress* follower = is_leader() ? leadership_->find(from) : nullptr;
  if (follower == nullptr || follower_term != term()) return LogIndex(0);
  if (commit_index_ < leadership_->term_start_index || follower->next_index <= commit_index_) {
    return LogIndex(0);
  }
  return members().has_quorum({config_.id, from}) ? commit_index_ : LogIndex(0);
}

// Called for each reply from a follower. If the reply is outdated or invalid, returns null.
// Otherwise, records that we have heard from the follower, and returns its Progress.
Raft::Progress* Raft::record_reply(NodeId from, Term reply_term, uint64_t round, Time sent_at) {
  if (reply_term > term() && !check_term_jump(from, reply_term)) return nullptr;
  if (reply_term > term()) {
    note_higher_term(from, reply_term);
    become_follower(reply_term, kNoNode);
    return nullptr;
  }
  Progress* progress = is_leader() ? leadership_->find(from) : nullptr;
  if (reply_term < term() || progress == nullptr) {
    note(NoteKind::append_reply_ignored_stale, from, reply_term.value(), term().value());
    return nullptr;
  }
  if (round > leadership_->read_round || sent_at > now_) {
    note(NoteKind::impossible_reply, from, round);
    return nullptr;
  }
  const bool is_news = sent_at > std::max(progress->contact_at, leadership_->measured_contact_at);
  if (sent_at > progress->contact_at) progress->heard_at = now_;
  // Any answer from the current term, even a refusal, proves that the follower still accepts this
  // leader.
  progress->contact_at = std::max(progress->contact_at, sent_at);
  progress->has_answered = true;
  progress->round_acknowledged = std::max(progress->round_acknowledged, round);
  // Only the answer that completes a quorum counts, so one slow follower changes nothing.
  if (is_news && now_ - sent_at < answers_.limit() && sent_at == quorum_contact_at()) {
    leadership_->measured_contact_at = sent_at;
    answers_.record(now_, now_ - sent_at);
  }
  return progress;
}

void Raft::on_append_reply(NodeId from, const AppendReply& reply) {
  // A damaged follower may have forgotten a newer term, so it confirms no round.
  const uint64_t round = reply.repair == 0 ? reply.round : 0;
  Progress* progress = record_reply(from, reply.term, round, reply.sent_at);
  if (progress == nullptr) return;
  if (!is_plausible(reply)) {
    note(NoteKind::impossible_reply, from, reply.prev_log_index.value());
    return;
  }
  // Take the follower's priority and the state of its disk only from its most recent answer.
  // Answers can arrive out of order, and an older one would bring back outdated values.
  if (reply.sent_at == progress->contact_at) {
    progress->full = reply.full;
    progress->priority = reply.priority;
    progress->feature_level = reply.feature_level;
  }
  // The answer to a heartbeat names one index twice, unless entries wait for the follower's disk.
  const bool is_fed = reply.match_index != reply.prev_log_index ||
                      reply.match_index > progress->match_index ||
                      reply.match_index == log_.last_index();
  if (reply.success && is_fed) progress->fed_at = now_;
  if (is_from_before_loss(*progress, reply)) return;
  const bool is_repaired = progress->repair != 0 && reply.repair == 0;
  if (reply.repair != progress->repair) on_repair_changed(*progress, reply);
  if (reply.success) {
    on_append_success(*progress, reply);
  } else {
    on_append_refusal(*progress, reply);
  }
  // During its repair, this follower did not count towards a quorum. Now it does, so check whether
  // more entries can be committed.
  if (is_repaired) maybe_commit();
}

// Returns false if `reply` names an index beyond the end of this leader's log. No honest follower
// can send such a reply, because a leader never shortens its log during its term.
bool Raft::is_plausible(const AppendReply& reply) const {
  const LogIndex last = log_.last_index();
  return reply.match_index <= last && reply.conflict_index <= last && reply.prev_log_index <= last;
}

// A follower can lose entries, for example through disk damage. A delayed reply from before the
// loss may still acknowledge them. This function returns true if `reply` may be that old, and so
// must be ignored.
bool Raft::is_from_before_loss(Progress& progress, const AppendReply& reply) {
  if (reply.sent_at >= progress.loss_known_at) return false;
  note(NoteKind::reply_before_damage, progress.id);
  return true;
}

// Called when a follower reports that the repair of its damaged log has begun, or that the repair
// has ended (reply.repair is 0). A follower under repair has lost entries that it once
// acknowledged, so it no longer counts towards any quorum. To complete its repair, the follower
// must restore everything that is committed now. This leader knows what is committed only if no
// newer leader has replaced it. So it first asks a quorum of the other nodes to confirm that it
// still leads, as for a read (thesis §6.4).
//
// A follower that has also forgotten its votes must restore everything that this leader holds, and
// not only what is committed. The reason: before the damage, the follower may have been a
// candidate, and votes for it may still be on their way. If it becomes a candidate in the same term
// again, these votes count. But the voters have compared their logs with the follower's old log. So
// its new log must be at least as up-to-date as the old one.
void Raft::on_repair_changed(Progress& progress, const AppendReply& reply) {
  progress.repair = reply.repair;
  progress.votes_lost = reply.votes_lost;
  progress.repair_index = LogIndex(0);
  if (reply.repair == 0) {
    note(NoteKind::follower_whole, progress.id);
    return;
  }
  note(NoteKind::follower_damaged, progress.id);
  progress.loss_known_at = now_;
  progress.repair_round = leadership_->begin_read_round();
  progress.unconfirmed_repair_index =
      reply.votes_lost ? log_.last_index() : std::max(commit_index_, leadership_->term_start_index);
  progress.match_index = LogIndex(0);
  progress.state = Progress::State::kProbe;
  progress.inflight.clear();
  progress.probe_outstanding = false;
  const LogIndex held = reply.success ? reply.match_index : reply.conflict_index;
  progress.next_index = std::min(held, log_.last_index()) + 1;
}

// Sets the repair target (repair_index) for each follower with a damaged log. The follower's repair
// is complete once it has the leader's entries up to that index.
void Raft::confirm_repairs() {
  for (Progress& progress : leadership_->followers) {
    if (progress.repair == 0 || progress.repair_index != LogIndex(0)) continue;
    // Before we tell a damaged follower what to repair, a quorum must confirm that we still lead. A
    // quorum is not enough if the follower has also forgotten whom it voted for. A candidate might
    // still be counting on the forgotten vote. To rule that out, all other voters must confirm that
    // we still lead.
    const uint64_t confirmed =
        progress.votes_lost ? round_confirmed_by_all_except(progress) : round_confirmed();
    // The follower has lost entries through disk damage, and must fetch all committed ones again. A
    // newer leader that we do not know of may have committed more than we have. So wait until the
    // other nodes confirm that we still lead.
    if (progress.repair_round > confirmed && !members().is_one_of_two(config_.id)) continue;
    progress.repair_index = progress.unconfirmed_repair_index;
    note(NoteKind::follower_repair_index, progress.id, progress.repair_index.value());
  }
}

void Raft::on_append_success(Progress& progress, const AppendReply& reply) {
  if (progress.state == Progress::State::kSnapshot && reply.match_index < log_.base_index()) return;
  const bool advanced = reply.match_index > progress.match_index;
  if (advanced) {
    progress.match_index = reply.match_index;
    progress.match_advanced_at = now_;
  }
  if (reply.full) {
    progress.next_index = std::max(progress.match_index, reply.prev_log_index) + 1;
    pause_for_full_disk(progress);
    if (advanced) maybe_commit();
    return;
  }
  while (!progress.inflight.empty() && progress.inflight.front() <= progress.match_index) {
    progress.inflight.pop_front();
  }
  if (progress.state != Progress::State::kPipeline) {
    progress.state = Progress::State::kPipeline;
    progress.pipeline_since = now_;
    progress.probe_outstanding = false;
    progress.next_index = std::max(progress.match_index, reply.prev_log_index) + 1;
    note(NoteKind::pipelining, progress.id, progress.match_index.value());
  }
  progress.next_index = std::max(progress.next_index, progress.match_index + 1);
  if (advanced) maybe_commit();
}

void Raft::on_append_refusal(Progress& progress, const AppendReply& reply) {
  // A follower that is receiving a snapshot lacks entries, so it refuses every append, even a
  // heartbeat. These refusals tell the leader nothing new, so ignore them.
  if (progress.state == Progress::State::kSnapshot) return;
  const bool lost = detect_lost_entries(progress, reply);
  const bool probe = progress.state == Progress::State::kProbe;
  const bool stale = probe ? reply.prev_log_index + 1 != progress.next_index
                           : reply.prev_log_index <= progress.match_index ||
                                 reply.sent_at < progress.pipeline_since;
  if (stale && !lost) {
    note(NoteKind::refusal_ignored_stale, progress.id, reply.prev_log_index.value(),
         progress.match_index.value());
    return;
  }
  // The follower refused the append because its log differs from ours. Go back to the last entry
  // that the two logs could have in common. Only entries that compaction has not deleted are
  // searched.
  LogIndex possible_match =
      log_.find_last_possible_match(reply.conflict_index, reply.conflict_term);
  const LogIndex last_deleted = log_.base_index();
  if (possible_match == last_deleted && log_.term_at(last_deleted) > reply.conflict_term) {
    // The follower needs an entry that we have already deleted. Choose an index below the start of
    // our log, so that we will send it a snapshot instead.
    possible_match = last_deleted - 1;
  }
  progress.state = Progress::State::kProbe;
  progress.probe_outstanding = false;
  progress.inflight.clear();
  progress.next_index = std::max(possible_match, progress.match_index) + 1;
  if (reply.full) return pause_for_full_disk(progress);
  note(NoteKind::probing, progress.id, progress.next_index.value());
}

// Returns true if a refusal shows that the follower lacks entries that it has acknowledged to this
// leader. This happens when the follower has lost data without noticing: its last write was
// damaged, or its data directory was replaced by an older copy. The leader then forgets the old
// acknowledgements, and counts only entries that the follower acknowledges again.
//
// A refusal can also be outdated: the follower sent it first and the acknowledgement later, but the
// acknowledgement arrived first. So the refusal proves a loss only if the leader sent the refused
// message after the acknowledgement had arrived.
bool Raft::detect_lost_entries(Progress& progress, const AppendReply& reply) {
  const bool lacks_acked_entries =
      reply.prev_log_index <= progress.match_index || reply.conflict_index < progress.match_index;
  if (!lacks_acked_entries || reply.sent_at <= progress.match_advanced_at) return false;
  note(NoteKind::follower_lost_entries, progress.id, progress.match_index.value());
  progress.match_index = LogIndex(0);
  progress.loss_known_at = now_;
  return true;
}

// Stops sending entries to a follower whose disk is full, because it would keep refusing them.
void Raft::pause_for_full_disk(Progress& progress) {
  note(NoteKind::follower_full, progress.id, progress.next_index.value());
  // Send this follower only heartbeats for now. Its replies will tell us when its disk has free
  // space again.
  progress.state = Progress::State::kProbe;
  progress.probe_outstanding = true;
  progress.inflight.clear();
}

void Raft::on_snapshot_reply(NodeId from, const SnapshotReply& reply) {
  Progress* progress = record_reply(from, reply.term, reply.round, reply.sent_at);
  if (progress == nullptr) return;
  progress->fed_at = now_;
  if (progress->state != Progress::State::kSnapshot || reply.id != progress->snapshot_id) return;
  // Ignore a second answer to the same piece of the snapshot. Otherwise, each of the two answers
  // would make the leader send the next piece, and all remaining pieces would be sent twice.
  const uint64_t next_piece = std::min(reply.next_piece, reply.id.piece_count - 1);
  const bool answers_newest = reply.sent_at == progress->piece_sent_at;
  // A slow follower that has lost its pieces may never answer before the piece is sent again.
  const bool goes_back =
      next_piece < progress->next_piece && reply.sent_at >= progress->piece_begun_at;
  if (next_piece <= progress->next_piece && !answers_newest && !goes_back) return;
  progress->next_piece = next_piece;
  progress->piece_begun_at = now_;
  progress->piece_sent_at = kNever;
}

bool Raft::is_sending_snapshot() const {
  if (!is_leader()) return false;
  const std::vector<Progress>& followers = leadership_->followers;
  return std::any_of(followers.begin(), followers.end(), [&](const Progress& progress) {
    return progress.state == Progress::State::kSnapshot && is_catching_up(progress);
  });
}

bool Raft::is_catching_up(const Progress& progress) const {
  return progress.needed_snapshot && progress.has_answered &&
         progress.gone_at < progress.contact_at &&
         now_ - progress.heard_at < kCatchUpPatienceTimeouts * answers_.limit();
}

LogIndex Raft::catch_up_index() const {
  LogIndex index = log_.last_index();
  if (!is_leader()) return index;
  for (const Progress& progress : leadership_->followers) {
    // A follower in the state kSnapshot begins again with the newest snapshot.
    if (!is_catching_up(progress) || progress.state == Progress::State::kSnapshot) continue;
    // One that needs another snapshot anyway must not cost the others their entries.
    if (progress.match_index >= log_.base_index()) index = std::min(index, progress.match_index);
  }
  return index;
}

FeatureLevel Raft::common_level() const {
  if (is_changing_members()) return FeatureLevel::k1;
  FeatureLevel level = config_.feature_level;
  for (const Progress& progress : leadership_->followers) {
    if (is_silent(progress) || !progress.feature_level) return FeatureLevel::k1;
    level = std::min(level, *progress.feature_level);
  }
  return level;
}

bool Raft::awaits_level() const {
  return std::ranges::any_of(leadership_->followers, [&](const Progress& progress) {
    return !progress.feature_level && !is_silent(progress);
  });
}

bool Raft::has_member_without(FeatureLevel level) const {
  const auto lacks_it = [&](const Progress& progress) {
    // The members of a new group do not all start at once, so give each some time to answer.
    return now_ - progress.heard_at >= kFirstAnswerTimeouts * config_.election_timeout_min ||
           progress.feature_level.value_or(level) < level;
  };
  return config_.feature_level < level ||
         std::any_of(leadership_->followers.begin(), leadership_->followers.end(), lacks_it);
}

Time Raft::time_at(LogTime time) const {
  const uint64_t since_election = time - leadership_->log_time_base;
  return leadership_->elected_at + Duration(static_cast<int64_t>(since_election));
}

// Sends every follower what it needs now: entries, a piece of the snapshot, or a heartbeat.
void Raft::replicate() {
  const bool heartbeat_due = now_ >= leadership_->heartbeat_due_at;
  if (heartbeat_due) {
    leadership_->heartbeat_due_at = config_.aligns_heartbeats
                                        ? next_multiple(now_, config_.heartbeat_interval)
                                        : now_ + config_.heartbeat_interval;
  }
  for (Progress& progress : leadership_->followers) {
    replicate_to(progress, heartbeat_due || leadership_->read_round_unsent);
  }
  leadership_->read_round_unsent = false;
}

void Raft::replicate_to(Progress& progress, bool heartbeat_due) {
  const bool defers_entries = should_defer_entries(progress, heartbeat_due);
  if (progress.state != Progress::State::kSnapshot && progress.next_index <= log_.base_index()) {
    CHECK(snapshot_, "the log begins at {} and there is no snapshot",
          log_.base_index().value() + 1);
    note(NoteKind::snapshot_needed, progress.id, snapshot_->last.index.value());
    progress.state = Progress::State::kSnapshot;
    progress.needed_snapshot = true;
    progress.inflight.clear();
    progress.snapshot_id = SnapshotId{};
  }
  if (progress.state == Progress::State::kSnapshot) {
    send_snapshot_piece(progress);
    // Keep sending heartbeats while the snapshot is being sent. Each piece must be read from the
    // leader's disk and written to the follower's disk. This can take so long that the follower
    // would otherwise start an election.
    if (heartbeat_due) send_append(progress, log_.base_index(), /*with_entries=*/false);
    return;
  }
  if (progress.state == Progress::State::kProbe) {
    // The leader does not know yet how far the follower's log matches its own. So it sends one
    // append, and waits for the answer.
    if (!progress.probe_outstanding || heartbeat_due) {
      // While we are waiting for the follower's answer, send only empty heartbeats. There is no
      // point in resending entries to a node that may be down. A full follower gets only these
      // heartbeats, but it has room for a no-op, which reads wait for.
      const bool lacks_noop = progress.full && progress.next_index <= log_.last_index() &&
                              log_.at(progress.next_index).type == EntryType::kNoop;
      send_append(progress, progress.next_index - 1, !progress.probe_outstanding || lacks_noop);
      progress.probe_outstanding = true;
    }
    return;
  }
  if (defers_entries) return;
  bool sent = false;
  while (progress.next_index <= log_.last_index()) {
    if (progress.inflight.size() >= config_.inflight_append_count_max) {
      if (sent) note(NoteKind::pipeline_full, progress.id, progress.inflight.size());
      break;
    }
    send_append(progress, progress.next_index - 1, /*with_entries=*/true);
    progress.appended_at = now_;
    sent = true;
  }
  if (progress.next_index > log_.last_index()) progress.entries_due_at = kNever;
  if (heartbeat_due) send_heartbeat(progress);
}

// A heartbeat has no entries, so the follower can answer without waiting for its disk. It names an
// entry that the follower must have, and the follower refuses it if that entry is missing.
// REQUIRES: the state kPipeline.
void Raft::send_heartbeat(Progress& progress) {
  const auto ask_for = [&](LogIndex index) {
    send_append(progress, std::max(index, log_.base_index()), /*with_entries=*/false);
  };
  if (progress.inflight.empty()) return ask_for(progress.next_index - 1);
  // A heartbeat may overtake entries. If it asked for them, the follower would refuse, and the
  // leader would send them again, on a link that is too slow for them already.
  ask_for(progress.match_index);
  // So a second one, which waits in line, finds out whether entries were lost. A leader that cannot
  // commit must learn that even while it sends more.
  const bool sent_recently = now_ - progress.appended_at < config_.heartbeat_interval;
  if (sent_recently && !is_commit_overdue()) return;
  ask_for(sent_recently ? progress.inflight.front() : progress.next_index - 1);
  out_->send_now.back().follows_entries = true;
}

// Returns true if the leader should wait before sending new entries to this follower. Sending many
// entries together saves disk syncs (see RaftConfig::deferral).
bool Raft::should_defer_entries(Progress& progress, bool heartbeat_due) {
  if (!progress.deferred || progress.state != Progress::State::kPipeline ||
      progress.next_index > log_.last_index()) {
    progress.entries_due_at = kNever;
    return false;
  }
  if (progress.entries_due_at == kNever) progress.entries_due_at = now_ + config_.deferral;
  // Stop holding new entries back from this follower when a heartbeat is due. A client may be
  // waiting to read from the follower, which may need these entries to answer.
  return now_ < progress.entries_due_at && !heartbeat_due && transfer_to() == kNoNode;
}

// Sends the next piece of the snapshot, once the follower has answered the previous piece. Sending
// one piece at a time keeps the snapshot from delaying other messages. A piece is sent again if it
// gets no answer in time.
void Raft::send_snapshot_piece(Progress& progress) {
  if (progress.snapshot_id != *snapshot_) {
    progress.snapshot_id = *snapshot_;
    progress.next_piece = 0;
    progress.piece_begun_at = now_;
    progress.piece_sent_at = kNever;
  }
  const bool awaits_piece_reply =
      progress.piece_sent_at != kNever && now_ - progress.piece_sent_at < round_timeout();
  if (awaits_piece_reply) return;
  progress.piece_sent_at = now_;
  note(NoteKind::snapshot_piece_sent, progress.id, progress.next_piece + 1,
       progress.snapshot_id.piece_count);
  SnapshotRequest request;
  request.term = term();
  request.id = progress.snapshot_id;
  request.piece = progress.next_piece;
  request.round = leadership_->read_round;
  request.sent_at = now_;
  request.lease = longest_lease();
  out_->snapshot_sends.push_back({progress.id, std::move(request)});
}

// Returns true if some disk is full, and the reachable voters with free space are too few for a
// quorum.
bool Raft::is_quorum_disk_full() const {
  if (!is_leader()) return false;
  const auto is_full = [](const Progress& each) { return each.full; };
  if (!disk_full_ &&
      std::none_of(leadership_->followers.begin(), leadership_->followers.end(), is_full)) {
    return false;
  }
  const Time silent_since = now_ - answers_.limit();
  const Time quorum_with_room_at = quorum_value(
      disk_full_ ? silent_since : now_, silent_since,
      [&](const Progress& progress) { return progress.full ? silent_since : progress.contact_at; });
  return quorum_with_room_at <= silent_since;
}

// Sends an append that begins after the entry `prev`. If `with_entries` is true, it contains as
// many entries as fit into one message. Otherwise it contains none.
void Raft::send_append(Progress& progress, LogIndex prev, bool with_entries) {
  AppendRequest request;
  request.term = term();
  request.prev_log_index = prev;
  request.prev_log_term = log_.term_at(request.prev_log_index);
  request.commit_index = commit_index_;
  request.round = leadership_->read_round;
  request.sent_at = now_;
  request.lease = longest_lease();
  request.repair = progress.repair;
  request.repair_index = progress.repair_index;
  request.releases = releases(progress);
  if (with_entries) {
    uint64_t bytes = 0;
    LogIndex index = prev + 1;
    request.entries.reserve(std::min(log_.last_index() - prev, config_.append_entry_count_max));
    while (index <= log_.last_index() && request.entries.size() < config_.append_entry_count_max) {
      const Entry& entry = log_.at(index);
      bytes += entry.data.size();
      if (!request.entries.empty() && bytes > config_.append_bytes_max) break;
      request.entries.push_back(entry);
      ++index;
    }
    if (progress.state == Progress::State::kPipeline) {
      progress.next_index = index;
      progress.inflight.push_back(index - 1);
    }
  }
  send(progress.id, std::move(request));
}

// Advances the commit index to the newest entry that a quorum has on disk, provided that this entry
// is from the leader's own term (thesis §3.6.2). Entries from older terms are committed only
// together with a later entry from this term.
void Raft::maybe_commit() {
  const LogIndex quorum_index = quorum_value(
      durable_index_, LogIndex(0), [](const Progress& progress) { return progress.match_index; });
  if (quorum_index <= commit_index_) return;
  if (log_.term_at(quorum_index) != term()) {
    note(NoteKind::commit_waits_for_own_term, kNoNode, quorum_index.value(),
         log_.term_at(quorum_index).value());
    return;
  }
  if (now_ < leadership_->no_commit_before) {
    note(NoteKind::commit_waits_for_lease, kNoNode, quorum_index.value());
    return;
  }
  advance_commit(quorum_index);
  leadership_->commit_awaited_since = now_;
  choose_deferred_followers();
}

// Chooses just enough followers for a quorum, and these get new entries at once. The others are
// marked as `deferred`: they get the entries later and in larger batches, which saves disk syncs.
void Raft::choose_deferred_followers() {
  if (config_.deferral == Duration(0)) return;
  // The number of followers that must get new entries right away, so that commits stay fast:
  // - All of them during a change of the voters, which needs both an old and a new majority.
  // - Otherwise, just enough for a majority. The leader counts too, unless its disk is slow.
  size_t wanted = members().is_changing()
                      ? leadership_->followers.size()
                      : members().majority_count() - (durable_index_ >= commit_index_ ? 1 : 0);
  const auto choose = [&](Progress& progress) {
    const bool has_committed_entries = progress.repair == 0 &&
                                       progress.match_index >= commit_index_ &&
                                       members().is_voter(progress.id);
    progress.deferred = wanted == 0 || !has_committed_entries;
    if (!progress.deferred) --wanted;
  };
  // Choose the followers that get new entries immediately. The rest are marked `deferred`, and get
  // them later. The followers that we chose last time are considered first, so they are replaced
  // only if they become slow or fail.
  for (Progress& progress : leadership_->followers) {
    if (!progress.deferred) choose(progress);
  }
  for (Progress& progress : leadership_->followers) {
    if (progress.deferred) choose(progress);
  }
}

LogIndex Raft::replicated_index() const {
  return quorum_value(log_.last_index(), LogIndex(0),
                      [](const Progress& progress) { return progress.match_index; });
}

std::vector<Raft::Follower> Raft::followers() const {
  std::vector<Follower> result;
  if (!is_leader()) return result;
  for (const Progress& progress : leadership_->followers) {
    std::string_view state = "probe";
    if (progress.state == Progress::State::kPipeline) state = "pipeline";
    if (progress.state == Progress::State::kSnapshot) state = "snapshot";
    if (is_starved(progress) && !is_silent(progress) && !progress.full) state = "stalled";
    if (progress.repair != 0) state = "repair";
    const bool gets_snapshot = progress.state == Progress::State::kSnapshot;
    result.push_back({.id = progress.id,
                      .state = state,
                      .match_index = progress.match_index,
                      .contact_at = progress.contact_at,
                      .is_silent = is_silent(progress),
                      .piece_count = gets_snapshot ? progress.snapshot_id.piece_count : 0,
                      .received_piece_count = gets_snapshot ? progress.next_piece : 0});
  }
  std::sort(result.begin(), result.end(),
            [](const Follower& a, const Follower& b) { return a.id < b.id; });
  return result;
}

// Reports to the caller of step() which waiting reads may now be answered. Each step of a leader
// calls this, because not only an answer completes a quorum: a change of the members can, too.
void Raft::confirm_reads() {
  // Like reads, repairs of damaged follower logs need an up-to-date commit index. So they too wait
  // for a quorum to confirm that we still lead.
  confirm_repairs();
  std::deque<Leadership::PendingRead>& reads = leadership_->pending_reads;
  if (reads.empty()) return;
  const bool by_lease = has_lease();
  // While this leader has a lease, no other leader can commit. So the reads need not wait for a
  // quorum to confirm that this node still leads.
  const uint64_t confirmed = by_lease ? leadership_->read_round : round_confirmed();
  uint64_t count = 0;
  while (!reads.empty() && reads.front().round <= confirmed) {
    out_->reads_ready.push_back({reads.front().context, reads.front().index, by_lease});
    reads.pop_front();
    ++count;
  }
  if (count > 0) {
    note(by_lease ? NoteKind::read_by_lease : NoteKind::read_confirmed, kNoNode, count,
         out_->reads_ready.back().index.value());
  }
}

// Refuses all waiting reads. Called when this node is about to lose its leadership.
void Raft::fail_reads() {
  const std::deque<Leadership::PendingRead>& reads = leadership_->pending_reads;
  if (reads.empty()) return;
  note(NoteKind::read_failed, kNoNode, reads.size());
  for (const Leadership::PendingRead& read : reads) out_->reads_refused.push_back(read.context);
}

// Returns the latest heartbeat round that a quorum has answered. For example, if three voters have
// answered rounds 9, 7 and 4, the result is 7.
uint64_t Raft::round_confirmed() const {
  return quorum_value<uint64_t>(leadership_->read_round, 0, [](const Progress& progress) {
    return progress.round_acknowledged;
  });
}

// Returns the number of the newest round in which all voters except `progress` have confirmed that
// this node still leads (see Leadership::read_round). Returns 0 if the log of one of these voters
// is damaged.
//
// This function is needed if the follower `progress` has forgotten its vote. It may have voted for
// a candidate that is still waiting for more votes. When all other voters follow this leader, there
// is no such candidate any more, and the follower can safely vote again. A quorum would not be
// enough, because the candidate may not belong to the quorum.
uint64_t Raft::round_confirmed_by_all_except(const Progress& progress) const {
  uint64_t round = leadership_->read_round;
  for (const Progress& other : leadership_->followers) {
    if (&other == &progress || !members().is_voter(other.id)) continue;
    round = std::min(round, other.repair == 0 ? other.round_acknowledged : 0);
  }
  return round;
}

// Returns when this leader was last in contact with a quorum.
Time Raft::quorum_contact_at() const {
  for (const Progress& progress : leadership_->followers) {
    // Nobody else could repair this follower, so its answers keep the leader in office.
    if (progress.repair != 0 && members().is_one_of_two(progress.id) &&
        members().is_voter(config_.id)) {
      return progress.contact_at;
    }
  }
  // A follower's answer proves only that it was alive when we sent the question. It may have died
  // while the answer was delayed. So use our send times, and not the arrival times of the answers.
  return quorum_value(now_, now_ - answers_.limit(),
                      [](const Progress& progress) { return progress.contact_at; });
}

// Makes the leader step down if it has had no contact with a quorum for too long
// (thesis §6.2). Its clients then look for another leader.
void Raft::check_quorum_contact() {
  if (now_ - quorum_contact_at() < answers_.limit()) return;
  note(NoteKind::stepped_down_no_quorum, kNoNode, term().value());
  become_follower(term(), kNoNode);
}

}  // namespace tally
