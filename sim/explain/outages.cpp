#include "sim/explain/outages.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <tuple>
#include <vector>

#include "core/text.h"
#include "sim/explain/layout.h"
#include "sim/explain/service.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

int64_t ms_of(VirtualTime at) { return at.time_since_epoch() / ms(1); }

struct Leadership {
  uint32_t host = 0;
  Term term;
  VirtualTime end;
  bool ends_frozen = false;
};

// Returns the leadership with the highest term that has begun by the time `at`.
std::optional<Leadership> last_leadership(const Chronicle& chronicle, VirtualTime at) {
  std::optional<Leadership> last;
  for (uint32_t host = 0; host < chronicle.lanes.size(); ++host) {
    const std::vector<Chronicle::Span>& spans = chronicle.lanes[host].spans;
    for (size_t i = 0; i < spans.size() && spans[i].from <= at; ++i) {
      if (spans[i].standing != Standing::kLeader || (last && spans[i].term < last->term)) continue;
      last = {host, spans[i].term, VirtualTime::max()};
      if (i + 1 == spans.size()) continue;
      last->end = spans[i + 1].from;
      last->ends_frozen = spans[i + 1].standing == Standing::kFrozen;
    }
  }
  return last;
}

class OutageTeller {
 public:
  OutageTeller(const Outage& outage, const Chronicle& chronicle)
      : outage_(outage), chronicle_(chronicle), leader_(last_leadership(chronicle, outage.begin)) {
    const auto phase = std::ranges::find(chronicle.lines, Who{Who::kPhase}, &Chronicle::Line::who);
    if (phase != chronicle.lines.end()) healed_at_ = phase->moment.at;
    // Clients notice a fault only with their next request.
    since_ = leader_ ? std::min(leader_->end, outage.begin) : VirtualTime();
    for (const Chronicle::Hit& hit : chronicle.hits) {
      const bool is_harmless = traits_of(hit.fault.kind()).group == FaultGroup::kClients ||
                               hit.fault.kind() == TAKE_SNAPSHOT;
      if (!is_harmless && hit.moment.at < outage.end && end_of(hit) >= since_)
        hits_.push_back(&hit);
    }
    std::ranges::stable_sort(hits_, {}, [&](const Chronicle::Hit* hit) { return distance(*hit); });
  }

  std::string text() const {
    const bool has_gaps = outage_.end - outage_.begin > outage_.length + ms(1);
    const std::string whole = has_gaps ? " of the " + span_text(outage_.end - outage_.begin) : "";
    return fmt::format("{} wait for {}{} from {} ms, {}; {}",
                       outage_.is_of_reads ? "reads" : "writes", span_text(outage_.length), whole,
                       ms_of(outage_.begin), beginning(), ending());
  }

 private:
  VirtualTime end_of(const Chronicle::Hit& hit) const {
    if (traits_of(hit.fault.kind()).is_instant && !hit.fault.has_period_ms()) return hit.moment.at;
    return has_end(hit.fault) ? std::min(hit.moment.at + ms(hit.fault.duration_ms()), healed_at_)
                              : healed_at_;
  }

  bool hits_leader(const Chronicle::Hit& hit) const {
    const auto is_leader = [&](const Target& one) { return one.node() == leader_->host + 1; };
    return leader_ && (hit.moment.at == leader_->end || hit.fault.kind() == TRANSFER ||
                       std::ranges::any_of(hit.fault.target(), is_leader) ||
                       std::ranges::any_of(hit.fault.peer(), is_leader));
  }

  bool is_early(const Chronicle::Hit& hit) const {
    return hit.moment.at <= outage_.begin + (outage_.end - outage_.begin) / 3;
  }

  // The nearest fault is one with which the leadership has ended, or else one that has hit the
  // leader, or else one that is in force at the beginning, or else the one that lasts longest.
  std::tuple<bool, bool, bool, bool, Duration> distance(const Chronicle::Hit& hit) const {
    return {!is_early(hit), !leader_ || hit.moment.at != leader_->end, !hits_leader(hit),
            hit.moment.at > outage_.begin + (outage_.end - outage_.begin) / 50,
            std::max(hit.moment.at, outage_.begin) - std::min(end_of(hit), outage_.end)};
  }

  std::string beginning() const {
    std::string text = "before the first election";
    if (leader_) {
      text = leader_->end <= outage_.begin ? fmt::format("after n{} has led until {} ms",
                                                         leader_->host + 1, ms_of(leader_->end))
                                           : fmt::format("while n{} leads", leader_->host + 1);
    }
    if (leader_ && leader_->ends_frozen && leader_->end <= outage_.end) {
      text += fmt::format(", which is frozen at {} ms", ms_of(leader_->end));
      if (hits_.empty()) return text;
    }
    if (hits_.empty()) return text + ", without a fault";
    const Chronicle::Hit& first = *hits_.front();
    text += fmt::format(", {} the fault of {}", is_early(first) ? "with" : "later with",
                        name_of(first));
    size_t other_count = hits_.size() - 1;
    const auto deposing = std::ranges::find_if(hits_, [&](const Chronicle::Hit* hit) {
      return leader_ && hit->moment.at == leader_->end;
    });
    if (deposing != hits_.end() && (*deposing)->moment.at > first.moment.at) {
      text += ", then that of " + name_of(**deposing);
      --other_count;
    }
    return other_count == 0 ? text : text + " and " + counted(other_count, "other");
  }

  std::string name_of(const Chronicle::Hit& hit) const {
    return fmt::format("{} ms ({})", ms_of(hit.moment.at),
                       fault_action_text(hit.fault, chronicle_.node_names()));
  }

  std::string ending() const {
    if (!outage_.has_ended) return "none gets an answer any more";
    std::optional<std::pair<VirtualTime, std::string>> last;
    const auto consider = [&](VirtualTime at, const std::string& words) {
      if (at > outage_.begin && at <= outage_.end && (!last || at >= last->first))
        last = {at, words};
    };
    if (!hits_.empty()) consider(end_of(*hits_.front()), "that fault has ended");
    consider(healed_at_, "all faults have ended");
    uint64_t term = 0;  // a node that was paused can win an election that is long over
    for (const auto& [moment, host, note] : chronicle_.reports) {
      if (note.kind != NoteKind::became_leader || note.a < term) continue;
      term = note.a;
      consider(moment.at, fmt::format("n{} is elected in term {}", host + 1, term));
    }
    if (!last) {
      for (const Chronicle::Hit* hit : hits_)
        consider(end_of(*hit), fmt::format("the fault of {} ms has ended", ms_of(hit->moment.at)));
    }
    if (!last) return fmt::format("answered at {} ms, under the same leader", ms_of(outage_.end));
    return fmt::format("answered at {} ms, after {} at {} ms", ms_of(outage_.end), last->second,
                       ms_of(last->first));
  }

  const Outage& outage_;
  const Chronicle& chronicle_;
  const std::optional<Leadership> leader_;
  VirtualTime healed_at_ = VirtualTime::max();
  VirtualTime since_;
  std::vector<const Chronicle::Hit*> hits_;  // that were in force, the nearest first
};

}  // namespace

std::string outage_text(const Outage& outage, const Chronicle& chronicle) {
  return OutageTeller(outage, chronicle).text();
}

std::string outages_text(const RunSpec& spec, const Chronicle& chronicle) {
  if (!spec.operations.empty()) return {};
  std::vector<Outage> outages = chronicle.outages;
  std::ranges::sort(outages, {}, &Outage::begin);
  std::string text;
  for (const Outage& outage : outages) {
    if (outage.length >= ms(spec.params.raft().election_timeout_ms()))
      text += wrapped("outage: ", outage_text(outage, chronicle));
  }
  return text;
}

}  // namespace tally::sim
