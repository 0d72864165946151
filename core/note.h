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
// numbers.
#define TALLY_NOTES(X)                                                                             \
  X(election_timeout, "hears no leader: asks for pre-votes for term {a}")                          \
  X(pre_vote_granted, "pre-vote for n{p} granted: term {a}")                                       \
  X(pre_vote_refused_log_behind, "pre-vote for n{p} refused: its log ends at {a}, mine at {b}")    \
  X(pre_vote_refused_leader_alive, "pre-vote for n{p} refused: leader heard lately")               \
  X(pre_vote_refused_stale_term, "pre-vote for n{p} refused: it asks for term {a}, mine is {b}")   \
  X(became_candidate, "pre-votes of a quorum: campaigns in term {a}")                              \
  X(vote_granted, "vote for n{p} granted in term {a}")                                             \
  X(vote_granted_again, "vote for n{p} in term {a} repeated")                                      \
  X(vote_refused_log_behind, "vote for n{p} refused: its log ends at {a}, mine at {b}")            \
  X(vote_refused_already_voted, "vote for n{p} refused: voted for n{a} in term {b}")               \
  X(vote_refused_leader_alive, "vote for n{p} refused: leader heard lately")                       \
  X(vote_refused_stale_term, "vote for n{p} refused: it asks for term {a}, mine is {b}")           \
  X(vote_reply_ignored,                                                                            \
    "ignores a vote of n{p} for term {a}: that election is over, the term is now {b}")             \
  X(became_leader, "elected leader of term {a}, log ends at {b}")                                  \
  X(higher_term_seen, "term {a} seen from n{p}: follows, mine was {b}")                            \
  X(leader_found, "follows n{p}, leader of term {a}")                                              \
  X(candidate_yields, "stops campaigning: n{p} leads term {a}")                                    \
  X(stepped_down_higher_term, "no longer leader: n{p} is at term {a}")                             \
  X(stepped_down_no_quorum, "no longer leader of term {a}: no quorum answered in time")            \
  X(stepped_down_slow_disk, "no longer leader of term {a}: its disk has not synced in time")       \
  X(stepped_down_full_disk, "no longer leader of term {a}: its disk is full")                      \
  X(stepped_down_removed, "no longer leader of term {a}: the group goes on without this node")     \
  X(members_change_begun,                                                                          \
    "entry {a} begins a change of the voters: needs two quorums until it ends")                    \
  X(members_changed, "entry {a} brings new members")                                               \
  X(members_change_refused, "change of the members refused")                                       \
  X(leader_gone, "the process of the leader n{p} has ended: does not wait for a timeout")          \
  X(waits_without_vote, "hears no leader: has no vote, so it waits")                               \
  X(transfer_begun, "hands leadership over once n{p} holds entry {a}: takes no writes until then") \
  X(transfer_refused,                                                                              \
    "cannot hand leadership over to n{p}: n{p} is damaged, or no follower of this node")           \
  X(transfer_sent, "n{p} holds the whole log: asks n{p} to start an election at once")             \
  X(transfer_given_up, "n{p} has not taken over in time: stays leader")                            \
  X(transfer_received, "asked by n{p} to start an election at once")                               \
  X(transfer_ignored,                                                                              \
    "asked by n{p} in term {a} to start an election: cannot, or is not its follower (term {b})")   \
  X(entries_not_taken, "takes no entries after {a} from n{p}: the disk is full")                   \
  X(follower_full,                                                                                 \
    "n{p} takes no entries, because its disk is full; goes on from {a} when there is room")        \
  X(entries_appended, "appended entries {a} to {b} from n{p}")                                     \
  X(entries_already_held, "nothing new from n{p}: holds everything up to {a}")                     \
  X(append_refused_stale_term, "append of n{p} refused: its term is {a}, mine {b}")                \
  X(append_refused_log_short,                                                                      \
    "append of n{p} refused: it follows entry {a}, but the log ends at {b}")                       \
  X(append_refused_term_differs, "append of n{p} refused: entry {a} has another term here")        \
  X(log_truncated, "dropped {b} entries from {a} on, which conflict with the leader's log")        \
  X(append_reply_ignored_stale,                                                                    \
    "ignores an answer of n{p} from term {a}: no longer leads that term (now {b})")                \
  X(refusal_ignored_stale,                                                                         \
    "ignores an outdated refusal of n{p} at entry {a}: n{p} holds entry {b}")                      \
  X(probing, "n{p} lacks an entry: tries again from {a}")                                          \
  X(pipelining, "n{p} matches up to {a}: streams entries")                                         \
  X(pipeline_full, "n{p} has {a} appends unanswered: waits")                                       \
  X(snapshot_needed, "n{p} needs entries that are compacted: gets the snapshot up to {a}")         \
  X(snapshot_piece_sent, "sends piece {a} of {b} of the snapshot to n{p}")                         \
  X(snapshot_piece_received, "piece {a} of {b} of a snapshot from n{p}")                           \
  X(snapshot_piece_not_wanted, "snapshot of n{p} up to {a} not needed: committed up to {b}")       \
  X(snapshot_resumed, "goes on with a snapshot begun earlier: has {a} of {b} pieces")              \
  X(snapshot_abandoned, "gives up a snapshot up to {a}: {b} is committed by now")                  \
  X(snapshot_installed, "snapshot up to {a} installed: its log began at {b}")                      \
  X(snapshot_begun, "begins a snapshot up to {a}")                                                 \
  X(snapshot_failed, "gives up a snapshot: it cannot be written to the disk")                      \
  X(snapshot_saved, "snapshot up to {a} saved, log kept from {b}")                                 \
  X(committed, "committed up to {a}")                                                              \
  X(commit_waits_for_own_term,                                                                     \
    "a quorum holds entry {a} of the older term {b}: waits for an entry of its own term")          \
  X(read_confirmed,                                                                                \
    "a quorum confirms that this node leads: {a} reads may see the state after entry {b}")         \
  X(read_failed, "no longer leader: {a} reads fail")                                               \
  X(read_by_lease,                                                                                 \
    "has a lease, and asks no other node: {a} reads may see the state after entry {b}")            \
  X(commit_waits_for_lease,                                                                        \
    "a quorum holds entry {a}: waits until the lease of an earlier leader has ended")              \
  X(recovered, "starts from disk: term {a}, log ends at {b}")                                      \
  X(recovered_torn_tail, "removed an incomplete write of {a} bytes from the end of the log")       \
  X(repair_begun,                                                                                  \
    "starts with a damaged log: neither votes nor acknowledges entries until it is repaired")      \
  X(repair_waits, "damaged, and hears no leader: waits for a leader whose quorum is intact")       \
  X(repair_index_known, "is repaired once it holds entry {a}, says n{p}")                          \
  X(repair_complete, "holds entry {a} durably: its repair is complete")                            \
  X(vote_refused_damaged, "vote for n{p} refused: this node is damaged and not repaired yet")      \
  X(follower_damaged, "n{p} is damaged: it does not count until it is repaired")                   \
  X(follower_repair_index, "n{p} must be repaired up to entry {a}, a quorum confirms")             \
  X(follower_whole, "n{p} is repaired and counts again")                                           \
  X(reply_before_damage, "ignores an answer of n{p} that may be older than its damage")            \
  X(follower_lost_entries,                                                                         \
    "n{p} lacks entry {a}, which it had acknowledged: counts only what it acknowledges anew")      \
  X(snapshot_unreadable, "the snapshot up to {a} cannot be read: takes another one")               \
  X(commands_share_entry, "{a} commands share an entry")                                           \
  X(request_forwarded, "forwards a request to n{p}")                                               \
  X(request_refused_no_leader, "request refused: knows no leader")                                 \
  X(request_refused_redirect, "request refused: n{p} leads")                                       \
  X(request_refused_busy, "request refused: {a} requests are waiting already")                     \
  X(request_refused_disk_full, "request refused: the disk is full")                                \
  X(request_refused_followers_full, "request refused: too many other nodes have full disks")       \
  X(request_refused_transfer, "request refused: leadership is being handed over to n{p}")          \
  X(disk_full, "disk full: takes no entries")                                                      \
  X(disk_has_room, "the disk has room again")                                                      \
  X(request_timed_out, "a request has waited too long: gives it up")                               \
  X(request_lost_leadership, "{a} waiting requests: leadership lost, outcome unknown")             \
  X(retry_answered_from_session, "retry answered from its session, not executed again")            \
  X(session_unknown, "request refused: its session is unknown or expired")                         \
  X(session_table_full, "session refused: the table is full")                                      \
  X(stale_sequence_refused, "request refused: its client already has the answer to it")            \
  X(command_refused, "the state machine refuses a command")                                        \
  X(sequence_reused, "request refused: its sequence number belongs to another command")            \
  X(forwards_given_up, "gives up {a} requests that it forwarded to n{p}: n{b} leads now")          \
  X(forward_answer_late, "answer to a forwarded request came after it was given up")               \
  /* From here on: only a forged message causes these notes (see is_impossible). */                \
  X(impossible_term, "n{p} is at term {a}: no elections explain that, mine is {b}")                \
  X(impossible_leader, "message of n{p} ignored: it claims to lead term {a}, which n{b} leads")    \
  X(impossible_append, "append of n{p} behind {a} ignored: it contradicts what is committed")      \
  X(impossible_reply, "answer of n{p} ignored: it speaks of {a}, which was never sent")            \
  X(impossible_snapshot,                                                                           \
    "snapshot of n{p} up to {a} ignored: it contradicts itself, or what is committed")             \
  X(impossible_entry, "entries of n{p} ignored: this release cannot apply entry {a}")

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
};

// Returns a human-readable description of `note`.
std::string note_text(const Note& note);

}  // namespace tally
