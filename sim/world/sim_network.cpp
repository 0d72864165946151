#include "sim/world/sim_network.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"

namespace tally::sim {
namespace {

// Estimates how many bytes the message has on the network. Used to simulate links with limited
// bandwidth.
int64_t wire_bytes(const Packet& packet) {
  int64_t bytes = 100;
  if (packet.foreign != nullptr) return bytes + std::ssize(packet.foreign->bytes);
  if (const auto* append = std::get_if<AppendRequest>(&packet.message)) {
    for (const Entry& entry : append->entries) {
      bytes += 40 + static_cast<int64_t>(entry.data.size());
    }
  }
  return bytes;
}

NetworkAspect aspect_of(NoiseEvent::Effect effect) {
  switch (effect) {
    case NoiseEvent::LOSE: return NetworkAspect::kLoss;
    case NoiseEvent::DELAY: return NetworkAspect::kTail;
    case NoiseEvent::DUPLICATE: return NetworkAspect::kDuplicate;
    case NoiseEvent::REPLAY: return NetworkAspect::kReplay;
    case NoiseEvent::CORRUPT: return NetworkAspect::kCorrupt;
  }
  CHECK(false, "no such effect");
}

}  // namespace

MessageType type_of(const Message& message) {
  struct Visitor {
    MessageType operator()(const VoteRequest& request) const {
      return request.pre_vote ? PRE_VOTE_REQUEST : VOTE_REQUEST;
    }
    MessageType operator()(const VoteReply& reply) const {
      return reply.pre_vote ? PRE_VOTE_REPLY : VOTE_REPLY;
    }
    MessageType operator()(const AppendRequest& append) const {
      return append.entries.empty() ? HEARTBEAT : APPEND;
    }
    MessageType operator()(const AppendReply&) const { return APPEND_REPLY; }
    MessageType operator()(const ClientRequest&) const { return FORWARDED_REQUEST; }
    MessageType operator()(const ClientResponse&) const { return FORWARDED_ANSWER; }
    MessageType operator()(const SnapshotRequest&) const { return SNAPSHOT_PIECE; }
    MessageType operator()(const SnapshotReply&) const { return SNAPSHOT_REPLY; }
    MessageType operator()(const TimeoutNow&) const { return TIMEOUT_NOW; }
  };
  return std::visit(Visitor(), message);
}

MessageType type_of(const Packet& packet) {
  return packet.foreign != nullptr ? packet.foreign->type : type_of(packet.message);
}

SimNetwork::SimNetwork(uint64_t seed, const Params::Network& params, int64_t steady_ms,
                       uint32_t node_count, uint32_t client_count, GroupId group, EventQueue& queue)
    : seed_(seed),
      steady_ms_(steady_ms),
      params_(params),
      node_count_(node_count),
      endpoint_count_(node_count + client_count),
      group_(group),
      queue_(queue),
      links_(size_t{endpoint_count_} * endpoint_count_) {}

uint64_t SimNetwork::bits(uint32_t link_number, uint64_t ordinal, NetworkAspect aspect) const {
  return draw(seed_, static_cast<uint64_t>(Stream::kNetwork), link_number, ordinal,
              static_cast<uint64_t>(aspect));
}

// Decides at random what happens to the message that is being sent: for example, it can be lost,
// delayed or duplicated. Messages to and from clients can only be delayed.
SimNetwork::Effects SimNetwork::choose_effects(uint32_t link_number, uint64_t ordinal,
                                               bool between_nodes) const {
  // The random seed for this message. All decisions below are derived from it, so compute it only
  // once, for speed.
  const uint64_t message =
      draw(seed_, static_cast<uint64_t>(Stream::kNetwork), link_number, ordinal);
  // Returns true if an effect, such as a loss, happens to this message. It always happens if
  // force_noise() has requested it. Otherwise, the chance is `ppm` in a million.
  const auto happens = [&](NetworkAspect aspect, int64_t ppm) {
    return is_forced(aspect) || (ppm > 0 && scale(draw(message, static_cast<uint64_t>(aspect)),
                                                  kMillion) < static_cast<uint64_t>(ppm));
  };
  Effects effects;
  effects.delayed = happens(NetworkAspect::kTail, params_.heavy_tail_ppm());
  if (!between_nodes) return effects;
  effects.lost = happens(NetworkAspect::kLoss, params_.loss_ppm());
  effects.encoded = happens(NetworkAspect::kCodec, params_.codec_ppm());
  effects.corrupted = effects.encoded && happens(NetworkAspect::kCorrupt, params_.corrupt_ppm());
  effects.duplicated = happens(NetworkAspect::kDuplicate, params_.duplicate_ppm());
  effects.replayed = happens(NetworkAspect::kReplay, params_.replay_ppm());
  return effects;
}

// Logs what the network did to the current message, such as losing or delaying it. Replays use this
// log to do the same again.
void SimNetwork::record(NetworkAspect effect) {
  sending_.effect = effect;
  noise_.push_back(sending_);
}

bool SimNetwork::is_forced(NetworkAspect aspect) const {
  // Only a serialized message has bytes that can be corrupted. So serializing (kCodec) is forced
  // whenever corruption (kCorrupt) is.
  if (aspect == NetworkAspect::kCodec) aspect = NetworkAspect::kCorrupt;
  return (forced_mask_ >> static_cast<int>(aspect) & 1) != 0;
}

void SimNetwork::force_noise(const std::vector<NoiseEvent>& noise) {
  for (const NoiseEvent& event : noise) {
    ForcedNoise forced{
        event.at_us(), {}, static_cast<uint64_t>(event.ordinal()), aspect_of(event.effect())};
    if (event.has_message()) forced.type = event.message();
    const auto client = static_cast<uint32_t>(node_count_ + event.client());
    const uint32_t from = event.has_from() ? static_cast<uint32_t>(event.from() - 1) : client;
    const uint32_t to = event.has_to() ? static_cast<uint32_t>(event.to() - 1) : client;
    link(from, to).forced.push_back(forced);
  }
  for (Link& link_state : links_) {
    std::stable_sort(link_state.forced.begin(), link_state.forced.end(),
                     [](const ForcedNoise& a, const ForcedNoise& b) { return a.at_us < b.at_us; });
  }
}

// Prepares to send a message: notes its link, time and type, and checks whether it was scheduled to
// be lost, delayed or otherwise disturbed.
void SimNetwork::begin_send(uint32_t link_number, MessageType type) {
  Link& link_state = links_[link_number];
  const int64_t now_us = queue_.now().time_since_epoch().count() / 1000;
  if (link_state.sent_at_us != now_us) link_state.sent_types.clear();
  link_state.sent_at_us = now_us;
  link_state.sent_types.push_back(type);
  const auto ordinal = std::count(link_state.sent_types.begin(), link_state.sent_types.end(), type);
  // Save the details of the message that we are sending, so that we can log them if it gets lost or
  // delayed.
  sending_ = {link_number, now_us, type, static_cast<uint64_t>(ordinal), {}};
  // Find out whether a test has forced this message to be lost, delayed, duplicated or corrupted.
  forced_mask_ = 0;
  for (size_t i = 0; i < link_state.forced.size() && link_state.forced[i].at_us <= now_us;) {
    ForcedNoise& forced = link_state.forced[i];
    const bool applies = forced.type.value_or(type) == type && --forced.remaining_count == 0;
    if (!applies) {
      ++i;
      continue;
    }
    if (!healed_) forced_mask_ |= uint32_t{1} << static_cast<int>(forced.effect);
    link_state.forced.erase(link_state.forced.begin() + static_cast<ptrdiff_t>(i));
  }
}

NoiseEvent SimNetwork::noise_event(const Noise& noise) const {
  NoiseEvent event;
  const uint32_t from = noise.link / endpoint_count_;
  const uint32_t to = noise.link % endpoint_count_;
  if (from < node_count_) event.set_from(from + 1);
  if (to < node_count_) event.set_to(to + 1);
  if (from >= node_count_) event.set_client(from - node_count_);
  if (to >= node_count_) event.set_client(to - node_count_);
  event.set_ordinal(static_cast<int64_t>(noise.ordinal));
  event.set_message(noise.type);
  event.set_at_us(noise.at_us);
  for (int effect = NoiseEvent::Effect_MIN; effect <= NoiseEvent::Effect_MAX; ++effect) {
    const auto candidate = static_cast<NoiseEvent::Effect>(effect);
    if (aspect_of(candidate) == noise.effect) event.set_effect(candidate);
  }
  return event;
}

// Returns a random latency for a message. `aspect` is kLatency for the message itself, and
// kDuplicateLatency for a duplicate. If `delayed` is true, the latency is 2 to 20 times as long as
// normal.
Duration SimNetwork::latency(uint32_t link_number, uint64_t ordinal, NetworkAspect aspect,
                             bool delayed) const {
  const int64_t low = params_.latency_us_min() * 1000;
  const int64_t span = params_.latency_us_max() * 1000 - low;
  const uint64_t key = draw_key(steady_ms_, queue_.now(), ordinal);
  const uint64_t drawn = bits(link_number, key, aspect);
  const int64_t normal = low + static_cast<int64_t>(scale(drawn, static_cast<uint64_t>(span) + 1));
  return Duration(delayed ? normal * static_cast<int64_t>(2 + drawn % 19) : normal);
}

void SimNetwork::send(Packet&& packet) {
  const uint32_t from = endpoint_number(packet.from);
  const uint32_t to = endpoint_number(packet.to);
  CHECK(from < endpoint_count_ && to < endpoint_count_);
  const uint32_t number = from * endpoint_count_ + to;
  Link& link_state = links_[number];
  const uint64_t ordinal = ++link_state.sent_count;
  const bool between_nodes = from < node_count_ && to < node_count_;
  begin_send(number, type_of(packet));
  if (observer_ != nullptr) observer_->on_sent(queue_.now(), packet);
  if (link_state.cuts > 0) return report_loss(packet, MessageFate::kCut);
  const Effects effects = choose_effects(number, ordinal, between_nodes);
  Duration after = latency(number, ordinal, NetworkAspect::kLatency, effects.delayed);
  if (!between_nodes) {
    if (effects.delayed) record(NetworkAspect::kTail);
    return deliver(std::move(packet), number, after, /*in_order=*/true);
  }
  const std::optional<MessageFilter> filter = match_filter(from, to, packet);
  if (filter && filter->effect == NoiseEvent::LOSE) {
    // Record the loss without printing it, because FaultRunner already prints it in the trace.
    return report_fate(packet, queue_.now(), MessageFate::kLost);
  }
  if (effects.lost) {
    record(NetworkAspect::kLoss);
    return report_loss(packet, MessageFate::kLost);
  }
  if (effects.encoded && packet.foreign == nullptr &&
      !encode_and_decode(packet, number, ordinal, effects.corrupted)) {
    return report_loss(packet, MessageFate::kCorrupted);
  }
  if (effects.delayed) record(NetworkAspect::kTail);
  after += link_state.slow_by;
  if (!queue_for_bandwidth(link_state, packet, after)) {
    return report_loss(packet, MessageFate::kLost);
  }
  if (effects.duplicated) {
    record(NetworkAspect::kDuplicate);
    const Duration copy_after =
        latency(number, ordinal, NetworkAspect::kDuplicateLatency, /*delayed=*/false);
    deliver_copy(packet, number, copy_after + link_state.slow_by);
  }
  if (effects.replayed) {
    record(NetworkAspect::kReplay);
    const auto span = static_cast<uint64_t>(params_.replay_ms_max() * kMillion);
    const uint64_t key = draw_key(steady_ms_, queue_.now(), ordinal);
    const uint64_t late = scale(bits(number, key, NetworkAspect::kReplayDelay), span);
    deliver_copy(packet, number, after + Duration(static_cast<int64_t>(late)));
  }
  if (filter && filter->effect == NoiseEvent::DELAY) after += filter->by;
  if (filter && filter->effect == NoiseEvent::DUPLICATE) {
    deliver_copy(packet, number, after + filter->by);
  }
  deliver(std::move(packet), number, after, params_.fifo());
}

SimNetwork::Transit SimNetwork::transit(uint32_t from, uint32_t to, size_t bytes) {
  const uint32_t number = from * endpoint_count_ + to;
  Link& link_state = links_[number];
  const uint64_t ordinal = ++link_state.sent_count;
  const bool between_nodes = from < node_count_ && to < node_count_;
  begin_send(number, OTHER);
  // A NoiseEvent cannot name the last machine, which belongs to the simulator itself.
  const Effects effects = std::max(from, to) + 1 == endpoint_count_
                              ? Effects()
                              : choose_effects(number, ordinal, between_nodes);
  if (effects.delayed) record(NetworkAspect::kTail);
  Transit result{latency(number, ordinal, NetworkAspect::kLatency, effects.delayed), effects.lost};
  result.after += link_state.slow_by;
  if (effects.lost) {
    record(NetworkAspect::kLoss);
    result.after += 2 * normal_latency_max();
  }
  if (const int64_t rate = params_.bandwidth_bytes_per_ms(); rate > 0 && between_nodes) {
    link_state.busy_until = std::max(queue_.now(), link_state.busy_until) +
                            Duration(static_cast<int64_t>(bytes) * kMillion / rate);
    result.after += link_state.busy_until - queue_.now();
  }
  return result;
}

bool SimNetwork::loses_segment(uint32_t from, uint32_t to, size_t bytes) {
  if (from >= node_count_ || to >= node_count_) return false;
  const auto filter = std::ranges::find_if(filters_, [&](const MessageFilter& each) {
    return bytes >= each.bytes_min && each.links[from * node_count_ + to];
  });
  if (filter == filters_.end()) return false;
  affected_messages_.push_back({filter->id, from, to, fmt::format("segment of {} bytes", bytes)});
  return true;
}

size_t SimNetwork::encoded_bytes(const Packet& packet) {
  if (packet.foreign != nullptr) return packet.foreign->bytes.size();
  frame_.clear();
  encode_frame(packet, group_, frame_);
  return frame_.size();
}

// Returns the fault that will lose, delay or duplicate this packet, or nullopt if no fault applies
// to it.
std::optional<SimNetwork::MessageFilter> SimNetwork::match_filter(uint32_t from, uint32_t to,
                                                                  const Packet& packet) {
  if (filters_.empty()) return std::nullopt;
  const MessageType type = type_of(packet);
  const std::string& name =
      packet.foreign != nullptr ? packet.foreign->name : MessageType_Name(type);
  for (MessageFilter& filter : filters_) {
    const bool matches =
        (filter.types >> type & 1) != 0 ||
        std::find(filter.names.begin(), filter.names.end(), name) != filter.names.end();
    if (!matches || filter.remaining_count == 0 || !filter.links[from * node_count_ + to]) continue;
    if (filter.bytes_min > 0 && encoded_bytes(packet) < filter.bytes_min) continue;
    // The fault applies to this message. Reduce the number of messages that the fault can still
    // disturb, and save the details for the trace.
    --filter.remaining_count;
    affected_messages_.push_back({filter.id, from, to, "message of type " + name});
    return filter;
  }
  return std::nullopt;
}

void SimNetwork::remove_filter(uint64_t id) {
  std::erase_if(filters_, [&](const MessageFilter& filter) { return filter.id == id; });
}

// On a link with limited bandwidth, a message must wait for the messages ahead of it. This function
// adds that wait and the message's own transmission time to `after`. If the queue is full, it
// returns false, and the message must be dropped.
bool SimNetwork::queue_for_bandwidth(Link& link_state, const Packet& packet, Duration& after) {
  const int64_t rate = params_.bandwidth_bytes_per_ms();
  if (rate == 0) return true;
  const VirtualTime now = queue_.now();
  const VirtualTime begin = std::max(now, link_state.busy_until);
  if ((begin - now).count() * rate > params_.queue_bytes() * kMillion) return false;
  link_state.busy_until = begin + Duration(wire_bytes(packet) * kMillion / rate);
  after += link_state.busy_until - now;
  return true;
}

// Schedules a message to arrive after the delay `after`. If `in_order` is true, the delay is
// extended where necessary, so that the message does not overtake an earlier `in_order` message on
// the same link.
void SimNetwork::deliver(Packet&& packet, uint32_t link_number, Duration after, bool in_order,
                         bool is_copy) {
  Link& link_state = links_[link_number];
  const uint32_t to = link_number % endpoint_count_;
  VirtualTime at = queue_.now() + after;
  if (in_order) {
    at = std::max(at, link_state.last_delivery);
    link_state.last_delivery = at;
  }
  uint32_t slot;
  if (free_slots_.empty()) {
    slot = static_cast<uint32_t>(slots_.size());
    slots_.emplace_back();
  } else {
    slot = free_slots_.back();
    free_slots_.pop_back();
  }
  slots_[slot].packet = std::move(packet);
  slots_[slot].epoch = link_state.epoch;
  slots_[slot].sent_at = queue_.now();
  slots_[slot].is_copy = is_copy;
  if (to < node_count_) {
    queue_.push(at, EventKind::kDeliver, to, slot);
  } else {
    queue_.push(at, EventKind::kClientReceive, to - node_count_, slot);
  }
}

// Schedules the delivery of an extra copy of a message, to simulate a network that duplicates
// messages.
void SimNetwork::deliver_copy(Packet copy, uint32_t link_number, Duration after) {
  deliver(std::move(copy), link_number, after, /*in_order=*/false, /*is_copy=*/true);
}

bool SimNetwork::receive(uint64_t slot, Packet& out) {
  out = std::move(slots_[slot].packet);
  free_slots_.push_back(static_cast<uint32_t>(slot));
  const Link& link_state = link(endpoint_number(out.from), endpoint_number(out.to));
  const bool arrives = link_state.hard_cuts == 0 && link_state.epoch == slots_[slot].epoch;
  report_fate(out, slots_[slot].sent_at,
              !arrives                      ? MessageFate::kCut
              : slots_[slot].is_copy        ? MessageFate::kDuplicate
              : late_by(slot) > Duration(0) ? MessageFate::kLate
                                            : MessageFate::kArrived);
  return arrives;
}

Duration SimNetwork::late_by(uint64_t slot) const {
  const Duration in_flight_for = queue_.now() - slots_[slot].sent_at;
  return in_flight_for > 2 * normal_latency_max() ? in_flight_for : Duration(0);
}

void SimNetwork::report_fate(const Packet& packet, VirtualTime sent_at, MessageFate fate) {
  if (observer_ == nullptr) return;
  observer_->record_message_fate(queue_.now(), packet, type_of(packet), sent_at, fate);
}

void SimNetwork::report_loss(const Packet& packet, MessageFate fate) {
  report_fate(packet, queue_.now(), fate);
  if (observer_ == nullptr) return;
  observer_->on_lost(queue_.now(), packet, /*by_chance=*/fate != MessageFate::kCut);
}

void SimNetwork::drop(uint64_t slot) {
  report_fate(slots_[slot].packet, slots_[slot].sent_at, MessageFate::kNodeDown);
  slots_[slot].packet = Packet();
  free_slots_.push_back(static_cast<uint32_t>(slot));
}

// Encodes the message and decodes it again, to test the codec. If `corrupt` is true, a byte is
// changed in between, and decoding must fail. Returns true if the message can be delivered, and
// stores any bug in codec_error_.
bool SimNetwork::encode_and_decode(Packet& packet, uint32_t link_number, uint64_t ordinal,
                                   bool corrupt) {
  frame_.clear();
  encode_frame(packet, group_, frame_);
  if (corrupt) {
    // Change one byte. The decoder must then reject the message.
    record(NetworkAspect::kCorrupt);
    const uint64_t where = bits(link_number, ordinal, NetworkAspect::kCorruptPosition);
    char& byte = frame_[scale(where, frame_.size())];
    byte = static_cast<char>(byte ^ static_cast<char>(1 + where % 255));
  }
  Packet decoded;
  size_t consumed = 0;
  std::string error;
  const FrameStatus status = decode_frame(frame_, group_, decoded, consumed, error);
  if (corrupt) {
    ++corrupted_count_;
    if (status == FrameStatus::kOk) {
      codec_error_ = "the decoder accepted a frame with a corrupted byte";
    }
    return false;
  }
  if (status != FrameStatus::kOk || consumed != frame_.size()) {
    codec_error_ = fmt::format("a frame that was just encoded cannot be decoded: {}", error);
    return false;
  }
  std::string again;
  encode_frame(decoded, group_, again);
  if (again != frame_) codec_error_ = "a message changed when it was encoded and decoded";
  packet = std::move(decoded);
  return true;
}

void SimNetwork::cut(uint32_t from, uint32_t to, int change, bool sent_arrive) {
  if (healed_) return;
  link(from, to).cuts += change;
  if (!sent_arrive) link(from, to).hard_cuts += change;
}

void SimNetwork::cut_clients(uint32_t node, int change) {
  for (uint32_t client = node_count_; client < endpoint_count_; ++client) {
    cut(client, node, change);
    cut(node, client, change);
  }
}

void SimNetwork::isolate(uint32_t node, int change) {
  const bool is_healed = std::exchange(healed_, false);
  for (uint32_t other = 0; other < endpoint_count_; ++other) {
    if (other == node) continue;
    cut(other, node, change);
    cut(node, other, change);
  }
  healed_ = is_healed;
}

void SimNetwork::add_latency(uint32_t from, uint32_t to, Duration change) {
  if (!healed_) link(from, to).slow_by += change;
}

void SimNetwork::reset(uint32_t from, uint32_t to) { ++link(from, to).epoch; }

void SimNetwork::end_noise() {
  params_.set_heavy_tail_ppm(0);
  params_.set_loss_ppm(0);
  params_.set_duplicate_ppm(0);
  params_.set_replay_ppm(0);
  params_.set_corrupt_ppm(0);
}

void SimNetwork::heal() {
  healed_ = true;
  filters_.clear();
  end_noise();
  params_.set_bandwidth_bytes_per_ms(0);
  for (Link& link_state : links_) {
    link_state.cuts = 0;
    link_state.hard_cuts = 0;
    link_state.slow_by = Duration(0);
    link_state.last_delivery = queue_.now();
    ++link_state.epoch;
  }
}

void SimNetwork::set_clients_cut_off(bool is_cut_off) {
  for (uint32_t client = node_count_; client < endpoint_count_; ++client) {
    for (uint32_t node = 0; node < node_count_; ++node) {
      link(client, node).cuts = link(node, client).cuts = is_cut_off ? 1 : 0;
    }
  }
}

}  // namespace tally::sim
