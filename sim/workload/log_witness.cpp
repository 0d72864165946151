#include "sim/workload/log_witness.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "core/check.h"
#include "core/draw.h"
#include "core/packed.h"
#include "core/session/replicated_state.h"
#include "core/text.h"
#include "sim/plan/streams.h"
#include "sim/world/client_schedule.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/story.h"

namespace tally::sim {
namespace {

// Mixed into the random seed when we choose a client's command. It must differ from the constants
// in sim/raft/sim_clients.cpp, so that the choices are independent.
constexpr uint64_t kCommandAspect = 4;

// The answer that a client should have got for one command. It is found by replaying the log after
// the run.
struct Executed {
  OperationId id;
  OperationResult answer;
};

// How many bytes with_id() adds to a command, at most.
constexpr size_t kIdBytesMax = 16;

// Returns `command` with `id` in front. This makes every command unique, so that we can detect if
// one is executed twice.
std::string with_id(const OperationId& id, std::string_view command) {
  std::string tagged;
  put_number(id.lane, tagged);
  put_number(id.sequence, tagged);
  tagged += command;
  return tagged;
}

// Removes the id from the beginning of `command`, and returns it.
OperationId take_id(std::string_view& command) {
  PackedReader reader(command);
  OperationId id;
  id.lane = reader.number();
  id.sequence = reader.number();
  command = reader.rest();
  return id;
}

// In a simulated run, each command begins with the id of its operation. This class removes the id,
// and passes the rest of the command on to another state machine.
class MachineWithIds final : public StateMachine {
 public:
  // If `executed` is not null, apply() appends each command's id and result to `executed`. If
  // `model` is not null, commands and queries go to `model` instead of `machine`.
  explicit MachineWithIds(std::unique_ptr<StateMachine> machine,
                          std::vector<Executed>* executed = nullptr,
                          std::unique_ptr<Model> model = nullptr)
      : machine_(std::move(machine)), executed_(executed), model_(std::move(model)) {}

  std::string name() const override { return machine_->name(); }
  std::string command_error(std::string_view command) const override {
    take_id(command);
    return machine_->command_error(command);
  }
  uint64_t record_count() const override { return machine_->record_count(); }
  uint64_t added_record_count(std::string_view command, uint64_t enough) const override {
    take_id(command);
    return machine_->added_record_count(command, enough);
  }
  bool apply(LogTime time, std::string_view command, std::string& reply) override {
    const OperationId id = take_id(command);
    const bool accepted = model_ != nullptr ? model_->apply(time, command, reply)
                                            : machine_->apply(time, command, reply);
    if (executed_ != nullptr) {
      const auto status = accepted ? Operation::Status::kOk : Operation::Status::kRejected;
      executed_->push_back({id, {.status = status, .reply = reply}});
    }
    return accepted;
  }
  bool read(std::string_view query, std::string& reply) const override {
    return model_ != nullptr ? model_->read(query, reply) : machine_->read(query, reply);
  }
  uint64_t hash() const override { return machine_->hash(); }
  std::unique_ptr<SnapshotSource> begin_snapshot() override { return machine_->begin_snapshot(); }
  std::unique_ptr<StateMachine> make_new() const override {
    return std::make_unique<MachineWithIds>(machine_->make_new());
  }
  std::string load(std::string_view item) override { return machine_->load(item); }

 private:
  const std::unique_ptr<StateMachine> machine_;
  std::vector<Executed>* const executed_;
  const std::unique_ptr<Model> model_;
};

// Returns a readable description of `bytes`. Uses the user's function `text` if there is one.
// Otherwise, escapes the bytes, and cuts them off if they are very long.
std::string readable_text(const SimpleWorkload::Text& text, std::string_view bytes) {
  if (text) return text(bytes);
  constexpr size_t kShownBytesMax = 1000;
  if (bytes.size() <= kShownBytesMax) return printable(bytes);
  return fmt::format("{}... ({} bytes)", printable(bytes.substr(0, kShownBytesMax)), bytes.size());
}

}  // namespace

std::unique_ptr<StateMachine> LogWitness::make_machine() const {
  return std::make_unique<MachineWithIds>(machine_.make_new());
}

void LogWitness::draw_command(const OperationId& id, ClientOperation& operation) const {
  const std::string command = requests_.command(
      draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane, id.sequence, kCommandAspect));
  CHECK(!command.empty() && command.size() <= kCommandBytesMax - kIdBytesMax,
        "the workload draws a command of {} bytes, but the simulator can send only 1 to {} bytes",
        command.size(), kCommandBytesMax - kIdBytesMax);
  const std::string error = machine_.command_error(command);
  CHECK(error.empty(),
        "the workload draws a command that the state machine does not accept: {}: {}",
        readable_text(requests_.command_text, command), error);
  operation.set_request(command);
}

void LogWitness::draw_query(uint64_t random, ClientOperation& operation) const {
  operation.set_request(requests_.query(random));
  operation.set_get(true);
}

void LogWitness::choose_probe(ClientOperation& operation) const {
  operation.set_request(requests_.command(seed_));
}

std::string LogWitness::request(const OperationId& id, const ClientOperation& operation) const {
  return operation.get() ? operation.request() : with_id(id, operation.request());
}

std::string LogWitness::forged_command(const ClientOperation& operation) const {
  return with_id({}, operation.request());  // no operation has this id
}

Operation::Status LogWitness::record(const OperationId& id, const ClientOperation& operation,
                                     OperationResult result) {
  const Operation::Status status = result.status;
  if (!operation.get()) {
    commands_[id] = {id, operation, std::move(result)};
  } else if (status == Operation::Status::kOk || status == Operation::Status::kRejected) {
    queries_.push_back({id, operation, std::move(result)});
  }
  return status;
}

std::string LogWitness::request_text(const ClientOperation& operation) const {
  return readable_text(operation.get() ? requests_.query_text : requests_.command_text,
                       operation.request());
}

std::string LogWitness::answer_text(const OperationResult& result) const {
  switch (result.status) {
    case Operation::Status::kOk:
      return fmt::format("answered '{}' at entry {}", reply_text(result.reply),
                         result.index.value());
    case Operation::Status::kRejected:
      if (result.reply.empty()) return fmt::format("refused at entry {}", result.index.value());
      return fmt::format("refused with '{}' at entry {}", reply_text(result.reply),
                         result.index.value());
    case Operation::Status::kUnknown: return "unanswered";
    case Operation::Status::kFailed: return "failed";
  }
  return "?";
}

std::string LogWitness::text_of(const RecordedOperation& seen) const {
  const OperationResult& result = seen.result;
  return fmt::format("client {}'s '{}' ({}, {} to {} ms)", client_of_lane(seen.id.lane),
                     request_text(seen.operation), answer_text(result), ms_text(result.invoke_ns),
                     result.return_ns ? ms_text(*result.return_ns) : "?");
}

// Describes an operation that is involved in a violation. `tallysim explain` searches the trace for
// this description, so the text must match what the trace prints.
InvolvedRequest LogWitness::to_involved_request(const RecordedOperation& seen) const {
  const std::string text = request_text(seen.operation);
  return {client_of_lane(seen.id.lane), seen.result.invoke_ns, seen.result.return_ns,
          seen.operation.get() ? query_text(seen.operation.request()) : text + " ("};
}

// Compares the answer that the client received (`seen`) with the correct one (`expected`).
void LogWitness::check_answer(const RecordedOperation& seen, const OperationResult& expected,
                              Oracles& oracles) const {
  const OperationResult& result = seen.result;
  if (result.status == Operation::Status::kUnknown) return;
  if (result.status == Operation::Status::kFailed) {
    return oracles.violate(
        Oracle::kWitness, "a failed command was executed",
        fmt::format("{} was reported as not applied, but it is in the log, and the model {}",
                    text_of(seen), answer_text(expected)),
        {}, {to_involved_request(seen)});
  }
  if (result.status == expected.status && result.reply == expected.reply &&
      result.index == expected.index) {
    return;
  }
  oracles.violate(Oracle::kWitness, "an answer differs from that of the model",
                  fmt::format("{}, but the model {}", text_of(seen), answer_text(expected)), {},
                  {to_involved_request(seen)});
}

// Checks that the order of the log agrees with real time: if operation A ended before operation B
// began, A must come before B in the log.
void LogWitness::check_real_time(Oracles& oracles) const {
  const RecordedOperation* latest = nullptr;  // of all operations so far, the one that began last
  for (const RecordedOperation* seen : order_) {
    const std::optional<int64_t>& end_ns = seen->result.return_ns;
    const bool known = seen->result.status != Operation::Status::kUnknown;
    if (latest != nullptr && known && end_ns && *end_ns < latest->result.invoke_ns) {
      return oracles.violate(
          Oracle::kWitness, "the log contradicts real time",
          fmt::format("{} ended before {} began, but the log has them in the opposite order",
                      text_of(*seen), text_of(*latest)),
          {}, {to_involved_request(*seen), to_involved_request(*latest)});
    }
    if (latest == nullptr || seen->result.invoke_ns > latest->result.invoke_ns) latest = seen;
  }
}

// Called for each command that is executed when we replay the log. Reports a bug if no client sent
// it, if it was already executed, or if the client got a wrong answer.
void LogWitness::check_command(const OperationId& id, const OperationResult& expected,
                               Oracles& oracles) {
  // A client must really have sent the command.
  const auto found = commands_.find(id);
  if (found == commands_.end()) {
    return oracles.violate(
        Oracle::kWitness, "a command was executed that no client has sent",
        fmt::format("entry {} contains a command that no client has sent", expected.index.value()),
        {}, {}, expected.index);
  }
  RecordedOperation& seen = found->second;
  if (seen.executed) {
    return oracles.violate(Oracle::kWitness, "a command was executed twice",
                           fmt::format("{} was executed a second time at entry {}", text_of(seen),
                                       expected.index.value()),
                           {}, {to_involved_request(seen)});
  }
  seen.executed = true;
  // Check that the answer that the client received matches `expected`, the correct answer.
  check_answer(seen, expected, oracles);
  order_.push_back(&seen);
}

void LogWitness::judge(const StateMachine* /*final_state*/, Oracles& oracles,
                       RunResult& /*result*/) {
  if (oracles.violation()) return;
  // Sort the queries by the log index at which they read the state. Break ties by start time, so
  // that the order agrees with real time.
  std::sort(queries_.begin(), queries_.end(),
            [](const RecordedOperation& a, const RecordedOperation& b) {
              return std::tuple(a.result.index, a.result.invoke_ns, a.id) <
                     std::tuple(b.result.index, b.result.invoke_ns, b.id);
            });
  std::vector<Executed> executed;
  ReplicatedState model(std::make_unique<MachineWithIds>(
      machine_.make_new(), &executed, requests_.make_model ? requests_.make_model() : nullptr));
  auto query = queries_.begin();
  for (LogIndex index(0); index.value() <= log_.size(); ++index) {
    if (index != LogIndex(0)) model.apply(log_[index.value() - 1]);
    for (Executed& one : std::exchange(executed, {})) {
      one.answer.index = index;
      check_command(one.id, one.answer, oracles);
    }
    for (; query != queries_.end() && query->result.index == index; ++query) {
      check_answer(*query, answer_query(model.machine(), query->operation.request(), index),
                   oracles);
      order_.push_back(&*query);
    }
  }
  if (query != queries_.end()) {
    oracles.violate(
        Oracle::kWitness, "an answer refers to an entry beyond the end of the log",
        fmt::format("{}, but the committed log ends at entry {}", text_of(*query), log_.size()), {},
        {to_involved_request(*query)});
  }
  for (const auto& [id, seen] : commands_) {
    const bool answered = seen.result.status == Operation::Status::kOk ||
                          seen.result.status == Operation::Status::kRejected;
    if (answered && !seen.executed) {
      oracles.violate(Oracle::kWitness, "an answered command is not in the log",
                      fmt::format("{} is not executed by any committed log entry", text_of(seen)),
                      {}, {to_involved_request(seen)});
    }
  }
  check_real_time(oracles);
}

std::string LogWitness::command_text(std::string_view command) const {
  take_id(command);
  return readable_text(requests_.command_text, command);
}

std::string LogWitness::query_text(std::string_view query) const {
  return "get " + readable_text(requests_.query_text, query);
}

std::string LogWitness::reply_text(std::string_view reply) const {
  return readable_text(requests_.reply_text, reply);
}

void LogWitness::add_requests_to(Story& story) const {
  std::vector<const RecordedOperation*> all;
  for (const auto& [id, seen] : commands_) all.push_back(&seen);
  for (const RecordedOperation& seen : queries_) all.push_back(&seen);
  std::stable_sort(all.begin(), all.end(),
                   [](const RecordedOperation* a, const RecordedOperation* b) {
                     return a->result.invoke_ns < b->result.invoke_ns;
                   });
  for (const RecordedOperation* seen : all) {
    story.add_request({.lane = seen->id.lane,
                       .is_read = seen->operation.get(),
                       .status = seen->result.status,
                       .begin_ns = seen->result.invoke_ns,
                       .end_ns = seen->result.return_ns,
                       .text = request_text(seen->operation),
                       .answer = reply_text(seen->result.reply)});
  }
}

}  // namespace tally::sim
