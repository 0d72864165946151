#include "core/session/sessions.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/packed.h"

namespace tally {
namespace {

// The heap of deadlines may grow to twice the number of open sessions plus this slack. Then it is
// rebuilt, to drop the deadlines of closed sessions.
constexpr size_t kDeadlinesSlack = 64;

// When a session changes, recomputing its hash is put off until later. Once this many sessions are
// waiting, their hashes are all recomputed, so that the backlog stays small.
constexpr size_t kChangedSessionsMax = 64;

// Mixed into each hash, so that a session and an answer get different hashes even if they contain
// the same numbers.
enum class HashKind : uint64_t { kSession = 1, kAnswer };

void reject(Reason reason, Answer& answer) {
  answer.outcome = Outcome::kRejected;
  answer.reason = reason;
}

}  // namespace

// Reads the sessions for a snapshot.
class Sessions::Source final : public SnapshotSource {
 public:
  explicit Source(Sessions& sessions)
      : sessions_(sessions), capture_(sessions.sessions_), unread_hash_sum_(sessions.hash()) {
    CHECK(sessions_.capture_ == nullptr, "a second snapshot of the sessions at the same time");
    sessions_.capture_ = &capture_;
  }
  ~Source() override { sessions_.capture_ = nullptr; }
  bool read(std::string& item) override {
    const bool has_read = capture_.read([&](uint64_t number, const Session& session) {
      CHECK(!session.has_changed, "session {} has changed since the snapshot began", number);
      unread_hash_sum_ -= session.hash;
      write_session(number, session, item);
    });
    CHECK(has_read || unread_hash_sum_ == 0, "a snapshot lacks the sessions with which it began");
    return has_read;
  }

 private:
  Sessions& sessions_;
  Capture capture_;
  uint64_t unread_hash_sum_;
};

std::vector<uint64_t> Sessions::numbers() const {
  std::vector<uint64_t> numbers;
  for (const auto& [number, session] : sessions_) numbers.push_back(number);
  return numbers;
}

void Sessions::set_time(LogTime now) {
  CHECK(now >= now_);
  now_ = now;
  while (!deadlines_.empty() && deadlines_.front().at < now_) {
    std::pop_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
    Deadline& due = deadlines_.back();
    const auto found = sessions_.find(due.session);
    const bool open = found != sessions_.end();
    if (open && found->second.expires_at >= now_) {
      // This deadline is out of date: the session has been used since, and now expires later. Put
      // the new deadline on the heap.
      due.at = found->second.expires_at;
      std::push_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
      continue;
    }
    if (open) end(found);
    deadlines_.pop_back();
  }
}

bool Sessions::open(const SessionId& id, const LogCommand& command) {
  CHECK(command.kind == LogCommand::Kind::kOpenSession);
  const bool exists = sessions_.contains(id.number);
  if (exists || sessions_.size() >= command.session_count_max) return false;
  if (capture_ != nullptr) capture_->save_old_value(id.number, nullptr);
  Session session;
  session.secret = id.secret;
  session.timeout_ns = command.timeout_ns;
  session.expires_at = saturating_add(now_, session.timeout_ns);
  add(id.number, std::move(session));
  return true;
}

// Returns the session with this id, or sessions_.end() if there is none.
auto Sessions::find(const SessionId& id) -> Capture::Map::iterator {
  const auto found = sessions_.find(id.number);
  return found == sessions_.end() || found->second.secret == id.secret ? found : sessions_.end();
}

void Sessions::close(const SessionId& id) {
  const auto found = find(id);
  if (found == sessions_.end()) return;
  end(found);
  // Leave the closed session's deadline in the heap, because searching for it would be slow. Such
  // leftover deadlines are removed all at once below, when there are too many.
  if (deadlines_.size() <= 2 * sessions_.size() + kDeadlinesSlack) return;
  // By now, most entries in the heap of deadlines belong to closed sessions. Rebuild the heap from
  // the open sessions only.
  deadlines_.clear();
  for (const auto& [number, session] : sessions_) schedule_expiry(number, session);
}

void Sessions::end(Capture::Map::iterator session) {
  if (capture_ != nullptr) capture_->save_old_value(session->first, &session->second);
  update_hashes();  // so that changed_ does not point at the deleted session
  hash_sum_ -= session->second.hash;
  reply_bytes_ -= reply_bytes_before(UINT64_MAX, session->second);
  sessions_.erase(session);
}

void Sessions::add(uint64_t number, Session&& session) {
  session.id_hash = draw(static_cast<uint64_t>(HashKind::kSession), number, session.secret.high,
                         session.secret.low);
  reply_bytes_ += reply_bytes_before(UINT64_MAX, session);
  schedule_expiry(number, session);
  const auto [added, is_new] = sessions_.emplace(number, std::move(session));
  CHECK(is_new);
  mark_changed(added->second);
}

void Sessions::schedule_expiry(uint64_t number, const Session& session) {
  deadlines_.push_back({.at = session.expires_at, .session = number});
  std::push_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
}

void Sessions::execute(const LogCommand& request, LogIndex index, StateMachine& machine,
                       Answer& answer) {
  answer.index = index;
  answer.reply.clear();
  answer.duplicate = false;
  const auto found = find(request.session);
  if (found == sessions_.end()) return reject(Reason::kExpired, answer);
  Session& session = found->second;
  if (capture_ != nullptr) capture_->save_old_value(found->first, &session);
  session.expires_at = saturating_add(now_, session.timeout_ns);
  forget_answers_before(request.first_outstanding, session);
  answer_request(request, session, machine, answer);
  mark_changed(session);
}

void Sessions::answer_request(const LogCommand& request, Session& session, StateMachine& machine,
                              Answer& answer) {
  const uint64_t sequence = request.sequence;
  if (sequence < session.first_outstanding) return reject(Reason::kStaleSequence, answer);
  if (sequence - session.first_outstanding >= kSessionWindow) {
    return reject(Reason::kWindow, answer);
  }
  ensure_slot_for(sequence, session);
  AnswerSlot& slot = session.slot_for(sequence);
  if (slot.sequence == sequence) return slot.stored.answer_retry(request.command, machine, answer);
  slot.sequence = sequence;
  slot.stored.execute(now_, request.command, answer.index, machine);
  reply_bytes_ += slot.stored.answer.reply.size();
  answer = slot.stored.answer;
}

void Sessions::forget_answers_before(uint64_t first_outstanding, Session& session) {
  if (first_outstanding <= session.first_outstanding) return;
  const uint64_t count =
      std::min<uint64_t>(first_outstanding - session.first_outstanding, session.answers.size());
  for (uint64_t i = 0; i < count; ++i) {
    AnswerSlot& slot = session.slot_for(session.first_outstanding + i);
    if (slot.sequence != 0) reply_bytes_ -= slot.stored.answer.reply.size();
    slot.sequence = 0;
    slot.hash = 0;
    // Release the memory of a long reply. clear() would keep the buffer, so swap with an empty
    // string instead. A short reply has no buffer, because it fits inside the std::string object.
    std::string& reply = slot.stored.answer.reply;
    if (reply.capacity() > sizeof(reply)) std::string().swap(reply);
  }
  session.first_outstanding = first_outstanding;
}

// Enlarges session.answers, if necessary, so that it can hold the answer to the request with the
// number `sequence`.
// REQUIRES: session.first_outstanding <= sequence < session.first_outstanding + kSessionWindow
void Sessions::ensure_slot_for(uint64_t sequence, Session& session) {
  CHECK(sequence - session.first_outstanding < kSessionWindow);
  size_t size = std::max<size_t>(session.answers.size(), 1);
  while (size <= sequence - session.first_outstanding) size *= 2;
  if (size == session.answers.size()) return;
  std::vector<AnswerSlot> old(size);
  old.swap(session.answers);
  for (AnswerSlot& slot : old) {
    if (slot.sequence != 0) session.slot_for(slot.sequence) = std::move(slot);
  }
}

// ---- The size of the stored replies

uint64_t Sessions::reply_bytes_before(uint64_t sequence, const Session& session) {
  uint64_t bytes = 0;
  for (const AnswerSlot& slot : session.answers) {
    if (slot.sequence != 0 && slot.sequence < sequence) bytes += slot.stored.answer.reply.size();
  }
  return bytes;
}

bool Sessions::has_answered(const LogCommand& request) const {
  const auto found = sessions_.find(request.session.number);
  if (found == sessions_.end() || request.sequence == 0) return false;
  const std::vector<AnswerSlot>& slots = found->second.answers;
  return std::any_of(slots.begin(), slots.end(),
                     [&](const AnswerSlot& slot) { return slot.sequence == request.sequence; });
}

uint64_t Sessions::confirmed_bytes(const LogCommand& request) const {
  const auto found = sessions_.find(request.session.number);
  return found == sessions_.end() ? 0
                                  : reply_bytes_before(request.first_outstanding, found->second);
}

// ---- Hashes

uint64_t Sessions::hash() const {
  update_hashes();
  return hash_sum_;
}

// Marks the session's hash as out of date. The hash covers the session's stored answers, most of
// which are soon deleted again. So it is cheaper to recompute it later than after every change.
void Sessions::mark_changed(Session& session) {
  if (session.has_changed) return;
  if (changed_.size() == kChangedSessionsMax) update_hashes();
  session.has_changed = true;
  changed_.push_back(&session);
}

void Sessions::update_hashes() const {
  for (const Session* session : changed_) {
    uint64_t answers_hash = 0;
    for (const AnswerSlot& slot : session->answers) {
      if (slot.sequence != 0 && slot.hash == 0) {
        slot.hash =
            draw(static_cast<uint64_t>(HashKind::kAnswer), slot.sequence, slot.stored.hash());
      }
      answers_hash += slot.hash;
    }
    hash_sum_ -= session->hash;
    session->hash = draw(session->id_hash, session->first_outstanding, session->timeout_ns,
                         session->expires_at.value(), answers_hash);
    hash_sum_ += session->hash;
    session->has_changed = false;
  }
  changed_.clear();
}

// ---- Snapshots

std::unique_ptr<SnapshotSource> Sessions::begin_snapshot() {
  return std::make_unique<Source>(*this);
}

void Sessions::write_session(uint64_t number, const Session& session, std::string& item) {
  put_number(number, item);
  put_bits(session.secret, item);
  put_number(session.first_outstanding, item);
  put_number(session.timeout_ns, item);
  put_number(session.expires_at.value(), item);
  for (uint64_t i = 0; i < session.answers.size(); ++i) {
    const uint64_t sequence = session.first_outstanding + i;
    const AnswerSlot& slot = session.answers[sequence & (session.answers.size() - 1)];
    if (slot.sequence == 0) continue;
    put_number(sequence, item);
    slot.stored.write(item);
  }
}

bool Sessions::load(std::string_view item) {
  PackedReader reader(item);
  const uint64_t number = reader.number();
  Session session;
  session.secret = reader.bits();
  session.first_outstanding = reader.number();
  session.timeout_ns = reader.number();
  session.expires_at = LogTime(reader.number());
  const bool in_order = sessions_.empty() || sessions_.rbegin()->first < number;
  if (number == 0 || !in_order) reader.fail();
  uint64_t next_sequence = session.first_outstanding;
  while (reader.ok() && !reader.rest().empty()) {
    AnswerSlot slot;
    slot.sequence = reader.number();
    slot.stored.read(reader);
    const bool valid = slot.sequence != 0 && slot.sequence >= next_sequence &&
                       slot.sequence - session.first_outstanding < kSessionWindow;
    if (!valid) reader.fail();
    if (!reader.ok()) break;
    next_sequence = slot.sequence + 1;
    ensure_slot_for(slot.sequence, session);
    session.slot_for(slot.sequence) = std::move(slot);
  }
  if (!reader.ok()) return false;
  add(number, std::move(session));
  return true;
}

}  // namespace tally
