// A note is a trace event: a node reports that something has happened inside it, for example that
// it has become the leader. This file has the complete list of notes.
//
// Notes have three uses. In a trace, every note is shown as one sentence. The simulator counts the
// notes of all runs: if a certain note never occurs, no run has reached the code that reports this
// note. And a fault in a simulated run can begin when a certain note occurs.
//
// Notes never influence a node, and are not part of the digest (a hash) that identifies a run.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/types.h"

// The list of all notes, which are the events that a node can report. Each X(name, text) defines
// one note. In the text, {p} stands for the id of another node, and {a} and {b} stand for two
// numbers. {s} is the plural ending for {a}: it is empty if {a} is 1, and "s" otherwise. {entries}
// stands for "entries {a} to {b}", or for "entry {a}" if both numbers are equal.
#define TALLY_NOTES(X)                                                                             \
  X(election_timeout, "has not heard from a leader: asks for pre-votes for term {a}")              \
  X(pre_vote_granted, "pre-vote for n{p} granted for term {a}")                                    \
  X(pre_vote_refused_log_behind,                                                                   \
    "pre-vote for n{p} refused: its log is less up to date (it ends at {a}, this node's at {b})")  \
  X(pre_vote_refused_leader_alive, "pre-vote for n{p} refused: a leader was active recently")      \
  X(pre_vote_refused_stale_term,                                                                   \
    "pre-vote for n{p} refused: it asks for term {a}, but this node is already in term {b}")       \
  X(pre_vote_refused_voting, "pre-vote for n{p} refused in term {a}: too soon after a vote")       \
  X(leader_doubted, "n{p} leads, but does not serve: asks for pre-votes")                          \
  X(became_candidate, "campaigns in term {a}")                                                     \
  X(vote_granted, "vote for n{p} granted in term {a}")                                             \
  X(vote_granted_again, "vote for n{p} in term {a} repeated")                                      \
  X(vote_refused_log_behind,                                                                       \
    "vote for n{p} refused: its log is less up to date (it ends at {a}, this node's at {b})")      \
  X(vote_refused_already_voted, "vote for n{p} refused: already voted for n{a} in term {b}")       \
  X(vote_refused_leader_alive, "vote for n{p} refused: a leader was active recently")              \
  X(vote_refused_stale_term,                                                                       \
    "vote for n{p} refused: it asks for term {a}, but this node is already in term {b}")           \
  X(vote_reply_ignored,                                                                            \
    "ignores a vote reply from n{p} for term {a}: that election is over (this node is in term "    \
    "{b})")                                                                                        \
  X(became_leader, "elected leader of term {a}, log ends at {b}")                                  \
  X(higher_term_seen, "learns of term {a} from n{p}: leaves term {b} and is now a follower")       \
  X(leader_found, "follows n{p}, leader of term {a}")                                              \
  X(candidate_yields, "stops campaigning: n{p} is the leader of term {a}")                         \
  X(stepped_down_higher_term, "no longer leader: n{p} is in the higher term {a}")                  \
  X(stepped_down_no_quorum, "no longer leader of term {a}: no quorum answered in time")            \
  X(stepped_down_no_commit, "no longer leader of term {a}: its entries do not reach a quorum")     \
  X(stepped_down_slow_disk, "no longer leader of term {a}: its disk has not synced in time")       \
  X(stepped_down_full_disk, "no longer leader of term {a}: its disk is full")                      \
  X(stepped_down_removed, "no longer leader of term {a}: this node is not a voter any more")       \
  X(members_change_begun,                                                                          \
    "entry {a} begins a change of voters: needs both the old and the new quorum until it ends")    \
  X(members_changed, "entry {a} sets the new membership")                                          \
  X(members_change_refused, "membership change refused")                                           \
  X(leader_gone,                                                                                   \
    "the process of the leader n{p} has ended: does not wait for the election timeout")            \
  X(waits_without_vote, "has not heard from a leader: waits, because it is not a voter")           \
  X(transfer_begun,                                                                                \
    "hands leadership over as soon as n{p} has entry {a}: accepts no writes until then")           \
  X(transfer_refused,                                                                              \
    "cannot hand leadership over to n{p}: it is damaged, or not a voting follower of this node")   \
  X(transfer_sent, "n{p} has the whole log: asks n{p} to start an election at once")               \
  X(transfer_given_up, "n{p} has not taken over in time: stays leader")                            \
  X(transfer_received, "asked by n{p} to start an election at once")                               \
  X(transfer_ignored,                                                                              \
    "ignores the request from n{p} to start an election for term {a} (this node is in term {b}): " \
    "cannot campaign, or is not its follower")                                                     \
  X(entries_not_taken, "accepts no entries after {a} from n{p}: the disk is full")                 \
  X(follower_full,                                                                                 \
    "n{p} accepts no entries, because its disk is full: will resume at {a} when it has room")      \
  X(entries_appended, "appended {entries} from n{p}")                                              \
  X(entries_already_held, "nothing new from n{p}: already has all entries up to {a}")              \
  X(append_refused_stale_term,                                                                     \
    "append from n{p} refused: its term is {a}, but this node is in term {b}")                     \
  X(append_refused_log_short,                                                                      \
    "append from n{p} refused: it comes after entry {a}, but this node's log ends at {b}")         \
  X(append_refused_term_differs,                                                                   \
    "append from n{p} refused: entry {a} has a different term in this node's log")                 \
  X(log_truncated,                                                                                 \
    "dropped the entries from {a} on ({b} in total): they conflict with the leader's log")         \
  X(append_reply_ignored_stale,                                                                    \
    "ignores a reply from n{p} for term {a}: no longer its leader (this node is in term {b})")     \
  X(refusal_ignored_stale,                                                                         \
    "ignores a refusal from n{p} at entry {a}: has learned more about n{p}'s log since sending "   \
    "that append (the logs match up to {b})")                                                      \
  X(probing, "n{p} lacks an entry: retries from index {a}")                                        \
  X(pipelining, "n{p} matches up to {a}: starts pipelining entries")                               \
  X(pipeline_full, "n{p} has {a} unanswered append{s}: waits before sending more")                 \
  X(snapshot_needed, "n{p} needs entries that were compacted: sends it the snapshot up to {a}")    \
  X(snapshot_piece_sent, "sends piece {a} of {b} of the snapshot to n{p}")                         \
  X(snapshot_piece_received, "received piece {a} of {b} of a snapshot from n{p}")                  \
  X(snapshot_piece_not_wanted,                                                                     \
    "snapshot up to {a} from n{p} not needed: already committed up to {b}")                        \
  X(snapshot_resumed, "resumes receiving a snapshot: already has {a} of {b} pieces")               \
  X(snapshot_abandoned, "abandons the snapshot up to {a}: entry {b} is already committed")         \
  X(snapshot_installed, "snapshot up to {a} installed (the old log began at {b})")                 \
  X(snapshot_begun, "begins a snapshot up to {a}")                                                 \
  X(snapshot_failed, "abandons a snapshot: it cannot be written to the disk")                      \
  X(snapshot_saved, "snapshot up to {a} saved, log now begins at {b}")                             \
  X(committed, "committed up to {a}")                                                              \
  X(commit_waits_for_own_term,                                                                     \
    "a quorum has entry {a} from the older term {b}: commit waits for an entry of this term")      \
  X(read_confirmed,                                                                                \
    "a quorum confirms its leadership: {a} read{s} may use the state after entry {b}")             \
  X(read_failed, "no longer leader: fails {a} waiting read{s}")                                    \
  X(read_by_lease,                                                                                 \
    "has a lease, so asks no other node: {a} read{s} may use the state after entry {b}")           \
  X(commit_waits_for_lease,                                                                        \
    "a quorum has entry {a}: commit waits until the lease of an earlier leader has ended")         \
  X(recovered, "has read its disk: term {a}, log ends at {b}")                                     \
  X(recovered_torn_tail, "removed an incomplete write of {a} byte{s} from the end of the log")     \
  X(repair_begun,                                                                                  \
    "starts with a damaged log: neither votes nor acknowledges entries until it is repaired")      \
  X(repair_waits,                                                                                  \
    "is damaged and has not heard from a leader: waits for the undamaged nodes to elect one")      \
  X(repair_index_known, "learns from n{p} that it needs the log up to entry {a} to be repaired")   \
  X(repair_complete, "entry {a} is durable: its repair is complete")                               \
  X(vote_refused_damaged, "vote for n{p} refused: this node is damaged and not repaired yet")      \
  X(follower_damaged, "n{p} is damaged: it does not count toward a quorum until it is repaired")   \
  X(follower_repair_index,                                                                         \
    "a quorum confirms its leadership: n{p} must be repaired up to entry {a}")                     \
  X(follower_whole, "n{p} is repaired and counts toward a quorum again")                           \
  X(reply_before_damage, "ignores a reply that n{p} may have sent before it lost entries")         \
  X(follower_lost_entries,                                                                         \
    "n{p} lacks entry {a}, which it had acknowledged: only its new acknowledgements count")        \
  X(snapshot_unreadable, "the snapshot up to {a} cannot be read: takes a new one")                 \
  X(commands_share_entry, "puts {a} commands into one entry")                                      \
  X(request_forwarded, "forwards a request to n{p}")                                               \
  X(request_refused_no_leader, "request refused: no leader is known")                              \
  X(request_refused_redirect, "request refused: n{p} is the leader")                               \
  X(request_refused_busy, "request refused: busy with {a} waiting request{s}")                     \
  X(request_refused_disk_full, "request refused: the disk is full")                                \
  X(request_refused_followers_full, "request refused: too many other nodes have full disks")       \
  X(request_refused_transfer, "request refused: leadership is being handed over to n{p}")          \
  X(disk_full, "disk full: accepts no new entries")                                                \
  X(disk_error, "a call to its disk fails")                                                        \
  X(disk_has_room, "the disk has room again")                                                      \
  X(request_timed_out, "gives up on a request that has waited too long")                           \
  X(request_lost_leadership, "leadership lost: the outcome of {a} waiting request{s} is unknown")  \
  X(retry_answered_from_session, "retry answered from its session, not executed again")            \
  X(session_unknown, "request refused: its session is unknown or expired")                         \
  X(session_table_full, "session refused: the session table is full")                              \
  X(stale_sequence_refused, "request refused: its client already has the answer to it")            \
  X(command_refused, "the state machine refuses a command")                                        \
  X(rejected_bounds, "the new value would be outside the increment's bounds")                      \
  X(rejected_overflow, "the new value would not fit into 64 bits")                                 \
  X(sequence_reused,                                                                               \
    "request refused: its sequence number was already used for a different command")               \
  X(forwards_given_up, "gives up on {a} request{s} forwarded to n{p}: n{b} is the leader now")     \
  X(forward_answer_late,                                                                           \
    "the answer to a forwarded request came too late: had already given up on it")                 \
  X(feature_level_raised, "all members know feature level {a}: raises the group's level")          \
  X(request_refused_not_updated, "request refused: not all members know its command")              \
  X(request_refused_replies_full, "request refused: the stored replies have {a} byte{s}")          \
  /* From here on: only a forged message causes these notes (see is_impossible). */                \
  X(impossible_term,                                                                               \
    "n{p} claims term {a}, but this node is in term {b}: elections cannot explain such a jump")    \
  X(impossible_leader,                                                                             \
    "message from n{p} ignored: it claims to be the leader of term {a}, but n{b} is")              \
  X(impossible_append,                                                                             \
    "append from n{p} after entry {a} ignored: it is invalid or contradicts committed entries")    \
  X(impossible_reply,                                                                              \
    "reply from n{p} ignored: it refers to something that was never sent (round or index {a})")    \
  X(impossible_snapshot,                                                                           \
    "snapshot up to {a} from n{p} ignored: it is invalid or contradicts committed entries")        \
  X(impossible_entry, "entries from n{p} ignored: this release cannot apply entry {a}")

namespace tally {

enum class NoteKind : uint8_t {
#define TALLY_NOTE_ENUM(name, text) name,
  TALLY_NOTES(TALLY_NOTE_ENUM)
#undef TALLY_NOTE_ENUM
};

// The names of all notes (events that a node can report), in the order of NoteKind.
inline constexpr std::string_view kNoteNames[] = {
#define TALLY_NOTE_NAME(name, text) #name,
    TALLY_NOTES(TALLY_NOTE_NAME)
#undef TALLY_NOTE_NAME
};
inline constexpr size_t kNoteCount = sizeof(kNoteNames) / sizeof(kNoteNames[0]);

// Returns true for the events that mean "I got a message that no honest node can have sent". They
// point to an attack or a bug. A false alarm is possible: for example, impossible_term can also
// mean that we have missed thousands of elections.
constexpr bool is_impossible(NoteKind kind) { return kind >= NoteKind::impossible_term; }

// An event that a node reports. The meaning of `peer`, `a` and `b` depends on the kind of the event
// (see the texts in TALLY_NOTES).
struct Note {
  NoteKind kind;
  NodeId peer;
  uint64_t a = 0;
  uint64_t b = 0;
  LogIndex snapshot_index{};  // of snapshot_piece_received: where the snapshot ends
};

// Returns a human-readable description of `note`.
std::string note_text(const Note& note);

}  // namespace tally
