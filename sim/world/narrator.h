// Narrator writes the trace of a run as text for people to read. Each line gives the time, the
// node, and "cause -> effect".
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/note.h"
#include "core/wire/message.h"
#include "sim/world/chronicle.h"
#include "sim/world/event_queue.h"
#include "sim/world/host.h"
#include "sim/world/story.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

// Writes the trace: a readable account of what happens in a simulated run. The narrator only
// observes, and never affects the run. When tracing is off, it costs almost nothing.
class Narrator {
 public:
  // `reader` gets each line at once, `story` stores all lines for later, and `chronicle` only the
  // main ones. Each may be null. The last two must outlive the narrator.
  Narrator(TraceReader reader, Story* story, Chronicle* chronicle = nullptr)
      : reader_(std::move(reader)), story_(story), chronicle_(chronicle) {}
  // Null unless the run keeps one.
  Chronicle* chronicle() const { return chronicle_; }
  // Returns true if anybody reads or records the trace of this run. If nobody does, callers can
  // skip building the text for the trace.
  bool is_enabled() const {
    return __builtin_expect(reader_ != nullptr || story_ != nullptr, false);  // sweeps have neither
  }

  // The next two functions record a node's inputs, such as a message or a timeout, for its next
  // trace line. Call them before the node handles the input.
  // REQUIRES: tracing is on (is_enabled() returns true).

  // The trace has lines such as "its timer went off -> became candidate". This function supplies
  // the text before the arrow.
  void add_cause(const Host& host, std::string text);
  // A node's line in the trace has the form "cause -> effect". These functions set the cause to
  // "wakes up" or "its sockets are ready", but only if no other cause has been recorded yet. A more
  // exact cause replaces the second.
  void add_wake_cause(const Host& host);
  void add_sockets_cause(const Host& host);
  // Call this when a node goes down. It discards the inputs that the node received but never
  // handled, so that they do not appear in the node's next trace line.
  void forget_causes(const Host& host);
  // Writes a trace line that says which inputs the node has just handled and what it did in
  // response. If the node did nothing worth reporting, the line is skipped, unless `always` is
  // true or the node has ignored a message.
  void step(VirtualTime at, const Host& host, Effects effects, const std::vector<Note>& notes,
            bool always);
  // Call this when a CHECK has failed. It writes the error message `why` to the trace, and names
  // the node that was running, if any.
  void on_check_failed(VirtualTime at, const std::string& why);
  // Records that no node's code is running any more. Call this at the end of each event. Otherwise,
  // if a CHECK failed later, the trace would wrongly blame the node that ran last.
  void end_event() { running_host_ = kNoHost; }

  void write_line(TraceLine line);
  // Writes a line that the chronicle gets too. Call this even if is_enabled() returns false.
  void write_main_line(VirtualTime at, Who who, std::string words,
                       Chronicle::Line::Kind kind = Chronicle::Line::kPlain);

  // The trace shows a node's inputs and its reactions on one line: "causes -> effects". The parts
  // become known one by one. This struct collects them until the line is printed.
  struct Pending {
    std::string causes;
    bool has_vague_cause = false;
    std::set<std::string> answered;  // the requests whose answers are among the causes
    // Describes the node's outgoing messages for the trace. Only two kinds of messages are
    // mentioned:
    // - Answers to requests, such as "answers client 0: 5".
    // - Messages that the network has lost, such as "lost on the way to n2: heartbeat ...".
    Effects effects;
    // True if this trace line reports a message that the network dropped at random. Messages that
    // are lost because of a cut link do not count.
    bool noise = false;
    // True if the line is printed even if the node does nothing (see is_routine()).
    bool has_news = false;
    // True if the node has answered a client's read from its own data. False if it only forwarded
    // the leader's answer.
    bool read = false;
    Effects sent;  // all other messages, which are told only if the step breaks a rule
    std::vector<TraceLine> later_lines;  // of clients within the node's process
  };

  Pending& pending(size_t number);

 private:
  static constexpr size_t kNoHost = ~size_t{0};

  TraceReader reader_;
  Story* story_;
  Chronicle* chronicle_;
  // For each host, the trace text that has been collected but not printed yet.
  std::vector<Pending> pending_;
  // The index of the host that is running right now, or kNoHost. Used to say in the trace on which
  // host a CHECK failed.
  size_t running_host_ = kNoHost;
};

// Adds `item` to the end of the text `list`, with `between` as a separator. Ignores empty items.
void add_to_list(std::string& list, std::string_view between, std::string_view item);
// Ignores an empty text.
void add_effect(Effects& effects, std::string text, Effect::Kind kind = Effect::kPlain);

}  // namespace tally::sim
