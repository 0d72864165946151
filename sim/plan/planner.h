// A Planner turns a seed into the parameters and faults of one Subject. make_run_spec() in
// sim/replay/scenario.h goes through four steps, in the order of these functions: choose, draw,
// override, validate.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/params.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/subject.h"

namespace tally::sim {

// Says why the description of a fault is invalid.
struct PlanError {
  // The error message, or empty if the description is valid.
  std::string text;
  // The field that caused the error, such as "target[1].node". Empty if the error is not about one
  // particular field.
  std::string field;
  bool empty() const { return text.empty(); }
};

inline constexpr std::string_view kNoServerLevel =
    "level is 'server', but this program has only the node level. A program for Tally's nodes gets "
    "the other by calling tally::sim::enable_server_level(), or in C, tally_enable_server_level()";
inline constexpr std::string_view kAlwaysHarsh =
    "disk.harsh needs --cluster; the other simulated disks are always harsh";

// `asked` is always the scenario to run, whose parameters include those of --set.
class Planner {
 public:
  virtual ~Planner() = default;

  // Rewrites one of the scenarios in scenarios/ for this subject, or says why it does not fit.
  virtual std::optional<std::string> adapt(const Subject& /*subject*/,
                                           Scenario& /*built_in*/) const {
    return std::nullopt;
  }
  // Says why a valid fault of such a scenario does not fit.
  virtual std::optional<std::string> misfit_of(const Subject& /*subject*/,
                                               const Fault& /*fault*/) const {
    return std::nullopt;
  }

  // Returns a variation of `scenario` to try first, if this seed has one. `assigned` has the
  // parameters of --set.
  // REQUIRES: `scenario` is valid, if it is a file with Scenario.varied.
  virtual std::optional<Scenario> choose(const Subject& /*subject*/, const Scenario& /*scenario*/,
                                         const Params& /*assigned*/, uint64_t /*seed*/) const {
    return std::nullopt;
  }

  // Changes calm or random parameters as the system demands.
  virtual void adjust(Params& /*params*/) const {}
  // Returns the parameters of a run in which nothing goes wrong.
  Params calm() const {
    Params params = calm_params();
    adjust(params);
    return params;
  }
  // Returns random parameters if Scenario.swarm is set, and otherwise calm ones.
  virtual Params draw(const Subject& subject, const Scenario& asked, uint64_t seed) const = 0;
  // Replaces drawn parameters by those that were asked for.
  virtual void override_with(const Subject& /*subject*/, const Scenario& asked, uint64_t /*seed*/,
                             Params& params) const {
    params.MergeFrom(asked.params());
    if (params.level() != Params::SERVER) params.clear_level();
  }
  // Returns random faults, numbered from 1.
  // REQUIRES: the parameters are valid.
  virtual std::vector<Fault> draw_faults(const Subject& subject, const Scenario& asked,
                                         uint64_t seed, const Params& params) const = 0;

  // Returns random moves of the adversary.
  virtual std::vector<Move> draw_moves(uint64_t /*seed*/, const Params& /*params*/) const {
    return {};
  }

  // Names the strategies that draw() and draw_faults() follow.
  virtual std::vector<std::string> strategies(const Subject& /*subject*/, const Scenario& /*asked*/,
                                              uint64_t /*seed*/) const {
    return {};
  }

  // These say what is wrong for this subject, beyond the general rules, or return an empty text.
  virtual std::string variation_error(const Scenario& /*varied*/) const {
    return "only scenarios for Tally's nodes can be varied";
  }
  virtual std::string error_in(const Subject& subject, const Params& params) const = 0;
  virtual PlanError error_in(const Subject& subject, const Fault& fault,
                             const Params& params) const = 0;
  virtual PlanError move_error(const Move& /*move*/, const Params& /*params*/) const {
    return {"needs Tally's own nodes at the level 'raft'", {}};
  }
};

}  // namespace tally::sim
