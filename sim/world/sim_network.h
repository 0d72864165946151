// SimNetwork simulates the network between the nodes, and between clients and nodes.
//
// A link leads from one endpoint to another, in one direction. The following can happen to messages
// between nodes:
//
// - Latency: every message takes some time, and a few take up to 20 times as long.
// - Noise: a message is lost at random, delivered twice, or delivered a second time much later.
// - Reordering, unless the run's parameters say that links keep the order of messages.
// - Limited bandwidth: messages wait for a busy link. If too many bytes are waiting, new messages
//   are dropped.
// - Encoding: some messages are encoded and decoded, to test the codec. In some of these, one byte
//   is corrupted. The receiver must reject such a message, so it counts as lost.
// - Faults from the plan: links are cut, slowed down or reset, and chosen messages are lost,
//   delayed or duplicated.
//
// Messages to and from clients are only affected by latency, cut links and broken connections. They
// are never duplicated or reordered.
//
// All decisions are random, but repeatable: each random number is computed from the seed, the link,
// the number of the message on that link, and the effect in question. An effect with probability
// zero uses no random number.
//
// SimNetwork never delivers a message to the wrong endpoint. It never changes a message, except for
// the corrupted byte described above.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/wire/codec.h"
#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/streams.h"
#include "sim/world/event_queue.h"

namespace tally::sim {

// A message between two nodes, used when the simulator tests a system other than Tally. The
// simulator delivers its bytes without interpreting them.
struct ForeignMessage {
  std::string bytes;
  // The message type, both as text (such as "Prepare") and as the matching enum value. `type` is
  // OTHER if no enum value matches.
  std::string name;
  MessageType type = OTHER;
  // A description of the message for the trace.
  std::string text;
};

// A message in the simulated network, with its sender and its receiver.
struct Packet : Envelope {
  // The simulator can test not only Tally, but also other ("foreign") replicated systems. This
  // pointer holds a message of such a system. For a Tally message it is null, and the message is in
  // Envelope::message.
  std::shared_ptr<const ForeignMessage> foreign = nullptr;
};

MessageType type_of(const Message& message);
MessageType type_of(const Packet& packet);

// What has happened to a message on its way to the receiver.
enum class MessageFate : uint8_t {
  kArrived,
  kLate,       // arrived, but was delayed unusually long
  kDuplicate,  // arrived, and is the second copy of a message that was delivered twice
  kLost,       // dropped by random noise, a full link, or a fault that drops chosen messages
  kCorrupted,  // a byte was changed, so the receiver rejected the message
  kCut,        // the link was cut or reset
  kNodeDown,   // the receiver was down
  kIgnored,    // the receiver did not accept the sender (see RaftCluster::admit())
};

// Learns what happens to messages, for the trace.
class NetworkObserver {
 public:
  virtual ~NetworkObserver() = default;
  virtual void on_sent(VirtualTime at, const Packet& packet) = 0;
  // Called for every message, when it arrives or is lost.
  virtual void record_message_fate(VirtualTime at, const Packet& packet, MessageType type,
                                   VirtualTime sent_at, MessageFate fate) = 0;
  // Called for a message that is lost as it is sent: by chance, or because its link is cut.
  virtual void on_lost(VirtualTime at, const Packet& packet, bool by_chance) = 0;
};

// A record of one message that the network has randomly lost, delayed, duplicated or corrupted. A
// later run can use the record to repeat this effect.
struct Noise {
  uint32_t link = 0;
  int64_t at_us = 0;
  MessageType type = HEARTBEAT;
  // Distinguishes messages of the same type that were sent on the same link in the same
  // microsecond: 1 for the first, 2 for the second, and so on.
  uint64_t ordinal = 0;
  // What happened to the message, such as a loss or a delay.
  NetworkAspect effect{};
};

class SimNetwork {
 public:
  // Creates the network. `queue` must outlive it. A link's random latency changes every `steady_ms`
  // milliseconds, or with every message if `steady_ms` is 0.
  SimNetwork(uint64_t seed, const Params::Network& params, int64_t steady_ms, uint32_t node_count,
             uint32_t client_count, GroupId group, EventQueue& queue);

  // `observer` must outlive all calls of the network. It may be null.
  void set_observer(NetworkObserver* observer) { observer_ = observer; }
  NetworkObserver* observer() const { return observer_; }

  // Replaces the seed from which the random delays and losses are computed. The simulator does this
  // in the middle of a run, to see how else the run could have continued (see RunSpec::redraw).
  void set_seed(uint64_t seed) { seed_ = seed; }
  void set_params(const Params::Network& params) { params_ = params; }

  // Makes the network lose, delay, duplicate or corrupt the messages listed in `noise`, in addition
  // to any random faults.
  // REQUIRES: all nodes mentioned in `noise` exist.
  void force_noise(const std::vector<NoiseEvent>& noise);

  // Sends a message: schedules an event for its delivery, unless the message is lost.
  void send(Packet&& packet);

  // How a segment of a TCP connection crosses a link (sim/world/sim_tcp.h).
  struct Transit {
    Duration after{0};
    bool was_lost = false;  // `after` includes the time to notice the loss and repeat the segment
  };
  // Decides this for a segment that is sent now. Ignores whether the link is cut. `from` and `to`
  // are numbers from endpoint_number().
  Transit transit(uint32_t from, uint32_t to, size_t bytes);
  // Returns true if a filter loses a segment of this size now.
  bool loses_segment(uint32_t from, uint32_t to, size_t bytes);

  // Call this when the message in `slot` is due to arrive. Moves it to `out`. Returns false if it
  // was lost because its link was cut or reset.
  bool receive(uint64_t slot, Packet& out);
  // Returns the message in flight that is stored in `slot`, without removing it. Used to hash the
  // message and to describe it in the trace.
  const Packet& peek(uint64_t slot) const { return slots_[slot].packet; }
  VirtualTime sent_at(uint64_t slot) const { return slots_[slot].sent_at; }
  // If the message with the number `slot` is unusually late, returns how long it has been in
  // flight. Otherwise returns 0. Unusually late means more than twice the normal maximum latency.
  Duration late_by(uint64_t slot) const;
  // Discards the message that is stored under the number `slot`. Used if the receiver is down or
  // frozen.
  void drop(uint64_t slot);

  // Fault injection for links. Nodes are numbered from 0 here. Faults add up: a link that was cut
  // twice must be restored twice.

  // Cuts the link if `change` is 1. Undoes one earlier cut if `change` is -1. If `sent_arrive` is
  // true, messages that were sent before the cut still arrive.
  void cut(uint32_t from, uint32_t to, int change, bool sent_arrive = false);
  // Cuts all links between the node and the clients, in both directions, if `change` is 1. Undoes
  // one earlier cut if `change` is -1.
  void cut_clients(uint32_t node, int change);
  // The same for all its links. Unlike the others, this also works after heal().
  void isolate(uint32_t node, int change);
  // From now on, all messages take the same time, which is at most `latency_max`.
  void make_ordinary(Duration latency_max) {
    params_.set_latency_us_max(
        std::clamp<int64_t>(latency_max / us(1), 1, params_.latency_us_max()));
    params_.set_latency_us_min(params_.latency_us_max());
  }
  // Adds `change` to the latency of the link. A negative `change` undoes an earlier call.
  void add_latency(uint32_t from, uint32_t to, Duration change);
  // Loses all messages that are in flight on this link.
  void reset(uint32_t from, uint32_t to);
  bool is_cut(uint32_t from, uint32_t to) const { return link(from, to).cuts > 0; }

  // A fault of kind MESSAGES tells the network to lose, delay or duplicate certain messages. For
  // example: "lose the next 3 heartbeats from node 1 to node 2". This struct holds one such rule
  // while it is active.
  struct MessageFilter {
    // The position of the fault in the plan.
    uint64_t id = 0;
    // For each link between two nodes: true if the fault affects messages on it. The index of a
    // link is `from * node_count + to`.
    std::vector<bool> links;
    // The message types that the fault affects, as a bit mask with one bit for each MessageType.
    uint32_t types = 0;
    // More message types that the fault affects, given by name. Needed for systems other than
    // Tally, whose types may be missing from the enum MessageType.
    std::vector<std::string> names;
    size_t bytes_min = 0;  // smaller messages are not affected
    // What the fault does with the messages: LOSE, DELAY or DUPLICATE.
    NoiseEvent::Effect effect = NoiseEvent::LOSE;
    // The additional delay of a delayed message, or of the second copy of a duplicated message.
    Duration by{0};
    // How many more messages the fault will affect.
    uint64_t remaining_count = 0;
  };
  // A message that was lost, delayed or duplicated by a fault of kind MESSAGES.
  struct AffectedMessage {
    // The position of the fault in the plan.
    uint64_t id;
    uint32_t from;
    uint32_t to;
    // Such as "message of type APPEND".
    std::string what;
  };
  // Adds a rule that makes the network lose, delay or duplicate certain messages. If several rules
  // match a message, only the oldest rule applies.
  void filter(MessageFilter filter) { filters_.push_back(std::move(filter)); }
  void remove_filter(uint64_t id);
  bool has_affected_messages() const { return !affected_messages_.empty(); }
  // A caller can use filter() to make the network lose, delay or duplicate certain messages. The
  // network keeps a list of the affected messages. This function returns that list and clears it.
  std::vector<AffectedMessage> take_affected_messages() {
    return std::exchange(affected_messages_, {});
  }

  // Stops losing, delaying, duplicating and corrupting messages at random.
  void end_noise();
  // Makes the network reliable for the rest of the run: ends all faults, and stops losing,
  // delaying, duplicating and corrupting messages at random. The messages that are in flight at
  // this moment are lost.
  void heal();
  // Cuts all clients off from the nodes if `is_cut_off` is true, and reconnects them if it is
  // false. Used to test whether the nodes make progress without requests. Call this only after
  // heal() has ended all network faults.
  void set_clients_cut_off(bool is_cut_off);

  // Returns the number that SimNetwork uses for an endpoint (a node or a client). The nodes have
  // the first numbers, beginning with 0, and the clients have the numbers after them.
  uint32_t endpoint_number(Endpoint endpoint) const {
    return static_cast<uint32_t>(is_client(endpoint)
                                     ? node_count_ + (endpoint.value() - kFirstClient.value())
                                     : endpoint.value() - 1);
  }
  uint32_t endpoint_count() const { return endpoint_count_; }

  // Returns the longest normal latency of a message. The simulator also uses this value as the time
  // that a client needs to notice a refused or broken connection.
  Duration normal_latency_max() const { return Duration(params_.latency_us_max() * 1000); }

  // How many messages the network has corrupted on purpose, to test whether the receivers notice
  // it.
  uint64_t corrupted_count() const { return corrupted_count_; }
  // Returns the messages that the network has lost, delayed, duplicated or corrupted, at random or
  // because of force_noise(). The effects of overload and of planned faults, such as partitions,
  // are not included.
  const std::vector<Noise>& noise() const { return noise_; }
  // Converts `noise` (for example, a random message loss) to its protobuf form, so that it can be
  // saved and replayed.
  NoiseEvent noise_event(const Noise& noise) const;
  // Describes a bug that was found in the encoding or decoding of messages, or is empty if none was
  // found. For example, the decoder has accepted a corrupted message, or a decoded message differs
  // from the original.
  const std::string& codec_error() const { return codec_error_; }

 private:
  // A scenario can demand that one specific message is lost, delayed or otherwise disturbed. This
  // struct stores the demand until that message is sent.
  struct ForcedNoise {
    // The time, in microseconds, from which this fault is active. It ignores messages that are sent
    // earlier.
    int64_t at_us;
    // The type of the message to affect, or nullopt for any type.
    std::optional<MessageType> type;
    // A countdown to the message that this fault will hit: 1 means the next matching message, and 2
    // means the one after that.
    uint64_t remaining_count;
    NetworkAspect effect;
  };
  struct Link {
    // How many messages were sent on this link, including lost ones. The count is an input to the
    // random choices for each message, such as whether it gets lost.
    uint64_t sent_count = 0;
    // How many times the link was reset. Each message remembers this number when it is sent, and is
    // lost if the number changes before it arrives.
    uint64_t epoch = 0;
    // How many active faults cut this link. The link carries messages only if this is 0.
    int cuts = 0;
    // The number of active "hard" cuts of this link. Every cut drops new messages. A hard cut also
    // drops the messages that are already in flight.
    int hard_cuts = 0;
    Duration slow_by{0};
    // Some messages must arrive in the order in which they were sent. This is the arrival time of
    // the latest such message, so that the next one cannot overtake it.
    VirtualTime last_delivery{};
    // A link with limited bandwidth transmits one message at a time. It is busy until this time, so
    // a new message must wait until then.
    VirtualTime busy_until{};
    // The microsecond in which this link last sent a message.
    int64_t sent_at_us = -1;
    // The types of the messages sent in the current microsecond. The list is cleared for each new
    // microsecond. It lets us describe a lost message exactly, as in "the 2nd heartbeat sent at 500
    // us", so that a replay can lose the same message.
    std::vector<MessageType> sent_types;
    // Faults scheduled for future messages on this link, such as "lose the first heartbeat after 50
    // ms". Sorted by time.
    std::vector<ForcedNoise> forced;
  };
  // What random noise does to one message.
  struct Effects {
    bool lost = false;
    bool delayed = false;     // the message takes 2 to 20 times as long as normal
    bool encoded = false;     // the message is encoded and decoded, to test the codec
    bool corrupted = false;   // a byte of the encoded message is changed
    bool duplicated = false;  // a second copy arrives at about the same time
    bool replayed = false;    // a second copy arrives much later
  };
  // A message in flight.
  struct Slot {
    Packet packet;
    // The value of Link::epoch when the message was sent. Link::epoch grows whenever the link drops
    // all messages in flight. So if the two differ on arrival, the message is lost.
    uint64_t epoch = 0;
    VirtualTime sent_at{};
    // True if this is the second copy of a message that is delivered twice.
    bool is_copy = false;
  };

  const Link& link(uint32_t from, uint32_t to) const { return links_[from * endpoint_count_ + to]; }
  Link& link(uint32_t from, uint32_t to) { return links_[from * endpoint_count_ + to]; }
  uint64_t bits(uint32_t link_number, uint64_t ordinal, NetworkAspect aspect) const;
  Effects choose_effects(uint32_t link_number, uint64_t ordinal, bool between_nodes) const;
  void record(NetworkAspect effect);
  void report_fate(const Packet& packet, VirtualTime sent_at, MessageFate fate);
  void report_loss(const Packet& packet, MessageFate fate);
  void begin_send(uint32_t link_number, MessageType type);
  bool is_forced(NetworkAspect aspect) const;
  Duration latency(uint32_t link_number, uint64_t ordinal, NetworkAspect aspect,
                   bool delayed) const;
  void deliver(Packet&& packet, uint32_t link_number, Duration after, bool in_order,
               bool is_copy = false);
  void deliver_copy(Packet copy, uint32_t link_number, Duration after);
  bool encode_and_decode(Packet& packet, uint32_t link_number, uint64_t ordinal, bool corrupt);
  std::optional<MessageFilter> match_filter(uint32_t from, uint32_t to, const Packet& packet);
  size_t encoded_bytes(const Packet& packet);
  bool queue_for_bandwidth(Link& link, const Packet& packet, Duration& after);

  uint64_t seed_;
  const int64_t steady_ms_;
  Params::Network params_;
  const uint32_t node_count_;
  // The number of nodes plus the number of clients. links_ has endpoint_count_ * endpoint_count_
  // elements, one for each pair of a sender and a receiver.
  const uint32_t endpoint_count_;
  const GroupId group_;
  EventQueue& queue_;
  // Writes the trace of the run. Null if no trace is wanted.
  NetworkObserver* observer_ = nullptr;
  bool healed_ = false;
  std::vector<Link> links_;
  std::vector<Slot> slots_;
  std::vector<uint32_t> free_slots_;
  std::vector<Noise> noise_;
  // The link, time and type of the message that is being sent. They are needed to record a loss or
  // a delay of this message.
  Noise sending_;
  // A test can force the network to lose, delay, duplicate or corrupt a message. This mask has a
  // bit set for each fault that is forced on the current message.
  uint32_t forced_mask_ = 0;
  std::vector<MessageFilter> filters_;
  std::vector<AffectedMessage> affected_messages_;
  uint64_t corrupted_count_ = 0;
  std::string codec_error_;
  // A buffer in which encode_and_decode() encodes a message. This is a member, and not a local
  // variable, so that its memory is used again for the next message.
  std::string frame_;
};

}  // namespace tally::sim
