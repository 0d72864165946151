#include "sim/plan/oracle_list.h"

namespace tally::sim {
namespace {

const OracleDescription kOracles[] = {
    {"election safety",
     "each term has at most one leader, and each node votes at most once per term",
     {"a node votes twice in one term", "two leaders in one term",
      "a leader without the votes of a quorum"}},
    {"members",
     "while the members change, neither the old nor the new voters can decide on their own",
     {"a node uses a list of members that differs from its log",
      "a change begins before the last one is committed",
      "old and new voters can decide without each other",
      "a node that is not a voter begins an election"}},
    {"log matching",
     "if two logs have an entry with the same index and term, they are identical up to that entry",
     {"two logs share an index and a term, but differ up to that entry"}},
    {"leader completeness",
     "a new leader holds every entry committed in an earlier term",
     {"a leader lacks a committed entry"}},
    {"leader append-only",
     "a leader never replaces an entry of its log",
     {"a leader replaced an entry of its log"}},
    {"monotone",
     "a node's term, commit index and applied index never decrease, and its vote never changes "
     "within a term",
     {"a term decreases", "a vote changed within its term", "a commit index decreases",
      "an applied index decreases or passes the commit index"}},
    {"durability",
     "terms and votes are on disk before they are sent, and entries before they are acknowledged "
     "or committed",
     {"a restart forgot the term or the vote", "a restart lost a committed entry",
      "a node ends its repair without a committed entry",
      "recovery calls an undamaged disk damaged", "recovery refuses its own directory",
      "recovery reports an intact term and vote as lost",
      "a message contains a term that is not durable", "a damaged node votes",
      "a damaged node acknowledges", "a vote is sent before it is durable",
      "an acknowledged snapshot is not durable", "an acknowledged entry is not durable",
      "a committed entry is not on the disks of a quorum",
      "a batch has no marker after the next sync",
      "a restarted node relies on a batch without a marker",
      "a crash after a disk call would do harm"}},
    {"service",
     "a node stops only for a cause, and an undisturbed cluster serves its clients",
     {"a node stops without a cause", "an undisturbed cluster does not serve its clients"}},
    {"state machine safety",
     "all nodes commit the same entries, and have the same state after applying each of them",
     {"a log begins after an entry that was never committed",
      "a commit index is beyond the end of the log", "different entries are committed at one index",
      "the same entries lead to different states"}},
    {"linearizability",
     "all operations can be put into one order that explains every answer that the clients got",
     {"no order explains what clients saw"}},
    {"exactly-once",
     "a counter is the sum of its increments, each counted once",
     {"a counter is not the sum of its increments"}},
    {"reads",
     "a read is up to date, unless its client allows an older answer",
     {"a read is rejected", "a token is ignored",
      "a read is stale although its client did not allow this",
      "a read returns older data than it promises",
      "a lease has not ended when a newer leader commits",
      "a read is answered without a fresh confirmation"}},
    {"witness",
     "a model that executes the log again gives the same answers that the clients got",
     {"a command was executed that no client has sent", "a command was executed twice",
      "a failed command was executed", "an answer differs from that of the model",
      "an answered command is not in the log",
      "an answer refers to an entry beyond the end of the log", "the log contradicts real time"}},
    {"sessions",
     "a session expires once it has been idle for longer than its timeout, and not before",
     {"a session ended although it was used in time",
      "a session stays open although it has expired", "an open session is refused as expired",
      "a key is remembered for too long, or not long enough"}},
    {"leadership",
     "a leader stays in charge while it can do its job, unless it hands over, and steps down when "
     "it cannot",
     {"a node grants a vote although its leader is still active",
      "an election without the pre-votes of a quorum",
      "a node takes over although no leader has asked it to",
      "a leader steps down although a quorum answers it",
      "a leader does not step down although no quorum answers it",
      "a leader does not step down although its disk hangs",
      "a leader hands over to a node that lacks entries",
      "a leader accepts writes although no quorum has room for them",
      "a voter with a higher priority does not take over",
      "the healed nodes replaced their leader"}},
    {"log time",
     "the time in the log entries advances at the same rate as the leaders' clocks",
     {"log time runs ahead of the clocks", "log time falls behind the clocks"}},
    {"liveness",
     "once a quorum is healed, it elects a leader and answers clients within a time limit",
     {"the healed nodes do not elect a leader", "the healed nodes do not execute commands"}},
    {"convergence",
     "once a quorum is healed, all its nodes reach the same state",
     {"the healed nodes do not reach the same state"}},
    {"hang", "a run ends within its event budget", {"the run has too many events"}},
    {"codec",
     "a corrupted message is never accepted, and encoding and decoding never change a message",
     {"the wire codec failed"}},
    {"system", "the rules that the adapter of this system checks are never broken", {}},
    {"crash", "the process that simulates a run ends with a verdict", {}},
    {"check", "the code's own assertions, such as its CHECKs, never fail", {}}};

}  // namespace

std::span<const OracleDescription> all_oracles() { return kOracles; }

std::string_view rule_of(std::string_view oracle) {
  for (const OracleDescription& each : kOracles) {
    if (each.name == oracle) return each.rule;
  }
  return "the run meets the expectations of its scenario";
}

}  // namespace tally::sim
