#include "sim/explain/plain_words.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "sim/plan/failure_id.h"
#include "sim/plan/oracle_list.h"

namespace tally::sim {
namespace {

struct PlainWords {
  std::string_view name, words;
};

// The others need only spaces.
constexpr PlainWords kFaultWords[] = {
    {"isolate_leader", "isolated leader"},
    {"one_way", "one-way partition"},
    {"bridge", "bridged partition"},
    {"ring", "ring partition"},
    {"flap", "flapping link"},
    {"crash", "power loss"},
    {"crash_all", "power loss of all nodes"},
    {"crash_point", "power loss during disk I/O"},
    {"reset_links", "connection reset"},
    {"disk_stall", "stalled disk"},
    {"sync_fails", "failed fsync"},
    {"disk_full", "full disk"},
    {"wipe", "wiped disk"},
    {"transfer", "request to hand over"},
    {"take_snapshot", "forced snapshot"},
    {"lost_write", "disk that ignores fsync"},
    {"old_copy", "old copy of a disk"},
    {"change_members", "request for other members"},
    {"stop", "graceful stop"},
    {"no_descriptors", "no file descriptors"},
    {"reset_clients", "client connection reset"},
    {"move_address", "new address"},
    {"unsafe_recover", "unsafe recovery"},
    {"stall_threads", "stalled thread"},
    {"messages", "message filter"},
    {"cut_file", "truncated file"},
    {"idle", "idle clients"},
    {"ask", "request to one node"},
    {"delay_threads", "thread delay"},
    {"busy", "busy computer"},
    {"slow_loopback", "slow loopback"},
    {"write_lost", "unsynced write lost"},
    {"write_torn", "torn write"},
    {"name_lost", "unsynced file name lost"},
};

constexpr PlainWords kExcuseWords[] = {
    {"damage_spares_quorum", "a disk was not damaged, so that a quorum of intact disks remains"},
    {"batch_and_markers_given_back",
     "damage that had erased a log's end without a trace was undone"},
    {"last_trace_kept", "a file was spared, as the only evidence of a lost file"},
    {"node_file_restored", "the operator restored a damaged NODE file"},
    {"log_moved_away", "the operator moved a damaged log away"},
    {"exposed_node_exits", "a server whose disk lacked writes exited, and was restarted"},
    {"founder_turned_away", "a founding server was refused, and exited"},
    {"refusal_overruled", "the operator restarted a server that had been refused"},
    {"commands_interrupted", "tallyctl was interrupted when the faults ended"},
    {"old_copy_withdrawn", "a start from an old backup was undone, as no peer could detect it"},
    {"lost_write_declined", "a disk did not lie about an fsync, as no quorum had the write"},
    {"no_electable_leader", "no healed node could win an election"},
    {"forgotten_vote_waits", "a node that had lost its vote had to wait for other nodes"},
    {"stranded_node", "a node could not be repaired without other nodes"},
    {"further_node_healed", "a further node was healed, so that the cluster could recover"},
    {"second_turn", "a healthy majority got time for one more election"},
    {"backlog", "the nodes got more time to work off a backlog"},
    {"late_transfer", "the nodes got more time after a late leadership transfer"},
    {"safety_phase_extended", "the clients had almost no answers, and got more time"},
    {"unheard_candidacy", "a node could vote again in a term that only it had known"},
    {"transfer_to_damaged_node", "a leadership transfer went to a node that had lost data"},
    {"follower_stands_in", "a follower stood in as Sentinel's master"},
    {"former_master_closes", "a former master closed a Redis connection"},
    {"redirecting_server_closes", "a server that does not forward closed a Redis connection"},
    {"client_runs_out_of_time", "a busy or misdirected client ran out of time"},
    {"long_write", "a request failed while the disks were busy with one long write"},
    {"handover", "a request failed close to a leadership transfer"},
    {"follower_is_behind", "a request failed at a follower that was behind"},
    {"timeout_too_short", "the service was not checked, as a timeout was below 10 ms"},
    {"learners_set_the_pace", "a sole voter with learners let log time stand still"},
    {"turns_not_judged", "fairness was not checked, as a queue was too short"},
    {"foreign_leader_in_status", "tallyctl named the leader of a foreign cluster"},
    {"unknown_in_planned_run", "an increment had an unknown outcome during a planned change"},
};

std::string words_in(std::span<const PlainWords> table, std::string_view name) {
  const auto found = std::ranges::find(table, name, &PlainWords::name);
  std::string words(found != table.end() ? found->words : name);
  std::ranges::replace(words, '_', ' ');
  return words;
}

}  // namespace

std::string failure_name(std::string_view fingerprint) {
  const auto [oracle, rule, symptom] = parts_of_fingerprint(fingerprint);
  if (oracle.empty()) return std::string(fingerprint);
  if (symptom.empty()) return fmt::format("{} ({})", rule, oracle);
  // This oracle has only one rule, which says no more than its name.
  const bool needs_rule = oracle != name_of(Oracle::kLinearizability);
  return fmt::format("{} ({})", needs_rule ? with_symptom(rule, symptom) : std::string(symptom),
                     oracle);
}

std::string fault_words(std::string_view name) { return words_in(kFaultWords, name); }

std::string seen_words(std::string_view name) {
  constexpr std::string_view kFault = "fault_";
  return name.starts_with(kFault) ? fault_words(name.substr(kFault.size())) : words_in({}, name);
}

std::string excuse_words(std::string_view reason) { return words_in(kExcuseWords, reason); }

}  // namespace tally::sim
