#include "core/counter/change.h"

#include <fmt/format.h>

#include <array>

#include "core/check.h"
#include "core/counter/marks.h"
#include "core/packed.h"
#include "core/text.h"

namespace tally {
namespace {

// The flags of an encoded change. Its conditions follow in the bits above them.
constexpr uint64_t kLifetimeBits = 3;
constexpr uint64_t kHasLower = 4;
constexpr uint64_t kHasUpper = 8;
constexpr uint64_t kSaturates = 16;
constexpr uint64_t kWantsNameHash = 32;
constexpr unsigned kConditionsShift = 6;
constexpr uint64_t kConditionsEnd = 2 * Change::kIfShorter;

// The flags of an encoded answer. The first two are all that the answer to an Increment has.
constexpr uint64_t kErrorBits = 3;
constexpr uint64_t kHasNameHash = 4;
constexpr uint64_t kAnswersChange = 8;
constexpr uint64_t kExisted = 16;
constexpr uint64_t kIsApplied = 32;
constexpr uint64_t kAnswerFlagsEnd = 64;

// Follows the three texts of a list_query().
constexpr char kWithLifetimes = 1;
// Begins a reads_query(). As a value_query(), it would ask for a name that is not UTF-8.
constexpr std::string_view kReadsTag = "\x01\xff";

std::optional<std::string_view> take_unmarked_name(std::string_view& command) {
  if (begins_with_change(command)) {
    Change change;
    return take_operation(command, change) ? std::optional(change.name) : std::nullopt;
  }
  Increment increment;
  return take_operation(command, increment) ? std::optional(increment.name) : std::nullopt;
}

}  // namespace

void append_change(const Change& change, std::string& command) {
  put_number(static_cast<uint64_t>(change.kind), command);
  put_text(change.name, command);
  put_number(static_cast<uint64_t>(change.lifetime) | (change.lower ? kHasLower : 0) |
                 (change.upper ? kHasUpper : 0) | (change.saturates ? kSaturates : 0) |
                 (change.wants_name_hash ? kWantsNameHash : 0) |
                 change.conditions << kConditionsShift,
             command);
  if (change.kind != Change::Kind::kLifetime) put_signed_number(change.amount, command);
  if (change.lower) put_signed_number(*change.lower, command);
  if (change.upper) put_signed_number(*change.upper, command);
  if (change.lifetime == Change::Lifetime::kSet) put_number(change.lifetime_ms, command);
}

bool take_operation(std::string_view& command, Change& change) {
  PackedReader reader(command);
  const uint64_t kind = reader.number();
  const std::string_view name = reader.text();
  const uint64_t flags = reader.number();
  if (kind < static_cast<uint64_t>(Change::Kind::kAdd) ||
      kind > static_cast<uint64_t>(Change::Kind::kLifetime) ||
      (flags & kLifetimeBits) > static_cast<uint64_t>(Change::Lifetime::kSet)) {
    return false;
  }
  change = {.kind = static_cast<Change::Kind>(kind),
            .name = name,
            .saturates = (flags & kSaturates) != 0,
            .lifetime = static_cast<Change::Lifetime>(flags & kLifetimeBits),
            .conditions = flags >> kConditionsShift,
            .wants_name_hash = (flags & kWantsNameHash) != 0};
  if (change.kind != Change::Kind::kLifetime) change.amount = reader.signed_number();
  if ((flags & kHasLower) != 0) change.lower = reader.signed_number();
  if ((flags & kHasUpper) != 0) change.upper = reader.signed_number();
  if (change.lifetime == Change::Lifetime::kSet) change.lifetime_ms = reader.number();
  command = reader.rest();
  const bool has_bounds = (flags & (kHasLower | kHasUpper | kSaturates)) != 0;
  return reader.ok() && change.conditions < kConditionsEnd &&
         change.lifetime_ms <= kLifetimeMsMax && (!has_bounds || change.kind == Change::Kind::kAdd);
}

std::optional<std::string_view> take_operation_name(std::string_view& command) {
  take_leading_mark(command);
  const std::optional<std::string_view> name = take_unmarked_name(command);
  take_mark(CounterMark::kEnd, command);
  return name;
}

std::string without_marks(std::string_view command) {
  std::string plain;
  while (!command.empty()) {
    take_leading_mark(command);
    const std::string_view before = command;
    CHECK(take_unmarked_name(command).has_value(), "not a command for counters");
    plain += before.substr(0, before.size() - command.size());
    take_mark(CounterMark::kEnd, command);
  }
  return plain;
}

void append_change_answer(const ChangeAnswer& answer, std::string& reply) {
  const CounterAnswer& counter = answer.counter;
  put_number(static_cast<uint64_t>(counter.error) | (counter.name_hash != 0 ? kHasNameHash : 0) |
                 kAnswersChange | (answer.existed ? kExisted : 0) |
                 (answer.is_applied ? kIsApplied : 0),
             reply);
  put_signed_number(counter.value, reply);
  if (counter.name_hash != 0) put_number(counter.name_hash, reply);
  put_signed_number(answer.added, reply);
  append_left_ms(answer.left_ms, reply);
}

ChangeAnswer take_change_answer(std::string_view& reply) {
  PackedReader reader(reply);
  const uint64_t flags = reader.number();
  const bool answers_change = (flags & kAnswersChange) != 0;
  ChangeAnswer answer;
  CounterAnswer& counter = answer.counter;
  counter.error = static_cast<CounterAnswer::Error>(flags & kErrorBits);
  if (answers_change || counter.error == CounterAnswer::Error::kNone) {
    counter.value = reader.signed_number();
  }
  if ((flags & kHasNameHash) != 0) counter.name_hash = static_cast<uint32_t>(reader.number());
  if (answers_change) {
    answer.existed = (flags & kExisted) != 0;
    answer.is_applied = (flags & kIsApplied) != 0;
    answer.added = reader.signed_number();
    if (const uint64_t left = reader.number(); left != 0) answer.left_ms = left - 1;
  }
  if (!reader.ok() || flags >= (answers_change ? kAnswerFlagsEnd : kAnswersChange) ||
      counter.error == CounterAnswer::Error::kUnreadable) {
    return {.counter = {.error = CounterAnswer::Error::kUnreadable}};
  }
  reply = reader.rest();
  return answer;
}

std::string lifetimes_query(std::string_view prefix, std::string_view after) {
  return list_query(prefix, after) + kWithLifetimes;
}

bool read_lifetimes_query(std::string_view query, std::string_view& prefix,
                          std::string_view& after) {
  return query.ends_with(kWithLifetimes) &&
         read_list_query(query.substr(0, query.size() - 1), prefix, after);
}

std::string reads_query(TimeEstimate time, std::string_view command) {
  std::string query(kReadsTag);
  put_number(time.state.value(), query);
  put_number(time.now.value(), query);
  return query.append(command);
}

bool read_reads_query(std::string_view query, TimeEstimate& time, std::string_view& command) {
  if (!query.starts_with(kReadsTag)) return false;
  PackedReader reader(query.substr(kReadsTag.size()));
  time.state = LogTime(reader.number());
  time.now = LogTime(reader.number());
  command = reader.rest();
  return reader.ok();
}

void append_left_ms(std::optional<uint64_t> left_ms, std::string& reply) {
  put_number(left_ms ? *left_ms + 1 : 0, reply);
}

std::optional<uint64_t> take_left_ms(std::string_view& reply) {
  PackedReader reader(reply);
  const uint64_t left = reader.number();
  reply = reader.rest();
  return left == 0 ? std::nullopt : std::optional(left - 1);
}

std::string change_text(const Change& change) {
  const std::string name = printable(change.name);
  std::string text;
  switch (change.kind) {
    case Change::Kind::kAdd: text = fmt::format("increment {} by {}", name, change.amount); break;
    case Change::Kind::kSet: text = fmt::format("set {} to {}", name, change.amount); break;
    case Change::Kind::kLifetime: text = fmt::format("keep {}", name); break;
  }
  if (change.lower) text += fmt::format(" min {}", *change.lower);
  if (change.upper) text += fmt::format(" max {}", *change.upper);
  if (change.saturates) text += " saturating";
  if (change.lifetime == Change::Lifetime::kRemove) text += " for ever";
  if (change.lifetime == Change::Lifetime::kSet) {
    text += fmt::format(" for {} ms", change.lifetime_ms);
  }
  constexpr std::array kConditions{"absent",          "present", "without a lifetime",
                                   "with a lifetime", "longer",  "shorter"};
  for (size_t bit = 0; bit < kConditions.size(); ++bit) {
    if ((change.conditions >> bit & 1) != 0) text += fmt::format(" if {}", kConditions[bit]);
  }
  return text;
}

}  // namespace tally
