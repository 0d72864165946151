#include "sim/replay/scenario.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/counter/operations.h"
#include "core/raft/members.h"
#include "core/text.h"
#include "sim/plan/companions.h"
#include "sim/plan/failure_id.h"
#include "sim/plan/fit.h"
#include "sim/plan/levels.h"
#include "sim/plan/lifetime_operations.h"
#include "sim/plan/oracle_list.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/variations.h"

namespace tally::sim {
namespace {

std::string healed_error(const std::vector<int64_t>& healed, int64_t nodes) {
  std::set<int64_t> seen;
  for (const int64_t node : healed) {
    if (node < 1 || node > nodes) {
      return fmt::format("healed names node {}; the cluster has nodes 1 .. {}", node, nodes);
    }
    if (!seen.insert(node).second) return fmt::format("healed names node {} twice", node);
  }
  const size_t quorum = majority_of(static_cast<size_t>(nodes));
  if (!healed.empty() && healed.size() < quorum) {
    return fmt::format("healed lists only {} of the {} nodes, but a quorum needs {}", healed.size(),
                       nodes, quorum);
  }
  return {};
}

std::string violation_error(const Expect& expect) {
  if (!expect.has_violation()) {
    return expect.has_clause() ? "expect.clause can be used only together with expect.violation"
                               : "";
  }
  std::vector<std::string_view> names;
  for (const OracleDescription& oracle : all_oracles()) {
    names.push_back(oracle.name);
    if (oracle.name != expect.violation()) continue;
    const auto& clauses = oracle.clauses;
    if (!expect.has_clause() || clauses.empty()) return {};
    const std::string clause = current_clause(oracle.name, expect.clause());
    if (std::find(clauses.begin(), clauses.end(), clause) != clauses.end()) return {};
    return fmt::format("expect.clause '{}' is not a clause of oracle {} (use one of: {})",
                       expect.clause(), oracle.name, fmt::join(clauses, "; "));
  }
  return fmt::format("expect.violation names the unknown oracle '{}' (use one of: {})",
                     expect.violation(), fmt::join(names, ", "));
}

std::string expect_error(const Expect& expect, int64_t nodes) {
  const std::string error = violation_error(expect);
  if (!error.empty()) return error;
  if (expect.ByteSizeLong() == 0) return "expect is empty; add an expectation, or remove the block";
  if (expect.leader_within_ms() < 0) return "expect.leader_within_ms is below 0";
  if (expect.committed_min() < 0) return "expect.committed_min is below 0";
  for (const auto* notes : {&expect.seen(), &expect.never_seen()}) {
    for (const std::string& name : *notes) {
      if (!parse_note_kind(name)) {
        return fmt::format("expect names the unknown note '{}' (core/note.h lists all notes)",
                           name);
      }
    }
  }
  for (const CounterValue& value : expect.value()) {
    if (value.counter().empty() || !value.has_equals()) {
      return "expect.value needs the fields counter and equals";
    }
  }
  for (const int64_t node : expect.leader_among()) {
    if (node < 1 || node > nodes) {
      return fmt::format("expect.leader_among names node {}; the cluster has nodes 1 .. {}", node,
                         nodes);
    }
  }
  return {};
}

// Returns an error message if the scenario lists the same event both in `seen` and in `never_seen`,
// because no run could meet both expectations. Otherwise returns an empty string.
std::string contradiction_error(const Scenario& scenario) {
  std::set<std::string> seen;
  for (const Expect& expect : scenario.expect()) {
    seen.insert(expect.seen().begin(), expect.seen().end());
  }
  for (const Expect& expect : scenario.expect()) {
    for (const std::string& name : expect.never_seen()) {
      if (seen.count(name) == 0) continue;
      return fmt::format("expect names '{}' both in seen and in never_seen", name);
    }
  }
  return {};
}

std::string at_us_error(int64_t at_us) {
  constexpr int64_t kMax = kPlanMsMax * 1000;
  if (at_us >= 0 && at_us <= kMax) return {};
  return fmt::format("needs at_us within 0 .. {}, not {}", kMax, at_us);
}

std::string noise_error(const NoiseEvent& noise, const Params& params) {
  if (noise.has_client()) {
    if (noise.has_from() == noise.has_to()) {
      return "names a client, so it needs exactly one of the fields from and to";
    }
    if (noise.client() < 0 || noise.client() >= params.workload().clients()) {
      return fmt::format("names client {}; clients are 0 .. {}", noise.client(),
                         params.workload().clients() - 1);
    }
    if (noise.effect() != NoiseEvent::DELAY) return "names a client, so its effect must be DELAY";
  }
  const auto is_node = [&](int64_t node) { return node >= 1 && node <= params.nodes(); };
  const bool from_client = noise.has_client() && !noise.has_from();
  const bool to_client = noise.has_client() && !noise.has_to();
  if ((!from_client && !is_node(noise.from())) || (!to_client && !is_node(noise.to()))) {
    return fmt::format("names node {}; the cluster has nodes 1 .. {}",
                       from_client || is_node(noise.from()) ? noise.to() : noise.from(),
                       params.nodes());
  }
  if (noise.from() == noise.to()) return fmt::format("goes from node {} to itself", noise.to());
  if (noise.ordinal() < 1) return "needs an ordinal of at least 1";
  const std::string error = at_us_error(noise.at_us());
  if (!error.empty()) return error;
  if (!noise.has_effect()) return "needs the field effect (as in: effect: LOSE)";
  return {};
}

std::string operation_error(const Subject& subject, const ClientOperation& operation,
                            const Params& params) {
  const Params::Workload& workload = params.workload();
  if (operation.client() < 0 || operation.client() >= workload.clients()) {
    return fmt::format("names client {}; workload.clients is {}, so clients are 0 .. {}",
                       operation.client(), workload.clients(), workload.clients() - 1);
  }
  if (operation.lane() < 0 || operation.lane() >= workload.pipeline()) {
    return fmt::format("is in lane {}; workload.pipeline is {}, so lanes are 0 .. {}",
                       operation.lane(), workload.pipeline(), workload.pipeline() - 1);
  }
  const std::string time_error = at_us_error(operation.at_us());
  if (!time_error.empty()) return time_error;
  if (operation.plus_ns() < 0 || operation.plus_ns() > 999) return "needs plus_ns within 0 .. 999";
  if (operation.via() != ClientOperation::TALLY) {
    if (!is_server_level(params) || !subject.has_counters(params)) {
      return "has the field via, which needs the level SERVER and counters";
    }
    if (operation.via() == ClientOperation::HTTP && params.groups() < 2) {
      return "is sent over HTTP, which needs at least 2 groups";
    }
  }
  const bool for_counters = operation.has_counter() || operation.has_add() ||
                            operation.has_lower() || operation.has_upper();
  if (operation.has_request() && subject.requests.error) {
    const std::string refusal = subject.requests.error(operation.request());
    if (!refusal.empty()) return "has a wrong request: " + refusal;
  }
  if (!subject.has_counters(params)) {
    return operation.has_request() && !for_counters
               ? ""
               : "is for counters, but the run has another state machine; it needs the field "
                 "request instead";
  }
  if (operation.has_request()) return lifetime_operation_error(operation);
  if (operation.counter().starts_with(kWindowPrefix) && workload.lifetime_percent() > 0) {
    return fmt::format(
        "uses a counter that begins with '{}', which workload.lifetime_percent needs",
        kWindowPrefix);
  }
  const std::string name_error = counter_name_error(operation.counter());
  if (!name_error.empty()) return "has an invalid counter name: " + name_error;
  if (operation.counter() == "liveness") {
    return "uses the counter 'liveness', which is reserved for the liveness phase";
  }
  if (operation.get() == operation.has_add()) return "needs either add or get: true, but not both";
  if (operation.get() && (operation.has_lower() || operation.has_upper())) {
    return "is a read, but lower and upper can be used only with add";
  }
  if (operation.has_lower() && operation.has_upper() && operation.lower() > operation.upper()) {
    return fmt::format("has lower {} above upper {}, so no value fits these bounds",
                       operation.lower(), operation.upper());
  }
  return {};
}

// Checks that all increments of one counter have the same sign. The simulator can check the
// counter's final value and the clients' answers only if this is the case.
std::string signs_error(const Scenario& scenario, int& culprit) {
  std::map<std::string, bool> negative;
  for (culprit = 0; culprit < scenario.operation_size(); ++culprit) {
    const ClientOperation& operation = scenario.operation(culprit);
    if (operation.get() || operation.add() == 0) continue;
    const auto [first, added] = negative.emplace(operation.counter(), operation.add() < 0);
    if (first->second == (operation.add() < 0)) continue;
    return fmt::format(
        "operation {} adds {} to {}, but an earlier increment of this counter has the opposite "
        "sign; all increments of a counter must have the same sign",
        culprit + 1, operation.add(), operation.counter());
  }
  return {};
}

// Calls `check` for each item. Returns the first error and sets `culprit` to that item's index, or
// returns an empty string if all items pass.
template <class Items, class Check>
std::string first_error(const Items& items, std::string_view prefix, int& culprit, Check check) {
  for (culprit = 0; culprit < items.size(); ++culprit) {
    const std::string error = check(items[culprit]);
    if (error.empty()) continue;
    // The list may be long, and the user needs to know which item is wrong. So put a label such as
    // "operation 3" in front of the error. People count from 1, so add 1 to the index.
    return prefix.empty() ? error : fmt::format("{} {} {}", prefix, culprit + 1, error);
  }
  return {};
}

// Returns why a run with these parameters cannot have its server.past, or "".
std::string past_error(const Subject& subject, const Params& params) {
  if (params.server().past() == 0) return {};
  if (!is_server_level(params)) return "server.past needs the level 'server'";
  if (!subject.has_counters(params)) return "server.past needs counters as the state machine";
  const bool is_alone = params.spares() > 0 && params.spares() + 1 == params.nodes();
  return is_recovered(params) && !is_alone
             ? "server.past is 2, so all nodes but the first must be spares, as with nodes=3 and "
               "spares=2"
             : "";
}

// Returns why the subject cannot have these parameters, or "".
std::string subject_params_error(const Subject& subject, const Params& params) {
  if (is_server_level(params) && subject.is_emulated) return "level has no meaning with --cluster";
  if (is_server_level(params) && !subject.has_server_level) {
    return "level is 'server', but this program has only the node level. A program for Tally's "
           "nodes gets the other by calling tally::sim::enable_server_level(), or in C, "
           "tally_enable_server_level()";
  }
  if (params.groups() > 1 && !subject.has_counters(params)) {
    return "groups must be 1, because only counters can be divided among several groups";
  }
  if (!subject.is_native &&
      (params.groups() > 1 || params.workload().map() || params.workload().records())) {
    return "groups, workload.map and workload.records work only with Tally, and not with this "
           "system";
  }
  if (subject.node_count > 0 && (params.nodes() != subject.node_count || params.spares() > 0)) {
    return fmt::format("nodes must be {}, without spares, because the cluster file says so",
                       subject.node_count);
  }
  if (std::string error = past_error(subject, params); !error.empty()) return error;
  return params.disk().harsh() && !subject.is_emulated
             ? "disk.harsh needs --cluster; the other simulated disks are always harsh"
             : "";
}

// `requested` has the parameters that the command line or the scenario sets.
Params::Level level_of(const Subject& subject, const Scenario& scenario, const Params& requested,
                       uint64_t seed) {
  const bool is_open = !requested.has_level() || requested.level() == Params::ANY;
  if (is_open && !subject.has_server_level) return Params::NODE;
  if (is_open && requested.groups() > 1) {
    Params server;
    server.set_level(Params::SERVER);
    const auto fits = [&](const Fault& fault) { return level_error(fault, server).empty(); };
    return std::ranges::all_of(scenario.fault(), fits) ? Params::SERVER : Params::NODE;
  }
  return requested.level() == Params::ANY ? draw_level(seed) : requested.level();
}

uint64_t note_count(const RunResult& result, const std::string& name) {
  return result.notes[static_cast<size_t>(*parse_note_kind(name))];
}

// Returns an empty string if the expectation is met. Otherwise returns a text that says what was
// different.
std::string expectation_failure(const Expect& expect, const RunResult& result) {
  for (const std::string& name : expect.seen()) {
    if (note_count(result, name) == 0) {
      return fmt::format("note {} was expected, but no node reported it", name);
    }
  }
  for (const std::string& name : expect.never_seen()) {
    if (note_count(result, name) > 0) {
      return fmt::format("note {} was reported {}, but is listed in never_seen", name,
                         counted(note_count(result, name), "time"));
    }
  }
  if (expect.has_leader_within_ms() &&
      (result.first_leader_ms < 0 || result.first_leader_ms > expect.leader_within_ms())) {
    return fmt::format(
        "{}, but a leader was expected within {} ms",
        result.first_leader_ms < 0
            ? std::string("no leader was ever elected")
            : fmt::format("the first leader was elected at {} ms", result.first_leader_ms),
        expect.leader_within_ms());
  }
  if (expect.leader_among_size() > 0) {
    const auto leader = static_cast<int64_t>(result.leader_at_safety_end.value());
    const auto& among = expect.leader_among();
    if (std::find(among.begin(), among.end(), leader) == among.end()) {
      return leader == 0
                 ? "there was no leader at the end of the safety phase"
                 : fmt::format("n{} led at the end of the safety phase, but is not in leader_among",
                               leader);
    }
  }
  for (const CounterValue& value : expect.value()) {
    const auto found = result.values.find(value.counter());
    const int64_t counted = found == result.values.end() ? 0 : found->second;
    if (counted == value.equals()) continue;
    return fmt::format("counter {} is {} at the end, not {}", printable(value.counter()), counted,
                       value.equals());
  }
  if (expect.has_committed_min() &&
      result.committed_count < static_cast<uint64_t>(expect.committed_min())) {
    return fmt::format("the number of committed entries is {}, but at least {} were expected",
                       result.committed_count, expect.committed_min());
  }
  return {};
}

}  // namespace

std::string parse_scenario(std::string_view text, std::string_view name, Scenario& scenario,
                           FieldLocations* locations) {
  return parse_text(text, name, UnknownFields::kRefused, scenario, locations);
}

namespace {

// Fills `spec` with a random variation of `scenario`: slightly different times, and additional
// faults. Returns an error message, or an empty string on success.
std::string make_varied_spec(const Subject& subject, const Scenario& scenario, uint64_t seed,
                             const std::vector<std::string>& assignments, RunSpec& spec,
                             ScenarioPart* culprit) {
  Scenario plain = scenario;
  plain.clear_varied();
  // Check the scenario for errors twice: as it is in the file, and with the user's --set options.
  // The random changes below start from the values in the file, so these must be valid even if an
  // option overrides them.
  std::string error = make_run_spec(subject, plain, seed, {}, spec, culprit);
  if (error.empty()) error = make_run_spec(subject, plain, seed, assignments, spec, culprit);
  if (!error.empty()) return error;
  if (scenario.swarm() || !scenario.expect().empty() || !subject.is_native) {
    if (culprit != nullptr) *culprit = {"varied", -1, {}};
    return "a scenario can be varied only if it has neither `swarm` nor `expect`, and runs "
           "Tally's nodes";
  }
  // Make random changes to the scenario. If the result is invalid, for example because it conflicts
  // with a --set option, keep the original.
  RunSpec varied;
  if (make_run_spec(subject, vary(plain, seed), seed, assignments, varied).empty()) {
    spec = std::move(varied);
    spec.variation_of = scenario.name();
  }
  return {};
}

}  // namespace

std::string make_run_spec(const Subject& subject, const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit) {
  const std::string bytes = scenario.SerializeAsString();
  const bool varies_all = bytes == all_variations().SerializeAsString();
  if (scenario.varied() && !varies_all) {
    return make_varied_spec(subject, scenario, seed, assignments, spec, culprit);
  }
  Params requested = scenario.params();
  for (const std::string& assignment : assignments) {
    if (std::string error = set_param(requested, assignment); !error.empty()) return error;
  }
  const Params::Level level = level_of(subject, scenario, requested, seed);
  // Some runs are variations: they take a random file from scenarios/ and change it slightly (see
  // sim/plan/variations.h). A run is a variation in two cases:
  // - The user asked for variations only, with `--scenario like:all`.
  // - The user named no scenario. Then one seed in four gives a variation.
  const bool is_swarm = bytes == swarm_scenario().SerializeAsString();
  if (varies_all || (is_swarm && level == Params::NODE && is_variation(seed))) {
    const Scenario variation = draw_variation(seed);
    // A varied scenario can run only on Tally's own nodes. If the user is testing something else,
    // or the user's options do not fit the scenario, use a fully random run instead.
    if (subject.is_native && make_run_spec(subject, variation, seed, assignments, spec).empty()) {
      spec.variation_of = variation.name();
      return {};
    }
  }
  ScenarioPart ignored;
  ScenarioPart& part = culprit == nullptr ? ignored : *culprit;
  const auto error_in = [&](const char* field, int index, std::string error) {
    part = {field, index, {}};
    return error;
  };
  constexpr int64_t kSeedMax = (int64_t{1} << 53) - 1;
  if (scenario.seed() < 0 || scenario.seed() > kSeedMax) {
    return error_in(
        "seed", -1,
        fmt::format("seed is {}; it must lie within 0 .. {}", scenario.seed(), kSeedMax));
  }
  spec.seed = seed;
  spec.variation_of.clear();
  spec.subject = subject;
  spec.params = scenario.swarm() ? draw_params_for(subject, seed, level, requested.groups())
                                 : calm_params_for(subject);
  if (subject.is_native && !subject.has_counters(requested)) {
    spec.params.set_groups(1);  // only counters can run beside other groups
    fit_to_larger_state(spec.params);
  }
  spec.params.MergeFrom(requested);
  spec.params.set_level(level);
  if (level == Params::NODE && spec.params.groups() == 1) spec.params.clear_level();
  if (!requested.server().has_past() && !past_error(subject, spec.params).empty()) {
    spec.params.mutable_server()->set_past(0);
  }
  std::string error = params_error(spec.params);
  if (error.empty()) error = subject_params_error(subject, spec.params);
  if (!error.empty()) {
    part = {"params", -1, error.substr(0, error.find(' '))};
    return error;
  }
  spec.plan = draw_plan_for(subject, seed, spec.params);
  if (subject.is_native && scenario.swarm() && scenario.fault().empty()) {
    add_first_growth(spec.params, spec.plan);
    add_small_disks(seed, spec.params, subject.has_counters(spec.params), spec.plan);
  }
  // If a fault turns out to be invalid, we want to show the user where it was defined. So we
  // remember each fault's index in the scenario file. Randomly generated faults just get 0.
  std::vector<int> fault_indexes(spec.plan.size(), 0);
  PlanError plan_error;
  for (int place = 0; place < scenario.fault_size(); ++place) {
    plan_error = repeat_error(scenario.fault(place));
    if (!plan_error.empty()) {
      part = {"fault", place, plan_error.field};
      return fmt::format("fault {} {}", place + 1, plan_error.text);
    }
    for (Fault& fault : expand_repeats(scenario.fault(place))) {
      spec.plan.push_back(std::move(fault));
      fault_indexes.push_back(place);
    }
  }
  size_t position = 0;
  plan_error = assign_ids_and_validate(subject, spec.plan, spec.params, position);
  if (!plan_error.empty()) {
    part = {"fault", fault_indexes[position], plan_error.field};
    return plan_error.text;
  }
  draw_random_followers(seed, spec.params, spec.plan);
  const int64_t nodes = spec.params.nodes();
  spec.healed.assign(scenario.healed().begin(), scenario.healed().end());
  error = healed_error(spec.healed, nodes);
  if (!error.empty()) return error_in("healed", 0, error);
  if (spec.healed.empty()) spec.healed = draw_healed(seed, spec.params);
  int index = 0;
  spec.noise.assign(scenario.noise().begin(), scenario.noise().end());
  error = first_error(scenario.noise(), "noise", index,
                      [&](const NoiseEvent& noise) { return noise_error(noise, spec.params); });
  if (!error.empty()) return error_in("noise", index, error);
  spec.operations.assign(scenario.operation().begin(), scenario.operation().end());
  error = first_error(scenario.operation(), "operation", index, [&](const ClientOperation& one) {
    return operation_error(subject, one, spec.params);
  });
  if (error.empty()) error = signs_error(scenario, index);
  if (!error.empty()) return error_in("operation", index, error);
  error = first_error(scenario.expect(), "", index,
                      [&](const Expect& expect) { return expect_error(expect, nodes); });
  if (!error.empty()) return error_in("expect", index, error);
  error = contradiction_error(scenario);
  return error.empty() ? error : error_in("expect", 0, error);
}

std::string location_prefix(const ScenarioPart& part, const FieldLocations& locations) {
  if (part.field.empty()) return {};
  // Find the line and column of the wrong field. If the field is missing from the text, point to
  // the block that should contain it. For example, if `trigger.at_ms` is missing, the result points
  // to `trigger`.
  for (std::string path = part.path; !path.empty();) {
    const std::string place =
        locations.of(fmt::format("{}[{}].{}", part.field, std::max(0, part.index), path));
    if (!place.empty()) return place;
    const size_t dot = path.rfind('.');
    path.resize(dot == std::string::npos ? 0 : dot);
  }
  return locations.of(part.field, std::max(0, part.index));
}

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

void apply_expectations(const Scenario& scenario, RunResult& result) {
  if (result.verdict == RunResult::Verdict::kUnsupported) return;
  std::string expected_violation;
  std::string expected_clause;
  for (const Expect& expect : scenario.expect()) {
    if (!expect.has_violation()) continue;
    expected_violation = expect.violation();
    expected_clause = expect.clause();
  }
  if (!expected_violation.empty()) {
    const bool fired =
        result.violation && result.violation->oracle == expected_violation &&
        (expected_clause.empty() || failure_id(expected_violation, result.violation->clause) ==
                                        failure_id(expected_violation, expected_clause));
    // Some scenarios break a rule on purpose, and expect the simulator to report this violation. If
    // the simulator did report it, mark the run as ok, and keep the details of the violation in
    // `reason`.
    if (fired) {
      result.verdict = RunResult::Verdict::kOk;
      result.reason = fmt::format("violation, as expected: {}: {}: {}", result.violation->oracle,
                                  result.violation->clause, result.violation->message);
      result.violation.reset();
    } else if (!result.violation) {
      result.verdict = RunResult::Verdict::kViolation;
      result.violation = Violation{
          "expectation", "an expected violation did not happen",
          fmt::format("oracle {} reported no violation", expected_violation), result.event_count};
    }
    return;
  }
  if (result.violation) return;
  for (const Expect& expect : scenario.expect()) {
    const std::string what = expectation_failure(expect, result);
    if (what.empty()) continue;
    result.verdict = RunResult::Verdict::kViolation;
    result.violation =
        Violation{"expectation", "an expectation does not hold", what, result.event_count};
    return;
  }
}

Scenario explicit_scenario(const RunSpec& spec) {
  Scenario scenario;
  scenario.set_seed(static_cast<int64_t>(spec.seed));
  if (!spec.subject.cluster_file.empty()) scenario.set_cluster(spec.subject.cluster_file);
  *scenario.mutable_params() =
      spec.subject.is_native ? spec.params : shown_params(spec.subject, spec.params);
  // Switch random faults off, by setting their interval to 0. The scenario lists all faults of the
  // plan explicitly, so running it must not add any more.
  scenario.mutable_params()->mutable_faults()->set_interval_ms(0);
  for (const Fault& fault : spec.plan) *scenario.add_fault() = fault;
  for (const int64_t node :
       spec.healed.empty() ? draw_healed(spec.seed, spec.params) : spec.healed) {
    scenario.add_healed(node);
  }
  for (const NoiseEvent& noise : spec.noise) *scenario.add_noise() = noise;
  for (const ClientOperation& operation : spec.operations) *scenario.add_operation() = operation;
  return scenario;
}

std::string scenario_text(const Scenario& scenario) { return print_text(scenario); }

}  // namespace tally::sim
