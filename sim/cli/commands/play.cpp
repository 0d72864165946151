// The debugger keeps a list of runs. A run in the list never changes: each change by the user adds
// another run. So the user can go back with the browser's own button.
//
// GET /run/N          the page that shows run N
// GET /run/N.txtpb    run N as a scenario file
// GET /run/N.capsule  run N as a capsule, if it fails
// POST /run           adds a run; the body is a message of type Scenario in JSON
// POST /run/N         the same, if the new run is a changed run N
// POST /run/N/odds    repeats run N several times with other random numbers: see odds()
//
// Each run is simulated in a child process, so a bug that crashes a simulated node does not end the
// debugger.
#include "sim/cli/commands/play.h"

#include <fmt/format.h>
#include <google/protobuf/util/json_util.h>
#include <simdjson.h>

#include <chrono>
#include <cstdio>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/integers.h"
#include "core/text.h"
#include "sim/cli/commands/web_server.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/load.h"
#include "sim/plan/plan.h"
#include "sim/replay/capsule.h"
#include "sim/report/report.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

using WallClock = std::chrono::steady_clock;

// `tallysim play` aborts a simulated run after this much real time (one minute).
constexpr uint64_t kRunWallNsMax = 60'000'000'000;
// The debugger keeps at most this many runs. Whenever the user edits a run, for example by crashing
// a node, the result is kept as a new run. At the limit, the user must restart the debugger.
constexpr size_t kRunCountMax = 1000;
// The limit in real time for one call of odds(), which tries many random seeds to estimate the
// probability of a failure.
constexpr auto kOddsTime = std::chrono::milliseconds(400);

Json json_of(const google::protobuf::Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string json;
  const auto status = google::protobuf::util::MessageToJsonString(message, &json, options);
  return status.ok() ? Json::verbatim(json) : Json();
}

class Debugger {
 public:
  // `replay` is the command that repeats the first run.
  Debugger(sim::RunSpec first, sim::Scenario scenario, std::string title, std::string replay,
           bool has_tour)
      : scenario_(std::move(scenario)), replay_(std::move(replay)), has_tour_(has_tour) {
    first.explain = true;
    runs_.push_back({std::move(first), std::move(title), std::nullopt});
  }

  WebResponse answer(const WebRequest& request) {
    if (request.path.empty() || request.path == "/") return {.code = 302, .location = "/run/0"};
    if (request.is_post && request.path == "/run") return add(std::nullopt, request.body);
    size_t number = 0;
    const std::string_view path = request.path;
    const std::string_view prefix = "/run/";
    if (!path.starts_with(prefix)) return not_found(request);
    std::string_view rest = path.substr(prefix.size());
    number = take_integer<decltype(number)>(rest).value_or(runs_.size());
    if (number >= runs_.size()) return not_found(request);
    if (request.is_post && rest.empty()) return add(number, request.body);
    if (request.is_post && rest == "/odds") return odds(number, request.body);
    if (request.is_post) return not_found(request);
    if (rest.empty()) return page(number);
    if (rest == ".txtpb") {
      sim::Scenario scenario = sim::explicit_scenario(runs_[number].spec);
      scenario.set_name(fmt::format("run-{}", number));
      scenario.set_story(runs_[number].title);
      return file(number, rest, scenario_text(scenario));
    }
    if (rest == ".capsule") return capsule(number);
    return not_found(request);
  }

 private:
  struct Run {
    sim::RunSpec spec;
    std::string title;
    // The previous version of this run, as an index into runs_. For example, if the user edited run
    // 2 to get this run, it is 2. Empty for an unedited run.
    std::optional<size_t> before;
  };

  static WebResponse text(int code, std::string message) {
    return {.code = code, .type = "text/plain; charset=utf-8", .body = std::move(message)};
  }
  static WebResponse json(int code, Json::Fields fields) {
    return {.code = code, .type = "application/json", .body = Json::object(fields).text()};
  }
  static WebResponse refused(const std::string& why) { return json(400, {{"error", why}}); }
  static WebResponse not_found(const WebRequest& request) {
    return text(404, fmt::format("{} was not found. The debugger forgets all changed runs when it "
                                 "exits. The first run is at the address that it has printed.",
                                 request.path));
  }
  static WebResponse file(size_t number, std::string_view ending, std::string body) {
    WebResponse answer = text(200, std::move(body));
    answer.file_name = fmt::format("run-{}{}", number, ending);
    return answer;
  }

  // The scenario says nothing about an edited run, and a violation is shown even if it is expected.
  sim::Scenario expectations_of(size_t number) const {
    const bool applies =
        number == 0 && std::ranges::none_of(scenario_.expect(), &sim::Expect::has_violation);
    return applies ? scenario_ : sim::Scenario();
  }

  WebResponse page(size_t number) const {
    const sim::RunSpec& spec = runs_[number].spec;
    const std::string replay = number == 0 ? replay_ : "";
    const auto draw = [&](Channel& parent) {
      return run_in_this_process(spec,
                                 [&](const sim::World& world, sim::RunResult& result, uint64_t) {
                                   if (number == 0 && !result.violation)
                                     sim::apply_expectations(scenario_, result);
                                   parent.write(report_html(world, result, runs_[number].title,
                                                            replay, controls_json(number, result)));
                                   return kExitOk;
                                 });
    };
    const std::optional<std::string> html = output_of_child(draw, kRunWallNsMax);
    if (!html) return text(500, "The run was stopped, because it took over a minute.");
    if (html->empty()) {
      return text(500,
                  "The process that simulated this run crashed. For details, download the "
                  "run, by adding .txtpb to this address, and pass it to `tallysim run "
                  "--scenario`.");
    }
    return {.body = *html};
  }

  // Returns the settings and faults of run `number` as JSON, so that the user can edit them in the
  // browser (sim/page/play.js).
  std::string controls_json(size_t number, const sim::RunResult& result) const {
    // Maps the id of each fault to a pair: whether the fault is switched on, and the fault itself.
    std::map<int64_t, std::pair<bool, const sim::Fault*>> faults;
    // Each edit by the user creates a new run. Collect the faults of the earlier runs too, so that
    // the user can restore a deleted fault.
    for (std::optional<size_t> run = number; run; run = runs_[*run].before) {
      for (const sim::Fault& fault : runs_[*run].spec.plan) {
        faults.try_emplace(fault.id(), run == number, &fault);
      }
    }
    Json rows = Json::array();
    for (const auto& [id, row] : faults) {
      const auto& [is_on, fault] = row;
      const std::string words = fault_text(*fault) + ", " + trigger_text(fault->trigger());
      rows.push(Json::array({is_on, words, json_of(*fault)}));
    }
    sim::Scenario scenario = sim::explicit_scenario(runs_[number].spec);
    scenario.clear_fault();
    scenario.set_story(runs_[number].title);
    const Json controls = Json::object({{"run", number},
                                        {"before", runs_[number].before},
                                        {"tour", has_tour_ && number == 0},
                                        {"scenario", json_of(scenario)},
                                        {"faults", rows},
                                        {"test_begin_us", result.test_begin.count() / 1000}});
    return controls.text();
  }

  // Adds a new run, which `body` describes in JSON. If the user has created it by editing an
  // earlier run, `before` is the number of that run.
  WebResponse add(std::optional<size_t> before, const std::string& body) {
    if (runs_.size() == kRunCountMax) {
      return refused(
          fmt::format("The debugger keeps at most {} runs. Save this one, and start the "
                      "debugger again.",
                      kRunCountMax));
    }
    sim::Scenario scenario;
    const auto status = google::protobuf::util::JsonStringToMessage(body, &scenario);
    if (!status.ok()) {
      return refused("The debugger cannot read the changed run: " + std::string(status.message()));
    }
    Run run{.spec = {}, .title = printable(scenario.story()), .before = before};
    const std::string error = make_run_spec(runs_.front().spec.subject, scenario,
                                            static_cast<uint64_t>(scenario.seed()), {}, run.spec);
    if (!error.empty()) return refused(error);
    run.spec.explain = true;
    run.spec.waits_for_recovery = false;
    runs_.push_back(std::move(run));
    return json(200, {{"run", runs_.size() - 1}});
  }

  // Handles the browser's request "how often does this run fail in the same way with other seeds?".
  // Tries as many seeds as the time limit allows, and answers, for example, "3 of 50".
  WebResponse odds(size_t number, const std::string& body) const {
    simdjson::dom::parser parser;
    simdjson::dom::element wanted;
    // Repeat the original run exactly up to this simulated time (in microseconds), and use a
    // different random seed from then on.
    int64_t at_us = 0;
    // Where to resume: if this is 50, earlier calls have tried 50 random seeds, and this call
    // starts with the 51st.
    uint64_t first = 0;
    if (parser.parse(body).get(wanted) || wanted["at_us"].get(at_us) ||
        wanted["first"].get(first)) {
      return refused("the request must contain the fields 'at_us' and 'first'");
    }
    sim::RunSpec spec = runs_[number].spec;
    spec.explain = false;
    ChildRunner runner(kRunWallNsMax, expectations_of(number));
    const std::string failure = sim::fingerprint(runner.run(spec));
    const auto end = WallClock::now() + kOddsTime;
    uint64_t count = 0;
    uint64_t failed_count = 0;
    do {
      ++count;
      // Run the simulation again, but from time `at_us` on, use a random seed that we have not
      // tried yet.
      spec.redraw = {sim::VirtualTime(std::chrono::microseconds(at_us)), spec.seed + first + count};
      const sim::RunResult result = runner.run(spec);
      if (result.violation && sim::fingerprint(result) == failure) ++failed_count;
    } while (WallClock::now() < end);
    return json(200, {{"runs", count}, {"failed", failed_count}});
  }

  WebResponse capsule(size_t number) const {
    sim::RunSpec spec = runs_[number].spec;
    spec.explain = false;
    const sim::RunResult result = ChildRunner(kRunWallNsMax, expectations_of(number)).run(spec);
    if (result.is_ok()) {
      return text(404,
                  "This run does not fail, and a capsule describes a failing run. You can save "
                  "the run as a scenario.");
    }
    return file(number, ".capsule",
                capsule_text(make_capsule(spec, result, commit_id(), scenario_)));
  }

  const sim::Scenario scenario_;  // of the first run
  const std::string replay_;
  const bool has_tour_;
  std::vector<Run> runs_;
};

}  // namespace

int play_command(const SubjectChoice& choice, const RunOptions& options, uint16_t port) {
  LoadedRun loaded;
  sim::RunSpec spec;
  std::string error = load_spec(choice, options, loaded, spec);
  if (!error.empty()) return load_error(loaded, error);
  // Offer the beginners' tutorial only if the user has not chosen a scenario or a seed. The run
  // must also simulate Tally's counters, because the tutorial describes them.
  const bool has_tour = options.scenario.empty() && !options.seed_given &&
                        has_levels(spec.subject) && spec.subject.has_counters(spec.params);
  Debugger debugger(spec, loaded.scenario, run_title(options, loaded.scenario),
                    run_command_line(spec.seed, flags_of(choice, options)), has_tour);
  error = serve(
      port,
      [&](const std::string& address) {
        fmt::print(
            "The debugger runs until you press Ctrl-C. Open this address in a browser:\n\n"
            "    {}\n\n",
            address);
        std::fflush(stdout);
      },
      [&](const WebRequest& request) { return debugger.answer(request); });
  fmt::print(stderr, "tallysim: {}\n", error);
  return kExitEnvironment;
}

}  // namespace tally::tools
