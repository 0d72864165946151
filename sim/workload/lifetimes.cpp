#include "sim/workload/lifetimes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "core/counter/counters.h"
#include "core/draw.h"
#include "core/packed.h"
#include "core/session/replicated_state.h"
#include "core/text.h"
#include "sim/plan/plan.h"
#include "sim/plan/streams.h"
#include "sim/workload/counters_model.h"
#include "sim/workload/executions.h"
#include "sim/world/client_schedule.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"

namespace tally::sim {
namespace {

// Differs from the aspects in sim/workload/counters.cpp and sim/raft/sim_clients.cpp.
constexpr uint64_t kAspect = 4242;
constexpr uint64_t kWindowCount = 4;

uint64_t pick(uint64_t random, uint64_t aspect, uint64_t count) {
  return scale(draw(random, aspect), count);
}

template <class Value, size_t kCount>
Value one_of(uint64_t random, uint64_t aspect, const std::array<Value, kCount>& values) {
  return values[pick(random, aspect, kCount)];
}

std::string draw_name(uint64_t random) {
  return fmt::format("{}{}", kWindowPrefix, pick(random, 1, kWindowCount));
}

// Draws one of the changes into which the commands of Redis are translated, or a plain increment.
std::string draw_window_command(uint64_t random, uint64_t election_ms) {
  using enum Change::Lifetime;
  const std::string name = draw_name(random);
  const int64_t amount =
      one_of(random, 2, std::array<int64_t, 9>{0, 0, 1, 1, 1, -1, -1, 5, INT64_MAX});
  const uint64_t longest_ms = one_of(
      random, 3, std::array<uint64_t, 4>{3, election_ms / 2, election_ms * 2, election_ms * 20});
  Change change{.name = name,
                .lifetime = one_of(random, 4, std::array{kKeep, kRemove, kSet, kSet, kSet}),
                .lifetime_ms = pick(random, 5, longest_ms + 1)};
  std::string command;
  switch (pick(random, 6, 4)) {
    case 0: append_operation(Increment{.name = name, .delta = amount}, command); return command;
    case 1:
      change.kind = Change::Kind::kAdd;
      change.amount = amount;
      if (pick(random, 7, 2) == 0) change.upper = 3;
      if (pick(random, 8, 4) == 0) change.lower = 0;
      change.saturates = pick(random, 9, 3) == 0;
      change.conditions = pick(random, 10, 2) * Change::kIfNoLifetime;
      break;
    case 2:
      change.kind = Change::Kind::kSet;
      change.amount = amount;
      change.conditions = pick(random, 10, 3);  // none, kIfAbsent or kIfPresent
      break;
    default:
      change.conditions = one_of(
          random, 10,
          std::array<uint64_t, 6>{0, Change::kIfNoLifetime, Change::kIfLifetime, Change::kIfLonger,
                                  Change::kIfShorter, Change::kIfLifetime | Change::kIfShorter});
  }
  append_change(change, command);
  return command;
}

// A command that the model has executed.
struct Executed {
  std::string command;
  bool is_accepted = false;
  std::string reply;
};

// Lets `model` execute what a node executes in `entry`. `state` recognises repeated requests.
std::vector<Executed> execute_on(CountersModel& model, ReplicatedState& state, const Entry& entry) {
  const std::vector<Execution> executions = executions_of(entry, state.apply(entry));
  model.set_time(state.log_time());
  std::vector<Executed> executed;
  for (const Execution& each : executions) {
    if (!is_for_window(each.request.command)) continue;
    Executed& one = executed.emplace_back();
    one.command = each.request.command;
    one.is_accepted = model.apply(one.command, one.reply);
  }
  return executed;
}

std::string lifetime_text(std::optional<uint64_t> left_ms) {
  return left_ms ? fmt::format("{} ms left", *left_ms) : "no lifetime";
}

// Returns the reply to a lifetimes_query() in words.
std::string listing_text(std::string_view reply) {
  std::vector<std::string> counters;
  for (ListedCounter counter; take_counter(reply, counter);) {
    counters.push_back(fmt::format("{} = {} ({})", printable(counter.name), counter.value,
                                   lifetime_text(take_left_ms(reply))));
  }
  return fmt::format("[{}]", fmt::join(counters, ", "));
}

}  // namespace

LifetimeWorkload::LifetimeWorkload(uint64_t seed, const Params& params)
    : plain_(seed, params, find_extra_execution),
      seed_(seed),
      percent_(params.workload().lifetime_percent()),
      election_ms_(static_cast<uint64_t>(params.raft().election_timeout_ms())) {}

void LifetimeWorkload::draw_command(const OperationId& id, ClientOperation& operation) const {
  const uint64_t random =
      draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane, id.sequence, kAspect);
  if (!percent_chance(random, percent_)) return plain_.draw_command(id, operation);
  operation.set_request(draw_window_command(random, election_ms_));
}

void LifetimeWorkload::draw_query(uint64_t random, ClientOperation& operation) const {
  if (!percent_chance(draw(random, kAspect), percent_)) return plain_.draw_query(random, operation);
  operation.set_request(pick(random, 2, 2) == 0 ? value_query(draw_name(random))
                                                : lifetimes_query(kWindowPrefix, {}));
  operation.set_get(true);
}

std::string LifetimeWorkload::request(const OperationId& id,
                                      const ClientOperation& operation) const {
  return operation.has_request() ? operation.request() : plain_.request(id, operation);
}

std::string LifetimeWorkload::forged_command(const ClientOperation& operation) const {
  return operation.has_request() ? operation.request() : plain_.forged_command(operation);
}

Operation::Status LifetimeWorkload::record(const OperationId& id, const ClientOperation& operation,
                                           OperationResult result) {
  if (!operation.has_request()) return plain_.record(id, operation, std::move(result));
  seen_.push_back({id, operation.get(), operation.request(), std::move(result)});
  return seen_.back().result.status;
}

void LifetimeWorkload::judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) {
  if (!oracles.violation() && !seen_.empty()) judge_lifetimes(oracles);
  plain_.judge(oracles.violation() ? nullptr : final_state, oracles, result);
}

void LifetimeWorkload::judge_lifetimes(Oracles& oracles) {
  using enum Operation::Status;
  // How often each command may still be executed.
  std::map<std::string, int64_t> allowed;
  std::map<std::string, LogIndex> last_executions;
  std::multimap<LogIndex, const Seen*> answered;
  for (const Seen& seen : seen_) {
    if (!seen.is_query && seen.result.status != kFailed) ++allowed[seen.request];
    if (seen.result.status == kOk || seen.result.status == kRejected) {
      answered.emplace(seen.result.index, &seen);
    }
  }
  CountersModel model;
  std::vector<Executed> executed;
  ReplicatedState state(make_machine());
  auto next = answered.begin();
  for (LogIndex index(0); index.value() <= plain_.log().size(); ++index) {
    if (index != LogIndex(0)) executed = execute_on(model, state, plain_.log()[index.value() - 1]);
    for (const Executed& one : executed) {
      const LogIndex earlier = std::exchange(last_executions[one.command], index);
      if (--allowed[one.command] >= 0) continue;
      const std::string text = command_text(one.command);
      std::vector<InvolvedRequest> requests;
      for (const Seen& seen : seen_) {
        if (seen.is_query || seen.request != one.command) continue;
        requests.push_back(
            {client_of_lane(seen.id.lane), seen.result.invoke_ns, seen.result.return_ns, text});
      }
      return oracles.violate(
          Oracle::kLifetimes, "a change was executed more often than it was sent",
          fmt::format(
              "entry {} executes '{}' once too often{}", index.value(), text,
              earlier == LogIndex(0) ? "" : fmt::format(", after entry {}", earlier.value())),
          {}, std::move(requests), index);
    }
    for (; next != answered.end() && next->first == index; ++next) {
      const Seen& seen = *next->second;
      if (seen.is_query) {
        const std::string reply = model.read(seen.request);
        if (reply != seen.result.reply) return report(seen, reply, oracles);
        continue;
      }
      const auto is_same = [&](const Executed& one) { return one.command == seen.request; };
      const auto match = std::find_if(executed.begin(), executed.end(), [&](const Executed& one) {
        return is_same(one) && one.reply == seen.result.reply &&
               one.is_accepted == (seen.result.status == kOk);
      });
      if (match == executed.end()) {
        const auto other = std::find_if(executed.begin(), executed.end(), is_same);
        return report(seen, other == executed.end() ? "" : other->reply, oracles);
      }
      executed.erase(match);
    }
  }
  if (next != answered.end()) report(*next->second, "", oracles);
}

// Reports that `seen` did not get the reply `expected`.
void LifetimeWorkload::report(const Seen& seen, const std::string& expected,
                              Oracles& oracles) const {
  const bool lists = seen.request == lifetimes_query(kWindowPrefix, {});
  const auto text_of = [&](const std::string& reply) {
    return lists ? listing_text(reply) : reply.empty() ? "nothing" : reply_text(reply);
  };
  const std::string text = seen.is_query ? query_text(seen.request) : command_text(seen.request);
  const OperationResult& result = seen.result;
  oracles.violate(Oracle::kLifetimes, "an answer differs from that of the model of lifetimes",
                  fmt::format("client {}'s '{}' got '{}' at entry {}, but the model answers '{}'",
                              client_of_lane(seen.id.lane), text, text_of(result.reply),
                              result.index.value(), text_of(expected)),
                  {}, {{client_of_lane(seen.id.lane), result.invoke_ns, result.return_ns, text}});
}

std::string LifetimeWorkload::command_text(std::string_view command) const {
  return plain_.command_text(command);
}

std::string LifetimeWorkload::query_text(std::string_view query) const {
  return plain_.query_text(query);
}

std::string LifetimeWorkload::reply_text(std::string_view reply) const {
  if (reply.find(kWindowPrefix) == 1) return listing_text(reply);
  if (reply.empty()) return "no counters";
  // An answer begins with a number from 8 on if it answers a Change, as such a command does.
  if (!begins_with_change(reply)) return plain_.reply_text(reply);
  const ChangeAnswer answer = take_change_answer(reply);
  return fmt::format("{}, {}, {}, {}", answer.counter.value, answer.existed ? "existed" : "absent",
                     answer.is_applied ? "applied" : "not applied", lifetime_text(answer.left_ms));
}

}  // namespace tally::sim
