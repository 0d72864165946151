#include "sim/world/story.h"

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

// A special value that means "this event did not happen on any host or client".
constexpr uint32_t kNoEndpoint = ~uint32_t{0};

bool is_client_event(EventKind kind) {
  return kind == EventKind::kClientReceive || kind == EventKind::kClientConnectionLost ||
         kind == EventKind::kClientOperation || kind == EventKind::kClientTimer ||
         kind == EventKind::kClientWake;
}

bool is_host_event(EventKind kind) {
  return kind == EventKind::kStart || kind == EventKind::kDeliver || kind == EventKind::kTimer ||
         kind == EventKind::kWake || kind == EventKind::kDisk || kind == EventKind::kLocalRead ||
         kind == EventKind::kSocketsReady;
}

}  // namespace

Story::Story(uint32_t host_count, uint32_t client_count)
    : host_count_(host_count),
      last_events_(host_count + client_count, 0),
      unhandled_(host_count),
      latest_state_(host_count),
      latest_details_(host_count),
      log_terms_(host_count) {}

void Story::begin_event(const Event& event, uint64_t origin) {
  EventRecord record;
  record.at = event.at;
  record.endpoint = kNoEndpoint;
  record.origin = origin;
  if (is_host_event(event.kind) || event.kind == EventKind::kSegment) record.endpoint = event.who;
  if (is_client_event(event.kind)) record.endpoint = host_count_ + event.who;
  record.first_cause = causes_.size();
  if (origin > 0) causes_.push_back(origin);
  events_.push_back(record);
  if (events_.back().endpoint != kNoEndpoint) link_to_previous_event(events_.back().endpoint);
}

// Links the newest event to the previous event on the same host or client (`endpoint`), because the
// earlier event may have caused it.
void Story::link_to_previous_event(uint32_t endpoint) {
  uint64_t& last = last_events_[endpoint];
  if (last > 0 && last < events_.size()) causes_.push_back(last);
  last = events_.size();
}

void Story::mark_host_affected(uint32_t host) {
  if (!events_.empty()) link_to_previous_event(host);
}

void Story::add_line(TraceLine line) {
  line.event = events_.size();
  if (!events_.empty()) lines_.push_back(std::move(line));
}

void Story::add_message(Message message) {
  message.event = events_.size();
  if (!is_client(message.to)) {
    const auto host = static_cast<uint32_t>(message.to.value() - 1);
    const bool is_down =
        !latest_state_[host] || node_states_[*latest_state_[host]].host_state == Host::State::kDown;
    const bool arrives = message.fate <= MessageFate::kDuplicate;
    if (arrives && is_down) message.fate = MessageFate::kNodeDown;
    if (arrives && !is_down) unhandled_[host].push_back(messages_.size());
  }
  messages_.push_back(std::move(message));
}

void Story::ignore_last_message() {
  Message& message = messages_.back();
  message.fate = MessageFate::kIgnored;
  std::erase(unhandled_[message.to.value() - 1], messages_.size() - 1);
}

void Story::mark_messages_handled(uint32_t host) {
  for (const size_t position : unhandled_[host]) messages_[position].event = events_.size();
  unhandled_[host].clear();
}

void Story::record_host_state(const Host& host, NodeState node) {
  node.host = host.number();
  node.host_state = host.state();
  node.unsynced_bytes = host.disk().unsynced_bytes();
  record_detail(host.number(), Topic::kUnsyncedFiles, host.disk().unsynced_files_text());
  if (!host.has_node()) unhandled_[host.number()].clear();
  record_state(node);
}

void Story::record_state(NodeState node) {
  node.event = events_.size();
  node.at = now();
  std::optional<size_t>& latest = latest_state_[node.host];
  if (latest) {
    NodeState same = node;
    same.event = node_states_[*latest].event;
    same.at = node_states_[*latest].at;
    if (same == node_states_[*latest]) return;
  }
  latest = node_states_.size();
  node_states_.push_back(node);
}

// Records one part of a host's state, such as its open sessions, as text. `topic` says which part.
void Story::record_detail(uint32_t host, Topic topic, std::string text) {
  const auto number = static_cast<size_t>(topic);
  std::string& latest = latest_details_[host][number];
  // Record only changes: skip the text if it equals the last one for this host and topic.
  if (text == latest) return;
  latest = text;
  details_[number].push_back({events_.size(), now(), host, std::move(text)});
}

// Records the entries that were added to the host's log since the last call.
void Story::record_log_entries(uint32_t host, const NodeStatus& status,
                               const std::function<Term(LogIndex)>& term_at,
                               const std::function<std::string(LogIndex)>& entry_text) {
  std::vector<Term>& terms = log_terms_[host];
  terms.resize(status.last_index.value());
  // `terms` holds the term that each log entry had when we last looked. To find where the new
  // entries begin, walk back from the end of the log until a term matches. Raft's Log Matching
  // Property guarantees that nothing has changed up to there.
  LogIndex known = status.last_index;
  while (known > status.base_index && terms[known.value() - 1] != term_at(known)) {
    known = known - 1;
  }
  for (LogIndex index = known + 1; index <= status.last_index; ++index) {
    terms[index.value() - 1] = term_at(index);
    log_entries_.push_back({events_.size(), now(), host, index, term_at(index), entry_text(index)});
  }
}

void Story::end_fault(size_t position, VirtualTime at) {
  const auto fault = std::find_if(faults_.rbegin(), faults_.rend(),
                                  [&](const FaultSpan& one) { return one.position == position; });
  if (fault != faults_.rend() && !fault->end) fault->end = at;
}

std::vector<TraceLine> Story::lines_with(const LineFilter& matches) const {
  std::vector<const TraceLine*> found;
  for (const TraceLine& line : lines_) {
    if (matches(line)) found.push_back(&line);
  }
  std::vector<TraceLine> copies;
  copies.reserve(found.size());
  for (const TraceLine* line : found) copies.push_back(*line);
  return copies;
}

Story::LineFilter Story::leads_to(const std::vector<uint64_t>& events) const {
  std::vector<bool> is_ancestor(events_.size() + 1, false);
  for (const uint64_t event : events) {
    if (event <= events_.size()) is_ancestor[event] = true;
  }
  // A cause comes before its effect.
  for (size_t event = events_.size(), end = causes_.size(); event > 0; --event) {
    const size_t begin = events_[event - 1].first_cause;
    for (size_t i = begin; is_ancestor[event] && i < end; ++i) is_ancestor[causes_[i]] = true;
    end = begin;
  }
  return [is_ancestor = std::move(is_ancestor)](const TraceLine& line) -> bool {
    return is_ancestor[line.event];
  };
}

std::vector<uint64_t> Story::events_with(const LineFilter& matches) const {
  std::vector<uint64_t> events;
  for (const TraceLine& line : lines_) {
    if ((events.empty() || events.back() != line.event) && matches(line))
      events.push_back(line.event);
  }
  return events;
}

uint64_t Story::client_event_at(uint32_t client, VirtualTime at) const {
  for (uint64_t event = events_.size(); event > 0; --event) {
    const EventRecord& record = events_[event - 1];
    if (record.at == at && record.endpoint == host_count_ + client) return event;
  }
  return 0;
}

}  // namespace tally::sim
