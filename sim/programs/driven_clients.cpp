#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/driver.h"
#include "sim/programs/eventual_judge.h"
#include "sim/programs/final_requests.h"
#include "sim/programs/linearizable_judge.h"
#include "sim/programs/list_append.h"
#include "sim/programs/own_rules.h"
#include "sim/programs/program_clients.h"
#include "sim/programs/seed_themes.h"
#include "sim/programs/watch_judge.h"

namespace tally::sim {
namespace {

class DrivenClients final : public ProgramClients {
 public:
  DrivenClients(Programs& programs, ClientSchedule& clients, const Workload& workload)
      : programs_(programs), clients_(clients), workload_(workload) {
    const ClusterSetup& setup = programs.setup;
    if (setup.has_watches()) watches_.emplace(*setup.model);
    const auto make = setup.clients.empty() ? make_redis_driver : make_line_driver;
    for (uint32_t client = 0; client < prober(); ++client) {
      Driven& one = all_.emplace_back(client, make(programs, client, std::nullopt));
      for (uint64_t lane = 0; lane < kLanesPerClient; ++lane) {
        one.lanes.emplace_back().id.lane = client * kLanesPerClient + lane + 1;
      }
    }
    all_.emplace_back(prober(), make(programs, prober(), std::nullopt));
    for (size_t reader = 0; setup.can_choose_node() && reader < setup.data_nodes.size(); ++reader) {
      all_.emplace_back(prober(), make(programs, prober(), reader));
    }
  }

  // The last client is to meet the healed nodes with new connections.
  void boot() override {
    for (uint32_t client = 0; client < prober(); ++client) {
      all_[client].driver->boot();
      all_[client].alarm.set(programs_.env.queue, client, programs_.now());
    }
  }
  void start() override { clients_.start(); }
  bool is_done() const override { return is_done_; }

  void on_operation(uint32_t client, uint64_t lane) override {
    if (!clients_.may_begin(all_[client].lanes[lane])) return;
    clients_.begin_next(all_[client].lanes[lane]);
    const ClientOperation& operation = all_[client].lanes[lane].operation;
    if (operation.has_lower() || operation.has_upper()) {
      programs_.oracles.give_up("the counters of real programs have no bounds");
    }
    all_[client].requests.push_back({all_[client].lanes[lane].id, operation});
    wake(client);
  }

  void probe() override {
    final_requests_ = make_final_requests(programs_, workload_, watches_ ? &*watches_ : nullptr);
    choose_final_request(std::nullopt);
  }

  void wake(uint32_t client) override {
    if (client < prober()) return step(all_[client]);
    for (size_t i = prober(); i < all_.size(); ++i) step(all_[i]);
    if (programs_.now() >= recovered_by_ && !is_done_) report_no_recovery();
  }

  void judge(RunResult& result, Story* story) override {
    const ClusterSetup& setup = programs_.setup;
    for (uint32_t client = 0; client < prober(); ++client) {
      if (all_[client].sent_at) clients_.count(Operation::Status::kUnknown);
    }
    const HistoryText text = jepsen_history_of(programs_.history, setup.model,
                                               programs_.now().time_since_epoch().count());
    if (setup.is_linearizable())
      judge_linearizable(*setup.model, programs_.history, programs_.oracles, result);
    if (story != nullptr && result.history.empty()) add_calls_to(*story, programs_.history);
    if (setup.check || result.history.empty()) result.jepsen_history = text.json;
    count_requests(result);
    if (programs_.oracles.has_new_violation() || programs_.oracles.limit()) return;
    if (setup.is_eventual) {
      programs_.report(judge_old_reads(*setup.model, programs_.history));
    } else if (setup.has_model(ClientModel::Shape::kLists)) {
      judge_isolation(programs_, result);
    } else {
      programs_.report(judge_streams(setup, programs_.history));
    }
    // A check program may rely on the final requests.
    if (is_done_) return run_check(programs_, text, result);
    if (setup.check && !programs_.oracles.has_new_violation())
      ++programs_.remarks["a known failure ends a run early, so `check` does not see it"];
  }

 private:
  struct Request {
    OperationId id;
    ClientOperation operation;
    bool is_final = false;
  };
  struct Driven {
    Driven(uint32_t number, std::unique_ptr<Driver> made)
        : client(number), driver(std::move(made)) {}

    uint32_t client;
    std::unique_ptr<Driver> driver;
    std::vector<ClientSchedule::Lane> lanes;
    std::deque<Request> requests;
    std::optional<VirtualTime> sent_at;  // of the first request, while it is open
    size_t call = 0;                     // its position in Programs::history
    VirtualTime rests_until{};
    ClientAlarm alarm;
  };

  uint32_t prober() const { return clients_.client_count() - 1; }

  size_t number_of(const Driven& one) const {
    return static_cast<size_t>(std::ranges::find(all_, one.driver, &Driven::driver) - all_.begin());
  }

  void step(Driven& one) {
    const VirtualTime now = programs_.now();
    if (!one.sent_at && due_at(one) <= now) send_next(one);
    Driver::Step step = one.driver->step();
    if (!step.answer && one.sent_at && due_at(one) <= now) step.answer = one.driver->abandon();
    if (step.answer) end_request(one, *step.answer);
    one.alarm.set(programs_.env.queue, one.client, std::min(step.next, due_at(one)));
  }

  // Returns when the open request times out, or else when the next one begins.
  VirtualTime due_at(const Driven& one) const {
    if (one.sent_at)
      return *one.sent_at + ms(programs_.env.params.workload().operation_timeout_ms());
    if (one.requests.empty()) return VirtualTime::max();
    return std::max(one.rests_until, one.driver->ready_at());
  }

  // `tallysim explain` finds the lines of a request by the workload's words for it.
  std::string text_of(const ClientOperation& operation, const std::string& line) const {
    if (!operation.has_add()) return line;
    return fmt::format("{} ({})", workload_.command_text(workload_.request({}, operation)), line);
  }

  void send_next(Driven& one) {
    const auto& [id, operation, is_final] = one.requests.front();
    one.sent_at = programs_.now();
    ClientCall call{programs_.setup.call_of(operation), id, programs_.setup.line_of(operation),
                    operation.get()};
    if (watches_) watches_->prepare(number_of(one), one.driver->end_count(), call);
    programs_.say(programs_.node_count() + one.client, "asks: " + text_of(operation, call.request));
    for (const std::string& argument : call.arguments) {
      for (const char letter : argument) {
        if (sent_letters_.find(letter) == std::string::npos) sent_letters_ += letter;
      }
    }
    for (Driven& other : all_) {
      if (other.client == one.client && &other != &one) other.driver->make_way();
    }
    one.driver->send(call.request);
    call.client = one.client;
    call.status = Call::Status::kUnknown;
    call.invoke_time = programs_.now().time_since_epoch().count();
    call.node = one.driver->node();
    one.call = programs_.history.size();
    programs_.history.push_back(std::move(call));
  }

  std::optional<std::string> expected_of(const Request& request, const Call& call,
                                         const Driver::Answer& answer) const {
    if (programs_.setup.model == nullptr) return std::nullopt;
    if (watches_ && call.function != "get") {
      if (watch_answer_in(*programs_.setup.model, call, answer.text)) return std::nullopt;
      return watch_answer_form(*programs_.setup.model, call);
    }
    // The built-in client passes on what the server has said, and damage explains any garbage.
    const bool may_be_any = programs_.setup.clients.empty() || programs_.has_damaged_file;
    return expected_instead(*programs_.setup.model, request.operation, answer.text,
                            may_be_any ? nullptr : &sent_letters_);
  }

  void end_request(Driven& one, const Driver::Answer& answer) {
    const uint32_t client = one.client;
    const Request request = one.requests.front();
    ClientCall& call = programs_.history[one.call];
    std::string outcome = excerpt(answer.text);
    if (answer.status != Call::Status::kOk) {
      call.status = answer.status;
      outcome = answer.status == Call::Status::kFailed ? "failed" : "unknown";
      add_to_list(outcome, ": ", answer.text);
    } else if (const auto expected = expected_of(request, call, answer)) {
      programs_.oracles.violate(
          Oracle::kClient, "a client prints something that is no answer",
          fmt::format("client {} answers {} with {}; expected {}, or else 'failed' or 'unknown'",
                      client, excerpt(call.request), outcome, *expected));
    } else {
      call.status = Call::Status::kOk;
      call.result = answer.text;
    }
    if (!call.result) call.error = answer.text;
    call.is_turned_away = answer.is_turned_away;
    call.node = one.driver->node();
    call.return_time = programs_.now().time_since_epoch().count();
    if (watches_) watches_->on_end(number_of(one), one.call, call);
    const bool names_node = programs_.setup.is_eventual && call.node;
    const std::string text =
        fmt::format("{}{} -> {}", text_of(request.operation, call.request),
                    names_node ? fmt::format(" at n{}", *call.node + 1) : "", outcome);
    programs_.say(programs_.node_count() + client, text);
    one.sent_at.reset();
    one.requests.pop_front();
    // A client under load backs off. No checker could order thousands of unknown writes.
    if (call.status == Call::Status::kUnknown && has_heavy_load(programs_.env.params))
      one.rests_until = programs_.now() + programs_.setup.election_timeout / 10;
    if (!request.is_final)
      return clients_.end_unrecorded(one.lanes[(request.id.lane - 1) % kLanesPerClient],
                                     call.outcome());
    last_attempt_ = text;
    if (call.is_answered())
      last_attempt_ += ". If the last reads only take that long, allow more time";
    choose_final_request(one.call);
  }

  void choose_final_request(std::optional<size_t> last) {
    const std::optional<FinalRequests::Next> next = final_requests_->next(last);
    is_done_ = !next;
    // Only one answer counts, so that final reads alone leave a run vacuous.
    if (!next) return clients_.count_answers(1);
    Driven& one = all_[next->client.value_or(prober()) + (next->reader ? *next->reader + 1 : 0)];
    one.requests.push_back(
        {{one.client * kLanesPerClient + 1, ++final_count_}, next->operation, /*is_final=*/true});
    one.rests_until = programs_.now() + next->pause;
    one.alarm.set(programs_.env.queue, one.client, due_at(one));
    if (last && !next->restarts_time) return;
    recovered_by_ = programs_.now() + programs_.setup.recovers_within;
    programs_.env.queue.push(recovered_by_, EventKind::kClientWake, prober());
  }

  void count_requests(RunResult& result) {
    const ClusterSetup& setup = programs_.setup;
    for (const RequestTemplate& one : setup.requests) {
      if (one.weight > 0)
        programs_.work.requests[setup.kind_of(final_request_from(one.text, "k0").text)];
    }
    for (const ClientCall& call : programs_.history) {
      if (programs_.narrator != nullptr) {
        result.requests.push_back({static_cast<uint32_t>(call.client), call.invoke_time,
                                   call.return_time, call.key,
                                   !call.is_read && call.status == Call::Status::kUnknown});
      }
      if (call.client == prober()) continue;
      Attempts& attempts = programs_.work.requests[setup.kind_of(call.request)];
      ++(call.is_answered()                     ? attempts.good
         : call.status == Call::Status::kFailed ? attempts.bad
                                                : attempts.unfinished);
    }
  }

  void report_no_recovery() {
    if (programs_.oracles.violation()) return;
    // A broken rule is the likely cause, and tells more.
    if (watches_) programs_.report(judge_streams(programs_.setup, programs_.history));
    if (std::optional<Finding> finding = final_requests_->complaint()) {
      finding->message.insert(0, fmt::format("after {} ms (recovers_within_ms) without faults, ",
                                             programs_.setup.recovers_within / ms(1)));
      if (finding->oracle != Oracle::kLiveness) return programs_.report({*finding});
      return programs_.oracles.violate(finding->oracle, finding->clause,
                                       finding->message + ". The last attempt: " + last_attempt_);
    }
    programs_.oracles.violate(
        Oracle::kLiveness, "the healed nodes do not execute commands",
        fmt::format("client {} is not served within {} ms (recovers_within_ms), although no fault "
                    "is left. Its last attempt: {}{}",
                    prober(), programs_.setup.recovers_within / ms(1), printable(last_attempt_),
                    clients_.counts().ok > 0 ? "" : ". Do the servers listen on {ip} or 0.0.0.0?"));
  }

  Programs& programs_;
  ClientSchedule& clients_;
  const Workload& workload_;
  // From prober() on, they share the last client's machine, and make the final requests:
  // first the one that may ask any node, and then the readers.
  std::deque<Driven> all_;
  std::optional<Watches> watches_;
  std::unique_ptr<FinalRequests> final_requests_;
  std::string sent_letters_;
  VirtualTime recovered_by_ = VirtualTime::max();
  uint64_t final_count_ = 0;
  bool is_done_ = false;
  std::string last_attempt_ = "still open";
};

}  // namespace

std::unique_ptr<ProgramClients> make_driven_clients(Programs& programs, ClientSchedule& clients,
                                                    const Workload& workload) {
  return std::make_unique<DrivenClients>(programs, clients, workload);
}

}  // namespace tally::sim
