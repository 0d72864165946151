// Applies random commands to the replicated state and to a simple model, and compares the results.
// The model implements the same rules in a second, independent way: it uses ordered maps, and
// searches them completely each time.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "tests/core/counter_state.h"

namespace tally {
namespace {

constexpr uint64_t kOriginKeyCountMax = 2;

// One random command. Each kind of command uses only some of the fields.
struct Step {
  enum class Kind { kNoop, kOpen, kAdd, kClose, kAddOnce } kind = Kind::kNoop;
  uint64_t advance = 0;    // how far log time advances before the command
  int64_t timeout_ns = 0;  // for kOpen and kAddOnce
  uint64_t count_max = 0;  // for kOpen and kAddOnce
  uint64_t key = 0;        // only for kAddOnce
  uint64_t origin = 0;     // only for kAddOnce
  // The arguments for kAdd and kAddOnce, which increment a counter, and for kClose, which closes a
  // session. In a generated command, `request.session.number` chooses a session by age: 0 is the
  // newest session, 1 is the one before, and so on. The test replaces this number with a real
  // session id before it applies the command.
  SessionIncrement request;
};

void showValue(const Step& step, std::ostream& out) {
  out << fmt::format(
      "{{kind {} advance {} timeout {} max {} key {} origin {} asks {} name {} delta {} lower {} "
      "upper {} "
      "session {} sequence {} first {}}}",
      static_cast<int>(step.kind), step.advance, step.timeout_ns, step.count_max, step.key,
      step.origin, step.request.is_outcome_query, step.request.name, step.request.delta,
      step.request.lower.value_or(kLowest), step.request.upper.value_or(kHighest),
      step.request.session.number, step.request.sequence, step.request.first_outstanding);
}

// A second, simpler implementation of the replicated state. It predicts the result that the real
// one must give for each command.
class Model {
 public:
  Result apply(const Step& step, uint64_t now, uint64_t index) {
    now_ = std::max(now_, now);
    std::erase_if(sessions_, [&](const auto& item) {
      return now_ - item.second.last_use > item.second.timeout;
    });
    std::erase_if(keys_, [&](const auto& item) { return now_ > item.second.delete_at; });
    if (step.kind == Step::Kind::kNoop) return {};
    if (step.kind == Step::Kind::kAdd) return add(step.request, index);
    if (step.kind == Step::Kind::kAddOnce) return add_once(step, index);
    if (step.kind == Step::Kind::kClose) {
      const auto found = sessions_.find(step.request.session.number);
      if (found != sessions_.end() && step.request.session.secret == Bits128()) {
        sessions_.erase(found);
      }
      return {};
    }
    if (sessions_.size() >= step.count_max) return rejected(Reason::kSessionsFull);
    sessions_[index].last_use = now_;
    sessions_[index].timeout = static_cast<uint64_t>(step.timeout_ns);
    return ok();
  }

  // Returns a text that describes the whole state. Equal states have equal texts.
  std::string text() const {
    std::string out = fmt::format("time {}\n", now_);
    for (const auto& [name, value] : counters_) {
      if (value != 0) out += fmt::format("{} = {}\n", name, value);
    }
    for (const auto& [id, session] : sessions_) {
      out += fmt::format("session {} first {} used {} timeout {}\n", id, session.first,
                         session.last_use, session.timeout);
      for (const auto& [sequence, done] : session.done) out += text_of(sequence, done);
    }
    for (const auto& [key, value] : keys_) {
      out += fmt::format("key until {} and {} from {}\n", value.expires_at, value.delete_at,
                         value.origin) +
             text_of(key, value.done);
    }
    return out;
  }
  int64_t value(const std::string& name) const {
    const auto found = counters_.find(name);
    return found == counters_.end() ? 0 : found->second;
  }
  size_t session_count() const { return sessions_.size(); }
  size_t key_count() const { return keys_.size(); }

 private:
  // A request that was answered, and its result. A repeated request must get the same result.
  struct StoredResult {
    Result result;
    Bytes command;
    uint64_t index = 0;  // the log entry whose command determined the result
  };
  struct Key {
    uint64_t expires_at = 0;
    uint64_t delete_at = 0;
    uint64_t origin = 0;
    StoredResult done;
  };
  struct Session {
    uint64_t first = 1;
    uint64_t last_use = 0;
    uint64_t timeout = 0;
    std::map<uint64_t, StoredResult> done;  // by sequence number
  };

  static std::string text_of(uint64_t number, const StoredResult& done) {
    return fmt::format("  {} -> {} {} {} {} at {} for {}\n", number, to_string(done.result.outcome),
                       to_string(done.result.reason), to_string(done.result.answer.error),
                       done.result.answer.value, done.index, done.command.view());
  }

  Result add_once(const Step& step, uint64_t index) {
    const auto found = keys_.find(step.key);
    if (found != keys_.end() && now_ <= found->second.expires_at) {
      return answer_repeated_request(found->second.done, step.request);
    }
    if (found != keys_.end() && step.request.is_outcome_query) return rejected(Reason::kExpired);
    if (found == keys_.end() && !has_room_for_key(step)) {
      return {.outcome = Outcome::kNotApplied, .reason = Reason::kKeysFull};
    }
    Key& key = keys_[step.key];
    key.origin = step.origin;
    key.expires_at = now_ + static_cast<uint64_t>(step.timeout_ns);
    key.delete_at = key.expires_at + static_cast<uint64_t>(step.timeout_ns);
    return answer_new_request(key.done, step.request, index);
  }

  // Returns true if the table of idempotency keys has room for the key of `step`.
  bool has_room_for_key(const Step& step) const {
    if (keys_.size() >= step.count_max) return false;
    // Count the idempotency keys that this client's address already uses. Each address has two
    // separate limits: one for keys stored by increments, and one for keys stored by "was it
    // applied?" queries.
    const auto held = static_cast<uint64_t>(std::ranges::count_if(keys_, [&](const auto& each) {
      const bool was_question = each.second.done.result.reason == Reason::kNeverApplied;
      return each.second.origin == step.origin && was_question == step.request.is_outcome_query;
    }));
    // A client address may store another idempotency key only if `held` is below both the number of
    // free slots and kOriginKeyCountMax. So one address gets at most about half of the room. For
    // example, in an empty table with 10 slots, an address can store 5 keys. These limits do not
    // apply to the special address 0.
    return step.origin == 0 ||
           held < std::min<uint64_t>(step.count_max - keys_.size(), kOriginKeyCountMax);
  }

  Result answer_new_request(StoredResult& done, const SessionIncrement& request, uint64_t index) {
    done = {request.is_outcome_query ? rejected(Reason::kNeverApplied) : execute(request),
            request.command(), index};
    return done.result;
  }
  static Result answer_repeated_request(const StoredResult& done, const SessionIncrement& request) {
    const bool was_question = done.result.reason == Reason::kNeverApplied;
    if (request.is_outcome_query || was_question || done.command == request.command()) {
      return repeated(done.result);
    }
    return rejected(Reason::kOtherCommand);
  }

  Result add(const SessionIncrement& request, uint64_t index) {
    const auto found = sessions_.find(request.session.number);
    if (found == sessions_.end() || request.session.secret != Bits128()) {
      return rejected(Reason::kExpired);
    }
    Session& session = found->second;
    session.last_use = now_;
    session.first = std::max(session.first, request.first_outstanding);
    std::erase_if(session.done, [&](const auto& item) { return item.first < session.first; });
    if (request.sequence < session.first) return rejected(Reason::kStaleSequence);
    if (request.sequence > session.first + kSessionWindow - 1) return rejected(Reason::kWindow);
    const auto done = session.done.find(request.sequence);
    if (done != session.done.end()) return answer_repeated_request(done->second, request);
    return answer_new_request(session.done[request.sequence], request, index);
  }

  Result execute(const SessionIncrement& request) {
    const __int128_t sum = static_cast<__int128_t>(value(request.name)) + request.delta;
    if (sum < kLowest || sum > kHighest) return kOverflows;
    if (request.lower && sum < *request.lower) return kOutOfBounds;
    if (request.upper && sum > *request.upper) return kOutOfBounds;
    counters_[request.name] = static_cast<int64_t>(sum);
    return ok(static_cast<int64_t>(sum));
  }

  uint64_t now_ = 0;
  std::map<std::string, int64_t> counters_;
  std::map<uint64_t, Session> sessions_;
  std::map<uint64_t, Key> keys_;
};

rc::Gen<int64_t> deltas() {
  return rc::gen::weightedOneOf<int64_t>(
      {{8, rc::gen::inRange<int64_t>(-3, 4)},
       {1, rc::gen::element(kLowest, kLowest + 1, kHighest - 1, kHighest)}});
}

rc::Gen<std::optional<int64_t>> bounds() {
  return rc::gen::weightedOneOf<std::optional<int64_t>>(
      {{3, rc::gen::just(std::optional<int64_t>())},
       {2, rc::gen::map(rc::gen::inRange<int64_t>(-6, 7),
                        [](int64_t bound) { return std::optional(bound); })}});
}

rc::Gen<SessionIncrement> requests() {
  return rc::gen::build<SessionIncrement>(
      rc::gen::set(&SessionIncrement::name,
                   rc::gen::element<std::string>("a", "b", "a longer name than fits inline")),
      rc::gen::set(&SessionIncrement::delta, deltas()),
      rc::gen::set(&SessionIncrement::lower, bounds()),
      rc::gen::set(&SessionIncrement::upper, bounds()),
      rc::gen::set(&SessionIncrement::session,
                   // Pick one of 3 sessions. A session id includes a secret, like a password. In 1
                   // of 16 cases, use a wrong secret, so that the request must be refused.
                   rc::gen::map(rc::gen::inRange<uint64_t>(0, 48),
                                [](uint64_t bits) {
                                  return SessionId(bits % 3, {0, bits / 3 == 0 ? 1u : 0u});
                                })),
      rc::gen::set(&SessionIncrement::is_outcome_query,
                   rc::gen::weightedElement<bool>({{9, false}, {1, true}})),
      rc::gen::set(&SessionIncrement::sequence,
                   rc::gen::weightedOneOf<uint64_t>({{9, rc::gen::inRange<uint64_t>(0, 8)},
                                                     {1, rc::gen::inRange<uint64_t>(60, 75)}})),
      rc::gen::set(&SessionIncrement::first_outstanding,
                   rc::gen::weightedOneOf<uint64_t>({{9, rc::gen::inRange<uint64_t>(0, 4)},
                                                     {1, rc::gen::inRange<uint64_t>(4, 12)}})));
}

rc::Gen<Step> steps() {
  return rc::gen::build<Step>(
      rc::gen::set(&Step::kind, rc::gen::weightedElement<Step::Kind>({{1, Step::Kind::kNoop},
                                                                      {3, Step::Kind::kOpen},
                                                                      {16, Step::Kind::kAdd},
                                                                      {1, Step::Kind::kClose},
                                                                      {6, Step::Kind::kAddOnce}})),
      rc::gen::set(&Step::key, rc::gen::inRange<uint64_t>(0, 6)),
      rc::gen::set(&Step::origin, rc::gen::inRange<uint64_t>(0, 3)),
      rc::gen::set(&Step::advance,
                   rc::gen::weightedOneOf<uint64_t>(
                       {{8, rc::gen::just(uint64_t{0})}, {2, rc::gen::inRange<uint64_t>(0, 8)}})),
      rc::gen::set(&Step::timeout_ns, rc::gen::inRange<int64_t>(0, 60)),
      rc::gen::set(&Step::count_max, rc::gen::inRange<uint64_t>(0, 5)),
      rc::gen::set(&Step::request, requests()));
}

Bytes encode(const Step& step) {
  if (step.kind == Step::Kind::kNoop) return {};
  if (step.kind == Step::Kind::kAdd) return increment_data(step.request);
  if (step.kind == Step::Kind::kAddOnce) {
    return keyed_increment_data({0, step.key}, step.request, static_cast<uint64_t>(step.timeout_ns),
                                step.count_max, Origin(step.origin), kOriginKeyCountMax);
  }
  if (step.kind == Step::Kind::kClose) return close_session_data(step.request.session);
  return open_session_data(static_cast<uint64_t>(step.timeout_ns), step.count_max);
}

RC_GTEST_PROP(ReplicatedStateProperty, AgreesWithTheModel, ()) {
  const auto script = *rc::gen::scale(3.0, rc::gen::container<std::vector<Step>>(steps()));
  Model model;
  ReplicatedState state = counter_state();
  ReplicatedState replica = counter_state();
  std::vector<uint64_t> opened = {0};
  std::vector<SessionIncrement> sent;
  std::map<std::string, uint64_t> hash_of_state;
  std::map<uint64_t, std::string> state_of_hash;
  std::set<std::string> seen;  // the kinds of results that have occurred
  uint64_t now = 0;
  uint64_t index = 0;
  for (Step step : script) {
    now += step.advance;
    ++index;
    // The commands were generated before any session id existed. So they choose a session by age: 0
    // is the newest, 1 the second newest, and so on.
    const uint64_t back = std::min<uint64_t>(step.request.session.number, opened.size() - 1);
    step.request.session.number = opened[opened.size() - 1 - back];
    // Every third increment repeats an earlier request.
    if (step.kind == Step::Kind::kAdd) {
      if (index % 3 == 0 && !sent.empty()) step.request = sent[index % sent.size()];
      sent.push_back(step.request);
    }
    const Entry entry{LogIndex(index), Term(1), LogTime(now),
                      step.kind == Step::Kind::kNoop ? EntryType::kNoop : EntryType::kCommand,
                      encode(step)};
    const Result expected = model.apply(step, now, index);
    const std::span<const Answer> answers = state.apply(entry);
    RC_ASSERT(answers.size() == (step.kind == Step::Kind::kNoop ? 0u : 1u));
    const Result result = answers.empty() ? Result{} : result_of(answers.front());
    seen.insert(std::string(to_string(result.reason)) + (result.duplicate ? " again" : ""));
    RC_ASSERT(result == expected);
    RC_ASSERT(std::ranges::equal(replica.apply(entry), answers));
    if (step.kind == Step::Kind::kOpen && result.outcome == Outcome::kOk) opened.push_back(index);

    RC_ASSERT(counters_in(state).value(step.request.name) == model.value(step.request.name));
    RC_ASSERT(state.session_count() == model.session_count());
    RC_ASSERT(state.key_count() == model.key_count());
    RC_ASSERT(state.history_hash() == replica.history_hash());
    // Equal states must have equal hashes, even if different commands have led to them. Different
    // states must have different hashes.
    const std::string text = model.text();
    const uint64_t hash = state.state_hash();
    RC_ASSERT(hash_of_state.emplace(text, hash).first->second == hash);
    RC_ASSERT(state_of_hash.emplace(hash, text).first->second == text);
  }
  RC_CLASSIFY(seen.size() >= 5, "five kinds of results or more");
  RC_CLASSIFY(seen.contains("none again"), "repeated success");
  RC_CLASSIFY(seen.contains("refused again"), "repeated refusal");
}

// Increments that share one log entry must have the same effect as increments in separate entries.
RC_GTEST_PROP(ReplicatedStateProperty, IncrementsGiveTheSameResultsInOneEntryAsInSeveral, ()) {
  auto asked = *rc::gen::container<std::vector<SessionIncrement>>(requests());
  if (asked.empty()) return;
  ReplicatedState apart = counter_state();
  ReplicatedState together = counter_state();
  const auto entry_of = [](const ReplicatedState& state, Bytes data) {
    return Entry{state.applied_index() + 1, Term(1), LogTime(7), EntryType::kCommand,
                 std::move(data)};
  };
  for (int i = 0; i < 3; ++i) {
    apart.apply(entry_of(apart, open_session_data()));
    together.apply(entry_of(together, open_session_data()));
  }
  std::vector<Result> wanted;
  std::string data;
  for (SessionIncrement& request : asked) {
    ++request.session.number;
    const Bytes one = increment_data(request);
    wanted.push_back(result_of(apart.apply(entry_of(apart, one)).front()));
    data += one.view();
  }
  std::vector<Result> results;
  for (const Answer& answer : together.apply(entry_of(together, Bytes(data)))) {
    results.push_back(result_of(answer));
  }
  RC_ASSERT(results == wanted);
  RC_ASSERT(together.machine().hash() == apart.machine().hash());
  RC_CLASSIFY(asked.size() > 5, "more than five");
}

}  // namespace
}  // namespace tally
