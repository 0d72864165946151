#include "sim/workload/log_witness.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "core/check.h"
#include "core/draw.h"
#include "core/machine_call.h"
#include "core/session/replicated_state.h"
#include "sim/plan/streams.h"
#include "sim/world/client_schedule.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"
#include "sim/world/story.h"

namespace tally::sim {
namespace {

// Mixed into the random seed when we choose a client's command. It must differ from the constants
// in sim/raft/sim_clients.cpp, so that the choices are independent.
constexpr uint64_t kCommandAspect = 4;

// Returns what tells the command of one operation from all others. A client may misuse a sequence
// number for a second command.
std::string identity_of(const LogCommand& request) {
  std::string identity;
  append_log_command({.kind = request.kind,
                      .session = request.session,
                      .sequence = request.sequence,
                      .key = request.key,
                      .command = request.command},
                     identity);
  return identity;
}

bool is_answered(const OperationResult& result) {
  return result.status == Operation::Status::kOk || result.status == Operation::Status::kRejected;
}

OperationResult result_of(bool is_accepted, std::string reply, LogIndex index) {
  return {.status = is_accepted ? Operation::Status::kOk : Operation::Status::kRejected,
          .index = index,
          .reply = std::move(reply)};
}

// Executes the log once more, and computes the answers that the clients should have got.
class Replay {
 public:
  Replay(const Replicas& replicas, const SimpleWorkload& requests)
      : replicas_(replicas),
        state_(replicas.new_state(Version::kCurrent)),
        model_(requests.make_model ? requests.make_model() : nullptr) {
    if (replicas.has_previous_at(LogIndex(1))) previous_ = replicas.new_state(Version::kPrevious);
  }

  // Returns the expected result of each execution in the entry.
  std::vector<OperationResult> apply(const Entry& entry, Oracles& oracles) {
    const LogTime before = state_.log_time();
    replicas_.compare({"a replay", Version::kCurrent, {entry, state_.apply(entry), state_}},
                      oracles);
    if (!replicas_.has_previous_at(entry.index)) previous_.reset();
    if (previous_ && !oracles.violation()) {
      replicas_.compare(
          {"a replay", Version::kPrevious, {entry, previous_->apply(entry), *previous_}}, oracles);
    }
    const Replicas::Record& record = replicas_.records()[entry.index.value() - 1];
    has_unseen_expiry_ = record.executions.empty() && (has_unseen_expiry_ || record.hash != hash_);
    hash_ = record.hash;
    std::vector<OperationResult> results;
    machine_call = {.entry = entry.index};
    if (model_) model_->pass_time(before, state_.log_time());
    for (const Execution& each : record.executions) {
      machine_call.command = each.request.command;
      std::string reply = model_ ? "" : each.reply;
      const bool is_accepted =
          model_ ? model_->apply(state_.log_time(), each.request.command, reply) : each.is_accepted;
      results.push_back(result_of(is_accepted, std::move(reply), entry.index));
    }
    machine_call = {};
    return results;
  }

  // Returns the expected answer. A node that runs the previous version may have given its own.
  OperationResult answer(std::string_view query, const OperationResult& seen) const {
    const LogIndex index = state_.applied_index();
    if (previous_) {
      OperationResult old = answer_query(previous_->machine(), query, index);
      if (old.status == seen.status && old.reply == seen.reply) {
        const OperationResult own = answer_query(state_.machine(), query, index);
        if (own.status != old.status || own.reply != old.reply) return old;
      }
    }
    if (!model_ || (model_->ignores_time() && has_unseen_expiry_))
      return answer_query(state_.machine(), query, index);
    std::string reply;
    machine_call = {.query = query};
    const bool is_accepted = model_->read(query, reply) && reply.size() <= kReplyBytesMax;
    machine_call = {};
    return result_of(is_accepted, is_accepted ? std::move(reply) : "", index);
  }

 private:
  const Replicas& replicas_;
  ReplicatedState state_;
  std::optional<ReplicatedState> previous_;
  const std::unique_ptr<Model> model_;
  uint64_t hash_ = state_.machine().hash();
  // Time alone has changed the state since the last command.
  bool has_unseen_expiry_ = false;
};

}  // namespace

LogWitness::LogWitness(uint64_t seed, const Params& params, const StateMachine& machine,
                       const SimpleWorkload& requests)
    : seed_(seed),
      machine_(machine),
      requests_(requests),
      previous_(requests.make_previous ? requests.make_previous() : nullptr),
      changing_node_count_(previous_ ? static_cast<uint64_t>(params.raft().old_nodes()) : 0),
      replicas_({.seed = seed,
                 .machine = machine,
                 .previous = changing_node_count_ > 0 ? previous_.get() : nullptr,
                 .requests = requests,
                 .log = log_}) {}

std::unique_ptr<StateMachine> LogWitness::machine_for(NodeId node, uint64_t start_count) {
  const bool changes = node.value() <= changing_node_count_;
  const bool is_previous = changes && start_count % 2 == 1;
  if (changes && start_count > 1) ++counts_[is_previous ? kMachineRollbacks : kMachineUpdates];
  nodes_[node] = {is_previous ? Version::kPrevious : Version::kCurrent, LogIndex(0)};
  return is_previous ? previous_->make_new() : make_machine();
}

// Returns a valid command. If the run has both versions, both accept it.
std::string LogWitness::command_for(uint64_t random, std::span<const Reply> replies) const {
  constexpr int kAttemptCountMax = 1000;
  for (int attempt = 1;; ++attempt, random = draw(random, 0)) {
    std::string command;
    if (requests_.follow_up && !replies.empty())
      command = requests_.follow_up(draw(random, 1), replies);
    if (command.empty()) command = requests_.command(random);
    CHECK(!command.empty() && command.size() <= kCommandBytesMax,
          "the workload draws a command of {} bytes, but a command has 1 to {} bytes",
          command.size(), kCommandBytesMax);
    machine_call = {.command = command};
    const std::string error = machine_.command_error(command);
    const bool is_old = previous_ && previous_->command_error(command).empty();
    machine_call = {};
    CHECK(error.empty(), "{}: {}: {}",
          is_old ? "the state machine refuses a command that its previous version may have logged"
                 : "the workload draws a command that the state machine does not accept",
          command_text(command), error);
    if (is_old || changing_node_count_ == 0) return command;
    CHECK(attempt < kAttemptCountMax,
          "the previous version accepts none of the workload's commands, such as: {}",
          command_text(command));
  }
}

void LogWitness::draw_command(const OperationId& id, ClientOperation& operation) const {
  std::span<const Reply> earlier;
  if (const auto lane = lanes_.find(id.lane); lane != lanes_.end()) {
    const std::vector<uint64_t>& sequences = lane->second.sequences;
    const auto count = std::ranges::lower_bound(sequences, id.sequence) - sequences.begin();
    earlier = std::span(lane->second.replies).first(static_cast<size_t>(count));
  }
  operation.set_request(command_for(
      draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane, id.sequence, kCommandAspect),
      earlier));
}

void LogWitness::draw_query(uint64_t random, ClientOperation& operation) const {
  operation.set_request(requests_.query(random));
  operation.set_get(true);
}

void LogWitness::choose_probe(ClientOperation& operation) const {
  operation.set_request(command_for(seed_, {}));
}

void LogWitness::on_send(const OperationId& id, const ClientRequest& request) {
  senders_.try_emplace(identity_of(log_command_of(request, {})), id);
}

void LogWitness::on_commit(const Entry& entry) {
  if (entry.index.value() == log_.size() + 1) log_.push_back(entry);
}

void LogWitness::on_applied(NodeId node, const AppliedEntry& applied, Oracles& oracles) {
  on_commit(applied.entry);
  replicas_.catch_up(oracles);
  if (oracles.violation()) return;
  CHECK(applied.entry.index.value() <= log_.size());
  NodeMachine& known = nodes_[node];
  const LogIndex loaded = applied.state.loaded_index();
  if (std::exchange(known.loaded_index, loaded) != loaded) ++counts_[kMachineLoads];
  replicas_.compare({fmt::format("n{}", node.value()), known.version, applied}, oracles);
}

Operation::Status LogWitness::record(const OperationId& id, const ClientOperation& operation,
                                     OperationResult result) {
  const Operation::Status status = result.status;
  if (is_answered(result)) {
    Lane& lane = lanes_[id.lane];
    lane.sequences.push_back(id.sequence);
    lane.replies.push_back({operation.request(), result.reply, status == Operation::Status::kOk});
  }
  if (!operation.get()) {
    commands_[id] = {id, operation, std::move(result)};
  } else if (is_answered(result)) {
    queries_.push_back({id, operation, std::move(result)});
  }
  return status;
}

std::optional<std::string> LogWitness::reply_to(const OperationId& id) const {
  const auto lane = lanes_.find(id.lane);
  if (lane == lanes_.end()) return {};
  const std::vector<uint64_t>& sequences = lane->second.sequences;
  const auto found = std::ranges::lower_bound(sequences, id.sequence);
  if (found == sequences.end() || *found != id.sequence) return {};
  return lane->second.replies[static_cast<size_t>(found - sequences.begin())].text;
}

void LogWitness::add_counts(std::map<std::string, uint64_t>& counts) const {
  std::map<std::string, uint64_t> own = counts_;
  for (const Replicas::Record& record : replicas_.records()) {
    own[kMachineCommands] += record.executions.size();
    own[kMachineExpiries] += record.has_expiry ? 1 : 0;
  }
  own[kMachineQueries] = queries_.size();
  own[kMachineLoads] += replicas_.load_count();
  std::erase_if(own, [](const auto& each) { return each.second == 0; });
  counts.merge(own);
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
void LogWitness::check_command(const LogCommand& request, const OperationResult& expected,
                               Oracles& oracles) {
  // A client must really have sent the command.
  const auto sender = senders_.find(identity_of(request));
  const auto found = sender == senders_.end() ? commands_.end() : commands_.find(sender->second);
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
  if (!oracles.violation()) {
    replicas_.catch_up(oracles);
    if (!oracles.violation()) check_log(oracles);
    return;
  }
  if (oracles.violation()->oracle == Oracle::kStateMachineSafety) return;
  // A node that cannot load a snapshot fails in many ways, none of which points to the cause.
  Oracles cause;
  cause.begin_event(oracles.violation()->event, oracles.event_time());
  replicas_.try_every_snapshot(cause);
  if (cause.violation()) oracles.replace_violation(*cause.violation());
}

void LogWitness::check_log(Oracles& oracles) {
  // Sort the queries by the log index at which they read the state. Break ties by start time, so
  // that the order agrees with real time.
  std::sort(queries_.begin(), queries_.end(),
            [](const RecordedOperation& a, const RecordedOperation& b) {
              return std::tuple(a.result.index, a.result.invoke_ns, a.id) <
                     std::tuple(b.result.index, b.result.invoke_ns, b.id);
            });
  Replay replay(replicas_, requests_);
  auto query = queries_.begin();
  for (LogIndex index(0); index.value() <= log_.size(); ++index) {
    if (index != LogIndex(0)) {
      const std::vector<OperationResult> results = replay.apply(log_[index.value() - 1], oracles);
      const std::vector<Execution>& executions = replicas_.records()[index.value() - 1].executions;
      for (size_t i = 0; i < results.size(); ++i)
        check_command(executions[i].request, results[i], oracles);
    }
    for (; query != queries_.end() && query->result.index == index; ++query) {
      check_answer(*query, replay.answer(query->operation.request(), query->result), oracles);
      order_.push_back(&*query);
    }
    if (oracles.violation()) return;
  }
  if (query != queries_.end()) {
    oracles.violate(
        Oracle::kWitness, "an answer refers to an entry beyond the end of the log",
        fmt::format("{}, but the committed log ends at entry {}", text_of(*query), log_.size()), {},
        {to_involved_request(*query)});
  }
  for (const auto& [id, seen] : commands_) {
    if (is_answered(seen.result) && !seen.executed) {
      oracles.violate(Oracle::kWitness, "an answered command is not in the log",
                      fmt::format("{} is not executed by any committed log entry", text_of(seen)),
                      {}, {to_involved_request(seen)});
    }
  }
  check_real_time(oracles);
}

std::string LogWitness::command_text(std::string_view command) const {
  return readable_text(requests_.command_text, command);
}

std::string LogWitness::query_text(std::string_view query) const {
  return "query " + readable_text(requests_.query_text, query);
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
