#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/driver.h"
#include "sim/programs/program_clients.h"

namespace tally::sim {
namespace {

class DrivenClients final : public ProgramClients {
 public:
  DrivenClients(Programs& programs, ClientSchedule& clients, Workload& workload)
      : programs_(programs), clients_(clients), workload_(workload), all_(clients.client_count()) {
    const auto make = programs.setup.clients.empty() ? make_redis_driver : make_line_driver;
    for (uint32_t client = 0; client < all_.size(); ++client) {
      all_[client].driver = make(programs, client);
      for (uint64_t lane = 0; lane < kLanesPerClient; ++lane) {
        all_[client].lanes.emplace_back().id.lane = client * kLanesPerClient + lane + 1;
      }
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
    if (!operation.get()) changed_keys_.insert(call_for(operation).key);
    all_[client].requests.push_back({lane, operation});
    wake(client);
  }

  void probe() override {
    Driven& last = all_.back();
    for (const std::string& key : changed_keys_) {
      last.requests.push_back({0, final_read_of(*programs_.setup.model, key)});
    }
    workload_.choose_probe(last.requests.emplace_back().operation);
    last.rests_until = programs_.now() + programs_.setup.election_timeout / 10;
    last.alarm.set(programs_.env.queue, prober(), last.rests_until);
    recovered_by_ = programs_.now() + programs_.setup.recovers_within;
    programs_.env.queue.push(recovered_by_, EventKind::kClientWake, prober());
  }

  void wake(uint32_t client) override {
    Driven& one = all_[client];
    const VirtualTime now = programs_.now();
    if (!one.sent_at && due_at(one) <= now) send_next(client);
    Driver::Step step = one.driver->step();
    if (!step.answer && one.sent_at && due_at(one) <= now) step.answer = one.driver->abandon();
    if (step.answer) end_request(client, *step.answer);
    one.alarm.set(programs_.env.queue, client, std::min(step.next, due_at(one)));
    if (client == prober() && now >= recovered_by_ && !one.requests.empty()) report_no_recovery();
  }

  void finish() override {
    for (uint32_t client = 0; client < prober(); ++client) {
      for (const Request& request : all_[client].requests) {
        clients_.leave_open(all_[client].lanes[request.lane],
                            std::exchange(all_[client].sent_at, {}));
      }
    }
  }

 private:
  struct Request {
    uint64_t lane = 0;
    ClientOperation operation;
  };
  struct Driven {
    std::unique_ptr<Driver> driver;
    std::vector<ClientSchedule::Lane> lanes;
    std::deque<Request> requests;
    std::optional<VirtualTime> sent_at;  // of the first request, while it is open
    VirtualTime rests_until{};
    ClientAlarm alarm;
  };

  uint32_t prober() const { return static_cast<uint32_t>(all_.size() - 1); }

  // Returns when the open request times out, or else when the next one begins.
  VirtualTime due_at(const Driven& one) const {
    if (one.sent_at)
      return *one.sent_at + ms(programs_.env.params.workload().operation_timeout_ms());
    if (one.requests.empty()) return VirtualTime::max();
    return std::max(one.rests_until, one.driver->ready_at());
  }

  // `tallysim explain` finds the lines of a request by the workload's words for it.
  std::string text_of(const ClientOperation& operation) const {
    std::string line = encode_call(call_for(operation));
    if (!operation.has_add()) return line;
    return fmt::format("{} ({})", workload_.command_text(workload_.request({}, operation)), line);
  }

  void send_next(uint32_t client) {
    Driven& one = all_[client];
    const ClientOperation& operation = one.requests.front().operation;
    one.sent_at = programs_.now();
    programs_.say(programs_.node_count() + client, "asks: " + text_of(operation));
    for (const std::string& argument : call_for(operation).arguments) {
      for (const char letter : argument) {
        if (sent_letters_.find(letter) == std::string::npos) sent_letters_ += letter;
      }
    }
    one.driver->send(call_for(operation));
  }

  std::optional<std::string> expected_of(const Request& request,
                                         const Driver::Answer& answer) const {
    // The built-in client passes on what the server has said, and damage explains any garbage.
    const bool may_be_any = programs_.setup.clients.empty() || programs_.has_damaged_file;
    return expected_instead(*programs_.setup.model, request.operation, answer.text,
                            may_be_any ? nullptr : &sent_letters_);
  }

  void end_request(uint32_t client, const Driver::Answer& answer) {
    Driven& one = all_[client];
    const Request request = one.requests.front();
    OperationResult result;
    std::string outcome = excerpt(answer.text);
    if (answer.status != Call::Status::kOk) {
      if (answer.status == Call::Status::kFailed) result.status = Operation::Status::kFailed;
      outcome = answer.status == Call::Status::kFailed ? "failed" : "unknown";
      add_to_list(outcome, ": ", answer.text);
    } else if (const auto expected = expected_of(request, answer)) {
      programs_.oracles.violate(
          "client", "a client prints something that is no answer",
          fmt::format("client {} answers {} with {}; expected {}, or else 'failed' or 'unknown'",
                      client, excerpt(encode_call(call_for(request.operation))), outcome,
                      *expected));
    } else {
      result = {.status = Operation::Status::kOk,
                .reply = reply_for(*programs_.setup.model, request.operation, answer.text)};
    }
    const std::string text = text_of(request.operation) + " -> " + outcome;
    programs_.say(programs_.node_count() + client, text);
    const VirtualTime sent_at = *std::exchange(one.sent_at, {});
    if (client == prober()) {
      last_attempt_ = text;
      return end_final_request(sent_at, std::move(result));
    }
    one.requests.pop_front();
    clients_.end(one.lanes[request.lane], sent_at, std::move(result));
  }

  void end_final_request(VirtualTime sent_at, OperationResult result) {
    Driven& last = all_.back();
    const bool is_answered = result.status == Operation::Status::kOk;
    const bool has_more = has_more_to_read(last.requests.front().operation, result.reply);
    result.invoke_ns = sent_at.time_since_epoch().count();
    result.return_ns = programs_.now().time_since_epoch().count();
    workload_.record({prober() * kLanesPerClient + 1, ++final_count_},
                     last.requests.front().operation, std::move(result));
    // To the checker, operations that touch in time are concurrent.
    last.rests_until =
        programs_.now() + (is_answered ? us(1) : programs_.setup.election_timeout / 4);
    if (is_answered && !has_more) last.requests.pop_front();
    is_done_ = last.requests.empty();
    // Only one answer counts, so that final reads alone leave a run vacuous.
    if (is_done_) clients_.count_answers(1);
  }

  void report_no_recovery() {
    programs_.oracles.violate(
        "liveness", "the healed nodes do not execute commands",
        fmt::format("client {} is not served within {} ms (recovers_within_ms), although no fault "
                    "is left. Its last attempt: {}{}",
                    prober(), programs_.setup.recovers_within / ms(1), printable(last_attempt_),
                    clients_.counts().ok > 0 ? "" : ". Do the servers listen on {ip} or 0.0.0.0?"));
  }

  Programs& programs_;
  ClientSchedule& clients_;
  Workload& workload_;
  std::vector<Driven> all_;  // the last one makes the final requests
  std::set<std::string> changed_keys_;
  std::string sent_letters_;
  VirtualTime recovered_by_ = VirtualTime::max();
  uint64_t final_count_ = 0;
  bool is_done_ = false;
  std::string last_attempt_ = "still open";
};

}  // namespace

std::unique_ptr<ProgramClients> make_driven_clients(Programs& programs, ClientSchedule& clients,
                                                    Workload& workload) {
  return std::make_unique<DrivenClients>(programs, clients, workload);
}

}  // namespace tally::sim
