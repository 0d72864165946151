#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/param_drawer.h"
#include "sim/programs/clients/bulk_load.h"
#include "sim/programs/clients/check_program.h"
#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/driver.h"
#include "sim/programs/clients/duties.h"
#include "sim/programs/clients/key_window.h"
#include "sim/programs/clients/padding.h"
#include "sim/programs/clients/program_clients.h"
#include "sim/programs/models/final_requests.h"
#include "sim/programs/nodes/nodes.h"

namespace tally::sim {
namespace {

constexpr int64_t kSlowRequestPercent = 20;
constexpr uint64_t kUnknownsWithoutRest = 20;

class DrivenClients final : public ProgramClients {
 public:
  DrivenClients(Programs& programs, ClientSchedule& clients, const Workload& workload,
                CallHistory& history, const Nodes& nodes, EarlyAnswers& early_answers)
      : programs_(programs),
        clients_(clients),
        workload_(workload),
        history_(history),
        nodes_(nodes),
        early_answers_(early_answers) {
    clients.set_details([this](const OperationId& id, bool is_drawn, ClientOperation& operation) {
      if (is_drawn) keys_.move(id, programs_.env.params.workload().requests_per_key(), operation);
    });
    const ClusterSetup& setup = programs.setup;
    const auto make = [&](uint32_t client, std::optional<size_t> reader) {
      return setup.clients.empty() ? make_redis_driver(programs, client, reader)
                                   : make_line_driver(programs, client, reader, has_any_printed_);
    };
    for (uint32_t client = 0; client < prober(); ++client) {
      Driven& one = all_.emplace_back(client, make(client, std::nullopt));
      for (uint64_t lane = 0; lane < kLanesPerClient; ++lane) {
        one.lanes.emplace_back().id.lane = client * kLanesPerClient + lane + 1;
      }
    }
    all_.emplace_back(prober(), make(prober(), std::nullopt));
    for (size_t reader = 0; setup.can_choose_node() && reader < setup.data_nodes.size(); ++reader) {
      all_.emplace_back(prober(), make(prober(), reader));
    }
  }

  // The last client is to meet the healed nodes with new connections.
  void boot() override {
    for (uint32_t client = 0; client < prober(); ++client) {
      all_[client].driver->boot();
      all_[client].alarm.set(programs_.env.queue, client, programs_.now());
    }
    if (programs_.env.params.workload().bulk_writes() == 0) return;
    bulk_load_.emplace(programs_);
    for (uint32_t client = 0; client < prober(); ++client) choose_bulk_write(all_[client], false);
  }
  bool has_booted() const override { return !bulk_load_ || bulk_load_->is_done(); }
  bool is_load_stuck() const override { return bulk_load_ && bulk_load_->is_stuck(); }
  void start() override {
    if (bulk_load_) record_bulk_share();
    clients_.start();
  }
  bool is_done() const override { return is_done_; }

  void on_operation(uint32_t client, uint64_t lane) override {
    if (!clients_.take_turn(all_[client].lanes[lane])) return;
    clients_.begin_next(all_[client].lanes[lane]);
    const ClientOperation& operation = all_[client].lanes[lane].operation;
    if (operation.has_lower() || operation.has_upper()) {
      findings_.give_up("the counters of real programs have no bounds");
    }
    all_[client].requests.push_back({all_[client].lanes[lane].id, operation});
    wake(client);
  }

  void send_extra(std::unique_ptr<FinalRequests> requests) override {
    extra_requests_ = std::move(requests);
    choose_extra_request(std::nullopt);
  }
  bool is_sending_extra() const override { return extra_requests_ != nullptr; }

  void probe() override {
    const ClusterSetup& setup = programs_.setup;
    healed_.emplace(
        Healed{history_, workload_, findings_, setup.election_timeout, setup.recovers_within,
               setup.data_nodes.size(), prober(), programs_.env.params.workload().names(),
               [this](uint32_t node) { return must_serve(programs_, history_, node); }});
    FinalParts parts = model_->final_requests(*healed_);
    const bool asks_all = model_->traits().reads_at_own_node;
    if (!asks_all) parts.emplace_back([this] { return make_duties(programs_, *healed_); });
    // What is admitted must be over by now, so the last writes are read too.
    if (!asks_all && (!setup.allowances.admitted.empty() || model_->traits().has_isolation))
      parts.emplace_back([this] { return make_read_back(*model_, *healed_); });
    final_requests_ =
        in_turn(std::move(parts), asks_all ? kLeastPause : setup.election_timeout / 10);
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
    HistoryText text;
    if (setup.check || programs_.spec.subject.run_flags.contains("--history"))
      text = jepsen_history_of(history_, *model_, programs_.now().time_since_epoch().count());
    result.history = model_->counter_history(history_);
    if (story != nullptr && result.history.empty()) add_calls_to(*story, history_);
    if (setup.check || result.history.empty()) result.jepsen_history = text.json;
    count_requests(result);
    if (findings_.is_decided()) return;
    report_checked(check(), findings_);
    // A check program may rely on the final requests.
    if (is_done_) return run_check(programs_, text, result);
    if (setup.check && !findings_.is_decided())
      findings_.remark("a known failure ends a run early, so `check` does not see it");
  }

 private:
  enum class Purpose : uint8_t { kTest, kBulkLoad, kExtra, kFinal };
  struct Request {
    OperationId id;
    ClientOperation operation;
    Purpose purpose = Purpose::kTest;
    bool is_recorded = true;     // in the history
    size_t value_bytes_max = 0;  // of one that is not
  };
  struct Driven {
    Driven(uint32_t number, std::unique_ptr<Driver> made)
        : client(number), driver(std::move(made)) {}

    uint32_t client;
    std::unique_ptr<Driver> driver;
    std::vector<ClientSchedule::Lane> lanes;
    std::deque<Request> requests;
    std::optional<VirtualTime> sent_at;  // of the first request, while it is open
    size_t call = 0;                     // its position in the history
    std::vector<uint64_t> send_counts;   // of the nodes at that time
    EarlyAnswers::Marks marks;
    Duration added_latency{0};
    size_t padding_bytes = 0;
    VirtualTime rests_until{};
    ClientAlarm alarm;
  };

  Checked check() const { return model_->check(history_, {is_done_, findings_.admission_times()}); }
  uint32_t prober() const { return clients_.client_count() - 1; }

  size_t number_of(const Driven& one) const {
    if (&one == &all_[prober() + home_]) return prober();
    return static_cast<size_t>(std::ranges::find(all_, one.driver, &Driven::driver) - all_.begin());
  }

  // A client program may be bound to one node, and only another one may have to serve.
  void move_home_if_turned_away(const Driven& one, const ClientCall& call) {
    const size_t reader_count = programs_.setup.readers.size();
    if (&one != &all_[prober() + home_] || reader_count < 2 || !call.is_turned_away ||
        must_serve(programs_, history_, *call.node))
      return;
    home_ = 1 + (prober() + ++move_count_) % reader_count;
  }

  void step(Driven& one) {
    const VirtualTime now = programs_.now();
    if (!one.sent_at && due_at(one) <= now) send_next(one);
    Driver::Step step = one.driver->step();
    if (!step.answer && one.sent_at && due_at(one) <= now) step.answer = one.driver->abandon();
    if (step.answer) {
      step.answer->text = padding_.without(std::move(step.answer->text));
      if (padding_.has_seen_damage())
        findings_.remark_once("a large value (see value_bytes_max) comes back changed or cut");
      end_request(one, *step.answer);
    }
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

  void set_added_latency(Driven& one, Duration latency) {
    const Duration change = latency - std::exchange(one.added_latency, latency);
    for (uint32_t node = 0; node < programs_.node_count(); ++node)
      programs_.env.network.add_latency(node, programs_.node_count() + one.client, change);
  }

  void send_next(Driven& one) {
    const Request& request = one.requests.front();
    const ClientOperation& operation = request.operation;
    one.sent_at = programs_.now();
    ClientCall call = model_->call_for(operation);
    call.id = request.id;
    call.follows_healing = request.purpose == Purpose::kFinal;
    call.is_extra = request.purpose == Purpose::kBulkLoad || request.purpose == Purpose::kExtra;
    if (!request.is_recorded)
      return one.driver->send(Padding().with(call, request.value_bytes_max));
    // A move begins a new session, like the end of a program.
    const uint64_t moves = number_of(one) == prober() ? move_count_ << 16 : 0;
    model_->on_send(number_of(one), one.driver->end_count() + moves, call);
    const Params::Workload& params = programs_.env.params.workload();
    const bool is_padded = model_->has_values(call) && request.purpose != Purpose::kBulkLoad;
    const ClientCall padded =
        padding_.with(call, is_padded ? static_cast<size_t>(params.value_bytes_max()) : 0);
    // The request itself decides, so that it stays slow while others are shrunk away.
    const bool is_slow = request.purpose == Purpose::kTest &&
                         ParamDrawer(one.client).chance(call.request, kSlowRequestPercent);
    set_added_latency(one, us(is_slow ? params.slow_request_us() : 0));
    one.marks = early_answers_.marks();
    one.send_counts.clear();
    for (const auto& node : nodes_.all)
      one.send_counts.push_back(node->program().recorder().send_count());
    programs_.say(programs_.node_count() + one.client, "asks: " + text_of(operation, call.request));
    one.padding_bytes = padded.request.size() - call.request.size();
    for (const std::string& argument : call.arguments) {
      for (const char letter : argument) {
        if (sent_letters_.find(letter) == std::string::npos) sent_letters_ += letter;
      }
    }
    for (Driven& other : all_) {
      if (other.client == one.client && &other != &one) other.driver->make_way();
    }
    one.driver->send(padded);
    call.client = one.client;
    call.status = Call::Status::kUnknown;
    call.invoke_time = programs_.now().time_since_epoch().count();
    call.node = one.driver->node();
    one.call = history_.size();
    history_.push_back(std::move(call));
  }

  std::optional<std::string> expected_of(const ClientCall& call,
                                         const Driver::Answer& answer) const {
    // The built-in client passes on what the server has said, and damage explains any garbage.
    const bool may_be_any = programs_.setup.clients.empty() || padding_.is_used() ||
                            findings_.follows_fault(programs_.now(), {BIT_ROT, CUT_FILE});
    return model_->expected_instead(call, answer.text, may_be_any ? nullptr : &sent_letters_);
  }

  void end_request(Driven& one, const Driver::Answer& answer) {
    const uint32_t client = one.client;
    const Request request = one.requests.front();
    const VirtualTime sent_at = std::exchange(one.sent_at, std::nullopt).value();
    one.requests.pop_front();
    if (!request.is_recorded) {
      if (answer.status == Call::Status::kOk) keep_bulk_write(one, request, sent_at, answer.text);
      return choose_bulk_write(one, answer.status != Call::Status::kOk);
    }
    ClientCall& call = history_[one.call];
    std::string outcome = excerpt(answer.text);
    if (answer.status != Call::Status::kOk) {
      call.status = answer.status;
      outcome = answer.status == Call::Status::kFailed ? "failed" : "unknown";
      add_to_list(outcome, ": ", answer.text);
    } else if (const auto expected = expected_of(call, answer)) {
      findings_.report(
          {Oracle::kClient, "a client prints something that is no answer",
           fmt::format("client {} answers {} with {}; expected {}, or else 'failed' or 'unknown'",
                       client, excerpt(call.request), outcome, *expected)});
    } else {
      call.status = Call::Status::kOk;
      call.result = answer.text;
    }
    if (!call.result) call.error = answer.text;
    call.is_turned_away = answer.is_turned_away;
    call.node = one.driver->node();
    if (call.node) {
      const ProcessHost& node = *nodes_.all[*call.node];
      call.is_from_own_data =
          node.leads() || node.program().recorder().send_count() == one.send_counts[*call.node];
    }
    call.return_time = programs_.now().time_since_epoch().count();
    model_->on_end(number_of(one), one.call, call);
    const bool names_node = model_->traits().reads_at_own_node && call.node;
    const std::string text =
        fmt::format("{}{} -> {}", text_of(request.operation, call.request),
                    names_node ? fmt::format(" at n{}", *call.node + 1) : "", outcome);
    programs_.say(
        programs_.node_count() + client,
        text + (one.padding_bytes == 0 ? ""
                                       : fmt::format(" (padded by {} bytes)", one.padding_bytes)));
    if (request.purpose == Purpose::kBulkLoad) return choose_bulk_write(one, !call.is_answered());
    if (request.purpose == Purpose::kExtra) return choose_extra_request(one.call);
    if (model_->has_written(call)) early_answers_.on_acknowledged(one.marks);
    // Clients back off, because no checker could order thousands of unknown writes.
    if (call.status == Call::Status::kUnknown && ++unknown_count_ > kUnknownsWithoutRest)
      one.rests_until = programs_.now() + programs_.setup.election_timeout / 10;
    if (request.purpose == Purpose::kTest)
      return clients_.end_unrecorded(one.lanes[(request.id.lane - 1) % kLanesPerClient],
                                     call.outcome());
    move_home_if_turned_away(one, call);
    last_attempt_ = text;
    if (call.is_answered())
      last_attempt_ += ". If the last reads only take that long, allow more time";
    choose_final_request(one.call);
  }

  void queue(Driven& one, Request request, Duration pause) {
    one.requests.push_back(std::move(request));
    one.rests_until = programs_.now() + pause;
    one.alarm.set(programs_.env.queue, one.client, due_at(one));
  }

  void queue_late(const FinalRequests::Next& next, Purpose purpose) {
    const uint32_t client = next.client.value_or(prober());
    Driven& one = all_[client + (next.reader ? *next.reader + 1 : client == prober() ? home_ : 0)];
    queue(one, {{one.client * kLanesPerClient + 1, ++final_count_}, next.operation, purpose},
          next.pause);
  }

  // It uses the last lane of its client, so that the test's sequence numbers begin with 1.
  void choose_bulk_write(Driven& one, bool has_failed) {
    const std::optional<BulkLoad::Write> write = bulk_load_->next(one.client, has_failed);
    if (!write) return;
    queue(one,
          {{(one.client + 1) * kLanesPerClient, ++final_count_},
           write->operation,
           Purpose::kBulkLoad,
           write->is_recorded,
           write->value_bytes_max},
          write->pause);
  }

  void keep_bulk_write(const Driven& one, const Request& request, VirtualTime sent_at,
                       const std::string& answer) {
    ClientCall call = model_->call_for(request.operation);
    if (model_->expected_instead(call, answer, nullptr)) return;
    call.id = request.id;
    call.is_extra = true;
    call.client = one.client;
    call.node = one.driver->node();
    call.status = Call::Status::kOk;
    call.result = answer;
    call.invoke_time = sent_at.time_since_epoch().count();
    call.return_time = programs_.now().time_since_epoch().count();
    bulk_load_->keep({std::move(call), request.value_bytes_max});
  }

  // The seed is known only when the boot is over. Each write has a key and a session of its own.
  void record_bulk_share() {
    CHECK(std::ranges::all_of(history_, &ClientCall::is_extra), "the test has begun");
    const size_t count = history_.size();
    for (auto& [call, value_bytes_max] : bulk_load_->share_of(programs_.spec.seed)) {
      padding_.learn(call, value_bytes_max);
      model_->on_send(all_.size(), history_.size(), call);
      history_.push_back(std::move(call));
    }
    if (history_.size() > count) std::ranges::stable_sort(history_, {}, &ClientCall::invoke_time);
  }

  void choose_extra_request(std::optional<size_t> last) {
    if (const auto next = extra_requests_->next(last)) return queue_late(*next, Purpose::kExtra);
    extra_requests_.reset();
  }

  void choose_final_request(std::optional<size_t> last) {
    const std::optional<FinalRequests::Next> next = final_requests_->next(last);
    is_done_ = !next;
    // Only one answer counts, so that final reads alone leave a run vacuous.
    if (!next) return clients_.count_answers(1);
    queue_late(*next, Purpose::kFinal);
    // The size of a load is our choice, and must not use up the time of the servers.
    const bool has_read_load = last && history_[*last].is_answered() &&
                               BulkLoad::has_its_key(history_[*last].request) &&
                               history_[*last].request != next->operation.request();
    if (last && !next->restarts_time && !has_read_load) return;
    recovered_by_ = programs_.now() + programs_.setup.recovers_within;
    programs_.env.queue.push(recovered_by_, EventKind::kClientWake, prober());
  }

  // A written scenario may do all its work first, and let the final reads judge its faults.
  bool is_among_faults(const ClientCall& call) const {
    const bool is_random = programs_.env.params.faults().interval_ms() > 0;
    return !call.follows_healing && (!is_random || findings_.follows_fault(findings_.end_of(call)));
  }

  void count_requests(RunResult& result) {
    for (const RequestTemplate& one : model_->options().requests) {
      if (one.weight > 0)
        result.work.requests[model_->kind_of(final_request_from(one.text, "k0").text)];
    }
    for (const ClientCall& call : history_) {
      if (programs_.narrator != nullptr) {
        result.requests.push_back({static_cast<uint32_t>(call.client), call.invoke_time,
                                   call.return_time, call.key,
                                   !call.is_read && call.status == Call::Status::kUnknown});
      }
      if (call.is_extra) continue;
      if (is_among_faults(call)) model_->count_checks(call, result.work.checks);
      if (call.client == prober()) continue;
      Attempts& attempts = result.work.requests[model_->kind_of(call.request)];
      ++(call.is_answered()                     ? attempts.good
         : call.status == Call::Status::kFailed ? attempts.bad
                                                : attempts.unfinished);
    }
  }

  void report_no_recovery() {
    if (findings_.failure()) return;
    if (model_->traits().explains_stalls) findings_.report_all(check().findings);
    if (std::optional<Finding> finding = final_requests_->complaint()) {
      finding->message.headline.insert(
          0, fmt::format("after {} ms (recovers_within_ms) without faults, ",
                         programs_.setup.recovers_within / ms(1)));
      if (finding->oracle == Oracle::kLiveness)
        finding->message += FailureText::sentence("The last attempt: " + last_attempt_);
      return findings_.report(*finding);
    }
    findings_.report(
        {Oracle::kLiveness, kNoService,
         fmt::format(
             "client {} is not served within {} ms (recovers_within_ms), although no fault is left",
             prober(), programs_.setup.recovers_within / ms(1)) +
             FailureText::sentence("Its last attempt: " + printable(last_attempt_)) +
             (clients_.counts().ok > 0 ? "" : advice_if_never_served())});
  }

  FailureText advice_if_never_served() const {
    FailureText advice;
    for (const Program* one : programs_.all) {
      if (advice.empty() && one->number() < programs_.node_count())
        advice = one->advice_if_silent();
    }
    return advice + FailureText::sentence("Check that the servers listen on {ip} or 0.0.0.0");
  }

  Programs& programs_;
  ClientSchedule& clients_;
  const Workload& workload_;
  CallHistory& history_;  // in the order in which they were sent
  const Nodes& nodes_;
  EarlyAnswers& early_answers_;
  Findings& findings_ = programs_.findings;
  const std::unique_ptr<ClusterModel> model_ = make_model(programs_.setup.model->options());
  bool has_any_printed_ = false;
  // From prober() on, they share the last client's machine, and make the final requests:
  // first the one that may ask any node, and then the readers.
  std::deque<Driven> all_;
  size_t home_ = 0;  // which of these gets the requests for any node
  uint64_t move_count_ = 0;
  KeyWindow keys_;
  std::optional<BulkLoad> bulk_load_;
  std::unique_ptr<FinalRequests> extra_requests_;
  std::optional<Healed> healed_;
  std::unique_ptr<FinalRequests> final_requests_;
  std::string sent_letters_;
  VirtualTime recovered_by_ = VirtualTime::max();
  Padding padding_;
  uint64_t unknown_count_ = 0;
  uint64_t final_count_ = 0;
  bool is_done_ = false;
  std::string last_attempt_ = "still open";
};

}  // namespace

std::unique_ptr<ProgramClients> make_driven_clients(Programs& programs, ClientSchedule& clients,
                                                    const Workload& workload, CallHistory& history,
                                                    const Nodes& nodes,
                                                    EarlyAnswers& early_answers) {
  return std::make_unique<DrivenClients>(programs, clients, workload, history, nodes,
                                         early_answers);
}

}  // namespace tally::sim
