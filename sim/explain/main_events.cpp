#include "sim/explain/main_events.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "sim/explain/explain.h"
#include "sim/explain/service.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

using enum NoteKind;
using Source = MainEvent::Source;

// The values of MainEvent::repeat_cost. Each election and each written request is news, but a
// refusal says little when it comes again.
constexpr int kAlwaysNews = 2;
constexpr int kOftenNews = 6;
constexpr int kRarelyNews = 25;

// For events that the chronicle has not seen: they follow all others of their time.
constexpr uint64_t kLastOrder = UINT64_MAX;

int rank_of(NoteKind kind) {
  switch (kind) {
    case became_leader: return rank::kPlot;
    case stepped_down_removed:
    case repair_begun:
    case repair_complete: return rank::kConsequence - 4;
    case log_truncated:
    case stepped_down_no_quorum:
    case stepped_down_no_commit:
    case stepped_down_slow_disk:
    case stepped_down_full_disk:
    case transfer_sent:
    case transfer_refused:
    case members_change_refused:
    case transfer_given_up:
    case snapshot_installed:
    case follower_lost_entries:
    case disk_full:
    case disk_error: return rank::kConsequence;
    case election_timeout:
    case became_candidate:
    case pre_vote_refused_log_behind:
    case pre_vote_refused_leader_alive:
    case vote_refused_log_behind:
    case vote_refused_already_voted:
    case vote_refused_leader_alive:
    case vote_refused_stale_term:
    case vote_refused_damaged:
    case stepped_down_higher_term:
    case leader_gone:
    case transfer_ignored:
    case append_refused_stale_term:
    case snapshot_needed:
    case snapshot_resumed:
    case snapshot_failed:
    case commit_waits_for_lease:
    case read_failed:
    case recovered_torn_tail:
    case repair_waits:
    case disk_has_room:
    case request_refused_busy:
    case request_refused_disk_full:
    case request_refused_followers_full:
    case request_lost_leadership:
    case retry_answered_from_session:
    case session_unknown:
    case session_table_full:
    case feature_level_raised: return rank::kReaction;
    default: return is_impossible(kind) ? rank::kConsequence : rank::kDetail;
  }
}

// These add nothing to the lines of an election, a snapshot or a follower that catches up.
bool is_step_of_something(NoteKind kind) {
  constexpr NoteKind kSteps[] = {
      pre_vote_granted, vote_granted,   vote_reply_ignored,    leader_found,
      higher_term_seen, snapshot_begun, snapshot_piece_sent,   snapshot_piece_received,
      probing,          pipelining,     refusal_ignored_stale, entries_already_held};
  return std::ranges::count(kSteps, kind) > 0;
}

std::string entries_text(LogIndex first, LogIndex last) {
  return first == last ? fmt::format("entry {}", first.value())
                       : fmt::format("entries {} to {}", first.value(), last.value());
}

// An entry can have hundreds of commands.
std::string beginning_of(const std::string& text) {
  constexpr size_t kBytesMax = 56;
  return text.size() <= kBytesMax ? text : text.substr(0, text.rfind(' ', kBytesMax)) + " ...";
}

class Teller {
 public:
  Teller(const RunSpec& spec, const RunResult& result, const Chronicle& chronicle)
      : spec_(spec), result_(result), chronicle_(chronicle) {}

  void tell_faults() {
    // The few faults of a written scenario are all there for a reason.
    const bool is_random = spec_.params.faults().interval_ms() > 0;
    std::set<int64_t> begun;
    for (const auto& [moment, fault] : chronicle_.hits) {
      begun.insert(fault.id());
      const FaultTraits& traits = traits_of(fault.kind());
      const bool is_mild = traits.group == FaultGroup::kSlow ||
                           traits.group == FaultGroup::kClients || fault.kind() == TAKE_SNAPSHOT;
      const bool is_minor = is_random && (is_mild || traits.waits_for_call);
      add(moment, {Who::kFault}, fault_action_text(fault, chronicle_.node_names()),
          {Source::kFault, fault.kind()}, is_minor ? rank::kConsequence + 1 : rank::kPlot,
          is_random || is_mild ? kOftenNews : kAlwaysNews);
    }
    for (const Fault& fault : spec_.plan) {
      if (is_random || result_.violation || begun.contains(fault.id())) continue;
      add({VirtualTime(result_.sim_time), kLastOrder}, {Who::kFault},
          fmt::format("has not happened: {}, {}", fault_action_text(fault, chronicle_.node_names()),
                      trigger_text(fault.trigger())),
          {Source::kMissedFault, 0}, rank::kConsequence, kOftenNews);
    }
    for (const NoiseEvent& noise : spec_.noise) {
      add({VirtualTime(us(noise.at_us()))}, {Who::kFault}, noise_text(noise), {Source::kNoise, 0},
          rank::kPlot, kAlwaysNews);
    }
  }

  void tell_notes(const std::set<NoteKind>& featured) {
    const std::vector<bool> is_won = won_campaigns();
    std::map<std::pair<uint64_t, uint64_t>, std::set<uint32_t>> voters;  // by term and candidate
    std::set<uint32_t> started;
    for (size_t i = 0; i < chronicle_.reports.size(); ++i) {
      const auto& [moment, host, note] = chronicle_.reports[i];
      if (note.kind == vote_granted) voters[{note.a, note.peer.value()}].insert(host);
      const bool is_featured = featured.contains(note.kind);
      const bool is_first_start = note.kind == recovered && started.insert(host).second;
      if (is_won[i] || is_first_start || (is_step_of_something(note.kind) && !is_featured))
        continue;
      std::string text = text_of(note);
      if (text.empty()) continue;
      const int usual_rank = rank_of(note.kind);
      MainEvent& event =
          add(moment, Who::node(host + 1), std::move(text),
              {Source::kNote, static_cast<int>(note.kind)}, is_featured ? rank::kPlot : usual_rank,
              usual_rank <= rank::kConsequence ? kOftenNews : kRarelyNews);
      if (note.kind != became_leader) continue;
      event.text += voters_text(voters[{note.a, host + 1}]);
      event.repeat_cost = kAlwaysNews;
      event.colour = Colour::kGreen;
      event.brief = fmt::format("n{}", host + 1);
    }
  }

  void tell_logs() {
    for (const Chronicle::Tail& tail : chronicle_.tails) {
      const std::string entries = entries_text(tail.first, tail.last);
      std::string text = tail.is_alone ? "alone stores " + entries
                                       : fmt::format("sends, but does not commit {}", entries);
      if (tail.first == tail.last) text += ": " + beginning_of(tail.text);
      add(tail.moment, Who::node(tail.host + 1), std::move(text), {Source::kTail, 0},
          rank::kPlot + 4, kOftenNews);
    }
    for (const Chronicle::LateCommit& commit : chronicle_.late_commits) {
      const std::string age = commit.first == commit.last
                                  ? fmt::format("of the older term {}", commit.term.value())
                                  : "from before its term";
      add(commit.moment, Who::node(commit.host + 1),
          fmt::format("commits {} {}, {} an entry of its own term",
                      entries_text(commit.first, commit.last), age,
                      commit.has_own_entry ? "together with" : "without"),
          {Source::kLateCommit, commit.has_own_entry ? 0 : 1},
          commit.has_own_entry ? rank::kReaction - 5 : rank::kPlot, kOftenNews);
    }
  }

  void tell_lines() {
    for (const Chronicle::Line& line : chronicle_.lines) {
      int line_rank = line.who.kind == Who::kPhase ? rank::kEssential : rank::kPlot;
      if (line.kind == Chronicle::Line::kLongWait) line_rank = rank::kConsequence + 4;
      if (line.kind == Chronicle::Line::kRefusal) line_rank = rank::kPlot + 3;
      // The line of its fault already says that a disk is damaged.
      if (line.kind == Chronicle::Line::kDamage) line_rank = rank::kReaction + 5;
      add(line.moment, line.who, line.words, {Source::kLine, line_rank}, line_rank,
          line_rank > rank::kPlot ? kOftenNews : kAlwaysNews);
    }
  }

  void tell_requests() {
    constexpr size_t kInvolvedCountMax = 6;
    std::vector<InvolvedRequest> involved;
    if (result_.violation) involved = involved_requests(result_);
    if (involved.size() > kInvolvedCountMax) involved.clear();
    bool has_told_recovery = false;
    for (const Story::Request& request : requests_of(result_, chronicle_)) {
      const uint32_t client = client_of_lane(request.lane);
      const auto tell = [&](int number, int first_rank, int repeat_cost) -> MainEvent& {
        return add({VirtualTime(Duration(request.end_ns.value_or(request.begin_ns))), kLastOrder},
                   Who::client(client), request_text(request), {Source::kRequest, number},
                   first_rank, repeat_cost);
      };
      const auto status = static_cast<int>(request.status);
      if (std::ranges::any_of(involved, [&](const InvolvedRequest& one) {
            return one.client == client && one.invoke_ns == request.begin_ns;
          })) {
        tell(-1, rank::kEssential, 0).colour = Colour::kRed;
      } else if (!spec_.operations.empty() && client == spec_.params.workload().clients()) {
        if (std::exchange(has_told_recovery, true)) continue;
        tell(-2, rank::kReaction, kRarelyNews).text += ", which tests the recovery";
      } else if (!spec_.operations.empty()) {
        tell(status, rank::kPlot + 2, kAlwaysNews);
      } else if (request.status != Operation::Status::kOk && request.end_ns) {
        tell(status, rank::kReaction, kRarelyNews);
      }
    }
  }

  std::vector<MainEvent> events;

 private:
  MainEvent& add(Chronicle::Moment moment, Who who, std::string text, std::pair<Source, int> kind,
                 int first_rank, int repeat_cost) {
    const Colour colour = who.kind == Who::kFault ? Colour::kYellow : Colour::kNone;
    events.push_back({moment, who, std::move(text), kind, first_rank, repeat_cost, colour});
    return events.back();
  }

  // Returns for each report whether it is a timeout that has led to a campaign, or a campaign that
  // its node has won.
  std::vector<bool> won_campaigns() const {
    std::vector<bool> is_won(chronicle_.reports.size());
    std::map<std::tuple<NoteKind, uint32_t, uint64_t>, size_t> latest;  // by kind, host and term
    for (size_t i = 0; i < is_won.size(); ++i) {
      const auto& [moment, host, note] = chronicle_.reports[i];
      if (note.kind == election_timeout || note.kind == became_candidate)
        latest[{note.kind, host, note.a}] = i;
      if (note.kind != became_candidate && note.kind != became_leader) continue;
      const auto before = latest.find(
          {note.kind == became_leader ? became_candidate : election_timeout, host, note.a});
      if (before != latest.end()) is_won[before->second] = true;
    }
    return is_won;
  }

  // Returns "" for a note of another system that has no words here. The simulator infers such
  // notes, and they lack the numbers that note_text() needs.
  std::string text_of(const Note& note) const {
    const bool is_program = !spec_.subject.source.empty();
    const bool is_own = !is_program && !spec_.subject.infers_notes;
    switch (note.kind) {
      case became_leader:
        return is_program ? "says that it leads" : fmt::format("leads term {}", note.a);
      case became_candidate: return fmt::format("campaigns in term {}, and does not win", note.a);
      case recovered:
        return is_own
                   ? fmt::format("restarts in term {}, with a log up to entry {}", note.a, note.b)
                   : "restarts";
      case log_truncated:
        return fmt::format(
            "replaces {} with the leader's",
            is_own ? "its " + entries_text(LogIndex(note.a), LogIndex(note.a + note.b - 1))
                   : "entries");
      case commit_waits_for_own_term:
        return fmt::format("has entry {} of term {} on a majority, but does not commit it yet",
                           note.a, note.b);
      case pre_vote_refused_log_behind:
      case vote_refused_log_behind:
        if (note.a < note.b) return note_text(note);
        return fmt::format(
            "{}vote for n{} refused: its log is no shorter, but ends in an older term",
            note.kind == vote_refused_log_behind ? "" : "pre-", note.peer.value());
      case repair_begun: return "starts with a damaged log, and may not vote until it is repaired";
      case transfer_sent: return fmt::format("hands leadership over to n{}", note.peer.value());
      case snapshot_installed: return fmt::format("installs a snapshot up to entry {}", note.a);
      default: return is_own ? note_text(note) : "";
    }
  }

  static std::string voters_text(const std::set<uint32_t>& hosts) {
    std::string names;
    for (const uint32_t host : hosts) add_to_list(names, ", ", to_string(Who::node(host + 1)));
    if (names.empty()) return names;
    return fmt::format(", with the vote{} of {}", hosts.size() == 1 ? "" : "s", names);
  }

  // The line stands at the time of the answer, so it gives the time of a request that has waited.
  static std::string request_text(const Story::Request& request) {
    constexpr int64_t kQuickNs = 100'000'000;
    if (!request.end_ns) return request.text + " has no answer when the run ends";
    std::string answer = request.answer;
    if (request.status == Operation::Status::kUnknown) answer = "unknown outcome";
    if (request.status == Operation::Status::kFailed) answer = "not applied";
    if (request.status == Operation::Status::kRejected) answer.insert(0, "refused: ");
    if (*request.end_ns - request.begin_ns > kQuickNs)
      answer += fmt::format(" (sent at {} ms)", request.begin_ns / 1'000'000);
    return fmt::format("{} -> {}", request.text, answer);
  }

  const RunSpec& spec_;
  const RunResult& result_;
  const Chronicle& chronicle_;
};

}  // namespace

std::vector<MainEvent> main_events(const RunSpec& spec, const RunResult& result,
                                   const Chronicle& chronicle, VirtualTime end,
                                   const std::set<NoteKind>& featured) {
  Teller teller(spec, result, chronicle);
  teller.tell_faults();
  teller.tell_lines();
  teller.tell_notes(featured);
  teller.tell_logs();
  teller.tell_requests();
  std::vector<MainEvent> events = std::move(teller.events);
  std::erase_if(events, [&](const MainEvent& event) { return event.moment.at > end; });
  std::ranges::stable_sort(events, {}, &MainEvent::moment);
  return events;
}

}  // namespace tally::sim
