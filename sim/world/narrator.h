// Narrator writes the trace of a run as text for people to read. Each line gives the time, the
// node, and "cause -> effect".
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/note.h"
#include "core/wire/message.h"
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

// In the trace, the report of a lost message begins with these words.
inline constexpr std::string_view kLostText = "lost on the way";

// The cause of a step for which nothing more exact is known.
inline constexpr std::string_view kSocketsReadyText = "its sockets are ready";

// Writes the trace: a readable account of what happens in a simulated run. The narrator only
// observes, and never affects the run. When tracing is off, it costs almost nothing.
class Narrator {
 public:
  // The trace can go to two places: `reader` gets each line at once, and `story` stores the lines
  // for later. Pass null for either one if it is not needed. `story` must outlive the narrator.
  Narrator(TraceReader reader, Story* story) : reader_(std::move(reader)), story_(story) {}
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
  // A node's line in the trace has the form "cause -> effect". This function sets the cause to
  // "wakes up", but only if no other cause has been recorded yet. Call it when the node wakes up to
  // handle its input.
  void add_wake_cause(const Host& host, std::string_view text = "wakes up");
  // Call this when a node goes down. It discards the inputs that the node received but never
  // handled, so that they do not appear in the node's next trace line.
  void forget_causes(const Host& host);
  // Writes a trace line that says which inputs the node has just handled and what it did in
  // response. If the node did nothing worth reporting, the line is skipped, unless `always` is
  // true or the node has ignored a message.
  void step(VirtualTime at, const Host& host, std::string effects, const std::vector<Note>& notes,
            bool always);
  // Call this when a CHECK has failed. It writes the error message `why` to the trace, and names
  // the node that was running, if any.
  void on_check_failed(VirtualTime at, const std::string& why);
  // Records that no node's code is running any more. Call this at the end of each event. Otherwise,
  // if a CHECK failed later, the trace would wrongly blame the node that ran last.
  void end_event() { running_host_ = kNoHost; }

  // Adds a line to the trace.
  // - `who`: whom the line is about, such as "client 0".
  // - `noise`: true if the line reports a randomly lost message. `tallysim explain` then treats the
  //   loss as a possible cause of a failure.
  // - `notes`: the kinds of events that the line reports, such as "became leader".
  void write_line(VirtualTime at, std::string_view who, std::string_view text, bool noise = false,
                  std::vector<NoteKind> notes = {});
  // Writes a line that a program has printed. It may have any bytes.
  void write_log(VirtualTime at, std::string_view who, std::string_view line);

  // The trace shows a node's inputs and its reactions on one line: "causes -> effects". The parts
  // become known one by one. This struct collects them until the line is printed.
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
    // True if the line is printed even if the node does nothing (see is_routine()).
    bool has_news = false;
    // True if the node has answered a client's read from its own data. False if it only forwarded
    // the leader's answer.
    bool read = false;
  };

  Pending& pending(size_t number);

 private:
  static constexpr size_t kNoHost = ~size_t{0};

  TraceReader reader_;
  Story* story_;
  // For each host, the trace text that has been collected but not printed yet.
  std::vector<Pending> pending_;
  // The index of the host that is running right now, or kNoHost. Used to say in the trace on which
  // host a CHECK failed.
  size_t running_host_ = kNoHost;
};

// Adds `item` to the end of the text `list`, with `between` as a separator. Ignores empty items.
void add_to_list(std::string& list, std::string_view between, std::string_view item);
// Returns the name of a node or client in the trace, such as "n1" or "client 0".
std::string endpoint_text(Endpoint endpoint);

}  // namespace tally::sim
