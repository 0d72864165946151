#include "net/redis/bundle.h"

#include "core/check.h"
#include "net/redis/resp.h"

namespace tally {
namespace {

// When a RedisBundle is cleared, buffers of up to this many bytes are kept, so that the next
// commands need no new allocation. Larger buffers are freed.
constexpr size_t kKeptCapacityMax = 256;
// The server limits its load by giving each command a weight. A command weighs 1, plus 1 for every
// 16 counters that it accesses.
constexpr size_t kOperationsPerWeight = 16;

// Tells from the answer to an increment by 0 whether the counter exists (see CounterAnswer).
bool exists(const CounterAnswer& answer) { return answer.value != 0 || answer.name_hash != 0; }

void put_value(const CounterAnswer& answer, bool resp3, std::string& out) {
  if (!exists(answer)) return put_null(out, resp3);
  put_bulk_integer(out, answer.value);
}

// Returns false if the reply is an error.
bool put_change(RedisBundle::Reply reply, const ChangeAnswer& answer, bool resp3,
                std::string& out) {
  using enum RedisBundle::Reply;
  switch (reply) {
    case kOneIfApplied: put_integer(out, answer.is_applied ? 1 : 0); break;
    case kOkIfApplied: answer.is_applied ? put_simple(out, "OK") : put_null(out, resp3); break;
    case kOldValue:
      answer.existed ? put_bulk_integer(out, answer.counter.value) : put_null(out, resp3);
      break;
    case kSaturatedSum:
      if (!answer.is_applied) {
        put_error(out, "ERR applied increment would overflow");
        return false;
      }
      [[fallthrough]];
    case kSum:
      put_array(out, 2);
      put_integer(out, answer.counter.value);
      put_integer(out, answer.added);
      break;
    case kSecondsLeft: put_lifetime(out, answer.existed, answer.left_ms, 1000); break;
    case kMsLeft: put_lifetime(out, answer.existed, answer.left_ms, 1); break;
    case kType: put_simple(out, answer.existed ? "string" : "none"); break;
  }
  return true;
}

}  // namespace

void put_lifetime(std::string& out, bool exists, std::optional<uint64_t> left_ms,
                  uint64_t unit_ms) {
  if (!left_ms) return put_integer(out, exists ? -1 : -2);
  put_integer(out, static_cast<int64_t>((*left_ms + unit_ms / 2) / unit_ms));
}

RedisBundle RedisBundle::for_transaction() {
  RedisBundle bundle;
  bundle.is_for_transaction_ = true;
  return bundle;
}

// Each operation that writes follows a kHold, unless it deletes.
void RedisBundle::mark(CounterMark mark) {
  append_mark(mark, command_);
  ++mark_count_;
}

// At feature level 3, only a transaction finds the counters that it has left at 0.
void RedisBundle::end_write() {
  if (!is_for_transaction_) mark(CounterMark::kEnd);
}

void RedisBundle::add_change(const Change& change, Reply reply) {
  const bool reads =
      reply == Reply::kSecondsLeft || reply == Reply::kMsLeft || reply == Reply::kType;
  if (!reads) mark(CounterMark::kHold);
  append_change(change, command_);
  if (!reads) end_write();
  reply_specs_.push_back({Kind::kChange, static_cast<uint32_t>(reply)});
  ++(reads ? read_count_ : increment_count_);
  ++weight_;
}

void RedisBundle::add_mset(std::span<const Change> changes) {
  for (const Change& change : changes) {
    mark(CounterMark::kHold);
    append_change(change, command_);
  }
  end_write();
  reply_specs_.push_back({Kind::kMset, static_cast<uint32_t>(changes.size())});
  increment_count_ += changes.size();
  weight_ += 1 + changes.size() / kOperationsPerWeight;
}

void RedisBundle::append_deletion(std::string_view name) {
  append_change({.kind = Change::Kind::kSet, .name = name, .lifetime = Change::Lifetime::kRemove},
                command_);
}

void RedisBundle::add_get_and_delete(std::string_view name) {
  append_deletion(name);
  reply_specs_.push_back({Kind::kChange, static_cast<uint32_t>(Reply::kOldValue)});
  ++increment_count_;
  ++weight_;
}

void RedisBundle::add_delete(std::span<const std::string_view> names) {
  for (const std::string_view name : names) append_deletion(name);
  reply_specs_.push_back({Kind::kDelete, static_cast<uint32_t>(names.size())});
  increment_count_ += names.size();
  weight_ += 1 + names.size() / kOperationsPerWeight;
}

void RedisBundle::add_increment(const Increment& increment) {
  mark(CounterMark::kHold);
  append_operation(increment, command_);
  end_write();
  reply_specs_.push_back({Kind::kIncrement});
  ++increment_count_;
  ++weight_;
}

void RedisBundle::add_get(std::string_view name) { add_reads(Kind::kGet, {&name, 1}); }

void RedisBundle::add_mget(std::span<const std::string_view> names) {
  add_reads(Kind::kMget, names);
}

void RedisBundle::add_exists(std::span<const std::string_view> names) {
  add_reads(Kind::kExists, names);
}

// A read is encoded as an increment by 0. Such an increment does not change the counter, and its
// answer is the counter's value.
void RedisBundle::add_reads(Kind kind, std::span<const std::string_view> names) {
  for (const std::string_view name : names) append_operation({.name = name}, command_);
  reply_specs_.push_back({kind, static_cast<uint32_t>(names.size())});
  read_count_ += names.size();
  // A read of many counters counts as several commands towards the server's load limit. Its reply
  // is long, and stays in memory in case of a retry.
  weight_ += 1 + names.size() / kOperationsPerWeight;
}

void RedisBundle::add_known_reply(std::string_view reply) {
  known_replies_ += reply;
  reply_specs_.push_back({Kind::kKnownReply, static_cast<uint32_t>(reply.size())});
}

void RedisBundle::add_transaction(const RedisBundle& transaction) {
  CHECK(empty());
  append_transaction(Kind::kTransaction, transaction);
}

void RedisBundle::add_whole_transaction(const RedisBundle& transaction) {
  CHECK(!has_transaction());
  append_transaction(Kind::kWholeTransaction, transaction);
  queued_count_ += static_cast<uint32_t>(1 + transaction.size());
}

bool RedisBundle::remove_marks() {
  if (mark_count_ == 0) return false;
  command_ = without_marks(command_);
  mark_count_ = 0;
  return true;
}

void RedisBundle::append_transaction(Kind kind, const RedisBundle& transaction) {
  CHECK(transaction.is_for_transaction_ && !is_for_transaction_);
  command_ += transaction.command_;
  mark_count_ += transaction.mark_count_;
  if (transaction.mark_count_ > 0) end_write();
  inner_count_ += static_cast<uint32_t>(transaction.size());
  known_replies_ += transaction.known_replies_;
  reply_specs_.push_back({kind, static_cast<uint32_t>(transaction.reply_specs_.size())});
  reply_specs_.insert(reply_specs_.end(), transaction.reply_specs_.begin(),
                      transaction.reply_specs_.end());
  increment_count_ += transaction.increment_count_;
  read_count_ += transaction.read_count_;
  weight_ += 1 + (transaction.increment_count_ + transaction.read_count_) / kOperationsPerWeight;
}

void RedisBundle::clear() {
  command_.clear();
  if (command_.capacity() > kKeptCapacityMax) std::string().swap(command_);
  reply_specs_.clear();
  std::string().swap(known_replies_);
  if (reply_specs_.capacity() * sizeof(ReplySpec) > kKeptCapacityMax) {
    std::vector<ReplySpec>().swap(reply_specs_);
  }
  increment_count_ = 0;
  read_count_ = 0;
  weight_ = 0;
  mark_count_ = inner_count_ = queued_count_ = 0;
}

size_t RedisBundle::put_replies(std::string_view& answers, bool resp3, std::string& out) const {
  size_t error_count = 0;
  std::string_view known = known_replies_;
  for (const ReplySpec& reply : reply_specs_) {
    switch (reply.kind) {
      case Kind::kIncrement: {
        const CounterAnswer answer = take_answer(answers);
        if (answer.error == CounterAnswer::Error::kNone) {
          put_integer(out, answer.value);
        } else {
          put_error(out, "ERR increment or decrement would overflow");
          ++error_count;
        }
        break;
      }
      case Kind::kGet: put_value(take_answer(answers), resp3, out); break;
      case Kind::kMget:
        put_array(out, reply.count);
        for (uint32_t i = 0; i < reply.count; ++i) {
          put_value(take_answer(answers), resp3, out);
        }
        break;
      case Kind::kExists: {
        int64_t count = 0;
        for (uint32_t i = 0; i < reply.count; ++i) count += exists(take_answer(answers));
        put_integer(out, count);
        break;
      }
      case Kind::kChange: {
        const auto kind = static_cast<Reply>(reply.count);
        if (!put_change(kind, take_change_answer(answers), resp3, out)) ++error_count;
        break;
      }
      case Kind::kDelete: {
        int64_t count = 0;
        for (uint32_t i = 0; i < reply.count; ++i) count += take_change_answer(answers).existed;
        put_integer(out, count);
        break;
      }
      case Kind::kMset:
        for (uint32_t i = 0; i < reply.count; ++i) take_change_answer(answers);
        put_simple(out, "OK");
        break;
      case Kind::kKnownReply:
        error_count += known.starts_with('-');
        out += known.substr(0, reply.count);
        known.remove_prefix(reply.count);
        break;
      case Kind::kWholeTransaction:
        put_simple(out, "OK");
        for (uint32_t i = 0; i < reply.count; ++i) put_simple(out, "QUEUED");
        [[fallthrough]];
      case Kind::kTransaction: put_array(out, reply.count); break;
    }
  }
  return error_count;
}

}  // namespace tally
