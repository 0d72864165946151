// Story records what happened in a run: which event led to which other event, the trace lines of
// each event, the messages, the faults, and how the state of each node changed.
//
// `tallysim explain` uses it to print only the lines that can have contributed to a violation.
// `tallysim report` draws all of it.
//
// An event A led to an event B directly in these two cases, and indirectly through any chain of
// such cases:
// - B was scheduled while A was handled. For example, A sent the message that arrives in B, or
//   started the disk write that completes in B.
// - A and B happened on the same host or client, and A was first. A fault counts as an event on
//   every host that it acts on.
//
// Recording has no influence on the run.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/counter/history.h"
#include "sim/world/event_queue.h"
#include "sim/world/host.h"
#include "sim/world/node_status.h"
#include "sim/world/sim_network.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

class Story {
 public:
  // A message between two nodes, or between a client and a node.
  struct Message {
    // The number of the simulator event in which the message was handled or lost. This can be later
    // than the message's arrival, because a node may collect several inputs before it handles them.
    uint64_t event = 0;
    VirtualTime sent_at;
    // When the message arrived or was lost.
    VirtualTime at;
    Endpoint from;
    Endpoint to;
    MessageType type = HEARTBEAT;
    MessageFate fate = MessageFate::kArrived;
    std::string text;
    std::string name = {};  // of a foreign message whose type is OTHER
  };

  // The state of one simulated host at one point in time. The inherited NodeStatus fields are
  // filled in only if Raft is running on the host.
  struct NodeState : NodeStatus {
    uint64_t event = 0;
    VirtualTime at;
    uint32_t host = 0;
    Host::State host_state = Host::State::kDown;
    // How many bytes were written to the host's disk and not synced yet. A power loss could destroy
    // them.
    uint64_t unsynced_bytes = 0;
    bool votes = true;      // false: the node is a learner, or no member of the group
    bool is_member = true;  // false: the node is missing from its own list of members

    friend bool operator==(const NodeState&, const NodeState&) = default;
  };

  // The kinds of information that we record as text about each host:
  // - kMembers: which nodes it believes to be in the group.
  // - kFollowers: what it knows about its followers, if it is the leader.
  // - kSessions: its open client sessions.
  // - kUnsyncedFiles: its files with unsynced writes.
  enum class Topic : uint8_t { kMembers, kFollowers, kSessions, kUnsyncedFiles };
  static constexpr size_t kTopicCount = 4;

  // Records that one part of a host's state, such as its list of open sessions, has changed. `text`
  // describes the new value.
  struct Detail {
    uint64_t event = 0;
    VirtualTime at;
    uint32_t host = 0;
    std::string text;
  };

  // A fault of the plan that had an effect.
  struct FaultSpan {
    // The position of the fault in the plan.
    size_t position = 0;
    VirtualTime begin;
    // When the fault ended, or nullopt if it was still active at the end of the run.
    std::optional<VirtualTime> end;
    // The hosts that the fault acted on.
    std::vector<uint32_t> targets;
    std::string text;
  };

  // Records that a host added an entry to its log. As in Raft, the new entry replaces any old
  // entries from its index on.
  struct LogEntry {
    uint64_t event = 0;
    VirtualTime at;
    uint32_t host = 0;
    LogIndex index;
    Term term;
    std::string text;  // see RaftHost::entry_text()
  };

  // A client's request and its answer, as text. This struct is used only if the cluster stores
  // something other than counters. For counters, see RunResult::history.
  struct Request {
    uint64_t lane = 0;  // one of the client's concurrent sequences of operations
    bool is_read = false;
    Operation::Status status = Operation::Status::kUnknown;
    int64_t begin_ns = 0;
    std::optional<int64_t> end_ns;  // nullopt: there was no answer until the end of the run
    std::string text;
    std::string answer;
  };

  // Creates a Story without any events, for a run with this many hosts and clients.
  explicit Story(uint32_t host_count, uint32_t client_count);

  // Starts recording the next event of the run. `origin` is the number of the event that caused it.
  // For example, if a message is sent in event 7, its arrival has the origin 7. Events that were
  // scheduled during setup have the origin 0.
  void begin_event(const Event& event, uint64_t origin);
  // Records that the current event affects `host`. A fault can affect several hosts, so call this
  // once for each of them.
  void mark_host_affected(uint32_t host);
  // Stores a line of the trace as part of the current event.
  void add_line(TraceLine line);
  // Records that `message` arrived or was lost during the current event.
  void add_message(Message message);
  // Marks the most recently added message as ignored by its receiver.
  // REQUIRES: this message was sent to a node.
  void ignore_last_message();
  // Records that the node on `host` has just handled all messages that were waiting for it. Call
  // this each time the node has processed its inputs.
  void mark_messages_handled(uint32_t host);
  // The next four functions record what has changed on a host. `node` has what its node shows.
  void record_host_state(const Host& host, NodeState node);
  // For a node without a Host. The caller sets `host` and `host_state`.
  void record_state(NodeState node);
  void record_detail(uint32_t host, Topic topic, std::string text);
  void record_log_entries(uint32_t host, const NodeStatus& status,
                          const std::function<Term(LogIndex)>& term_at,
                          const std::function<std::string(LogIndex)>& entry_text);
  void begin_fault(FaultSpan fault) { faults_.push_back(std::move(fault)); }
  // Records that a fault has ended. `position` is its index in the list of the run's planned
  // faults.
  void end_fault(size_t position, VirtualTime at);
  // Records a client's request. Call this in the order in which the clients began their requests.
  void add_request(Request request) { requests_.push_back(std::move(request)); }

  const std::vector<Message>& messages() const { return messages_; }
  const std::vector<NodeState>& node_states() const { return node_states_; }
  const std::vector<Detail>& details(Topic topic) const {
    return details_[static_cast<size_t>(topic)];
  }
  const std::vector<FaultSpan>& faults() const { return faults_; }
  const std::vector<LogEntry>& log_entries() const { return log_entries_; }
  const std::vector<Request>& requests() const { return requests_; }
  // All lines of the trace. A long run has millions, so callers copy only those that they need.
  const std::deque<TraceLine>& lines() const { return lines_; }
  using LineFilter = std::function<bool(const TraceLine&)>;
  std::vector<TraceLine> lines_with(const LineFilter& matches) const;
  // Returns a filter for the part of the trace that shows `events` and everything that led to them.
  LineFilter leads_to(const std::vector<uint64_t>& events) const;
  // Returns the event that has scheduled this one, for example by sending a message, or 0.
  uint64_t origin_of(uint64_t event) const { return events_[event - 1].origin; }
  // Returns the number of the event that happened on this client exactly at the time `at`, or 0 if
  // there is none. If there are several, returns the last one.
  uint64_t client_event_at(uint32_t client, VirtualTime at) const;
  // Returns the numbers of the events that have a line which `matches`.
  std::vector<uint64_t> events_with(const LineFilter& matches) const;
  // The result has one element for each host, and then one for each client. Each element is the
  // number of the last event that happened there, or 0 if none did.
  const std::vector<uint64_t>& last_events() const { return last_events_; }
  uint64_t event_count() const { return events_.size(); }

 private:
  struct EventRecord {
    VirtualTime at;
    uint32_t endpoint = 0;
    uint64_t origin = 0;
    // Where the numbers of the events that led directly to this one begin in causes_.
    size_t first_cause = 0;
  };

  void link_to_previous_event(uint32_t endpoint);
  VirtualTime now() const { return events_.empty() ? VirtualTime() : events_.back().at; }

  const uint32_t host_count_;
  // All events so far. The event with number N is at position N - 1.
  std::deque<EventRecord> events_;
  std::deque<uint64_t> causes_;
  std::deque<TraceLine> lines_;
  // The number of the latest event on each host and each client, or 0 if there has been none. The
  // hosts come first in the vector, followed by the clients.
  std::vector<uint64_t> last_events_;
  std::vector<Message> messages_;
  // For each host: the messages that have arrived, but that its node has not handled yet. They are
  // stored as positions in messages_.
  std::vector<std::vector<size_t>> unhandled_;
  std::vector<NodeState> node_states_;
  // For each host: the index of its latest state in node_states_, or nullopt if it has none yet.
  // Used to detect changes.
  std::vector<std::optional<size_t>> latest_state_;
  std::array<std::vector<Detail>, kTopicCount> details_;
  // The last text that was recorded for each host and each Topic. We keep it so that the same text
  // is not recorded twice in a row.
  std::vector<std::array<std::string, kTopicCount>> latest_details_;
  std::vector<FaultSpan> faults_;
  std::vector<LogEntry> log_entries_;
  // We need to notice when a host appends or overwrites log entries. So for each host, we save the
  // terms of all its entries, starting at index 1, and compare them with its log later.
  std::vector<std::vector<Term>> log_terms_;
  std::vector<Request> requests_;
};

}  // namespace tally::sim
