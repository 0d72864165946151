#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/programs/clients/check_program.h"
#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/program_clients.h"
#include "sim/programs/models/printed_history.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {
namespace {

class FreeClients final : public ProgramClients {
 public:
  FreeClients(Programs& programs, ClientSchedule& clients, CallHistory& history)
      : programs_(programs),
        clients_(clients),
        history_(history),
        all_(clients.client_count() - 1) {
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

  // It is no use to wait for a client that sleeps until its input ends.
  bool is_warming_up() const override {
    const VirtualTime limit =
        begin_at() + std::max(ms(60'000), 2 * programs_.setup.recovers_within);
    const auto will_run = [&](const Free& one) {
      return one.program->machine().is_running() && one.runs_at < limit;
    };
    return contact_count() == 0 && printed_.text().empty() && std::ranges::any_of(all_, will_run);
  }

  void probe() override {
    healed_at_ = programs_.now();
    // Clients that only wait for the end of their input are a last check, and no workload.
    const auto is_busy = [](const Free& one) { return one.runs_at != VirtualTime::max(); };
    is_workload_ = contact_count() > 0 || std::ranges::any_of(all_, is_busy);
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
    const uint64_t earlier_count = contact_count();
    one.runs_at = run_client(*one.program, programs_.now());
    one.alarm.set(programs_.env.queue, client, one.runs_at);
    if (programs_.faults.has_begun() && !ended_by_)
      disturbed_count_ += contact_count() - earlier_count;
    if (!machine.is_running()) return on_exit(client);
    if (!ended_by_ || programs_.now() < *ended_by_) return;
    programs_.findings.report(
        {Oracle::kLiveness, kClientHangs,
         fmt::format("client {} still runs {} ms (recovers_within_ms) after the end of the faults "
                     "and of its input",
                     client, programs_.setup.recovers_within / ms(1)) +
             one.program->last_words()});
  }

  void judge(RunResult& result, Story* /*story*/) override {
    result.jepsen_history = printed_.text();
    count_operations(printed_.text(), result.work.requests);
    if (programs_.faults.has_begun()) count_contacts(result.work);
    if (programs_.findings.is_decided()) return;
    if (programs_.findings.failure()) {
      if (has_history())
        programs_.findings.remark("a known failure ends a run early, so its history is not judged");
      return;
    }
    if (programs_.setup.has_judge()) judge_history(result);
    run_check(programs_, {printed_.text(), printed_.text()}, result);
    if (all_.empty() || last_exit_event_ > result.first_fault_event) return;
    programs_.findings.call_vacuous(
        "all clients ended before the first fault; let them work until their input ends");
  }

 private:
  struct Free {
    std::unique_ptr<Program> program;
    bool has_started = false;
    bool has_input = true;
    VirtualTime runs_at{};
    ClientAlarm alarm;
  };

  VirtualTime begin_at() const { return programs_.calm_until(); }
  bool has_history() const { return programs_.setup.has_judge() || programs_.setup.check; }

  uint64_t contact_count() const {
    uint64_t count = 0;
    for (const Free& one : all_) count += one.program->contact_count();
    return count;
  }

  void count_contacts(Work& work) const {
    if (is_workload_ && contact_count() > 0) {
      work.checks["messages from clients"].good = disturbed_count_;
    } else if (!all_.empty()) {
      programs_.findings.remark("no client reaches a node before healing");
    }
  }

  void record(std::string_view line) {
    constexpr size_t kHistoryBytesMax = 64 << 20;
    if (printed_.text().size() > kHistoryBytesMax) {
      return programs_.findings.give_up("the clients print a history of more than 64 MiB");
    }
    printed_.add(programs_.now(), line);
  }

  void on_exit(uint32_t client) {
    const Program& program = *all_[client].program;
    programs_.say(programs_.node_count() + client, program.exit_text());
    last_exit_event_ = programs_.findings.oracles().event_number();
    ++ended_count_;
    const std::optional<ProgramExit> exit = program.machine().exit();
    if (!exit || (exit->code == 0 && exit->signal == 0)) return;
    programs_.findings.report({Oracle::kClient,
                               kClientFails,
                               fmt::format("client {} {}", client, program.exit_text()) +
                                   program.last_words() + program.advice_if_starting(),
                               {},
                               program.parting_symptom(),
                               program.parting_end().where});
  }

  void judge_history(RunResult& result) {
    auto [calls, checked, checks] = printed_.check(
        *programs_.setup.model, healed_at_, {is_done(), programs_.findings.admission_times()});
    result.work.checks.merge(checks);
    history_ = std::move(calls);
    const auto may_count = [](const Call& call) { return call.status != Call::Status::kFailed; };
    clients_.count_answers(static_cast<uint64_t>(std::ranges::count_if(history_, may_count)));
    report_checked(checked, programs_.findings);
  }

  Programs& programs_;
  ClientSchedule& clients_;
  CallHistory& history_;
  PrintedHistory printed_;
  VirtualTime healed_at_ = VirtualTime::max();
  std::optional<VirtualTime> ended_by_;  // set when the faults are over
  size_t ended_count_ = 0;
  bool is_workload_ = true;
  uint64_t disturbed_count_ = 0;  // of contacts, between the first fault and healing
  uint64_t last_exit_event_ = 0;
  std::vector<Free> all_;
};

}  // namespace

std::unique_ptr<ProgramClients> make_free_clients(Programs& programs, ClientSchedule& clients,
                                                  CallHistory& history) {
  return std::make_unique<FreeClients>(programs, clients, history);
}

}  // namespace tally::sim
