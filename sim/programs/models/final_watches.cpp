// After healing, every watch must catch up.
#include <fmt/format.h>

#include <deque>

#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

class CatchingUp final : public FinalRequests {
 public:
  CatchingUp(const Healed& healed, const Watches& watches, bool resumes)
      : healed_(healed), watches_(watches), resumes_(resumes), goals_(watches.newest()) {
    for (const auto& [client, watcher] : watches.watchers()) {
      if (client < last_client_ && !watcher.next.empty())
        clients_.push_back(static_cast<uint32_t>(client));
    }
    if (!resumes) return;
    // If a loss is admitted, the highest revision may never come again.
    for (const ClientCall& call : healed.history) {
      if (call.client != last_client_ || !call.is_answered() || is_of_watch(call)) continue;
      if (call.function == "read") goals_.erase(call.key);
      const WatchAnswer answer = answer_of(watches.streams(), call);
      if (!answer.events.empty())
        goals_[stream_of(watches.streams(), call)] = answer.events.back().revision;
    }
    for (const auto& [stream, goal] : goals_) unread_.push_back(stream);
  }

  std::optional<Next> next(std::optional<size_t> last) override {
    Next next{{}, us(1), {}, /*restarts_time=*/!last};
    if (last) {
      const ClientCall& ended = healed_.history[*last];
      if (clients_.empty() && ended.is_answered()) {
        unread_.pop_front();
        clients_.push_back(last_client_);
      }
      // A client may hand over few events at a time, and there may be thousands.
      next.restarts_time = !clients_.empty() && position() > reached_;
      if (!next.restarts_time) next.pause = healed_.election_timeout / 4;
    }
    if (next.restarts_time) moved_at_ = findings_.now();
    for (; !clients_.empty() && is_through(last); last.reset()) {
      clients_.pop_front();
      next = {{}, us(1), {}, /*restarts_time=*/true};
      moved_at_ = findings_.now();
    }
    if (clients_.empty() && unread_.empty()) return std::nullopt;
    reached_ = clients_.empty() ? -1 : position();
    next.operation.set_get(true);
    next.operation.set_request(clients_.empty() ? watch_request(unread_.front(), "oldest")
                                                : "poll");
    if (!clients_.empty()) next.client = clients_.front();
    return next;
  }

  std::optional<Finding> complaint() const override {
    if (clients_.empty() || !goals_.contains(watcher().stream)) return std::nullopt;
    Finding finding{
        Oracle::kWatch, "a watch does not catch up",
        fmt::format("the watch of client {} must reach {}, but delivers nothing from {} on{}",
                    clients_.front(), goals_.at(watcher().stream), position(),
                    findings_.follows_fault(findings_.now())
                        ? " (can the client notice a dead connection?)"
                        : "")};
    // The first answer that shows what it lacks, and the last attempts.
    const CallHistory& all = healed_.history;
    int64_t lacking = INT64_MAX;
    for (size_t index = 0; index < all.size(); ++index) {
      if (stream_of(watches_.streams(), all[index]) != watcher().stream) continue;
      for (const WatchEvent& event : answer_of(watches_.streams(), all[index]).events) {
        if (event.revision < position() || event.revision >= lacking) continue;
        lacking = event.revision;
        finding.calls = {index};
        finding.write = all[index].is_read ? std::nullopt : std::optional(index);
      }
    }
    finding.calls.insert(finding.calls.end(),
                         {all.back().watch.value_or(all.size() - 2), all.size() - 1});
    finding.shown_by = all.size() - 1;
    return finding;
  }

 private:
  const Watches::Watcher& watcher() const { return watches_.watchers().at(clients_.front()); }
  int64_t position() const { return watcher().next.at(watcher().stream); }

  bool is_rightly_refused(const ClientCall& call) const {
    return call.is_turned_away && call.function == "watch" && call.node &&
           !healed_.must_serve(*call.node);
  }

  // `last` is this client's last request of these.
  bool is_through(std::optional<size_t> last) {
    if (!goals_.contains(watcher().stream) || position() > goals_.at(watcher().stream)) return true;
    if (!resumes_ && !watcher().opened_by) return true;
    if (last && clients_.front() != last_client_ && is_rightly_refused(healed_.history[*last])) {
      findings_.remark("a node refuses to resume a watch after healing");
      return true;
    }
    if (findings_.now() - moved_at_ < healed_.recovers_within / 2) return false;
    const std::optional<Finding> finding = complaint();
    if (!finding || !findings_.is_admitted(*finding)) return false;
    findings_.report(*finding);
    return true;
  }

  const Healed& healed_;
  Findings& findings_ = healed_.findings;
  const Watches& watches_;
  const bool resumes_;
  const uint32_t last_client_ = healed_.last_client;
  std::map<std::string, int64_t> goals_;  // by stream
  std::deque<uint32_t> clients_;          // the first one is being asked
  std::deque<std::string> unread_;        // streams that the last client will watch after these
  int64_t reached_ = 0;                   // by the first one, before its last request
  VirtualTime moved_at_{};
};

}  // namespace

std::unique_ptr<FinalRequests> make_catching_up(const Healed& healed, const Watches& watches,
                                                bool resumes) {
  return std::make_unique<CatchingUp>(healed, watches, resumes);
}

}  // namespace tally::sim
