#include "sim/programs/final_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <set>
#include <utility>

#include "core/draw.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/duties.h"
#include "sim/programs/eventual_judge.h"
#include "sim/programs/list_append.h"
#include "sim/programs/watch_judge.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

// To the judges, requests that touch in time are concurrent.
constexpr Duration kLeastPause = us(1);

// REQUIRES: the cluster file has a model.
std::set<std::string> changed_keys(const Programs& programs) {
  const ClientModel& model = *programs.setup.model;
  std::set<std::string> keys;
  for (const ClientCall& call : programs.history) {
    if (model.shape == ClientModel::Shape::kLists) {
      for (const ListStep& step : list_steps_in(call.request)) {
        if (step.item) keys.insert(step.key);
      }
    } else if (!is_of_watch(call) && call.function != "compact" &&
               (call.function != model.reader || model.reader_changes_state)) {
      keys.insert(call.key);
    }
  }
  return keys;
}

ClientOperation final_read_of(const ClusterSetup& setup, const std::string& key) {
  ClientOperation operation;
  operation.set_get(!setup.model->reader_changes_state);
  if (setup.is_linearizable() && setup.model->sequential == nullptr) {
    operation.set_counter(key);
  } else if (setup.has_watches() || setup.has_model(ClientModel::Shape::kLists)) {
    operation.set_request((setup.has_watches() ? setup.model->reader : "txn read") + " " + key);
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

class FinalReads final : public FinalRequests {
 public:
  explicit FinalReads(const Programs& programs) : programs_(programs) {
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

  std::optional<Next> next(std::optional<size_t> last) override {
    if (last) {
      const ClientCall& ended = programs_.history[*last];
      if (!ended.is_answered()) return Next{waiting_.front(), programs_.setup.election_timeout / 4};
      if (!has_more_to_read(ended)) waiting_.pop_front();
    }
    return waiting_.empty() ? std::nullopt : std::optional(Next{waiting_.front(), kLeastPause});
  }

 private:
  bool has_more_to_read(const ClientCall& ended) const {
    return programs_.setup.model != nullptr && ended.function == "dequeue" &&
           ended.answer() != "nil";
  }

  const Programs& programs_;
  std::deque<ClientOperation> waiting_;
};

class FinalCommand final : public FinalRequests {
 public:
  FinalCommand(const Programs& programs, const Workload& workload)
      : programs_(programs), workload_(workload) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    const ClusterSetup& setup = programs_.setup;
    if (last && programs_.history[*last].is_answered()) return std::nullopt;
    Next next{{},
              last ? setup.election_timeout / 4 : kLeastPause,
              {},
              /*restarts_time=*/!last && setup.has_watches()};
    workload_.choose_probe(next.operation);
    // Only a put is sure to make an event.
    for (int left = setup.has_model(ClientModel::Shape::kWatch) ? 1000 : 0;
         left > 0 && setup.call_of(next.operation).function != "put"; --left) {
      workload_.choose_probe(next.operation);
    }
    return next;
  }

 private:
  const Programs& programs_;
  const Workload& workload_;
};

// Each part is made when the one before has ended, and may be null.
class InTurn final : public FinalRequests {
 public:
  using Parts = std::deque<std::function<std::unique_ptr<FinalRequests>()>>;

  InTurn(Parts parts, Duration first_pause) : parts_(std::move(parts)), first_pause_(first_pause) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    std::optional<Next> next = part_ ? part_->next(last) : std::nullopt;
    for (; !next && !parts_.empty(); parts_.pop_front()) {
      part_ = parts_.front()();
      if (part_) next = part_->next(std::nullopt);
    }
    if (next && !last) next->pause = first_pause_;
    return next;
  }
  std::optional<Finding> complaint() const override { return part_->complaint(); }

 private:
  Parts parts_;
  const Duration first_pause_;
  std::unique_ptr<FinalRequests> part_;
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

std::unique_ptr<FinalRequests> make_final_requests(Programs& programs, const Workload& workload,
                                                   const Watches* watches) {
  if (programs.setup.is_eventual) return std::make_unique<UntilAgreement>(programs, workload);
  InTurn::Parts parts = {[&] { return std::make_unique<FinalReads>(programs); },
                         [&] { return std::make_unique<FinalCommand>(programs, workload); },
                         [&] { return std::make_unique<OpenDuties>(programs, workload); }};
  if (watches != nullptr) {
    // A new write may wake a watch that has missed the last. But one that is lost cannot come.
    parts.insert(parts.begin() + 1, [&programs, watches] {
      const bool is_whole = judge_streams(programs.setup, programs.history).empty();
      return is_whole ? make_catching_up(programs, *watches, /*resumes=*/false) : nullptr;
    });
    parts.insert(parts.end() - 1, [&programs, watches] {
      return make_catching_up(programs, *watches, /*resumes=*/true);
    });
  }
  return std::make_unique<InTurn>(std::move(parts), programs.setup.election_timeout / 10);
}

}  // namespace tally::sim
