#include "sim/programs/models/final_requests.h"

#include <deque>
#include <set>

#include "sim/programs/models/model.h"

namespace tally::sim {
namespace {

class FinalReads final : public FinalRequests {
 public:
  FinalReads(const ClusterModel& model, const Healed& healed, bool is_first)
      : model_(model), healed_(healed), waiting_(model.final_reads(healed.history)) {
    for (const RequestTemplate& request : model.options().requests) {
      if (!is_first || !request.is_sent_at_end) continue;
      std::set<std::string> lines;
      for (int64_t key = 0; key < healed.key_count; ++key)
        lines.insert(final_request_from(request.text, "k" + std::to_string(key)).text);
      for (const std::string& line : lines) waiting_.emplace_back().set_request(line);
    }
  }

  std::optional<Next> next(std::optional<size_t> last) override {
    if (last) {
      const ClientCall& ended = healed_.history[*last];
      if (!ended.is_answered()) return Next{waiting_.front(), healed_.election_timeout / 4};
      if (model_.lags(healed_.history)) {
        const VirtualTime now = healed_.findings.now();
        lags_since_ = lags_since_.value_or(now);
        const Duration left = *lags_since_ + healed_.recovers_within - now;
        const Duration pause = std::min(left, now - *lags_since_ + healed_.election_timeout / 8);
        if (left > Duration(0)) return Next{waiting_.front(), pause, {}, /*restarts_time=*/true};
      }
      if (!model_.has_more_to_read(ended)) waiting_.pop_front();
    }
    if (waiting_.empty()) return std::nullopt;
    return Next{waiting_.front(), kLeastPause, {}, /*restarts_time=*/!last || lags_since_};
  }

 private:
  const ClusterModel& model_;
  const Healed& healed_;
  std::deque<ClientOperation> waiting_;
  std::optional<VirtualTime> lags_since_;
};

class FinalCommand final : public FinalRequests {
 public:
  FinalCommand(const Healed& healed, std::string function)
      : healed_(healed), function_(std::move(function)) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    if (last && healed_.history[*last].is_answered()) return std::nullopt;
    Next next{{}, last ? healed_.election_timeout / 4 : kLeastPause};
    next.restarts_time = !last && !function_.empty();
    healed_.workload.choose_probe(next.operation);
    for (int left = function_.empty() ? 0 : 1000;
         left > 0 && first_word_of(next.operation.request()) != function_; --left) {
      healed_.workload.choose_probe(next.operation);
    }
    return next;
  }

 private:
  const Healed& healed_;
  const std::string function_;
};

class InTurn final : public FinalRequests {
 public:
  InTurn(FinalParts parts, Duration first_pause)
      : parts_(std::move(parts)), first_pause_(first_pause) {}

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
  FinalParts parts_;
  const Duration first_pause_;
  std::unique_ptr<FinalRequests> part_;
};

}  // namespace

std::unique_ptr<FinalRequests> in_turn(FinalParts parts, Duration first_pause) {
  return std::make_unique<InTurn>(std::move(parts), first_pause);
}

std::unique_ptr<FinalRequests> make_final_reads(const ClusterModel& model, const Healed& healed) {
  return std::make_unique<FinalReads>(model, healed, /*is_first=*/true);
}

std::unique_ptr<FinalRequests> make_read_back(const ClusterModel& model, const Healed& healed) {
  return std::make_unique<FinalReads>(model, healed, /*is_first=*/false);
}

std::unique_ptr<FinalRequests> make_final_command(const Healed& healed, std::string function) {
  return std::make_unique<FinalCommand>(healed, std::move(function));
}

}  // namespace tally::sim
