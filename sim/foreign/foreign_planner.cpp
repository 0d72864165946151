#include "sim/foreign/foreign_planner.h"

#include <fmt/format.h>

#include <utility>

#include "sim/plan/declared.h"
#include "sim/plan/draw_plan.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/general_scenario.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

class ForeignPlanner final : public Planner {
 public:
  explicit ForeignPlanner(MakeSystem make) : make_(std::move(make)) {}

  std::optional<std::string> adapt(const Subject& subject, Scenario& built_in) const override {
    if (auto misfit = generalize(subject, built_in)) return misfit;
    Params wanted = calm_params();
    wanted.MergeFrom(built_in.params());
    const Params params = taken_from(subject, wanted);
    if (params.nodes() != wanted.nodes() || params.spares() != wanted.spares()) {
      return fmt::format("it needs {} nodes, and this system has {}", wanted.nodes(),
                         params.nodes());
    }
    *built_in.mutable_params() = shown_params(subject, params);
    return std::nullopt;
  }

  std::optional<std::string> misfit_of(const Subject& subject, const Fault& fault) const override {
    if (auto misfit = general_misfit_of(subject, fault)) return misfit;
    if (!fault.message().empty() && !make_()->names_messages_like_tally()) {
      return "it selects messages by Tally's names (see System::names_messages_like_tally())";
    }
    Params unruly = calm_params();
    unruly.mutable_network()->set_fifo(false);
    unruly.mutable_network()->set_duplicate_ppm(1);
    adjust(unruly);
    if ((fault.effect() == NoiseEvent::DUPLICATE && unruly.network().duplicate_ppm() == 0) ||
        (fault.effect() == NoiseEvent::DELAY && unruly.network().fifo())) {
      return "it duplicates or reorders messages, which System::adjust() has switched off";
    }
    return std::nullopt;
  }

  void adjust(Params& params) const override {
    // Many systems forward no requests to their leader, and lifetimes need log time.
    params.mutable_workload()->set_one_node_percent(0);
    params.mutable_workload()->set_lifetime_percent(0);
    if (params.faults().interval_ms() > 0) params.mutable_workload()->set_rare_branch_percent(25);
    make_()->adjust(params);
  }

  Params draw(const Subject& subject, const Scenario& asked, uint64_t seed) const override {
    if (!asked.swarm()) return calm();
    Params drawn = draw_params(seed);
    Params params = taken_from(subject, drawn);
    if (!style_of(subject, params).kinds.empty()) return params;
    // This seed has switched off all that the system survives.
    for (const FaultKind kind : random_kinds()) {
      set_weight(*drawn.mutable_faults(), kind,
                 ParamDrawer(seed).one_of("own." + fault_name(kind), {1, 1, 1, 4}));
    }
    return taken_from(subject, drawn);
  }

  std::vector<Fault> draw_faults(const Subject& subject, const Scenario& /*asked*/, uint64_t seed,
                                 const Params& params) const override {
    PlanStyle style = style_of(subject, params);
    if (style.kinds.empty() && can_be_drawn(subject, params, PARTITION)) style.kinds = {PARTITION};
    std::vector<Fault> plan = draw_plan(seed, params, style);
    if (subject.faults.contains(CRASH)) {
      ensure_effective_fault(seed, params, plan);
    } else {
      add_effective_fault(seed, params, style, plan);
    }
    return plan;
  }

  std::string error_in(const Subject& /*subject*/, const Params& params) const override {
    if (is_server_level(params)) return std::string(kNoServerLevel);
    return params.disk().harsh() ? std::string(kAlwaysHarsh) : only_for_tally_error(params);
  }

  PlanError error_in(const Subject& /*subject*/, const Fault& /*fault*/,
                     const Params& /*params*/) const override {
    return {};
  }

 private:
  Params taken_from(const Subject& subject, const Params& wanted) const {
    Params params = calm_params();
    take_declared(subject, wanted, params);
    params.set_nodes(wanted.nodes() - wanted.spares() + params.spares());
    adjust(params);
    return params;
  }

  const MakeSystem make_;
};

}  // namespace

std::shared_ptr<const Planner> make_foreign_planner(MakeSystem make) {
  return std::make_shared<ForeignPlanner>(std::move(make));
}

}  // namespace tally::sim
