#include "sim/world/chronicle.h"

#include <algorithm>
#include <utility>

#include "core/check.h"

namespace tally::sim {
namespace {

bool is_cut_off(uint32_t host, uint32_t host_count, const SimNetwork& network) {
  uint32_t reached_count = 1;
  for (uint32_t other = 0; other < host_count; ++other) {
    if (other != host && !network.is_cut(host, other) && !network.is_cut(other, host))
      ++reached_count;
  }
  return 2 * reached_count <= host_count;
}

bool accompanies_requests(NoteKind kind) {
  switch (kind) {
    case NoteKind::entries_appended:
    case NoteKind::committed:
    case NoteKind::read_confirmed:
    case NoteKind::commands_share_entry:
    case NoteKind::request_forwarded: return true;
    default: return false;
  }
}

}  // namespace

Chronicle::Chronicle(uint32_t host_count) {
  for (uint32_t host = 0; host < host_count; ++host)
    lanes.push_back({to_string(Who::node(host + 1)), {Span()}});
}

void Chronicle::record_standing(VirtualTime at, const Host& host, const SimNetwork& network,
                                Standing role, Term term) {
  Standing standing = role;
  if (is_cut_off(host.number(), static_cast<uint32_t>(lanes.size()), network))
    standing =
        std::max(role, role == Standing::kLeader ? Standing::kCutOffLeader : Standing::kCutOff);
  if (host.state() == Host::State::kPaused) standing = Standing::kPaused;
  if (host.state() == Host::State::kDown) standing = Standing::kDown;
  if (host.state() == Host::State::kFrozen) standing = Standing::kFrozen;
  record_standing(at, host.number(), standing, term);
}

void Chronicle::record_standing(VirtualTime at, uint32_t host, Standing standing, Term term) {
  if (standing != Standing::kLeader && standing != Standing::kCutOffLeader) term = {};
  std::vector<Span>& spans = lanes[host].spans;
  CHECK(at >= spans.back().from, "a lane goes back in time");
  if (spans.back().standing == standing && spans.back().term == term) return;
  // A node that starts at once was never down. But a later restart counts, however quick it is.
  if (at == VirtualTime()) spans.pop_back();
  spans.push_back({at, standing, term});
}

std::vector<std::string> Chronicle::node_names() const {
  std::vector<std::string> names;
  names.reserve(lanes.size());
  for (const Lane& lane : lanes) names.push_back(lane.name);
  return names;
}

void Chronicle::record_note(VirtualTime at, uint32_t host, const Note& note) {
  if (!accompanies_requests(note.kind)) reports.push_back({moment(at), host, note});
}

void Chronicle::record_line(VirtualTime at, Who who, std::string words, Line::Kind kind) {
  lines.push_back({moment(at), who, std::move(words), kind});
}

}  // namespace tally::sim
