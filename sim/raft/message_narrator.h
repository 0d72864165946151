// MessageNarrator tells the messages of nodes and clients in the trace.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "sim/raft/raft_host.h"
#include "sim/world/narrator.h"
#include "sim/world/sim_network.h"
#include "sim/world/story.h"
#include "sim/world/workload.h"

namespace tally::sim {

class MessageNarrator final : public NetworkObserver {
 public:
  // `story` may be null. All three must outlive this object.
  MessageNarrator(Narrator& narrator, Story* story, const Workload& workload)
      : narrator_(narrator), story_(story), workload_(workload) {}

  Narrator& narrator() { return narrator_; }
  // Logs an incoming message in the trace. Pass 0 as `late_by` if the message arrived on time, and
  // its age if it arrived late.
  void add_message_cause(const RaftHost& host, const Packet& packet, Duration late_by);
  // See Narrator::step().
  void step(VirtualTime at, const RaftHost& host, bool always);

  // Call this whenever a node or client sends a message. Printing every message would flood the
  // trace. So this function prints only client requests and successful answers.
  void on_sent(VirtualTime at, const Packet& packet) override;
  // Saves the fate of a message (delivered or lost) for the reports made after the run. Call this
  // for every message. It prints nothing.
  void record_message_fate(VirtualTime at, const Packet& packet, MessageType type,
                           VirtualTime sent_at, MessageFate fate) override;
  // Reports a message that was lost at the moment of sending. `by_chance` says why:
  // - true: bad luck, for example the network dropped the message at random.
  // - false: the simulator has cut the link, for example in a network partition.
  void on_lost(VirtualTime at, const Packet& packet, bool by_chance) override;
  // Call this when a message was lost on its way, because its link was cut or reset after the
  // message had been sent.
  void on_lost_in_flight(VirtualTime at, const Packet& packet);
  // Writes to the trace that a message was ignored, because one of the two nodes does not accept
  // the other as a member of the group.
  void on_ignored(VirtualTime at, const Packet& packet);
  // Adds a trace line for an answer that has reached a client. If `late_by` is not 0, the line also
  // says how long ago the answer was sent.
  void on_client_receive(VirtualTime at, const Packet& packet, Duration late_by);

 private:
  struct SentRequest {
    std::string text;
    bool is_query = false;
  };

  std::string text_of(const Packet& packet) const;
  std::string arrival_text(const Packet& packet, Duration late_by) const;
  // Finds the request that `answer` replies to, with its description for the trace. The
  // description is empty if the request is unknown.
  SentRequest request_of(const Packet& answer) const;

  Narrator& narrator_;
  Story* story_;
  const Workload& workload_;
  // The text of every request sent so far, keyed by (sender, request id). Used to print each answer
  // together with its request.
  std::map<std::pair<uint64_t, uint64_t>, SentRequest> requests_;
};

// Returns null if the run is not traced.
inline MessageNarrator* narrator_of(const SimNetwork& network) {
  return static_cast<MessageNarrator*>(network.observer());
}

// Returns what a client asks for, such as "increment c0 by 1 (session 2, sequence 5)".
std::string request_text(const ClientRequest& request, const Workload& workload);
// Returns the members of a group, such as "n1, n2, n4 (learner)". During a change, the text also
// names the old voters that will lose their vote.
std::string members_text(const Members& members);
// Returns a text that describes a message, such as "append: term 3, entries 5..7 after 4 (term 2),
// commit 3".
std::string message_text(const Packet& packet, const Workload& workload);

}  // namespace tally::sim
