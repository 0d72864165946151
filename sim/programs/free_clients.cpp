#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/checker/check_text.h"
#include "sim/checker/transaction_files.h"
#include "sim/programs/list_append.h"
#include "sim/programs/own_rules.h"
#include "sim/programs/program_clients.h"

namespace tally::sim {
namespace {

class FreeClients final : public ProgramClients {
 public:
  FreeClients(Programs& programs, ClientSchedule& clients)
      : programs_(programs), clients_(clients), all_(clients.client_count() - 1) {
    for (uint32_t client = 0; client < all_.size(); ++client) {
      all_[client].program =
          std::make_unique<Program>(programs, programs.node_count() + client, nullptr,
                                    [this](int descriptor, std::string_view line) {
                                      if (descriptor == 1 && has_history()) record(line);
                                      return true;
                                    });
    }
  }

  void start() override {
    for (uint32_t client = 0; client < all_.size(); ++client) {
      programs_.env.queue.push(begin_at(), EventKind::kClientWake, client);
    }
  }
  bool is_done() const override { return ended_by_ && ended_count_ == all_.size(); }

  void probe() override {
    const VirtualTime from = std::max(programs_.now(), begin_at());
    ended_by_ = from + programs_.setup.recovers_within;
    for (uint32_t client = 0; client < all_.size(); ++client) {
      programs_.env.queue.push(from, EventKind::kClientWake, client);
      programs_.env.queue.push(*ended_by_, EventKind::kClientWake, client);
    }
  }

  void wake(uint32_t client) override {
    if (client == all_.size()) return;  // the machine of the set-up
    Free& one = all_[client];
    Machine& machine = one.program->machine();
    if (!std::exchange(one.has_started, true)) one.program->start();
    if (!machine.is_running()) return;
    if (ended_by_ && std::exchange(one.has_input, false)) machine.close_input();
    one.alarm.set(programs_.env.queue, client, run_client(*one.program, programs_.now()));
    if (!machine.is_running()) return on_exit(client);
    if (!ended_by_ || programs_.now() < *ended_by_) return;
    programs_.oracles.violate(
        Oracle::kLiveness, "a client does not finish",
        fmt::format("client {} still runs {} ms (recovers_within_ms) after the end of the faults "
                    "and of its input{}",
                    client, programs_.setup.recovers_within / ms(1), one.program->last_words()));
  }

  void judge(RunResult& result, Story* /*story*/) override {
    result.jepsen_history = history_;
    count_operations(history_, programs_.work.requests);
    if (programs_.oracles.has_new_violation() || programs_.oracles.limit()) return;
    if (programs_.oracles.violation()) {
      if (has_history())
        ++programs_.remarks["a known failure ends a run early, so its history is not judged"];
      return;
    }
    if (programs_.setup.model != nullptr) judge_history(result);
    run_check(programs_, {history_, history_}, result);
    if (!result.is_ok() || programs_.oracles.violation()) return;
    if (all_.empty() || last_exit_event_ > result.first_fault_event) return;
    result.set_verdict(
        RunResult::Verdict::kVacuous,
        "all clients ended before the first fault; let them work until their input ends");
  }

 private:
  struct Free {
    std::unique_ptr<Program> program;
    bool has_started = false;
    bool has_input = true;
    ClientAlarm alarm;
  };

  VirtualTime begin_at() const { return programs_.calm_until(); }
  bool has_history() const { return programs_.setup.model != nullptr || programs_.setup.check; }

  void record(std::string_view line) {
    constexpr size_t kHistoryBytesMax = 64 << 20;
    if (history_.size() > kHistoryBytesMax) {
      return programs_.oracles.give_up("the clients print a history of more than 64 MiB");
    }
    history_.append(line).push_back('\n');
  }

  void on_exit(uint32_t client) {
    const Program& program = *all_[client].program;
    programs_.say(programs_.node_count() + client, program.exit_text());
    last_exit_event_ = programs_.oracles.event_number();
    ++ended_count_;
    const std::optional<ProgramExit> exit = program.machine().exit();
    if (!exit || (exit->code == 0 && exit->signal == 0)) return;
    programs_.oracles.violate(
        Oracle::kClient, "a client fails",
        fmt::format("client {} {}{}", client, program.exit_text(), program.last_words()));
  }

  void judge_history(RunResult& result) {
    CheckOptions options;
    options.budget = 5'000'000;
    options.isolation = programs_.setup.isolation;
    const TextCheck check =
        check_history_text(history_, programs_.setup.model->name, options, "output");
    if (!check.error.empty()) {
      return programs_.oracles.violate(
          Oracle::kClient, "the clients print no valid history",
          fmt::format("{}. If the clients only fail or succeed, write model: \"none\"",
                      printable(check.error)));
    }
    clients_.count_answers(check.result.op_count);
    if (!check.anomalies.empty()) return report(check.anomalies, result);
    std::string reason = check.result.reason;
    std::ranges::replace(reason, '\n', ' ');
    if (check.result.verdict == CheckResult::Verdict::kViolation) {
      programs_.oracles.violate(Oracle::kLinearizability, "no order explains what clients saw",
                                printable(reason));
    } else if (check.result.verdict == CheckResult::Verdict::kUnknown) {
      result.set_verdict(
          check.has_answers ? RunResult::Verdict::kUndecided : RunResult::Verdict::kVacuous,
          printable(reason));
    }
  }

  void report(const std::vector<Anomaly>& anomalies, RunResult& result) {
    const JepsenHistory history = read_transactions(history_, "output", {});
    for (const Anomaly& anomaly : anomalies) {
      std::string text = anomaly_text(history, anomaly);
      std::erase(text, '\n');
      report_anomaly(programs_, {Oracle::kIsolation, anomaly.name, text}, anomaly.cycle, result);
    }
  }

  Programs& programs_;
  ClientSchedule& clients_;
  std::string history_;
  std::optional<VirtualTime> ended_by_;  // set when the faults are over
  size_t ended_count_ = 0;
  uint64_t last_exit_event_ = 0;
  std::vector<Free> all_;
};

}  // namespace

std::unique_ptr<ProgramClients> make_free_clients(Programs& programs, ClientSchedule& clients) {
  return std::make_unique<FreeClients>(programs, clients);
}

}  // namespace tally::sim
