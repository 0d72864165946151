// Produces English descriptions of faults, of client operations, and of messages that the network
// loses, delays, repeats or corrupts. The texts are used in traces, and in the scenario files that
// `tallysim shrink` writes.
#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

std::string target_text(const Target& target) {
  if (target.has_node()) return fmt::format("n{}", target.node());
  switch (target.role()) {
    case LEADER: return "the leader";
    case FOLLOWER: return "a follower";
    case RANDOM_FOLLOWER: return "a random follower";
    case LEADER_MAJORITY: return "the leader with a quorum";
    case LEADER_MINORITY: return "the leader with less than a quorum";
    case SUBJECT: return "the node that triggers the fault";
  }
  return "?";
}

std::string targets_text(const google::protobuf::RepeatedPtrField<Target>& targets) {
  std::string text;
  for (const Target& target : targets) {
    text += (text.empty() ? "" : ", ") + target_text(target);
  }
  return text;
}

std::string lower_case(std::string name) {
  for (char& c : name) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  return name;
}

std::string enum_name_text(std::string name) {
  std::replace(name.begin(), name.end(), '_', ' ');
  return lower_case(name);
}

std::string condition_text(const Condition& condition) {
  switch (condition.which_case()) {
    case Condition::kLeaderElected: return "somebody leads";
    case Condition::kNodeLeads: return fmt::format("n{} leads", condition.node_leads());
    case Condition::kUncommittedTail:
      return fmt::format("a leader holds {} uncommitted entries", condition.uncommitted_tail());
    case Condition::kCommitted: return fmt::format("entry {} is committed", condition.committed());
    case Condition::kAppended: {
      const Appended& appended = condition.appended();
      return fmt::format("{} holds entry {}, not committed",
                         appended.has_node() ? fmt::format("n{}", appended.node()) : "a node",
                         appended.index());
    }
    case Condition::kNote: {
      const NoteSeen& note = condition.note();
      std::string text =
          fmt::format("{} notes {}", note.has_node() ? fmt::format("n{}", note.node()) : "a node",
                      enum_name_text(note.name()));
      return note.count() > 1 ? text + fmt::format(" (time {})", note.count()) : text;
    }
    case Condition::WHICH_NOT_SET: break;
  }
  return "?";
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
  text += (types.empty() ? "" : " of type " + types) + " from ";
  text += fault.target_size() > 0 ? targets_text(fault.target()) : "anyone";
  text += " to " + (fault.peer_size() > 0 ? targets_text(fault.peer()) : "anyone");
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
  switch (operation.manner()) {
    case ClientOperation::KEYED: return text + ", with a key";
    case ClientOperation::ASKED: return text + ", with a key, and asks what became of it";
    case ClientOperation::REUSED: return text + ", with the number of an earlier request";
    case ClientOperation::GUESSED: return text + ", after a stranger has guessed its session";
    case ClientOperation::RESUMED: return text + ", restarts, and continues in its session";
    case ClientOperation::PIPELINED: return text + ", and reads the counter in the same command";
    default: return text;
  }
}

// Describes what the fault does, in the form of a command such as "crash n2".
std::string action_text(const Fault& fault) {
  const std::string target = targets_text(fault.target());
  const std::string peer = fault.peer_size() > 0 ? targets_text(fault.peer()) : "the rest";
  switch (fault.kind()) {
    case PARTITION: return fmt::format("cut {} off from {}", target, peer);
    case ISOLATE_LEADER: return fmt::format("isolate {} from {}", target, peer);
    case ONE_WAY: return fmt::format("lose all that {} send to {}", target, peer);
    case BRIDGE:
      return fmt::format("cut {} off from all but {}", fault.peer_size() > 0 ? peer : "nobody",
                         target);
    case RING: return "let each node hear only the two next to it";
    case FLAP:
      return fmt::format("cut {} off from {} and back every {} ms", target, peer,
                         fault.period_ms());
    case CRASH: return "crash " + target;
    case CRASH_ALL: return "crash all nodes";
    case CRASH_POINT:
      return fmt::format("crash {} at its next {}", target,
                         enum_name_text(CrashPoint_Name(fault.point())));
    case KILL: return "kill " + target;
    case PAUSE: return "pause " + target;
    case CLOCK_JUMP:
      return fmt::format("set the clock of {} forward by {} ms", target, fault.by_ms());
    case SLOW_DISK: return fmt::format("slow the disk of {} by factor {}", target, fault.factor());
    case SLOW_LINK:
      return fmt::format("delay messages of {} to {} by {} ms", target, peer, fault.by_ms());
    case RESET_LINKS: return fmt::format("lose what is under way between {} and {}", target, peer);
    case DISK_STALL: return "hang the disk of " + target;
    case SYNC_FAILS: return fmt::format("let the next sync of {} fail", target);
    case DISK_FULL:
      return fmt::format("leave only {} bytes free on the disk of {}", fault.room_bytes(), target);
    case BIT_ROT: return fmt::format("flip a bit on the disk of {}", target);
    case MISDIRECTED_WRITE: return fmt::format("put a write of {} in the wrong place", target);
    case READ_ERROR: return fmt::format("make a sector of {} unreadable", target);
    case WIPE: return fmt::format("crash {} and wipe its disk", target);
    case LOST_WRITE: return fmt::format("crash {} and lose its newest write", target);
    case OLD_COPY: return fmt::format("copy the disk of {}, and bring the copy back", target);
    case CHANGE_MEMBERS:
      return fmt::format("ask every {} ms for a group with the voters {}", fault.period_ms(),
                         target);
    case NEW_DISK:
      return fmt::format("lose all data of {}, and ask every {} ms to replace it with a new node",
                         target, fault.period_ms());
    case FALSE_ALARM:
      return fmt::format("make {} believe that the process of {} has ended", peer, target);
    case TRANSFER:
      if (lets_leader_choose(fault)) return "ask the leader to hand over to a node of its choice";
      if (!fault.has_period_ms()) return "ask the leader to hand over to " + target;
      return fmt::format("ask the leader every {} ms to hand over to the next of {}",
                         fault.period_ms(), target);
    case TAKE_SNAPSHOT: return fmt::format("ask {} for a snapshot", target);
    case MESSAGES: return messages_text(fault);
  }
  return fault_name(fault.kind());
}

}  // namespace

std::string trigger_text(const Trigger& trigger) {
  if (trigger.has_at_ms()) return fmt::format("at {} ms", trigger.at_ms());
  std::string text = trigger.from_ms() > 0 ? fmt::format("from {} ms on, ", trigger.from_ms()) : "";
  text += "as soon as " + condition_text(trigger.when());
  return trigger.after_ms() > 0 ? text + fmt::format(", {} ms later", trigger.after_ms()) : text;
}

std::string fault_name(FaultKind kind) { return lower_case(FaultKind_Name(kind)); }

std::string group_name(Group group) { return lower_case(Group_Name(group)); }

std::string fault_text(const Fault& fault) {
  std::string text = fmt::format("fault {}: {}", fault.id(), action_text(fault));
  if (fault.clients()) text += ", and from clients";
  if (fault.sent_arrive()) text += ", but let sent messages arrive";
  if (fault.has_ordinal()) text += fmt::format(" number {}", fault.ordinal());
  if (fault.restart()) text += " and crash it";
  if (!has_end(fault) || !fault.has_duration_ms()) return text;
  if (fault.duration_ms() == 0) {
    return text + (takes_down(fault) ? ", back" : ", over") + " at once";
  }
  return text +
         fmt::format(" {} {} ms", fault.kind() == OLD_COPY ? "after" : "for", fault.duration_ms());
}

std::string noise_text(const NoiseEvent& noise) {
  const auto effect = [&] {
    switch (noise.effect()) {
      case NoiseEvent::LOSE: return "is lost";
      case NoiseEvent::DELAY: return "takes long";
      case NoiseEvent::DUPLICATE: return "arrives twice";
      case NoiseEvent::REPLAY: return "arrives once more, very late";
      case NoiseEvent::CORRUPT: return "is corrupted on the wire";
    }
    return "?";
  };
  const auto node = [](int64_t number) { return fmt::format("n{}", number); };
  const std::string client = fmt::format("client {}", noise.client());
  std::string type =
      noise.has_message() ? enum_name_text(MessageType_Name(noise.message())) : "message";
  if (noise.has_client()) type = noise.has_to() ? "request" : "answer";
  const std::string which = noise.at_us() > 0 && noise.ordinal() == 1
                                ? "the next " + type
                                : fmt::format("{} {}", type, noise.ordinal());
  const std::string from =
      noise.at_us() > 0 ? fmt::format("from {} ms on, ", noise.at_us() / 1000) : "";
  return fmt::format("{}{} of {} to {} {}", from, which,
                     noise.has_from() ? node(noise.from()) : client,
                     noise.has_to() ? node(noise.to()) : client, effect());
}

std::string operation_text(const ClientOperation& operation) {
  if (operation.has_request()) {
    return fmt::format("client {} {} '{}'{}", operation.client(),
                       operation.get() ? "reads" : "sends", operation.request(),
                       details_text(operation));
  }
  if (operation.get()) {
    return fmt::format("client {} reads {}", operation.client(), operation.counter());
  }
  return fmt::format("client {} increments {} by {}{}", operation.client(), operation.counter(),
                     operation.add(), details_text(operation));
}

std::string operation_name(const ClientOperation& operation) {
  if (operation.get()) {
    return fmt::format("client {}'s get of {}", operation.client(), operation.counter());
  }
  return fmt::format("client {}'s increment of {} by {}{}", operation.client(), operation.counter(),
                     operation.add(), details_text(operation));
}

}  // namespace tally::sim
