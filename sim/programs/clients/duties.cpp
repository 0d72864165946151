#include "sim/programs/clients/duties.h"

#include <map>
#include <set>
#include <utility>

#include "core/draw.h"
#include "core/user_text.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

// One request of any of these kinds must be answered.
struct Duty {
  std::vector<std::string> kinds;
  std::optional<size_t> reader;  // by this one of ClusterSetup::data_nodes, or else by any node
  bool may_turn_away = false;    // any reply will do, because only a leader may have to serve
};

bool is_of_last_client(const Programs& programs, const ClientCall& call) {
  return std::cmp_equal(call.client, programs.env.params.workload().clients());
}

bool is_calm(const Programs& programs, const ClientCall& call) {
  return !programs.findings.follows_fault(programs.findings.end_of(call));
}

// Returns true if nodes have answered side by side: two before the first fault, or one before and
// after another, more quickly than leaders can change.
bool do_followers_serve(const Programs& programs, const CallHistory& history) {
  std::map<uint32_t, VirtualTime> answered_at;
  std::optional<uint32_t> last;
  for (const ClientCall& call : history) {
    if (!call.is_answered() || !call.node || call.is_extra) continue;
    const VirtualTime at = programs.findings.end_of(call);
    const auto earlier = answered_at.find(*call.node);
    const bool is_back =
        earlier != answered_at.end() && at - earlier->second < programs.setup.election_timeout;
    if (last && last != call.node && (is_back || is_calm(programs, call))) return true;
    answered_at[*call.node] = at;
    last = call.node;
  }
  return false;
}

void excuse(const Programs& programs, const std::string& what, const char* why) {
  programs.findings.remark(what + " is not asked again after healing, " + why);
}

constexpr const char* kFailedEarly = "because it has failed before the first fault";

std::vector<Duty> duties_of_kinds(const Programs& programs, const CallHistory& history) {
  std::set<std::string> open;
  std::set<std::string> done;
  std::set<std::string> failed_early;
  for (const ClientCall& call : history) {
    if (call.is_extra) continue;
    const std::string kind = programs.setup.model->kind_of(call.request);
    if (call.is_answered()) {
      if (!open.contains(kind) && is_calm(programs, call)) failed_early.erase(kind);
      (is_of_last_client(programs, call) ? done : open).insert(kind);
    } else if (is_calm(programs, call)) {
      failed_early.insert(kind);
    }
  }
  std::vector<Duty> duties;
  for (const std::string& kind : open) {
    if (done.contains(kind)) continue;
    if (failed_early.contains(kind)) {
      excuse(programs, "the request " + excerpt(kind), kFailedEarly);
    } else {
      duties.push_back({{kind}, std::nullopt});
    }
  }
  return duties;
}

// An action may have removed a member, and only a probe tells when a damaged one needs a new disk.
bool may_be_out(const Programs& programs, uint32_t node) {
  return !programs.setup.nodes[node].probe &&
         programs.findings.follows_fault(programs.now(), {ACTION, BIT_ROT, CUT_FILE, WIPE});
}

std::optional<Duty> duty_of_node(const Programs& programs, const CallHistory& history,
                                 size_t reader) {
  const uint32_t number = programs.setup.data_nodes[reader];
  std::set<std::string> answered;
  std::set<std::string> replied_to;
  bool has_failed_early = false;
  for (const ClientCall& call : history) {
    if (call.node != number || call.is_extra) continue;
    const bool has_reply = call.is_answered() || call.is_turned_away;
    if (call.is_answered() && is_of_last_client(programs, call)) return std::nullopt;
    if (replied_to.empty() && is_calm(programs, call)) has_failed_early = false;
    has_failed_early |= !has_reply && is_calm(programs, call);
    if (has_reply) replied_to.insert(programs.setup.model->kind_of(call.request));
    if (call.is_answered()) answered.insert(programs.setup.model->kind_of(call.request));
  }
  if (replied_to.empty()) return std::nullopt;
  if (has_failed_early || may_be_out(programs, number)) {
    excuse(programs, to_string(programs.who(number)),
           has_failed_early ? kFailedEarly : "because of an action or damage; give it a probe");
    return std::nullopt;
  }
  const bool may_turn_away = !must_serve(programs, history, number);
  const std::set<std::string>& kinds = may_turn_away ? replied_to : answered;
  return Duty{{kinds.begin(), kinds.end()}, reader, may_turn_away};
}

std::vector<Duty> open_duties(const Programs& programs, const CallHistory& history) {
  if (!programs.findings.follows_fault(programs.now())) return {};
  const ClusterSetup& setup = programs.setup;
  std::vector<Duty> duties = duties_of_kinds(programs, history);
  if (!setup.can_choose_node()) return duties;
  for (size_t reader = 0; reader < setup.data_nodes.size(); ++reader) {
    if (auto duty = duty_of_node(programs, history, reader)) duties.push_back(*duty);
  }
  return duties;
}

class OpenDuties final : public FinalRequests {
 public:
  OpenDuties(const Programs& programs, const Healed& healed)
      : programs_(programs),
        history_(healed.history),
        workload_(healed.workload),
        duties_(open_duties(programs, history_)) {}

  std::optional<Next> next(std::optional<size_t> last) override {
    const bool was_attempt = last && !std::exchange(is_between_attempts_, false);
    if (was_attempt) {
      const ClientCall& ended = history_[*last];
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
          !model_.options().requests.empty()) {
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
                                 "need not, give it `has_data: false`",
                                 programs_.setup.data_nodes[*duty.reader] + 1)};
    }
    return Finding{Oracle::kLiveness,
                   "a kind of request does not work again",
                   fmt::format("no request {} is answered, although some were before. If it may be "
                               "refused for good, let the client print that as an answer",
                               excerpt(duty.kinds.front())),
                   {},
                   duty.kinds.front()};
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
      if (model_.kind_of(model_.call_for(operation).request) == kind) return true;
    }
    return false;
  }

  const Programs& programs_;
  const ClusterModel& model_ = *programs_.setup.model;
  const CallHistory& history_;
  const Workload& workload_;
  std::vector<Duty> duties_;  // the last one is being tried
  size_t attempt_count_ = 0;
  bool is_between_attempts_ = false;
  uint64_t draw_count_ = 0;
};

}  // namespace

bool must_serve(const Programs& programs, const CallHistory& history, uint32_t node) {
  // The built-in client can tell a refusal of a working node from others.
  if (programs.setup.clients.empty() || may_be_out(programs, node)) return false;
  bool has_answered = false;
  for (const ClientCall& call : history) {
    if (call.node != node || call.is_extra) continue;
    if (call.is_turned_away && is_calm(programs, call)) return false;
    has_answered |= call.is_answered();
  }
  return has_answered &&
         (programs.setup.data_nodes.size() == 1 || do_followers_serve(programs, history));
}

std::unique_ptr<FinalRequests> make_duties(const Programs& programs, const Healed& healed) {
  return std::make_unique<OpenDuties>(programs, healed);
}

}  // namespace tally::sim
