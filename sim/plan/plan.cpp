#include "sim/plan/plan.h"

#include <algorithm>
#include <iterator>

#include "core/draw.h"
#include "sim/plan/draw_plan.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

// We hash this key with the seed to decide at random whether to restart all nodes or only a
// majority. The value 1000 has no special meaning. It only has to differ from the keys of other
// random choices, such as the per-node keys 0, 1, 2, ... in draw_healed().
constexpr int64_t kAllHealedKey = 1000;

}  // namespace

Scenario swarm_scenario() {
  Scenario scenario;
  scenario.set_swarm(true);
  scenario.mutable_params()->set_level(Params::ANY);
  return scenario;
}

Scenario all_variations() {
  Scenario scenario = swarm_scenario();
  scenario.set_varied(true);
  return scenario;
}

bool is_all_variations(const Scenario& scenario) {
  return scenario.SerializeAsString() == all_variations().SerializeAsString();
}

bool is_sure_to_take_effect(const Fault& fault, const Params& params) {
  // Only a fault with a fixed start time is sure to happen. Any other fault could wait forever for
  // its trigger.
  if (!fault.trigger().has_at_ms()) return false;
  const FaultTraits& traits = traits_of(fault.kind());
  if (params.nodes() - params.spares() < traits.nodes_min) return false;
  const bool by_role = std::any_of(fault.target().begin(), fault.target().end(),
                                   [](const Target& target) { return target.has_role(); });
  // At time 0, no node is running yet. So a fault cannot pause a node, or find one by its role
  // (such as the leader).
  if (fault.trigger().at_ms() == 0 && (by_role || fault.kind() == PAUSE)) return false;
  // A BRIDGE fault splits the cluster into two groups, which cannot reach each other, but can both
  // reach the target node. It has no effect if one of the groups is empty.
  if (fault.kind() == BRIDGE) {
    return fault.peer_size() > 0 && fault.peer_size() < params.nodes() - 1;
  }
  // A fault that damages data might find the disk empty and do nothing. So it is sure to have an
  // effect only if it also takes the node down.
  if (traits.damages_disk) return takes_down(fault);
  return traits.always_takes_effect;
}

std::vector<int64_t> all_nodes(const Params& params) {
  std::vector<int64_t> all;
  for (int64_t id = 1; id <= params.nodes(); ++id) all.push_back(id);
  return all;
}

std::vector<int64_t> draw_healed(uint64_t seed, const Params& params) {
  const auto bits = [&](int64_t key) {
    return draw(seed, static_cast<uint64_t>(Stream::kHealedNodes), static_cast<uint64_t>(key));
  };
  // Put the nodes in a random order, so that we can pick a random majority from the front of the
  // list.
  std::vector<std::pair<uint64_t, int64_t>> drawn;
  for (int64_t node = 1; node <= params.nodes(); ++node) drawn.emplace_back(bits(node - 1), node);
  std::sort(drawn.begin(), drawn.end());
  // After the faults, the simulator brings back either all nodes or only a majority, chosen at
  // random. If the run can change the members, bring back all, because we do not know yet which
  // nodes will form a majority. The Raft level finds that out when it heals them.
  const bool all = bits(kAllHealedKey) % 2 == 0 || (params.spares() > 0 && !is_raft_level(params));
  const size_t count = all ? drawn.size() : drawn.size() / 2 + 1;
  std::vector<int64_t> healed;
  for (size_t i = 0; i < count; ++i) healed.push_back(drawn[i].second);
  std::sort(healed.begin(), healed.end());
  return healed;
}

std::vector<Fault> expand_repeats(const Fault& fault) {
  std::vector<Fault> all;
  for (int64_t i = 0; i < std::max<int64_t>(1, fault.times()); ++i) {
    Fault one = fault;
    one.clear_times();
    one.clear_every_ms();
    const int64_t later_ms = i * fault.every_ms();
    const Trigger& trigger = fault.trigger();
    if (later_ms > 0 && trigger.has_at_ms()) {
      one.mutable_trigger()->set_at_ms(trigger.at_ms() + later_ms);
    } else if (later_ms > 0 && trigger.has_when()) {
      one.mutable_trigger()->set_after_ms(trigger.after_ms() + later_ms);
    }
    all.push_back(std::move(one));
  }
  return all;
}

void draw_random_followers(uint64_t seed, const Params& params, std::vector<Fault>& plan) {
  const FaultDrawer drawer(seed, params);
  for (Fault& fault : plan) {
    for (auto* side : {fault.mutable_target(), fault.mutable_peer()}) {
      for (Target& target : *side) {
        if (target.role() != RANDOM_FOLLOWER || target.has_pick()) continue;
        const int64_t last = std::max<int64_t>(0, params.nodes() - 2);
        // Choose at random which follower the fault will hit, and save this choice in the plan.
        target.set_pick(
            drawer.between(static_cast<uint64_t>(fault.id()), FaultAspect::kPick, 0, last));
      }
    }
  }
}

void set_weight(Params::Faults& faults, FaultKind kind, int64_t weight) {
  const auto* field = faults.GetDescriptor()->FindFieldByNumber(kind + 2);
  faults.GetReflection()->SetInt64(&faults, field, weight);
}

bool takes_down(const Fault& fault) {
  return traits_of(fault.kind()).takes_down || fault.restart();
}

bool lets_leader_choose(const Fault& transfer) {
  return transfer.target_size() == 1 && transfer.target(0).role() == LEADER &&
         transfer.target(0).has_role() && !transfer.has_period_ms();
}

std::optional<NoteKind> parse_note_kind(std::string_view name) {
  const auto* found = std::find(std::begin(kNoteNames), std::end(kNoteNames), name);
  if (found == std::end(kNoteNames)) return std::nullopt;
  return static_cast<NoteKind>(found - std::begin(kNoteNames));
}

bool has_end(const Fault& fault) {
  const FaultTraits& traits = traits_of(fault.kind());
  // A fault that happens in an instant and does not repeat, such as a single clock jump, has no end
  // time.
  if ((traits.is_instant && !fault.has_period_ms()) ||
      // Damaging a disk takes no time, so such a fault normally has no duration. But if its
      // `restart` flag is set, the node also crashes, and stays down for the fault's duration.
      (has_field(fault.kind(), "restart") && !fault.restart())) {
    return false;
  }
  return fault.has_duration_ms() && !fault.permanent();
}

}  // namespace tally::sim
