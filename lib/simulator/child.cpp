#include "lib/simulator/child.h"

#include <fmt/format.h>
#include <malloc.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <optional>

#include "core/check.h"
#include "core/text.h"
#include "lib/simulator/output.h"
#include "lib/simulator/watchdog.h"
#include "sim/replay/capsule.h"
#include "sim/replay/explain.h"

namespace tally::tools {
namespace {

using sim::RunResult;
using sim::SeedReport;
using WallClock = std::chrono::steady_clock;

// The pipe to the parent process, and the simulated run that this process is executing. They are
// global so that the handler of a failed CHECK can report the run to the parent.
int report_pipe = -1;
sim::World* current_world = nullptr;
const sim::Scenario* current_scenario = nullptr;
uint64_t current_seed = 0;
bool is_emulating = false;

SeedReport to_report(const RunResult& result) {
  SeedReport report;
  report.set_seed(static_cast<int64_t>(result.seed));
  report.set_verdict(sim::to_string(result.verdict));
  report.set_reason(result.reason);
  if (result.violation) {
    report.set_oracle(result.violation->oracle);
    report.set_clause(result.violation->clause);
    report.set_message(result.violation->message);
    report.set_violation_event(static_cast<int64_t>(result.violation->event));
  }
  if (result.violation) {
    for (const sim::InvolvedRequest& request : involved_requests(result)) {
      const int64_t begin_ns = result.test_begin.count();
      report.add_culprit_client(request.client);
      report.add_culprit_ns(request.invoke_ns - begin_ns);
      report.set_culprits_end_ns(std::max(
          report.culprits_end_ns(), request.return_ns.value_or(request.invoke_ns) - begin_ns));
    }
  }
  report.set_events(static_cast<int64_t>(result.event_count));
  report.set_sim_ns(result.sim_time.count());
  report.set_test_begin_ns(result.test_begin.count());
  report.set_digest(result.digest);
  for (const uint64_t count : result.notes) report.add_notes(static_cast<int64_t>(count));
  for (const uint64_t count : result.faults_fired) {
    report.add_faults_fired(static_cast<int64_t>(count));
  }
  for (const auto& [first, second] : result.faults_coincided) {
    sim::FaultPair& pair = *report.add_faults_coincided();
    pair.set_first(first);
    pair.set_second(second);
  }
  for (const auto& [name, count] : result.reached) {
    sim::Reached& reached = *report.add_reached();
    reached.set_name(name);
    reached.set_count(static_cast<int64_t>(count));
  }
  report.set_operations(static_cast<int64_t>(result.ops.total()));
  report.set_answers(result.answers.all);
  report.set_answers_judged(result.answers.judged);
  report.set_committed(static_cast<int64_t>(result.committed_count));
  report.set_frames_corrupted(static_cast<int64_t>(result.frames_corrupted));
  report.set_changes_committed(static_cast<int64_t>(result.member_changes.committed));
  report.set_changes_rolled_back(static_cast<int64_t>(result.member_changes.rolled_back));
  report.set_changes_abandoned(static_cast<int64_t>(result.member_changes.abandoned));
  report.set_writes_lost(static_cast<int64_t>(result.disk_losses.writes_lost));
  report.set_writes_torn(static_cast<int64_t>(result.disk_losses.writes_torn));
  report.set_names_lost(static_cast<int64_t>(result.disk_losses.names_lost));
  for (const auto& [reason, count] : result.excuses) {
    SeedReport::ExcuseCount& excuse = *report.add_excuses();
    excuse.set_reason(reason);
    excuse.set_count(count);
  }
  for (const auto& [text, count] : result.remarks) {
    SeedReport::ExcuseCount& remark = *report.add_remarks();
    remark.set_reason(printable(text));
    remark.set_count(count);
  }
  report.mutable_activity()->Assign(result.activity.begin(), result.activity.end());
  report.mutable_property()->Assign(result.properties.begin(), result.properties.end());
  report.set_first_fault_event(static_cast<int64_t>(result.first_fault_event));
  if (result.verdict != RunResult::Verdict::kOk || is_emulating) {
    *report.mutable_input() = inputs_of(result);
    for (const uint64_t checkpoint : result.checkpoints) report.add_checkpoint(checkpoint);
    for (const uint16_t mark : result.marks) report.add_mark(mark);
  }
  *report.mutable_record() = result.record;
  return report;
}

void blame_failed_checks_on(const sim::Scenario& scenario, sim::World& world) {
  is_emulating = world.spec().subject.has_programs();
  current_seed = world.spec().seed;
  current_scenario = &scenario;
  current_world = &world;
}

void report_failed_check(const std::string& message) {
  RunResult result;
  if (current_world != nullptr) {
    result = current_world->result_of_failed_check(message);
    sim::apply_expectations(*current_scenario, result);
  } else if (is_emulating) {
    result.verdict = RunResult::Verdict::kUnsupported;
    result.reason = "the simulator has failed: " + message;
  } else {
    result.verdict = RunResult::Verdict::kViolation;
    result.violation = sim::Violation{"check", "a CHECK failed outside of the run", message, 0};
  }
  result.seed = current_seed;
  write_report(report_pipe, to_report(result));
  _exit(kExitViolation);
}

// Returns the bytes of `message`, preceded by their number.
std::string with_size(const google::protobuf::MessageLite& message) {
  std::string bytes = message.SerializeAsString();
  const auto size = static_cast<uint32_t>(bytes.size());
  return bytes.insert(0, reinterpret_cast<const char*>(&size), sizeof size);
}

// Removes the first message from `received`, and parses it into `message`. Returns false if the
// message is not complete yet.
bool take_message(std::string& received, google::protobuf::MessageLite& message) {
  uint32_t size = 0;
  if (received.size() < sizeof size) return false;
  std::memcpy(&size, received.data(), sizeof size);
  if (received.size() < sizeof size + size) return false;
  CHECK(message.ParseFromArray(received.data() + sizeof size, static_cast<int>(size)));
  received.erase(0, sizeof size + size);
  return true;
}

sim::RunRequest request_for(const sim::RunSpec& spec) {
  sim::RunRequest request;
  request.set_seed(spec.seed);
  *request.mutable_params() = spec.params;
  request.mutable_fault()->Add(spec.plan.begin(), spec.plan.end());
  request.mutable_healed()->Add(spec.healed.begin(), spec.healed.end());
  request.mutable_noise()->Add(spec.noise.begin(), spec.noise.end());
  request.mutable_operation()->Add(spec.operations.begin(), spec.operations.end());
  request.set_record(spec.record);
  if (spec.redraw) {
    request.set_redraw_from_ns(spec.redraw->from.time_since_epoch().count());
    request.set_redraw_seed(spec.redraw->seed);
  }
  return request;
}

sim::RunSpec spec_for(const sim::Subject& subject, const sim::RunRequest& request) {
  sim::RunSpec spec;
  spec.subject = subject;
  spec.seed = request.seed();
  spec.params = request.params();
  spec.plan.assign(request.fault().begin(), request.fault().end());
  spec.healed.assign(request.healed().begin(), request.healed().end());
  spec.noise.assign(request.noise().begin(), request.noise().end());
  spec.operations.assign(request.operation().begin(), request.operation().end());
  spec.record = request.record();
  if (request.has_redraw_seed()) {
    spec.redraw = {sim::VirtualTime(std::chrono::nanoseconds(request.redraw_from_ns())),
                   request.redraw_seed()};
  }
  return spec;
}

}  // namespace

uint64_t cpu_ns(int who) {
  rusage usage{};
  getrusage(who, &usage);
  const auto ns = [](const timeval& time) {
    return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 +
           static_cast<uint64_t>(time.tv_usec) * 1000;
  };
  return ns(usage.ru_utime) + ns(usage.ru_stime);
}

void keep_freed_memory() {
  mallopt(M_TRIM_THRESHOLD, 256 << 20);
  mallopt(M_MMAP_THRESHOLD, 16 << 20);
}

void install_check_handler(int pipe_fd) {
  report_pipe = pipe_fd;
  set_check_handler(report_failed_check);
}

RunResult run_or_terminate(sim::World& world) noexcept { return world.run(); }

std::optional<SeedReport> run_to_stage(const sim::Scenario& scenario,
                                       std::unique_ptr<sim::World>& world, uint64_t stage) {
  blame_failed_checks_on(scenario, *world);
  if (![&]() noexcept { return world->run_to_stage(stage); }()) return finish_run(scenario, world);
  current_world = nullptr;
  return std::nullopt;
}

SeedReport finish_run(const sim::Scenario& scenario, std::unique_ptr<sim::World>& world) {
  blame_failed_checks_on(scenario, *world);
  std::optional<Watchdog> watchdog;
  // Be generous: this formula gives about 50 times the CPU time that the longest normal run needs.
  const int64_t seconds_max = 5 + world->spec().params.event_count_max() / 20'000;
  if (!is_emulating) watchdog.emplace(&world->running_event(), seconds_max);
  RunResult result = run_or_terminate(*world);
  sim::apply_expectations(scenario, result);
  current_world = nullptr;
  watchdog.reset();
  world.reset();
  return to_report(result);
}

SeedReport run_and_make_report(const sim::Scenario& scenario, const sim::RunSpec& spec) {
  const uint64_t began = cpu_ns(RUSAGE_SELF);
  is_emulating = spec.subject.has_programs();
  current_seed = spec.seed;
  auto world = std::make_unique<sim::World>(spec);
  SeedReport report = finish_run(scenario, world);
  report.set_cpu_ns(static_cast<int64_t>(cpu_ns(RUSAGE_SELF) - began));
  return report;
}

void serve_runs(
    const sim::Subject& subject, int socket,
    const std::function<SeedReport(const sim::RunSpec&, std::optional<uint64_t>)>& answer) {
  keep_freed_memory();
  install_check_handler(socket);
  std::string received;
  while (read_some(socket, WallClock::time_point::max(), received) != Read::kClosed) {
    sim::RunRequest request;
    if (!take_message(received, request)) continue;
    const auto stage =
        request.has_shared_stage() ? std::optional(request.shared_stage()) : std::nullopt;
    write_report(socket, answer(spec_for(subject, request), stage));
  }
}

pid_t fork_dependent() {
  std::fflush(nullptr);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
    _exit(kExitEnvironment);
  return pid;
}

bool send_request(int socket, const sim::RunSpec& spec, std::optional<uint64_t> stage) {
  sim::RunRequest request = request_for(spec);
  if (stage) request.set_shared_stage(*stage);
  const std::string bytes = with_size(request);
  for (std::string_view rest = bytes; !rest.empty();) {
    const ssize_t count = send(socket, rest.data(), rest.size(), MSG_NOSIGNAL);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return false;
    rest.remove_prefix(static_cast<size_t>(count));
  }
  return true;
}

Read read_some(int fd, WallClock::time_point until, std::string& received) {
  for (;;) {
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(until - WallClock::now());
    pollfd polled{fd, POLLIN, 0};
    const int ready =
        poll(&polled, 1, static_cast<int>(std::clamp<int64_t>(left.count(), 0, INT_MAX)));
    if (ready == 0) return Read::kTimeIsUp;
    char buffer[65536];
    const ssize_t count = ready < 0 ? -1 : read(fd, buffer, sizeof buffer);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return Read::kClosed;
    received.append(buffer, static_cast<size_t>(count));
    return Read::kSomeBytes;
  }
}

void write_to_parent(int pipe_fd, std::string_view bytes) {
  size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t count = write(pipe_fd, bytes.data() + done, bytes.size() - done);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) _exit(kExitEnvironment);
    done += static_cast<size_t>(count);
  }
}

void write_report(int pipe_fd, const SeedReport& report) {
  write_to_parent(pipe_fd, with_size(report));
}

bool take_report(std::string& received, SeedReport& report) {
  return take_message(received, report);
}

SeedReport report_of_crash(uint64_t seed, std::string clause) {
  SeedReport report;
  report.set_seed(static_cast<int64_t>(seed));
  report.set_verdict("violation");
  report.set_oracle("crash");
  report.set_clause(std::move(clause));
  report.set_message("the process that ran this seed ended before it reached a verdict");
  return report;
}

SeedReport report_of_limit(uint64_t seed, const std::string& reason) {
  SeedReport report;
  report.set_seed(static_cast<int64_t>(seed));
  report.set_verdict(to_string(RunResult::Verdict::kUnsupported));
  report.set_reason(reason);
  return report;
}

SeedReport report_of_dead_child(const sim::Subject& subject, uint64_t seed, int status) {
  const std::string how = WIFSIGNALED(status)
                              ? fmt::format("killed by signal {}", WTERMSIG(status))
                              : fmt::format("exited with code {}", WEXITSTATUS(status));
  if (subject.has_programs()) return report_of_limit(seed, "the simulator has failed: " + how);
  if (WIFEXITED(status) && WEXITSTATUS(status) == kExitEndlessEvent) {
    return report_of_crash(seed, "one step of a node does not end");
  }
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGVTALRM) {
    return report_of_crash(seed, "no verdict in time");
  }
  return report_of_crash(seed, how);
}

ChildOutput run_in_child(const std::function<void(int pipe_fd)>& work, uint64_t wall_ns_max) {
  int ends[2];
  CHECK(pipe(ends) == 0, "no pipe: {}", std::strerror(errno));
  const pid_t pid = fork_dependent();
  CHECK(pid >= 0, "no process: {}", std::strerror(errno));
  if (pid == 0) {
    close(ends[0]);
    work(ends[1]);
    _exit(kExitOk);
  }
  close(ends[1]);
  ChildOutput output;
  const auto until = WallClock::now() + std::chrono::nanoseconds(wall_ns_max);
  Read read = Read::kSomeBytes;
  while (read == Read::kSomeBytes) read = read_some(ends[0], until, output.bytes);
  output.in_time = read == Read::kClosed;
  if (!output.in_time) kill(pid, SIGKILL);
  while (waitpid(pid, &output.status, 0) < 0 && errno == EINTR) {
  }
  close(ends[0]);
  return output;
}

}  // namespace tally::tools
