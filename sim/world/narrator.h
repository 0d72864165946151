// Narrator writes the trace of a run as text for people to read.
//
// Each line describes one thing that happened: the time, the node, and "cause -> effect". The
// narrator has no influence on the run. If no trace is wanted, it costs almost nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/note.h"
#include "core/wire/message.h"
#include "sim/workload/workload.h"
#include "sim/world/event_queue.h"
#include "sim/world/host.h"
#include "sim/world/story.h"

namespace tally::sim {

// A function that receives each line of a trace, as soon as the described event has happened. `who`
// is the node, client or other part of the world that the line is about, such as "n1", "client 0"
// or "fault".
using TraceReader =
    std::function<void(VirtualTime at, std::string_view who, std::string_view text)>;
// Formats a time in nanoseconds as milliseconds, such as "502.528".
std::string ms_text(int64_t ns);
// Returns a line of a trace as people see it: the time, `who` and `text`, each in its own column.
std::string trace_line(VirtualTime at, std::string_view who, std::string_view text);

class Narrator {
 public:
  // Creates a narrator that passes each line of the trace to `reader` and records it in `story`.
  // Either of the two may be null. `workload` converts commands and replies to text. `story` and
  // `workload` must outlive the narrator.
  Narrator(TraceReader reader, Story* story, const Workload& workload)
      : reader_(std::move(reader)), story_(story), workload_(workload) {}
  // Returns true if the trace is needed, because there is a TraceReader or a Story to receive it.
  // If it returns false, callers can skip building the text.
  bool on() const {
    return __builtin_expect(reader_ != nullptr || story_ != nullptr, false);  // sweeps have neither
  }

  // The functions cause_message(), cause() and cause_wake() record why a host's node is about to
  // run. If the node handles several inputs together, all their causes are listed.
  // REQUIRES: on()

  // Call this when the node has received a message. `late_by` is normally 0. For an unusually late
  // message, it is the time that the message has spent in the network.
  void cause_message(const Host& host, const Packet& packet, Duration late_by);
  // Records for the trace why the node is about to run. `text` describes the reason. If the reason
  // is a message, call cause_message() instead.
  void cause(const Host& host, std::string text);
  // Call this when the node wakes up to handle its input. If the trace has no other reason why the
  // node runs, such as a message, it will say "wakes up".
  void cause_wake(const Host& host);
  // Discards the recorded reasons why the host's node was about to run. Call this if the node went
  // down before it could run.
  void forget_causes(const Host& host);
  // Call this when the node has run. Writes the line "causes -> effects", which says why the node
  // ran and what it did. If the node did nothing worth reporting, the line is written only if
  // `always` is true.
  void step(VirtualTime at, const Host& host, bool always);
  // Writes the trace line for a failed CHECK, whose message is `why`. Call this instead of step(),
  // because the failure keeps the node from finishing its step.
  void step_fails(VirtualTime at, const std::string& why);
  // Call this at the end of each event, when no node's code is running any more. If a CHECK fails
  // later, the trace then does not blame the node that ran last.
  void end_event() { acting_ = kNobody; }

  // Call this when a node or client has sent a message. Only two kinds of messages appear in the
  // trace:
  // - A request from a client gets its own line.
  // - A successful answer from a node is added to the next line about that node.
  void sent(VirtualTime at, const Packet& packet);
  // Call this for every message that has arrived or was lost. The message is recorded in the Story,
  // but gets no line in the trace.
  void message_ends(VirtualTime at, const Packet& packet, MessageType type, VirtualTime sent_at,
                    MessageFate fate);
  // Call this when a message was lost at the moment of sending. `by_chance` is false if its link is
  // cut, and true for other causes, such as a random loss.
  void lost(VirtualTime at, const Packet& packet, bool by_chance);
  // Call this when a message was lost on its way, because its link was cut or reset after the
  // message had been sent.
  void lost_under_way(VirtualTime at, const Packet& packet);
  // Call this when a message has arrived but is discarded, because one of the two nodes does not
  // accept the other as a member (see Cluster::admit()).
  void ignored(VirtualTime at, const Packet& packet);
  // Call this when a client has received an answer. `late_by` is normally 0. For an unusually late
  // answer, it is the time that the answer has spent in the network.
  void client_receives(VirtualTime at, const Packet& packet, Duration late_by);

  // Writes one line to the trace.
  // - `who` is the subject of the line, such as "fault", "phase" or "client 0".
  // - `noise` is true if the line reports a message that was lost at random. `tallysim explain`
  //   treats such a loss like a fault.
  // - `notes` lists the kinds of the node's trace events that the line reports, if any.
  void line(VirtualTime at, std::string_view who, std::string_view text, bool noise = false,
            std::vector<NoteKind> notes = {});

 private:
  static constexpr size_t kNobody = ~size_t{0};
  // The parts of the next trace line about one node. They are collected until the node has run.
  // step() then writes the line and clears them.
  struct Pending {
    std::string causes;
    // The part of the trace line that lists the answers that the node has sent, and those of its
    // messages that were lost.
    std::string effects;
    // True if the network has dropped one of the node's messages at random. A message that is lost
    // because its link is cut does not set this flag.
    bool noise = false;
    // True if the node has answered a read from its own state. False if it has only passed on the
    // leader's answer.
    bool read = false;
  };

  Pending& pending(size_t number);
  std::string text_of(const Packet& packet) const;
  // Returns the text of the request to which a node has sent `answer`, or an empty string if the
  // request is unknown.
  std::string request_of(const Packet& answer) const;

  TraceReader reader_;
  Story* story_;
  const Workload& workload_;
  // For each host: what has been collected for the next trace line about its node.
  std::vector<Pending> pending_;
  // The number of the host whose node is running now, or kNobody. If a CHECK fails, the trace names
  // this node.
  size_t acting_ = kNobody;
  // The text of every request sent so far, so that the trace can say what an answer is about. The
  // key consists of the sender's endpoint and the request id that the sender chose.
  std::map<std::pair<uint64_t, uint64_t>, std::string> requests_;
};

// Adds `item` to the end of the text `list`, with `between` as a separator. Ignores empty items.
void add_to_list(std::string& list, std::string_view between, std::string_view item);
// Returns what a client asks for, such as "increment c0 by 1 (session 2, sequence 5)".
std::string request_text(const ClientRequest& request, const Workload& workload);
// Returns the name of a node or client in the trace, such as "n1" or "client 0".
std::string endpoint_text(Endpoint endpoint);
// Returns the members of a group, such as "n1, n2, n4 (learner)". During a change, the text also
// names the old voters that will lose their vote.
std::string members_text(const Members& members);
// Returns a text that describes a message, such as "append: term 3, entries 5..7 after 4 (term 2),
// commit 3".
std::string message_text(const Packet& packet, const Workload& workload);

}  // namespace tally::sim
