// Narrator writes the trace of a run as text for people to read. Each line gives the time, the
// node, and "cause -> effect".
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
// Formats one line of the trace in three columns: the time, who the line is about (such as "n1" or
// "client 0"), and what happened.
std::string trace_line(VirtualTime at, std::string_view who, std::string_view text);

// Writes the trace: a readable account of what happens in a simulated run. The narrator only
// observes, and never affects the run. When tracing is off, it costs almost nothing.
class Narrator {
 public:
  // Creates a narrator that passes each line of the trace to `reader` and records it in `story`.
  // Either of the two may be null. `workload` converts commands and replies to text. `story` and
  // `workload` must outlive the narrator.
  Narrator(TraceReader reader, Story* story, const Workload& workload)
      : reader_(std::move(reader)), story_(story), workload_(workload) {}
  // Returns true if anybody reads or records the trace of this run. If nobody does, callers can
  // skip building the text for the trace.
  bool on() const {
    return __builtin_expect(reader_ != nullptr || story_ != nullptr, false);  // sweeps have neither
  }

  // The trace shows what a node reacted to and what it did, in the form "cause -> effect". Use the
  // next three functions to record the cause, such as "its timer went off", before you call the
  // node. Causes that the node handles together share one line.
  // REQUIRES: tracing is on (on() returns true).

  // Call this before the node handles a message. The trace will name the message as the reason why
  // the node ran. If the message is unusually late, pass its total time in the network as
  // `late_by`. Otherwise pass 0.
  void cause_message(const Host& host, const Packet& packet, Duration late_by);
  // Tells the trace why the node's code is about to run. `text` describes the reason. If the node
  // has received a message, call cause_message() instead.
  void cause(const Host& host, std::string text);
  // A node's line in the trace has the form "cause -> effect". This function sets the cause to
  // "wakes up", but only if no other cause has been recorded yet. Call it when the node wakes up to
  // handle its input.
  void cause_wake(const Host& host);
  // The narrator collects a node's inputs, such as "a disk call completed", and prints them after
  // the node has run. Call this to discard them if the node went down before handling them.
  void forget_causes(const Host& host);
  // Writes a trace line that says which inputs the node has just handled and what it did in
  // response. If the node did nothing worth reporting, the line is skipped, unless `always` is
  // true.
  void step(VirtualTime at, const Host& host, bool always);
  // Writes the trace line for a failed CHECK, whose message is `why`. Call this instead of step(),
  // because the failure keeps the node from finishing its step.
  void step_fails(VirtualTime at, const std::string& why);
  // Records that no node's code is running any more. Call this at the end of each event. Otherwise,
  // if a CHECK failed later, the trace would wrongly blame the node that ran last.
  void end_event() { acting_ = kNobody; }

  // Call this when a node or client has sent a message. Only requests from clients and successful
  // answers from nodes are added to the trace.
  void sent(VirtualTime at, const Packet& packet);
  // Call this for every message that has arrived or was lost. It prints nothing. It only stores the
  // message in `story_`, from which reports about the run are made later.
  void message_ends(VirtualTime at, const Packet& packet, MessageType type, VirtualTime sent_at,
                    MessageFate fate);
  // Reports a message that was lost at the moment of sending. `by_chance` says why:
  // - true: bad luck, for example the network dropped the message at random.
  // - false: the simulator has cut the link, for example in a network partition.
  void lost(VirtualTime at, const Packet& packet, bool by_chance);
  // Call this when a message was lost on its way, because its link was cut or reset after the
  // message had been sent.
  void lost_under_way(VirtualTime at, const Packet& packet);
  // Call this when a message has arrived but is discarded, because its sender or its receiver does
  // not accept the other as a member (see Cluster::admit()).
  void ignored(VirtualTime at, const Packet& packet);
  // Writes to the trace that a client has received an answer. `late_by` is normally 0. For an
  // unusually late answer, it is the time that the answer has spent in the network.
  void client_receives(VirtualTime at, const Packet& packet, Duration late_by);

  // Adds the line `text` to the trace. `who` is its subject, such as "client 0".
  // - `noise`: true if the line reports a randomly lost message. `tallysim explain` treats such
  //   losses as possible causes of a failure.
  // - `notes`: the events that the node has just reported, such as `became_leader`.
  void line(VirtualTime at, std::string_view who, std::string_view text, bool noise = false,
            std::vector<NoteKind> notes = {});

 private:
  static constexpr size_t kNobody = ~size_t{0};
  // Each time a node runs, the trace can get one line of the form "causes -> effects". This struct
  // collects the text for that line. After the node has run, step() prints and clears the text.
  struct Pending {
    std::string causes;
    // Describes the node's outgoing messages for the trace. Only two kinds of messages are
    // mentioned:
    // - Answers to requests, such as "answers client 0: 5".
    // - Messages that the network has lost, such as "lost on the way to n2: heartbeat ...".
    std::string effects;
    // True if this trace line reports a message that the network dropped at random. Messages that
    // are lost because of a cut link do not count.
    bool noise = false;
    // True if the node has just answered a client's read from its own data, rather than passing on
    // the leader's answer. The trace line then ends with "from its state after entry N".
    bool read = false;
  };

  Pending& pending(size_t number);
  std::string text_of(const Packet& packet) const;
  // Finds the request that `answer` replies to, and returns its description for the trace. Returns
  // an empty string if the request is unknown.
  std::string request_of(const Packet& answer) const;

  TraceReader reader_;
  Story* story_;
  const Workload& workload_;
  // For each host: the text that has been collected for its next line in the trace, such as the
  // messages that its node has received.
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
