#include "sim/programs/final_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

#include "core/draw.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/duties.h"
#include "sim/programs/eventual_judge.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

// To the judges, requests that touch in time are concurrent.
constexpr Duration kLeastPause = us(1);

// REQUIRES: the cluster file has a model.
std::set<std::string> changed_keys(const Programs& programs) {
  const ClientModel& model = *programs.setup.model;
  std::set<std::string> keys;
  for (const Call& call : programs.history) {
    if (call.function != model.reader || model.reader_changes_state) keys.insert(call.key);
  }
  return keys;
}

ClientOperation final_read_of(const ClusterSetup& setup, const std::string& key) {
  ClientOperation operation;
  operation.set_get(!setup.model->reader_changes_state);
  if (setup.is_linearizable() && setup.model->sequential == nullptr) {
    operation.set_counter(key);
  } else {
    operation.set_request(encode_call({.key = key, .function = setup.model->reader}));
  }
  return operation;
}

class OpenDuties final : public FinalRequests {
 public:
  OpenDuties(Programs& programs, const Workload& workload)
      : programs_(programs), workload_(workload), duties_(open_duties(programs)) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    const bool was_attempt = last && !std::exchange(is_between_attempts_, false);
    if (was_attempt) {
      const ClientCall& ended = programs_.history[*last];
      ++attempt_count_;
      if (ended.is_answered() || (ended.is_turned_away && duties_.back().may_turn_away))
        drop_duty();
    }
    for (; !duties_.empty(); drop_duty()) {
      const Duty& duty = duties_.back();
      Next next{{},
                attempt_count_ == 0 ? kLeastPause : programs_.setup.election_timeout / 4,
                duty.reader,
                /*restarts_time=*/!last};
      // Some kinds may work only at some nodes.
      if (!duty.reader && attempt_count_ > 0 && !programs_.setup.readers.empty()) {
        next.reader = attempt_count_ % programs_.setup.data_nodes.size();
      }
      // A request may need another one before it, as a compaction needs a new write.
      if (was_attempt && attempt_count_ > 0 && attempt_count_ <= kOtherCountMax && !duty.reader &&
          !programs_.setup.requests.empty()) {
        is_between_attempts_ = true;
        next.pause = kLeastPause;
        workload_.draw_command({lane(), ++draw_count_}, next.operation);
        return next;
      }
      if (draw_one_of(duty.kinds[attempt_count_ % duty.kinds.size()], next.operation)) return next;
    }
    return std::nullopt;
  }

  std::optional<Finding> complaint() const override {
    const Duty& duty = duties_.back();
    if (duty.reader) {
      return Finding{Oracle::kLiveness, "a healed node does not serve again",
                     fmt::format("n{} serves no request, although it has done so before. If it "
                                 "need not, give it a probe",
                                 programs_.setup.data_nodes[*duty.reader] + 1)};
    }
    return Finding{Oracle::kLiveness,
                   with_symptom("a kind of request does not work again", duty.kinds.front()),
                   fmt::format("no request {} is answered, although some were before. If it may be "
                               "refused for good, let the client print that as an answer",
                               excerpt(duty.kinds.front()))};
  }

 private:
  static constexpr size_t kOtherCountMax = 16;

  uint64_t lane() const { return last_ordinary_lane(programs_.env.params.workload()); }

  void drop_duty() {
    duties_.pop_back();
    attempt_count_ = 0;
  }

  // Returns false if only a scenario has such requests.
  bool draw_one_of(const std::string& kind, ClientOperation& operation) {
    constexpr int kDrawCountMax = 10'000;
    for (int i = 0; i < kDrawCountMax; ++i) {
      operation.Clear();
      if (++draw_count_ % 2 == 0) {
        workload_.draw_query(draw(lane(), draw_count_), operation);
      } else {
        workload_.draw_command({lane(), draw_count_}, operation);
      }
      if (programs_.setup.kind_of(programs_.setup.line_of(operation)) == kind) return true;
    }
    return false;
  }

  const Programs& programs_;
  const Workload& workload_;
  std::vector<Duty> duties_;  // the last one is being tried
  size_t attempt_count_ = 0;
  bool is_between_attempts_ = false;
  uint64_t draw_count_ = 0;
};

class EachOnce final : public FinalRequests {
 public:
  EachOnce(Programs& programs, const Workload& workload)
      : programs_(programs), workload_(workload) {
    const ClusterSetup& setup = programs.setup;
    if (setup.model != nullptr) {
      for (const std::string& key : changed_keys(programs))
        waiting_.push_back(final_read_of(setup, key));
    }
    for (const RequestTemplate& request : setup.requests) {
      if (!request.is_sent_at_end) continue;
      std::set<std::string> lines;
      for (int64_t key = 0; key < programs.env.params.workload().names(); ++key) {
        lines.insert(final_request_from(request.text, "k" + std::to_string(key)).text);
      }
      for (const std::string& line : lines) waiting_.emplace_back().set_request(line);
    }
  }

  std::optional<Finding> complaint() const override {
    return duties_ ? duties_->complaint() : std::nullopt;
  }

  std::optional<Next> next(std::optional<size_t> last) override {
    if (duties_) return duties_->next(last);
    const Duration timeout = programs_.setup.election_timeout;
    Next next{{}, timeout / 10};
    if (last) {
      const ClientCall& ended = programs_.history[*last];
      if (ended.is_answered() && waiting_.empty())
        return duties_.emplace(programs_, workload_).next(std::nullopt);
      if (ended.is_answered() && !has_more_to_read(ended)) waiting_.pop_front();
      next.pause = ended.is_answered() ? kLeastPause : timeout / 4;
    }
    if (waiting_.empty()) {
      workload_.choose_probe(next.operation);
    } else {
      next.operation = waiting_.front();
    }
    return next;
  }

 private:
  bool has_more_to_read(const ClientCall& ended) const {
    return programs_.setup.model != nullptr && ended.function == "dequeue" &&
           ended.answer() != "nil";
  }

  Programs& programs_;
  const Workload& workload_;
  std::deque<ClientOperation> waiting_;  // then comes the command
  std::optional<OpenDuties> duties_;     // after that
};

class UntilAgreement final : public FinalRequests {
 public:
  UntilAgreement(Programs& programs, const Workload& workload)
      : programs_(programs), workload_(workload) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    if (!last) return begin_pass();
    const bool is_answered = programs_.history[*last].is_answered();
    if (keys_.empty()) {
      if (!is_answered) return command(programs_.setup.election_timeout / 4);
      return changed_keys(programs_).empty() ? std::nullopt : std::optional(begin_pass());
    }
    if (!is_answered) return read(longer_pause());
    reads_.push_back(*last);
    if (reads_.size() < programs_.setup.data_nodes.size()) return read(kLeastPause);
    const ClientModel& model = *programs_.setup.model;
    programs_.report(judge_old_reads(model, programs_.history));
    const Agreement agreement =
        judge_agreement(model, programs_.history, std::exchange(reads_, {}));
    judged_at_ = programs_.now();
    complaint_.reset();
    for (const Finding& finding : agreement.findings) {
      if (!complaint_ && !programs_.is_admitted(finding)) complaint_ = finding;
    }
    if (complaint_) return read(longer_pause());
    programs_.report(agreement.findings);
    if (!agreement.doubt.empty()) programs_.doubt = agreement.doubt;
    pause_ = Duration(0);
    keys_.erase(keys_.begin());
    if (keys_.empty() && command_count_ > 0) return std::nullopt;
    // There may be many keys, and each takes time even if all is well.
    Next next = keys_.empty() ? command(kLeastPause) : read(kLeastPause);
    next.restarts_time = true;
    return next;
  }

  // If a node has long stopped answering, then that is what is wrong.
  std::optional<Finding> complaint() const override {
    const bool is_fresh = programs_.now() - judged_at_ < programs_.setup.recovers_within / 2;
    return is_fresh ? complaint_ : std::nullopt;
  }

 private:
  Next begin_pass() {
    keys_ = changed_keys(programs_);
    return keys_.empty() ? command(kLeastPause) : read(kLeastPause);
  }

  Next read(Duration pause) const {
    return {final_read_of(programs_.setup, *keys_.begin()), pause, reads_.size()};
  }

  // Some nodes may take no writes, so each attempt goes to the next.
  Next command(Duration pause) {
    Next next{{}, pause, command_count_++ % programs_.setup.data_nodes.size()};
    workload_.choose_probe(next.operation);
    return next;
  }

  Duration longer_pause() {
    const ClusterSetup& setup = programs_.setup;
    pause_ = std::clamp(2 * pause_, setup.election_timeout / 8, 2 * setup.election_timeout);
    return std::min(pause_, setup.recovers_within / 8);
  }

  Programs& programs_;
  const Workload& workload_;
  std::set<std::string> keys_;  // on which the nodes must still agree; none during the command
  std::vector<size_t> reads_;   // of the first key, one for each node that has answered
  std::optional<Finding> complaint_;  // about the last reads at all nodes
  VirtualTime judged_at_{};
  Duration pause_{0};
  size_t command_count_ = 0;
};

}  // namespace

std::unique_ptr<FinalRequests> make_final_requests(Programs& programs, const Workload& workload) {
  if (programs.setup.is_eventual) return std::make_unique<UntilAgreement>(programs, workload);
  return std::make_unique<EachOnce>(programs, workload);
}

}  // namespace tally::sim
