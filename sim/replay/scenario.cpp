#include "sim/replay/scenario.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/counter/operations.h"
#include "core/text.h"
#include "sim/plan/declared.h"
#include "sim/plan/failure_id.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/lifetime_operations.h"
#include "sim/plan/migration.h"
#include "sim/plan/oracle_list.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/replay/counter_request.h"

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
  const size_t quorum = static_cast<size_t>(nodes) / 2 + 1;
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
    const std::string clause =
        current_clause(oracle.name, without_symptom(oracle.name, expect.clause()));
    if (std::find(clauses.begin(), clauses.end(), clause) != clauses.end()) return {};
    if (is_retired_clause(clause)) return {};
    return fmt::format("expect.clause '{}' is not a clause of oracle {} (use one of: {})",
                       expect.clause(), oracle.name, fmt::join(clauses, "; "));
  }
  return fmt::format("expect.violation names the unknown oracle '{}' (use one of: {})",
                     expect.violation(), fmt::join(names, ", "));
}

std::string reply_error(const ExpectedReply& reply, const RunSpec& spec) {
  if (spec.subject.has_counters(spec.params))
    return "expect.reply is for other state machines; counters have expect.value";
  if (!spec.subject.raft_level) return "expect.reply needs a state machine on Tally's nodes";
  if (!reply.has_operation() || !reply.has_equals())
    return "expect.reply needs the fields operation and equals";
  if (reply.operation() >= 1 && reply.operation() <= std::ssize(spec.operations)) return {};
  return fmt::format("expect.reply names operation {}, but the scenario has {}, counted from 1",
                     reply.operation(), counted(spec.operations.size(), "operation"));
}

std::string expect_error(const Expect& expect, const RunSpec& spec) {
  const int64_t nodes = spec.params.nodes();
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
  for (const ExpectedReply& reply : expect.reply()) {
    if (std::string wrong = reply_error(reply, spec); !wrong.empty()) return wrong;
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
  if (operation.counter() == kProbeCounter) {
    return "uses the counter 'liveness', which is reserved for the test of the recovery";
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
std::string signs_error(const std::vector<ClientOperation>& operations, int& culprit) {
  std::map<std::string, bool> negative;
  for (culprit = 0; culprit < std::ssize(operations); ++culprit) {
    const ClientOperation& operation = operations[static_cast<size_t>(culprit)];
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
  for (culprit = 0; culprit < std::ssize(items); ++culprit) {
    const std::string error = check(items.begin()[culprit]);
    if (error.empty()) continue;
    // The list may be long, and the user needs to know which item is wrong. So put a label such as
    // "operation 3" in front of the error. People count from 1, so add 1 to the index.
    return prefix.empty() ? error : fmt::format("{} {} {}", prefix, culprit + 1, error);
  }
  return {};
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
      return leader == 0 ? "there was no leader at healing"
                         : fmt::format("n{} led at healing, but is not in leader_among", leader);
    }
  }
  for (const CounterValue& value : expect.value()) {
    const auto found = result.values.find(value.counter());
    const int64_t counted = found == result.values.end() ? 0 : found->second;
    if (counted == value.equals()) continue;
    return fmt::format("counter {} is {} at the end, not {}", printable(value.counter()), counted,
                       value.equals());
  }
  for (const ExpectedReply& reply : expect.reply()) {
    const auto position = static_cast<size_t>(reply.operation() - 1);
    const bool has_reply = position < result.replies.size() && result.replies[position];
    if (has_reply && *result.replies[position] == reply.equals()) continue;
    return fmt::format("operation {} gets {}, but '{}' was expected", reply.operation(),
                       has_reply
                           ? fmt::format("the reply '{}'", printable(*result.replies[position]))
                           : "no reply",
                       printable(reply.equals()));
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

// Says why a parameter of --set would be ignored, or returns "".
std::string ignored_assignment_error(const Subject& subject, const Params& assigned,
                                     const Params& params) {
  const std::vector<std::string> paths = ignored_parameters(subject, assigned, params);
  if (paths.empty()) return {};
  const std::string& path = paths.front();
  if (is_raft_level(params)) return path + " has no meaning at the level 'raft'";
  if (subject.parameters.contains(path)) return path + " needs the level 'server'";
  const auto is_weight = [&](FaultKind kind) { return path == "faults." + fault_name(kind); };
  const auto kind = std::ranges::find_if(random_kinds(), is_weight);
  if (kind == random_kinds().end()) {
    return path + " means nothing to this system; `run --parameters` prints those that do";
  }
  if (subject.faults.contains(*kind)) {
    return fmt::format("{} needs at least {} nodes", path, traits_of(*kind).nodes_min);
  }
  return fmt::format("{} would have no effect: this system does not promise to survive {}", path,
                     FaultKind_Name(*kind));
}

// A written scenario heals all nodes. But `shrink` of the releases up to 0.7.0 has left `healed`
// out if the seed draws the same nodes, and the violation that it expects may need a frozen node.
std::vector<int64_t> default_healed(const Scenario& scenario, uint64_t seed, const Params& params) {
  if (scenario.swarm() || scenario.varied() ||
      std::ranges::any_of(scenario.expect(), &Expect::has_violation)) {
    return draw_healed(seed, params);
  }
  return all_nodes(params);
}

bool asks_for_raft_level(const Scenario& scenario, const Params& assigned, uint64_t seed) {
  const Params& asked = assigned.has_level() ? assigned : scenario.params();
  if (!asked.has_level()) return !scenario.move().empty();
  return is_raft_level(asked) ||
         (asked.level() == Params::ANY && scenario.swarm() && seed >= kFirstRaftSeed);
}

// Draws what `scenario` leaves open, lets `assigned` override both, and validates the result.
std::string plan_run(const Subject& subject, Scenario scenario, const Params& assigned,
                     uint64_t seed, RunSpec& spec, ScenarioPart* culprit) {
  const Planner& planner = *subject.planner;
  scenario.mutable_params()->MergeFrom(assigned);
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
  for (const Expect& expect : scenario.expect()) {
    if (expect.has_clause()) spec.sought_clause = expect.clause();
  }
  spec.params = planner.draw(subject, scenario, seed);
  planner.override_with(subject, scenario, seed, spec.params);
  if (is_raft_level(spec.params) && (!scenario.noise().empty() || !scenario.operation().empty())) {
    return error_in("", -1, "the level 'raft' has neither operations nor noise; use moves");
  }
  Params ranged = spec.params;
  if (!subject.source.empty()) ranged.set_nodes(9);  // its file decides, and may have more
  std::string error = params_error(ranged);
  if (error.empty() && is_raft_level(scenario.params()) && !is_raft_level(spec.params)) {
    error = "level is 'raft', which only Tally's own nodes have";
  }
  if (error.empty()) error = planner.error_in(subject, spec.params);
  if (error.empty()) error = ignored_assignment_error(subject, assigned, spec.params);
  if (!error.empty()) {
    part = {"params", -1, error.substr(0, error.find(' '))};
    return error;
  }
  if (scenario.params().has_duration_ms() && !scenario.params().has_event_count_max())
    fit_event_limit_to_duration(spec.params);
  spec.plan = planner.draw_faults(subject, scenario, seed, spec.params);
  spec.strategies = planner.strategies(subject, scenario, seed);
  // If a fault turns out to be invalid, we want to show the user where it was defined. So we
  // remember each fault's index in the scenario file. Randomly generated faults just get 0.
  std::vector<int> fault_indexes(spec.plan.size(), 0);
  PlanError plan_error;
  for (int place = 0; place < scenario.fault_size(); ++place) {
    plan_error = repeat_error(scenario.fault(place));
    if (!plan_error.empty()) {
      part = {"fault", place, plan_error.field};
      const Fault& wrong = scenario.fault(place);
      return fmt::format("fault {} {}", wrong.has_id() ? wrong.id() : place + 1, plan_error.text);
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
  if (spec.healed.empty()) spec.healed = default_healed(scenario, seed, spec.params);
  int index = 0;
  spec.noise.assign(scenario.noise().begin(), scenario.noise().end());
  error = first_error(scenario.noise(), "noise", index,
                      [&](const NoiseEvent& noise) { return noise_error(noise, spec.params); });
  if (!error.empty()) return error_in("noise", index, error);
  spec.operations.assign(scenario.operation().begin(), scenario.operation().end());
  if (subject.has_counters(spec.params))
    std::ranges::for_each(spec.operations, spell_out_counter_request);
  error = first_error(spec.operations, "operation", index, [&](const ClientOperation& one) {
    return operation_error(subject, one, spec.params);
  });
  if (error.empty()) error = signs_error(spec.operations, index);
  if (!error.empty()) return error_in("operation", index, error);
  spec.moves = scenario.swarm() ? planner.draw_moves(seed, spec.params) : std::vector<Move>();
  for (index = 0; index < scenario.move_size(); ++index) {
    plan_error = planner.move_error(spec.moves.emplace_back(scenario.move(index)), spec.params);
    if (plan_error.empty()) continue;
    part = {"move", index, plan_error.field};
    return fmt::format("move {} {}", index + 1, plan_error.text);
  }
  error = first_error(scenario.expect(), "", index,
                      [&](const Expect& expect) { return expect_error(expect, spec); });
  if (!error.empty()) return error_in("expect", index, error);
  error = contradiction_error(scenario);
  return error.empty() ? error : error_in("expect", 0, error);
}

}  // namespace

std::string make_run_spec(const Subject& subject, const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit) {
  Params assigned;
  for (const std::string& assignment : assignments) {
    if (std::string error = set_param(assigned, assignment); !error.empty()) return error;
  }
  if (subject.raft_level && asks_for_raft_level(scenario, assigned, seed)) {
    return make_run_spec(*subject.raft_level, scenario, seed, assignments, spec, culprit);
  }
  if (scenario.varied() && !is_all_variations(scenario)) {
    // The random changes start from the values in the file, so these must be valid even if an
    // option overrides them.
    std::string error = plan_run(subject, scenario, {}, seed, spec, culprit);
    if (error.empty()) error = plan_run(subject, scenario, assigned, seed, spec, culprit);
    if (!error.empty()) return error;
    if (error = subject.planner->variation_error(scenario); !error.empty()) {
      if (culprit != nullptr) *culprit = {"varied", -1, {}};
      return error;
    }
  }
  // A variation that does not fit the user's options gives way to the scenario itself.
  std::optional<Scenario> variation = subject.planner->choose(subject, scenario, assigned, seed);
  if (variation) variation->set_varied(true);
  if (variation && plan_run(subject, *variation, assigned, seed, spec, nullptr).empty()) {
    spec.variation_of = variation->name();
    return {};
  }
  return plan_run(subject, scenario, assigned, seed, spec, culprit);
}

std::vector<std::string> ignored_parameters(const Subject& subject, const Params& given,
                                            const Params& params) {
  if (is_server_level(params) || !given.has_server()) return undeclared_in(subject, given);
  Subject without_server = subject;
  std::erase_if(without_server.parameters,
                [](const std::string& path) { return path.starts_with("server."); });
  return undeclared_in(without_server, given);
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

void apply_expectations(const Scenario& scenario, RunResult& result) {
  if (result.is_unsupported()) return;
  std::string expected_violation;
  std::string expected_clause;
  for (const Expect& expect : scenario.expect()) {
    if (!expect.has_violation()) continue;
    expected_violation = expect.violation();
    expected_clause = expect.clause();
  }
  if (!expected_violation.empty()) {
    const auto is_expected = [&](const std::string& clause) {
      return is_expected_failure(expected_violation, expected_clause, clause);
    };
    const bool fired = result.violation &&
                       result.violation->oracle == oracle_named(expected_violation) &&
                       (expected_clause.empty() || is_expected(result.violation->clause) ||
                        std::ranges::any_of(result.violation->aliases, is_expected));
    // Some scenarios break a rule on purpose, and expect the simulator to report this violation. If
    // the simulator did report it, mark the run as ok, and keep the details of the violation in
    // `reason`.
    if (fired) {
      result.set_verdict(RunResult::Verdict::kOk,
                         fmt::format("violation, as expected: {}: {}", fingerprint(result),
                                     result.violation->message.text()));
    } else if (result.violates(oracle_named(expected_violation).value())) {
      Expect line;
      line.set_violation(expected_violation);
      line.set_clause(result.violation->clause);
      result.violation->message += FailureText::sentence(fmt::format(
          "The scenario expects another clause. If it means this failure, write: expect {{ {} }}",
          print_line(line)));
    } else if (!result.violation) {
      result.set_violation({Oracle::kExpectation, "an expected violation did not happen",
                            fmt::format("oracle {} reported no violation{}{}", expected_violation,
                                        result.reason.empty() ? "" : "; ", result.reason),
                            result.event_count});
    }
    return;
  }
  if (result.violation) return;
  for (const Expect& expect : scenario.expect()) {
    const std::string what = expectation_failure(expect, result);
    if (what.empty()) continue;
    return result.set_violation(
        {Oracle::kExpectation, "an expectation does not hold", what, result.event_count});
  }
}

Scenario explicit_scenario(const RunSpec& spec) {
  Scenario scenario;
  scenario.set_seed(static_cast<int64_t>(spec.seed));
  const ClusterSource& source = spec.subject.source;
  if (!source.file.empty()) scenario.set_cluster(source.file);
  if (source.command) *scenario.mutable_command() = *source.command;
  if (source.compose.has_config()) *scenario.mutable_compose() = source.compose;
  *scenario.mutable_params() = shown_params(spec.subject, spec.params);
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
  for (const Move& move : spec.moves) *scenario.add_move() = move;
  return scenario;
}

std::string scenario_text(const Scenario& scenario) { return print_text(scenario); }

}  // namespace tally::sim
