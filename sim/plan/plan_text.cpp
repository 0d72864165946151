// Produces English descriptions of faults, of client operations, and of messages that the network
// loses, delays, repeats or corrupts. The texts are used in traces, and in the scenario files that
// `tallysim shrink` writes.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/counter/operations.h"
#include "core/text.h"
#include "sim/plan/lifetime_operations.h"
#include "sim/plan/plan.h"
#include "sim/plan/risks.h"

namespace tally::sim {
namespace {

std::string files_text(const Fault& fault) {
  if (fault.group() > 1) return fmt::format(" in group {}", fault.group());
  return fault.file() == "NODE" ? " in the file NODE" : "";
}

std::string rot_text(const Fault& fault) {
  if (fault.damage() == Fault::CUT) return "cut a file short";
  if (fault.damage() == Fault::MISSING) return "delete a file";
  const std::string what =
      fault.damage() == Fault::BIT
          ? "flip a bit"
          : fmt::format("{} a block of {} bytes",
                        fault.damage() == Fault::ZEROS ? "zero" : "garble", fault.block_bytes());
  if (fault.aim() == Fault::NEWEST_WRITE) return what + " of the newest write";
  return fault.aim() == Fault::INTERRUPTED_WRITE ? what + " of an interrupted write" : what;
}

std::string target_text(const Target& target, const NodeNames& names) {
  if (target.has_node()) return node_name(static_cast<uint32_t>(target.node() - 1), names);
  switch (target.role()) {
    case LEADER: return "the leader";
    case FOLLOWER: return "a follower";
    case RANDOM_FOLLOWER: return "a random follower";
    case LEADER_MAJORITY: return "the leader and enough followers for a quorum";
    case LEADER_MINORITY: return "the largest minority that includes the leader";
    case SUBJECT: return "the triggering node";
    case NOTED_PEER: return "the peer of the triggering node";
  }
  return "?";
}

std::string enum_name_text(std::string name) {
  std::replace(name.begin(), name.end(), '_', ' ');
  return lower_case(name);
}

// Returns "1st", "2nd", "3rd", "4th" and so on.
std::string ordinal_text(int64_t number) {
  const int64_t digit = number / 10 % 10 == 1 ? 0 : number % 10;
  const char* suffix = digit == 1 ? "st" : digit == 2 ? "nd" : digit == 3 ? "rd" : "th";
  return fmt::format("{}{}", number, suffix);
}

std::string step_condition_text(const StepSeen& step) {
  std::string text = step.has_node() ? fmt::format("n{}", step.node()) : "a node";
  const Risk* risk = find_risk(step.name());
  text += risk != nullptr   ? fmt::format(" comes to {}", risk->text)
          : step.has_name() ? fmt::format(" comes to the step '{}'", printable(step.name()))
                            : " comes to a rare step";
  if (step.has_after()) {
    text += step.after().empty() ? " after its start"
                                 : fmt::format(" after '{}'", printable(step.after()));
  }
  return step.count() > 1 ? text + " for the " + ordinal_text(step.count()) + " time" : text;
}

std::string condition_text(const Condition& condition) {
  switch (condition.which_case()) {
    case Condition::kLeaderElected: return "there is a leader";
    case Condition::kNodeLeads: return fmt::format("n{} is the leader", condition.node_leads());
    case Condition::kUncommittedTail:
      return fmt::format("the leader has at least {} uncommitted {}", condition.uncommitted_tail(),
                         condition.uncommitted_tail() == 1 ? "entry" : "entries");
    case Condition::kCommitted: return fmt::format("entry {} is committed", condition.committed());
    case Condition::kAppended: {
      const Appended& appended = condition.appended();
      return fmt::format("{} has the uncommitted entry {} in its log",
                         appended.has_node() ? fmt::format("n{}", appended.node()) : "a node",
                         appended.index());
    }
    case Condition::kNote: {
      const NoteSeen& note = condition.note();
      std::string text =
          fmt::format("{} reports the note {}",
                      note.has_node() ? fmt::format("n{}", note.node()) : "a node", note.name());
      return note.count() > 1 ? text + " for the " + ordinal_text(note.count()) + " time" : text;
    }
    case Condition::kStep: return step_condition_text(condition.step());
    case Condition::WHICH_NOT_SET: break;
  }
  return "?";
}

std::string busy_text(const Fault& fault, const std::string& target) {
  if (!fault.has_call()) {
    return fmt::format("keep {} busy: one system call in {} returns up to {} late", target,
                       fault.count(), delay_text(fault.by_us()));
  }
  return fmt::format("delay thread {} of {} by {} after its {} number {}", fault.place(), target,
                     delay_text(fault.by_us()), printable(fault.call()),
                     std::max<int64_t>(1, fault.ordinal()));
}

// Describes a fault of kind MESSAGES, such as "all messages of type vote reply from n2 to n3 are
// lost".
std::string messages_text(const Fault& fault) {
  std::string types;
  for (const int type : fault.message()) {
    types += (types.empty() ? "" : ", ") + enum_name_text(MessageType_Name(MessageType(type)));
  }
  for (const std::string& name : fault.message_name()) types += (types.empty() ? "" : ", ") + name;
  const bool one = fault.count() == 1;
  std::string text = !fault.has_count() ? "all messages"
                     : one              ? "the next message"
                                        : fmt::format("the next {} messages", fault.count());
  if (fault.has_larger_than_bytes())
    text += fmt::format(" of more than {} bytes", fault.larger_than_bytes());
  text += (types.empty() ? "" : " of type " + types) + " from ";
  text += fault.target_size() > 0 ? targets_text(fault.target()) : "any node";
  text += " to " + (fault.peer_size() > 0 ? targets_text(fault.peer()) : "any node");
  switch (fault.effect()) {
    case NoiseEvent::LOSE: return text + (one ? " is lost" : " are lost");
    case NoiseEvent::DELAY:
      return text + fmt::format(" arrive{} {} ms late", one ? "s" : "", fault.by_ms());
    default:
      return text + fmt::format(" arrive{} again {} ms later", one ? "s" : "", fault.by_ms());
  }
}

// Returns the text to append to the description of an increment. The text gives the increment's
// bounds, such as ", not above 100", and any unusual way of sending it, such as ", with a key".
std::string details_text(const ClientOperation& operation) {
  std::string text;
  if (operation.has_lower()) text += fmt::format(", not below {}", operation.lower());
  if (operation.has_upper()) text += fmt::format(", not above {}", operation.upper());
  if (operation.via() == ClientOperation::HTTP) return text + ", over HTTP";
  if (operation.via() == ClientOperation::REDIS) {
    switch (operation.manner()) {
      case ClientOperation::KEYED:
      case ClientOperation::RESUMED: return text + ", over Redis with a key";
      case ClientOperation::ASKED: return text + ", over Redis with a key that expires soon";
      case ClientOperation::PIPELINED: return text + ", in a Redis transaction";
      default: return text + ", over Redis";
    }
  }
  switch (operation.manner()) {
    case ClientOperation::KEYED: return text + ", with a key";
    case ClientOperation::ASKED: return text + ", with a key, and asks whether it was executed";
    case ClientOperation::REUSED: return text + ", reusing an earlier request's sequence number";
    case ClientOperation::GUESSED: return text + ", after an attacker has tried to use its session";
    case ClientOperation::RESUMED: return text + ", then restarts and resumes its session";
    case ClientOperation::PIPELINED:
      return operation.has_request() ? text : text + ", and reads the counter in the same command";
    default: return text;
  }
}

// Describes the moment of a CRASH_POINT fault, such as "just before its next sync".
std::string crash_point_text(const Fault& fault) {
  const CrashPoint point = fault.point();
  return fmt::format("just {} its {} {}",
                     point == BEFORE_WRITE || point == BEFORE_SYNC ? "before" : "after",
                     fault.has_ordinal() ? ordinal_text(fault.ordinal()) : "next",
                     point == BEFORE_WRITE || point == AFTER_WRITE ? "write" : "sync");
}

// Returns true if the fault stops its targets and restarts them without a delay.
bool restarts_at_once(const Fault& fault) {
  return takes_down(fault) && has_end(fault) && fault.duration_ms() == 0;
}

// Returns the words that give the duration of the fault, such as " for 400 ms". Returns an empty
// string if there is no duration to mention.
std::string duration_text(const Fault& fault) {
  if (!has_end(fault) || restarts_at_once(fault)) return {};
  const int64_t duration_ms = fault.duration_ms();
  switch (fault.kind()) {
    case CRASH_POINT:
    case SYNC_FAILS: return fmt::format(", if it comes within {} ms", duration_ms);
    case OLD_COPY:
      return fmt::format(", and after {} ms cut the node's power and restore this copy",
                         duration_ms);
    case MESSAGES: return fmt::format(" during the next {} ms", duration_ms);
    default: return fmt::format(" for {} ms", duration_ms);
  }
}

// Says how often the simulated administrator asks for the next step of a change of members. The
// administrator asks for the first step as soon as the fault begins.
std::string steps_text(const Fault& fault) {
  if (has_end(fault) && fault.duration_ms() < fault.period_ms()) {
    return ", but ask only for the first step of this change";
  }
  return fmt::format(", asking for the next step every {} ms", fault.period_ms());
}

// Describes what the fault does and for how long, such as "pause n2 for 400 ms".
std::string action_text(const Fault& fault, const NodeNames& names) {
  const StepSeen& step = fault.trigger().when().step();
  const bool is_at_known_node =
      step.has_node() && fault.target_size() == 1 && fault.target(0).role() == SUBJECT;
  const std::string target = is_at_known_node
                                 ? node_name(static_cast<uint32_t>(step.node() - 1), names)
                                 : targets_text(fault.target(), names);
  std::string peer = fault.peer_size() > 0 ? targets_text(fault.peer(), names) : "the rest";
  if (fault.clients()) peer += " and from the clients";
  const std::string duration = duration_text(fault);
  const std::string and_crash = fault.restart() ? ", and cut its power" + duration : "";
  const bool is_plural = std::ranges::any_of(fault.target(), [&](const Target& one) {
    const Target& first = fault.target(0);
    return one.role() == LEADER_MAJORITY || one.node() != first.node() ||
           one.role() != first.role() || one.pick() != first.pick();
  });
  const std::string loses_power = target + (is_plural ? " lose power" : " loses power");
  switch (fault.kind()) {
    case PARTITION: return fmt::format("cut {} off from {}{}", target, peer, duration);
    case ISOLATE_LEADER: return fmt::format("isolate {} from {}{}", target, peer, duration);
    case ONE_WAY: return fmt::format("drop all messages from {} to {}{}", target, peer, duration);
    case BRIDGE:
      return fmt::format("cut {} off from all other nodes except {}{}",
                         fault.peer_size() > 0 ? peer : "no node", target, duration);
    case RING: return "let each node reach only its two neighbours in a ring" + duration;
    case FLAP:
      return fmt::format("alternately cut and restore the links between {} and {} every {} ms{}",
                         target, peer, fault.period_ms(), duration);
    case CRASH: return loses_power + duration;
    case CRASH_ALL: return "all nodes lose power" + duration;
    case CRASH_POINT: return fmt::format("{} {}{}", loses_power, crash_point_text(fault), duration);
    case KILL: return "kill " + target + duration;
    case PAUSE: return "pause " + target + duration;
    case CLOCK_JUMP:
      if (fault.by_ms() < 0) {
        return fmt::format("set the wall clock of {} back by {} ms", target, -fault.by_ms());
      }
      return fmt::format("set the clock of {} forward by {} ms", target, fault.by_ms());
    case SLOW_DISK:
      return fmt::format("slow down the disk of {} by a factor of {}{}", target, fault.factor(),
                         duration);
    case SLOW_LINK:
      return fmt::format("add a delay of {} ms to messages from {} to {}{}", fault.by_ms(), target,
                         peer, duration);
    case RESET_LINKS:
      if (fault.has_silence()) {
        return fmt::format("let most connections to or from {} stay {} for good", target,
                           fault.silence() == Fault::DEAD ? "dead" : "mute");
      }
      return (fault.one_connection() ? "reset one connection of " : "reset all links to or from ") +
             target;
    case DISK_STALL: return "hang the disk of " + target + duration;
    case SYNC_FAILS:
      return fmt::format("fail the next sync{} on {}{}",
                         fault.has_file() ? " of " + printable(fault.file()) + "*" : "", target,
                         duration);
    case DISK_FULL:
      return fmt::format("leave only {} free on the disk of {}{}{}",
                         counted(static_cast<uint64_t>(fault.room_bytes()), "byte"), target,
                         fault.permanent() ? " for good" : duration,
                         fault.copy_on_write() ? "; overwriting needs room, too" : "");
    case BIT_ROT:
      return fmt::format("{}{} on the disk of {}{}", rot_text(fault), files_text(fault), target,
                         and_crash);
    case MISDIRECTED_WRITE:
      return fmt::format("move a sector to the wrong place on the disk of {}{}", target, and_crash);
    case READ_ERROR:
      return fmt::format("make a sector unreadable on the disk of {}{}", target, and_crash);
    case WIPE:
      return fmt::format("{}{}, and its disk is wiped{}", loses_power, duration, files_text(fault));
    case LOST_WRITE:
      return fmt::format("{}{}, and its disk drops the newest write", loses_power, duration);
    case OLD_COPY: return "copy the disk of " + target + duration;
    case CHANGE_MEMBERS:
      return fmt::format("try{} to change the voters to {}{}", duration, target, steps_text(fault));
    case NEW_DISK:
      if (!fault.has_period_ms()) return fmt::format("replace {} with a new member", target);
      return fmt::format("erase all data of {} and try{} to replace it with a new node{}", target,
                         duration, steps_text(fault));
    case FALSE_ALARM:
      return fmt::format("make {} believe that the process of {} has ended", peer, target);
    case TRANSFER:
      if (lets_leader_choose(fault)) return "ask the leader to hand over to a node of its choice";
      if (!fault.has_period_ms()) return "ask the leader to hand over to " + target;
      return fmt::format("ask the leader to hand over to {}{}, every {} ms{}", target,
                         fault.target_size() > 1 ? " in turn" : "", fault.period_ms(), duration);
    case TAKE_SNAPSHOT: return fmt::format("ask {} to take a snapshot", target);
    case STOP: return fmt::format("stop {} with SIGTERM{}", target, duration);
    case ROLLING_RESTART:
      return fmt::format("restart {} with SIGTERM, one every {} ms{}", target, fault.period_ms(),
                         duration);
    case RELOAD: return "send SIGHUP and SIGUSR2 to " + target;
    case NO_DESCRIPTORS: return fmt::format("let {} run out of descriptors{}", target, duration);
    case RESET_CLIENTS: return "reset the connections of all clients to " + target;
    case MOVE_ADDRESS:
      if (!fault.has_period_ms())
        return fmt::format("give {} a new address at each restart{}", target, duration);
      return fmt::format("move {} to a new address, and let the old one be dead{}", target,
                         duration);
    case FOREIGN_NODE:
      return fmt::format("{}, and another cluster gets its address{}", loses_power, duration);
    case SECOND_BOOTSTRAP:
      return fmt::format("run two new nodes with --bootstrap, and with {} in --peers{}", target,
                         duration);
    case UNSAFE_RECOVER:
      return fmt::format("in a branch of the run, lose all nodes but {}, and recover it", target);
    case STALL_THREADS: return "stall a thread of " + target + duration;
    case DELAY_THREADS:
      if (!fault.has_file())
        return fmt::format("delay threads of {} by up to {} ms{}", target, fault.by_ms(), duration);
      return fmt::format("delay a thread of {} by {} at {}+{:#x}{}", target,
                         delay_text(delay_us_of(fault)), printable(fault.file()), fault.place(),
                         fault.ordinal() > 1 ? fmt::format(", in pass {}", fault.ordinal()) : "");
    case BUSY: return busy_text(fault, target) + duration;
    case SLOW_LOOPBACK:
      return fmt::format("delay the loopback traffic of {} by up to {}{}", target,
                         delay_text(fault.by_us()), duration);
    case BACKUP: return fmt::format("take a backup, with {} first in --peers", target);
    case MESSAGES: return messages_text(fault) + duration;
    case ACTION: return fmt::format("run the action {} on {}", printable(fault.action()), target);
    case UPGRADE: return fmt::format("upgrade {}, one at a time{}", target, duration);
    case CUT_FILE: return fmt::format("{}{}, and a file is cut short", loses_power, duration);
    case IDLE:
      return (fault.reads() ? "let the clients only read" : "let the clients rest") + duration;
    case ASK:
      return fmt::format("send {} a read and a write every {} ms{}", target, fault.period_ms(),
                         duration);
  }
  return fault_name(fault.kind());
}

}  // namespace

std::string node_name(uint32_t host, const NodeNames& names) {
  return host < names.size() ? names[host] : fmt::format("n{}", host + 1);
}

std::string targets_text(const google::protobuf::RepeatedPtrField<Target>& targets,
                         const NodeNames& names) {
  std::string text;
  std::set<Role> described;
  for (const Target& target : targets) {
    std::string words = target_text(target, names);
    const Role role = target.role();
    if (target.has_role() && (role == FOLLOWER || role == RANDOM_FOLLOWER)) {
      if (!described.insert(role).second) continue;
      // Targets with the same `pick` are the same follower, so count them only once.
      std::set<int64_t> picks;
      for (const Target& other : targets) {
        if (other.has_role() && other.role() == role) picks.insert(other.pick());
      }
      if (picks.size() > 1) {
        words = fmt::format("{} {}followers", picks.size(), role == FOLLOWER ? "" : "random ");
      }
    }
    text += (text.empty() ? "" : ", ") + words;
  }
  return text;
}

std::string trigger_text(const Trigger& trigger) {
  if (trigger.has_at_ms()) return fmt::format("at {} ms", trigger.at_ms());
  std::string text =
      trigger.after_ms() > 0 ? fmt::format("{} ms after ", trigger.after_ms()) : "as soon as ";
  text += condition_text(trigger.when());
  if (trigger.from_ms() > 0) {
    text += fmt::format(" (ignoring the first {} ms of the run)", trigger.from_ms());
  }
  return text;
}

std::string delay_text(int64_t length_us) {
  std::string number = fmt::format("{}.{:03}", length_us / 1000, length_us % 1000);
  number.erase(number.find_last_not_of('0') + 1);
  if (number.ends_with('.')) number.pop_back();
  return number + " ms";
}

std::string fault_name(FaultKind kind) { return lower_case(FaultKind_Name(kind)); }

std::string group_name(Group group) { return lower_case(Group_Name(group)); }

std::string fault_text(const Fault& fault) {
  return fmt::format("fault {}: {}", fault.id(), fault_action_text(fault));
}

std::string fault_action_text(const Fault& fault, const NodeNames& names) {
  std::string text = action_text(fault, names);
  if (fault.trigger().first_start()) text += ", during the first start";
  if (fault.sent_arrive()) text += ", but let messages in flight arrive";
  if (restarts_at_once(fault)) text += ", with an immediate restart";
  return text;
}

std::string noise_text(const NoiseEvent& noise) {
  const auto effect = [&] {
    switch (noise.effect()) {
      case NoiseEvent::LOSE: return "is lost";
      case NoiseEvent::DELAY: return "is delayed";
      case NoiseEvent::DUPLICATE: return "arrives twice";
      case NoiseEvent::REPLAY: return "arrives a second time, much later";
      case NoiseEvent::CORRUPT: return "is corrupted on the wire";
    }
    return "?";
  };
  const auto node = [](int64_t number) { return fmt::format("n{}", number); };
  const std::string client = fmt::format("client {}", noise.client());
  std::string type = "message";
  if (noise.has_message()) type = enum_name_text(MessageType_Name(noise.message())) + " message";
  if (noise.has_client()) type = noise.has_to() ? "request" : "answer";
  const std::string from =
      noise.at_us() > 0 ? fmt::format("counting from {} ms, ", noise.at_us() / 1000) : "";
  return fmt::format("{}the {} {} from {} to {} {}", from, ordinal_text(noise.ordinal()), type,
                     noise.has_from() ? node(noise.from()) : client,
                     noise.has_to() ? node(noise.to()) : client, effect());
}

std::string operation_text(const ClientOperation& operation) {
  if (operation.has_request() && lifetime_operation_error(operation).empty()) {
    const std::string& request = operation.request();
    return fmt::format("client {} sends '{}'{}", operation.client(),
                       operation.get() ? query_text(request) : command_text(request),
                       details_text(operation));
  }
  if (operation.has_request()) {
    return fmt::format("client {} {} '{}'{}", operation.client(),
                       operation.get() ? "reads" : "sends", printable(operation.request()),
                       details_text(operation));
  }
  if (operation.get()) {
    return fmt::format("client {} reads {}{}", operation.client(), printable(operation.counter()),
                       operation.has_via() ? details_text(operation) : "");
  }
  return fmt::format("client {} increments {} by {}{}", operation.client(),
                     printable(operation.counter()), operation.add(), details_text(operation));
}

std::string operation_name(const ClientOperation& operation) {
  if (operation.get()) {
    return fmt::format("client {}'s read of {}", operation.client(),
                       printable(operation.counter()));
  }
  return fmt::format("client {}'s increment of {} by {}{}", operation.client(),
                     printable(operation.counter()), operation.add(), details_text(operation));
}

}  // namespace tally::sim
