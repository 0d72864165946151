// `consistency: "eventual"`, which has the lines of another model, and a judge of its own.
#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "sim/programs/models/eventual_judge.h"
#include "sim/programs/models/model.h"

namespace tally::sim {
namespace {

std::optional<Replicated> replicated_of(const ModelRow& row) {
  using enum Replicated::Shape;
  const std::map<std::string, Replicated::Shape> shapes = {
      {"counter", kCounter}, {"register", kValue}, {"kv", kValue}, {"set", kSet}, {"log", kLog}};
  if (!shapes.contains(row.name)) return std::nullopt;
  return Replicated{shapes.at(row.name), row.reader,
                    row.sequential != nullptr ? row.sequential->initial_state() : ""};
}

ClusterModel::Traits eventual_traits(const ClusterModel& strong) {
  ClusterModel::Traits traits{.oracles = strong.traits().oracles, .reads_at_own_node = true};
  std::erase(traits.oracles, Oracle::kLinearizability);
  traits.oracles.push_back(Oracle::kEventualConsistency);
  return traits;
}

// Reads each key at all nodes until these agree, sends a command, and does so again.
class UntilAgreement final : public FinalRequests {
 public:
  UntilAgreement(const ClusterModel& model, const Replicated& data, const Healed& healed)
      : model_(model), data_(data), healed_(healed) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    if (!last) return begin_pass();
    const bool is_answered = healed_.history[*last].is_answered();
    if (keys_.empty()) {
      if (!is_answered) return command(healed_.election_timeout / 4);
      return model_.final_reads(healed_.history).empty() ? std::nullopt
                                                         : std::optional(begin_pass());
    }
    if (!is_answered) return read(longer_pause());
    reads_.push_back(*last);
    if (reads_.size() < healed_.reader_count) return read(kLeastPause);
    findings_.report_all(judge_old_reads(data_, healed_.history));
    const Checked agreement = judge_agreement(data_, healed_.history, std::exchange(reads_, {}));
    judged_at_ = findings_.now();
    complaint_.reset();
    for (const Finding& finding : agreement.findings) {
      if (!complaint_ && !findings_.is_admitted(finding)) complaint_ = finding;
    }
    if (complaint_) return read(longer_pause());
    report_checked(agreement, findings_);
    pause_ = Duration(0);
    keys_.pop_front();
    if (keys_.empty() && command_count_ > 0) return std::nullopt;
    // There may be many keys, and each takes time even if all is well.
    Next next = keys_.empty() ? command(kLeastPause) : read(kLeastPause);
    next.restarts_time = true;
    return next;
  }

  // If a node has long stopped answering, then that is what is wrong.
  std::optional<Finding> complaint() const override {
    const bool is_fresh = findings_.now() - judged_at_ < healed_.recovers_within / 2;
    return is_fresh ? complaint_ : std::nullopt;
  }

 private:
  Next begin_pass() {
    keys_ = model_.final_reads(healed_.history);
    return keys_.empty() ? command(kLeastPause) : read(kLeastPause);
  }

  Next read(Duration pause) const { return {keys_.front(), pause, reads_.size()}; }

  // Some nodes may take no writes, so each attempt goes to the next.
  Next command(Duration pause) {
    Next next{{}, pause, command_count_++ % healed_.reader_count};
    healed_.workload.choose_probe(next.operation);
    return next;
  }

  Duration longer_pause() {
    pause_ = std::clamp(2 * pause_, healed_.election_timeout / 8, 2 * healed_.election_timeout);
    return std::min(pause_, healed_.recovers_within / 8);
  }

  const ClusterModel& model_;
  const Replicated& data_;
  const Healed& healed_;
  Findings& findings_ = healed_.findings;
  // A read of each key on which the nodes must still agree; none during the command.
  std::deque<ClientOperation> keys_;
  std::vector<size_t> reads_;         // of the first key, one for each node that has answered
  std::optional<Finding> complaint_;  // about the last reads at all nodes
  VirtualTime judged_at_{};
  Duration pause_{0};
  size_t command_count_ = 0;
};

class EventualModel final : public ClusterModel {
 public:
  explicit EventualModel(std::unique_ptr<ClusterModel> strong)
      : ClusterModel(strong->options(), eventual_traits(*strong)), strong_(std::move(strong)) {}

  FieldError error() const override {
    if (strong_->traits().oracles.empty())
      return {"consistency", "eventual consistency needs a `model`"};
    if (!data_)
      return {"consistency",
              "eventual consistency is not for queues and mutexes, watches or transactions"};
    if (options().clients == ModelOptions::Clients::kFree) return free_clients_error();
    return operations_error({row().reader}, {first_word_of(row().plain_command)});
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* letters) const override {
    return strong_->expected_instead(call, answer, letters);
  }
  JepsenForm jepsen_form(const ClientCall& call) const override {
    return strong_->jepsen_form(call);
  }
  std::vector<RedisCommand> redis_commands(const ClientCall& call) const override {
    return strong_->redis_commands(call);
  }
  std::string redis_answer(const ClientCall& call, const RespReply& reply) const override {
    return strong_->redis_answer(call, reply);
  }

  FinalParts final_requests(const Healed& healed) const override {
    return {[&] { return std::make_unique<UntilAgreement>(*this, *data_, healed); }};
  }

  Checked check(const CallHistory& history, const Circumstances& /*circumstances*/) const override {
    return {judge_old_reads(*data_, history)};
  }

 private:
  const std::unique_ptr<ClusterModel> strong_;
  const std::optional<Replicated> data_ = replicated_of(row());
};

}  // namespace

std::unique_ptr<ClusterModel> make_eventual(const ModelOptions& options) {
  return std::make_unique<EventualModel>(options.row->make(options));
}

}  // namespace tally::sim
