// Every reason for which the simulator declines a fault or lets a run off. Oracles::excuse() counts
// them, the trace shows them, and a sweep's summary adds them up.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace tally::sim {

// How often each reason was used, by its name.
using ExcuseCounts = std::map<std::string, uint64_t>;

namespace excuse {

// ---- Faults that are declined or undone

// The damage would leave no quorum of intact disks, and Raft promises nothing then.
// faults.damage_majority allows it.
inline constexpr std::string_view kDamageSparesQuorum = "damage_spares_quorum";
// A disk that lies about a sync would lose a vote, or an entry that no quorum of other nodes has.
// No system can keep a promise of which no trace is left.
inline constexpr std::string_view kLostWriteDeclined = "lost_write_declined";
// Damage in several places has erased the end of a log, its copy, and every marker that names it,
// so the disk is as it was at an earlier time. The bytes are given back.
inline constexpr std::string_view kBatchAndMarkersGivenBack = "batch_and_markers_given_back";
// A server starts from an old backup, and reaches no peer that remembers a longer log. It cannot
// know what it has forgotten, so it is stopped before it affects others, and gets its files back.
inline constexpr std::string_view kOldCopyWithdrawn = "old_copy_withdrawn";
// A second loss would take the only file that says that a lost file has existed: the bookmark and
// the newest segment, or NODE and the whole log. One of the two stays, or is given back.
inline constexpr std::string_view kLastTraceKept = "last_trace_kept";

// ---- What the operator does for a server that cannot go on by itself, as the manual says

// The server has refused a damaged or missing NODE, and gets the newest copy.
inline constexpr std::string_view kNodeFileRestored = "node_file_restored";
// The server has asked that its log and snapshots are moved away.
inline constexpr std::string_view kLogMovedAway = "log_moved_away";
// The server exits, because a peer has shown that its damaged disk lacks writes. It is restarted.
inline constexpr std::string_view kExposedNodeExits = "exposed_node_exits";
// A founder exits, because a foreign node refuses it, or the members have changed without it. It is
// restarted without its file REFUSED.
inline constexpr std::string_view kFounderTurnedAway = "founder_turned_away";
inline constexpr std::string_view kRefusalOverruled = "refusal_overruled";
// When the faults end, so do the administrator's commands, with what they have sent.
inline constexpr std::string_view kCommandsInterrupted = "commands_interrupted";

// ---- Progress that is not demanded

// No healed node can get the votes of a quorum, because too many logs are damaged or gone.
inline constexpr std::string_view kNoElectableLeader = "no_electable_leader";
// The chosen nodes include no undamaged quorum, so a further node is healed.
inline constexpr std::string_view kFurtherNodeHealed = "further_node_healed";
// A node has forgotten its vote, and a voter that may hold this vote is silent.
inline constexpr std::string_view kForgottenVoteWaits = "forgotten_vote_waits";
// A node knows none of the running members, so it has nobody whom it could trust.
inline constexpr std::string_view kStrandedNode = "stranded_node";
// A node outside a healthy majority may have led twice, which chance can bring about.
inline constexpr std::string_view kSecondTurn = "second_turn";
// The leader is still committing what clients have sent, so it gets one more deadline. So does a
// follower that has come closer to it than ever.
inline constexpr std::string_view kBacklog = "backlog";
// A transfer that was ordered before the faults ended has replaced the leader after them.
inline constexpr std::string_view kLateTransfer = "late_transfer";
// The clients got almost no answers, so the safety phase is extended once, without random losses
// and delays.
inline constexpr std::string_view kSafetyPhaseExtended = "safety_phase_extended";

// ---- Rules that are not applied

// A node has lost a vote for itself in a term that no other node has reached. It elected nobody.
inline constexpr std::string_view kUnheardCandidacy = "unheard_candidacy";
// A leader hands over to a node whose disk has lost entries, which the leader cannot know.
inline constexpr std::string_view kTransferToDamagedNode = "transfer_to_damaged_node";
// A follower acts as the master of Sentinel, and a leader has not reached its own Redis address.
inline constexpr std::string_view kFollowerStandsIn = "follower_stands_in";
// A server with --redis-forward=false closes a connection, to send its client elsewhere.
inline constexpr std::string_view kRedirectingServerCloses = "redirecting_server_closes";
// An operation fails in the last phase. Its client was still busy with earlier ones, or may have
// spent its time on refusals, or on a dead address or connection.
inline constexpr std::string_view kClientRunsOutOfTime = "client_runs_out_of_time";
// A request fails in the last phase, while one write of many segments keeps a disk busy that the
// request needs.
inline constexpr std::string_view kLongWrite = "long_write";
// A request fails in the last phase, during a handover or within two election timeouts after it.
inline constexpr std::string_view kHandover = "handover";
// A request fails in the last phase at a follower that is behind, or /readyz does.
inline constexpr std::string_view kFollowerIsBehind = "follower_is_behind";
// A timeout is shorter than a server's own pauses, so the run has no last round.
inline constexpr std::string_view kTimeoutTooShort = "timeout_too_short";
// A sole voter lets log time stand still. It may be keeping the pace of its learners.
inline constexpr std::string_view kLearnersSetThePace = "learners_set_the_pace";
// A client is refused as busy by so short a queue that chance decides whose turn it is.
inline constexpr std::string_view kTurnsNotJudged = "turns_not_judged";
// `tallyctl status` names a leader that was never elected, in a run with a foreign node.
inline constexpr std::string_view kForeignLeaderInStatus = "foreign_leader_in_status";
// A former master closes a connection at a write that a subscriber of Sentinel might repeat.
inline constexpr std::string_view kFormerMasterCloses = "former_master_closes";
// An increment has ended with UNKNOWN although all changes are planned, so a count may be higher by
// one. Stops can leave no quorum, and sessions and requests can expire.
inline constexpr std::string_view kUnknownInPlannedRun = "unknown_in_planned_run";

}  // namespace excuse
}  // namespace tally::sim
