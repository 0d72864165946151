#include "sim/programs/duties.h"

#include <map>
#include <set>
#include <utility>

#include "core/user_text.h"

namespace tally::sim {
namespace {

bool is_of_last_client(const Programs& programs, const ClientCall& call) {
  return std::cmp_equal(call.client, programs.env.params.workload().clients());
}

bool is_calm(const Programs& programs, const ClientCall& call) {
  return !programs.follows_fault(programs.end_of(call));
}

// Returns true if nodes have answered side by side: two before the first fault, or one before and
// after another, more quickly than leaders can change.
bool do_followers_serve(const Programs& programs) {
  std::map<uint32_t, VirtualTime> answered_at;
  std::optional<uint32_t> last;
  for (const ClientCall& call : programs.history) {
    if (!call.is_answered() || !call.node) continue;
    const VirtualTime at = programs.end_of(call);
    const auto earlier = answered_at.find(*call.node);
    const bool is_back =
        earlier != answered_at.end() && at - earlier->second < programs.setup.election_timeout;
    if (last && last != call.node && (is_back || is_calm(programs, call))) return true;
    answered_at[*call.node] = at;
    last = call.node;
  }
  return false;
}

void excuse(Programs& programs, const std::string& what, const char* why) {
  ++programs.remarks[what + " is not asked again after healing, " + why];
}

constexpr const char* kFailedEarly = "because it has failed before the first fault";

std::vector<Duty> duties_of_kinds(Programs& programs) {
  std::set<std::string> open;
  std::set<std::string> done;
  std::set<std::string> failed_early;
  for (const ClientCall& call : programs.history) {
    const std::string kind = programs.setup.kind_of(call.request);
    if (call.is_answered()) {
      if (!open.contains(kind) && is_calm(programs, call)) failed_early.erase(kind);
      (is_of_last_client(programs, call) ? done : open).insert(kind);
    } else if (is_calm(programs, call)) {
      failed_early.insert(kind);
    }
  }
  std::vector<Duty> duties;
  for (const std::string& kind : open) {
    if (done.contains(kind)) continue;
    if (failed_early.contains(kind)) {
      excuse(programs, "the request " + excerpt(kind), kFailedEarly);
    } else {
      duties.push_back({{kind}, std::nullopt});
    }
  }
  return duties;
}

// An action may have removed a member, and only a probe tells when a damaged one needs a new disk.
bool may_be_out(const Programs& programs, uint32_t node) {
  return !programs.setup.nodes[node].probe &&
         programs.follows_fault(programs.now(), {ACTION, BIT_ROT, CUT_FILE, WIPE});
}

std::optional<Duty> duty_of_node(Programs& programs, size_t reader) {
  const uint32_t number = programs.setup.data_nodes[reader];
  std::set<std::string> answered;
  std::set<std::string> replied_to;
  bool has_failed_early = false;
  for (const ClientCall& call : programs.history) {
    if (call.node != number) continue;
    const bool has_reply = call.is_answered() || call.is_turned_away;
    if (call.is_answered() && is_of_last_client(programs, call)) return std::nullopt;
    if (replied_to.empty() && is_calm(programs, call)) has_failed_early = false;
    has_failed_early |= !has_reply && is_calm(programs, call);
    if (has_reply) replied_to.insert(programs.setup.kind_of(call.request));
    if (call.is_answered()) answered.insert(programs.setup.kind_of(call.request));
  }
  if (replied_to.empty() || programs.setup.nodes[number].probe) return std::nullopt;
  if (has_failed_early || may_be_out(programs, number)) {
    excuse(programs, to_string(programs.who(number)),
           has_failed_early ? kFailedEarly : "because of an action or damage; give it a probe");
    return std::nullopt;
  }
  const bool may_turn_away = !must_serve(programs, number);
  const std::set<std::string>& kinds = may_turn_away ? replied_to : answered;
  return Duty{{kinds.begin(), kinds.end()}, reader, may_turn_away};
}

}  // namespace

bool must_serve(const Programs& programs, uint32_t node) {
  // The built-in client can tell a refusal of a working node from others.
  if (programs.setup.clients.empty() || may_be_out(programs, node)) return false;
  bool has_answered = false;
  for (const ClientCall& call : programs.history) {
    if (call.node != node) continue;
    if (call.is_turned_away && is_calm(programs, call)) return false;
    has_answered |= call.is_answered();
  }
  return has_answered && (programs.setup.data_nodes.size() == 1 || do_followers_serve(programs));
}

std::vector<Duty> open_duties(Programs& programs) {
  if (!programs.follows_fault(programs.now())) return {};
  const ClusterSetup& setup = programs.setup;
  std::vector<Duty> duties = duties_of_kinds(programs);
  if (!setup.can_choose_node()) return duties;
  for (size_t reader = 0; reader < setup.data_nodes.size(); ++reader) {
    if (auto duty = duty_of_node(programs, reader)) duties.push_back(*duty);
  }
  return duties;
}

}  // namespace tally::sim
