// One line of the trace of a run, as data. It becomes a sentence only when it is printed.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/note.h"
#include "core/types.h"
#include "core/wire/message.h"
#include "sim/world/event_queue.h"
#include "sim/world/story_place.h"

namespace tally::sim {

// Whom a line is about.
struct Who {
  enum Kind : uint8_t {
    kNobody,
    kNode,
    kClient,
    kFault,
    kPhase,
    kExcuse,
    kWorld,
    kCheck,
    kOperator
  };

  static Who node(uint64_t id) { return {kNode, id}; }
  static Who client(uint64_t number) { return {kClient, number}; }
  static Who of(Endpoint endpoint);

  bool is_endpoint() const { return kind == kNode || kind == kClient; }
  friend auto operator<=>(const Who&, const Who&) = default;

  Kind kind = kNobody;
  uint64_t number = 0;
};

// Returns a name such as "n1", "client 0" or "fault".
std::string to_string(Who who);
inline std::string endpoint_text(Endpoint endpoint) { return to_string(Who::of(endpoint)); }

// One thing that a node has done in a step.
struct Effect {
  enum Kind : uint8_t { kPlain, kLostMessage, kRareBranch };

  std::string text;
  Kind kind = kPlain;
};
using Effects = std::vector<Effect>;

struct TraceLine {
  // Unless a kind says otherwise, `words` is the whole text.
  enum Kind : uint8_t {
    kPlain,
    kStep,           // a node has handled the inputs in `words`, with `effects`
    kLog,            // a program has printed `words`
    kCommit,         // a server has committed the command `words` in `entry`
    kPortRequest,    // a client sends a request to the port for Redis or HTTP
    kConnectionEnd,  // a client loses a connection
    kFileLoss,       // see ProgramRecord::Loss
    kFaultEnd,       // the fault that `words` describes is over
    kDelay,          // about a single delay of a thread, which the plan names
    kDrawnDelay,     // one of the delays that a fault draws; most are harmless
    kDecidingRun,    // a test has been mere load so far, and begins again
    kBulkLoad,       // its end
    kDetail,         // continues the line before it
    kAside,          // the same, but a story can do without it
    kOmission,       // stands for `count` other lines
  };

  // What a line has to do with the violation. Only outline_of() sets it.
  enum class Mark : uint8_t { kNone, kContradicted, kViolation, kWrongAnswer };

  // A part of a program's line, with the write that has added it.
  struct Piece {
    StoryPlace place;
    std::string words;
  };

  VirtualTime at{};
  Who who = {};
  std::string words = {};
  Kind kind = kPlain;
  Effects effects = {};
  std::vector<NoteKind> notes = {};    // what the node has reported
  bool is_noise = false;               // the network has lost a message at random
  std::vector<uint32_t> targets = {};  // the hosts on which a fault begins to act
  LogIndex entry = {};
  bool is_of_records = false;  // `entry` is in the log of the records
  size_t count = 0;
  Mark mark = Mark::kNone;
  // In a story, a line may stand for this many later ones like it.
  size_t repeat_count = 0;
  VirtualTime repeats_until{};
  uint64_t event = 0;  // the number of the simulated event, from 1 on; only a Story sets it
  // Orders what real programs do within one event. It is 0 in all other lines.
  uint64_t ordinal = 0;
  // Empty unless a program has written some of the line before `at`. See output_pieces.h.
  std::vector<Piece> pieces = {};
  std::optional<int64_t> fault_id = {};  // of the planned fault that `words` describes
  std::string named_words = {};          // of such a line: with the user's names for the nodes
  // The steps at which that fault begins, and who has taken them.
  std::vector<std::pair<Who, std::string>> steps = {};

  void move_to(const StoryPlace& place) {
    at = place.at;
    event = place.event;
    ordinal = place.ordinal;
  }
  bool is_fault() const { return is_noise || who.kind == Who::kFault; }
  bool is_log() const { return kind == kLog; }
  // True if it only says that a message has arrived, and that the node did nothing.
  bool is_idle() const { return kind == kStep && effects.empty(); }
  bool has_note(NoteKind note) const { return std::ranges::count(notes, note) > 0; }
  bool has_effect(Effect::Kind wanted) const {
    return std::ranges::count(effects, wanted, &Effect::kind) > 0;
  }
  // Such as "entry 7 of the records".
  std::string entry_text() const;
  std::string effects_text() const;
  std::string text() const;
  // What a story adds to text(), such as " (+3 like it until 900 ms)".
  std::string repeats_text() const;
  std::string_view mark_text() const;
  // Such as "fault 3:". REQUIRES: there is a `fault_id`.
  std::string fault_label() const;
};

// A short version of a run's trace, with only the lines that a person needs to understand what
// happened.
struct Outline {
  // The trace lines to show to the user, oldest first. Where lines were left out, there may be a
  // placeholder such as "... 12 lines in between". In a placeholder, `who` is nobody.
  std::vector<TraceLine> lines;
  // Says which lines these are, in whole lines. Empty if there was no violation.
  std::string heading = {};
};

// Formats a line in three columns: the time, whom it is about, and its text.
std::string to_string(const TraceLine& line);
// Formats a time in nanoseconds as milliseconds, such as "502.528".
std::string ms_text(int64_t ns);

// Receives each line of a trace, as soon as the described event has happened.
using TraceReader = std::function<void(const TraceLine&)>;

}  // namespace tally::sim
