// Chronicle records what a person wants to know first about a run: what each node was at each time,
// the faults, and what the nodes did beyond their routine. `tallysim run` prints it on one screen.
//
// A Story has every event and its causes, and needs the trace. A Chronicle needs neither, and grows
// only when something changes, so that even a very long run can keep it. Recording has no influence
// on the run.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "core/note.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"
#include "sim/world/host.h"
#include "sim/world/sim_network.h"
#include "sim/world/story.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

// What a node is at one time. If several apply, the last one counts.
enum class Standing : uint8_t {
  kFollower,  // or a program that runs
  kLearner,
  kOutsider,  // it is missing from its own list of members
  kCandidate,
  kLeader,
  kCutOff,  // the hosts that it reaches in both directions are no majority, even with itself
  kCutOffLeader,
  kRepairing,
  kStarting,  // a server runs, but has no node yet, or none any more
  kPaused,
  kDown,
  kFrozen,
};

// A time in which requests have waited, and none of their kind has got an answer.
struct Outage {
  VirtualTime begin;
  VirtualTime end;
  Duration length{0};  // without the times in which no request has waited
  bool is_of_reads = false;
  bool has_ended = true;  // with an answer
};

struct Chronicle {
  // Many things happen at the same simulated time. `order` says which came first.
  struct Moment {
    VirtualTime at;
    uint64_t order = 0;

    friend auto operator<=>(const Moment&, const Moment&) = default;
  };
  // Lasts until the next span of its lane begins.
  struct Span {
    VirtualTime from;
    Standing standing = Standing::kDown;
    Term term;  // of a leader that has terms, and otherwise 0
  };
  struct Lane {
    std::string name;         // such as "n1", or the name that a cluster file gives
    std::vector<Span> spans;  // oldest first; the first begins at time 0
  };
  struct Report {
    Moment moment;
    uint32_t host = 0;
    Note note;
  };
  // A fault that has begun. It names the nodes that it has hit, and has the kind of its effect.
  struct Hit {
    Moment moment;
    Fault fault;
  };
  // The entries that a leader has appended, and had not committed when its leadership ended.
  struct Tail {
    Moment moment;  // of the first entry
    uint32_t host = 0;
    LogIndex first;
    LogIndex last;
    std::string text;       // of the first entry
    bool is_alone = false;  // no other node has got any of them in that term
  };
  // A leader is the first to commit these entries, which are from earlier terms.
  struct LateCommit {
    Moment moment;
    uint32_t host = 0;
    LogIndex first;
    LogIndex last;
    Term term;                  // of the last entry
    bool has_own_entry = true;  // it has also committed an entry of its own term, as Raft demands
  };
  // Any other event, such as the exit of a process.
  struct Line {
    enum Kind : uint8_t { kPlain, kLongWait, kDamage, kRefusal };

    Moment moment;
    Who who;
    std::string words;
    Kind kind = kPlain;
  };

  explicit Chronicle(uint32_t host_count);

  // Returns a moment that follows all that it has returned before.
  Moment moment(VirtualTime at) { return {at, ++moment_count}; }
  // Call this for each host after each event. `role` and `term` are what its node shows, or kDown
  // without a node. This function adds what the world knows about the host and its links.
  void record_standing(VirtualTime at, const Host& host, const SimNetwork& network, Standing role,
                       Term term = {});
  // For a node without a Host.
  void record_standing(VirtualTime at, uint32_t host, Standing standing, Term term);
  std::vector<std::string> node_names() const;
  // Ignores the notes that accompany every request.
  void record_note(VirtualTime at, uint32_t host, const Note& note);
  void record_line(VirtualTime at, Who who, std::string words, Line::Kind kind = Line::kPlain);

  std::vector<Lane> lanes;  // by host
  std::vector<Hit> hits;
  std::vector<Report> reports;
  std::vector<Tail> tails;
  std::vector<LateCommit> late_commits;
  std::vector<Line> lines;
  // The requests of the clients, unless RunResult::history has them.
  std::vector<Story::Request> requests;
  std::vector<Outage> outages;  // only of Tally's nodes; see longest_outages()
  uint64_t moment_count = 0;
};

}  // namespace tally::sim
