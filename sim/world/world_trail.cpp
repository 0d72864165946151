// This file writes the trail of a run: a text file in which each line has a hash of the run so far.
// Comparing two trails shows where the runs begin to differ.
#include <fmt/format.h>

#include <utility>

#include "sim/plan/plan.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

std::string_view kind_name(EventKind kind) {
  switch (kind) {
    case EventKind::kStart: return "starts";
    case EventKind::kDeliver: return "receives";
    case EventKind::kTimer: return "gets a timer event";
    case EventKind::kClientWake:
    case EventKind::kWake: return "wakes up";
    case EventKind::kDisk: return "completes disk operation";
    case EventKind::kClientReceive: return "receives";
    case EventKind::kClientConnectionLost: return "loses its connection";
    case EventKind::kClientOperation: return "is due for an operation in lane";
    case EventKind::kClientTimer: return "gets a timer event";
    case EventKind::kFault: return "begins";
    case EventKind::kFaultStep: return "takes its next step";
    case EventKind::kFaultEnd: return "ends";
    case EventKind::kPhase: return "ends";
    case EventKind::kStage: return "begins";
    case EventKind::kLocalRead: return "gets a read from its local client";
    case EventKind::kSegment: return "gets a segment of a connection";
    case EventKind::kSocketsReady: return "finds its sockets ready";
  }
  return "?";
}

}  // namespace

// Returns a short description of the event, such as "at 5000 ns: n1 wakes up".
// REQUIRES: the event has not been handled yet. Handling a delivery removes the message from the
// network, and this function needs to read that message.
std::string World::describe(const Event& event) const {
  const auto ns = event.at.time_since_epoch().count();
  std::string who = fmt::format("n{}", event.who + 1);
  std::string what(kind_name(event.kind));
  switch (event.kind) {
    case EventKind::kDeliver:
    case EventKind::kClientReceive: {
      const Packet& packet = network_.peek(event.a);
      what += " from " + endpoint_text(packet.from) + ": " + cluster_->text_of(packet);
      break;
    }
    case EventKind::kDisk: what += fmt::format(" {}", event.a); break;
    case EventKind::kClientConnectionLost: what += fmt::format(" to n{}", event.a); break;
    case EventKind::kClientOperation: what += fmt::format(" {}", event.a); break;
    default: break;
  }
  switch (event.kind) {
    case EventKind::kClientReceive:
    case EventKind::kClientConnectionLost:
    case EventKind::kClientOperation:
    case EventKind::kClientWake:
    case EventKind::kClientTimer: who = fmt::format("client {}", event.who); break;
    case EventKind::kSegment:
      if (event.who >= hosts_.size()) who = fmt::format("client {}", event.who - hosts_.size());
      break;
    case EventKind::kFault:
    case EventKind::kFaultStep:
    case EventKind::kFaultEnd: who = fault_text(spec_.plan[event.a]); break;
    case EventKind::kStage: who = fmt::format("stage {}", event.a); break;
    case EventKind::kPhase: who = "a phase of the run"; break;
    default: break;
  }
  return fmt::format("at {} ns: {} {}", ns, who, what);
}

// Writes the event number and a hash of the run so far to the trail file. Comparing two runs' files
// shows where the runs diverge.
void World::print_trail() {
  if (event_description_.empty()) return;
  const std::string described = std::exchange(event_description_, "");
  // Normally, only every 64th event is printed. But from event number `trail_first` to
  // `trail_last`, every event is printed, together with its description.
  const bool each = event_count_ >= spec_.trail_first && event_count_ <= spec_.trail_last;
  if (!each && event_count_ % Digest::kCheckpointInterval != 0) return;
  fmt::print(spec_.trail, "trail {} {:016x}{}{}\n", event_count_, digest_.value(), each ? " " : "",
             each ? described : "");
}

}  // namespace tally::sim
