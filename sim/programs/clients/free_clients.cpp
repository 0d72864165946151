#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/programs/clients/check_program.h"
#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/program_clients.h"
#include "sim/programs/models/printed_history.h"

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

  void probe() override {
    healed_at_ = programs_.now();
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
    programs_.findings.report(
        {Oracle::kLiveness, "a client does not finish",
         fmt::format("client {} still runs {} ms (recovers_within_ms) after the end of the faults "
                     "and of its input{}",
                     client, programs_.setup.recovers_within / ms(1), one.program->last_words())});
  }

  void judge(RunResult& result, Story* /*story*/) override {
    result.jepsen_history = printed_.text();
    count_operations(printed_.text(), result.work.requests);
    if (programs_.findings.is_decided()) return;
    if (programs_.findings.failure()) {
      if (has_history())
        programs_.findings.remark("a known failure ends a run early, so its history is not judged");
      return;
    }
    if (programs_.setup.has_judge()) judge_history();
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
    ClientAlarm alarm;
  };

  VirtualTime begin_at() const { return programs_.calm_until(); }
  bool has_history() const { return programs_.setup.has_judge() || programs_.setup.check; }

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
    programs_.findings.report(
        {Oracle::kClient, "a client fails",
         fmt::format("client {} {}{}", client, program.exit_text(), program.last_words())});
  }

  void judge_history() {
    auto [calls, checked] = printed_.check(programs_.setup.model->options(), healed_at_);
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
  uint64_t last_exit_event_ = 0;
  std::vector<Free> all_;
};

}  // namespace

std::unique_ptr<ProgramClients> make_free_clients(Programs& programs, ClientSchedule& clients,
                                                  CallHistory& history) {
  return std::make_unique<FreeClients>(programs, clients, history);
}

}  // namespace tally::sim
