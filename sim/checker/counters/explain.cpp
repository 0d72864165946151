#include "sim/checker/counters/explain.h"

#include <fmt/format.h>

#include <map>

#include "core/text.h"

namespace tally::sim::checker {

namespace {

// Returns the length in bytes of the first UTF-8 character of `text`. If `text` does not begin with
// valid UTF-8, returns 1.
size_t character_bytes(std::string_view text) {
  const auto first = static_cast<unsigned char>(text[0]);
  const size_t bytes = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0xc0 ? 2 : 1;
  if (first < 0x80 || bytes == 1 || text.size() < bytes) return 1;
  for (size_t i = 1; i < bytes; ++i) {
    if ((static_cast<unsigned char>(text[i]) & 0xc0) != 0x80) return 1;
  }
  return bytes;
}

// Returns true if `character` must be escaped when printed inside quotes. This applies to quotes,
// backslashes, and invisible or control characters.
bool is_unprintable(std::string_view character) {
  const auto byte = static_cast<unsigned char>(character[0]);
  if (character.size() == 1) {
    return byte < 0x20 || byte >= 0x7f || byte == '"' || byte == '\\';
  }
  if (character.size() == 2) return byte == 0xc2 && static_cast<unsigned char>(character[1]) < 0xa0;
  if (character.size() != 3 || byte != 0xe2) return false;
  const auto middle = static_cast<unsigned char>(character[1]);
  const auto last = static_cast<unsigned char>(character[2]);
  // These byte ranges are the UTF-8 encodings of invisible formatting characters, such as the
  // zero-width space and the right-to-left mark.
  return (middle == 0x80 && (last >= 0xa8 || (last >= 0x8b && last <= 0x8f)) && last <= 0xae) ||
         (middle == 0x81 && last >= 0xa6 && last <= 0xa9);
}

}  // namespace

std::string quoted(std::string_view name) {
  constexpr size_t kBytesMax = 64;
  std::string out = "\"";
  for (size_t at = 0; at < name.size();) {
    const std::string_view character = name.substr(at, character_bytes(name.substr(at)));
    if (at + character.size() > kBytesMax) return out + "...\"";
    at += character.size();
    if (!is_unprintable(character)) {
      out += character;
      continue;
    }
    for (const char c : character) out += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
  }
  return out + "\"";
}

std::string describe_bounds(const Operation& op) {
  return fmt::format("[{}, {}]", op.lower ? fmt::format("{}", *op.lower) : "-inf",
                     op.upper ? fmt::format("{}", *op.upper) : "inf");
}

std::string describe(const Operation& op) {
  std::string action = op.kind == Operation::Kind::kGet ? "get" : fmt::format("add {:+}", op.delta);
  if (op.lower || op.upper) action += " within " + describe_bounds(op);
  switch (op.status) {
    case Operation::Status::kOk:
      action += op.has_value ? fmt::format(" -> {}", op.value) : " acknowledged";
      break;
    case Operation::Status::kRejected: action += " refused"; break;
    case Operation::Status::kUnknown: action += " unanswered"; break;
    case Operation::Status::kFailed: action += " failed"; break;
  }
  const bool open_ended = !op.return_ns || op.status == Operation::Status::kUnknown;
  const std::string times = open_ended ? fmt::format("[{}, ...)", op.invoke_ns)
                                       : fmt::format("[{}, {}]", op.invoke_ns, *op.return_ns);
  return fmt::format("client {} seq {} ({}, {})", op.client, op.sequence, action, times);
}

std::vector<ReasonPart> parts_of_reason(const CheckResult& result, const History& history) {
  const std::string& reason = result.reason;
  std::map<size_t, size_t> mentions;  // the operations, by their places
  for (const size_t index : result.culprits) {
    const std::string told = " " + describe(history[index]);
    for (size_t at = reason.find(told); at != reason.npos; at = reason.find(told, at + 1))
      mentions[at] = index;
  }
  std::vector<ReasonPart> parts;
  size_t done = 0;
  for (const auto& [at, index] : mentions) {
    parts.push_back({reason.substr(done, at - done)});
    parts.push_back({describe(history[index]), index});
    done = at + 1 + parts.back().words.size();
  }
  parts.push_back({reason.substr(done)});
  return parts;
}

std::string describe_list(const History& history, const std::vector<uint32_t>& indexes) {
  constexpr size_t kShownMax = 5;
  if (indexes.empty()) return "none";
  std::string out;
  for (size_t i = 0; i < indexes.size() && i < kShownMax; ++i) {
    if (i > 0) out += ", ";
    out += describe(history[indexes[i]]);
  }
  if (indexes.size() > kShownMax) out += fmt::format(" and {} more", indexes.size() - kShownMax);
  return out;
}

std::string describe_unknown_outcomes(const CheckResult& result, std::string_view noun) {
  const uint64_t count = result.unknown_used_count + result.unknown_unused_count;
  if (count == 0) return {};
  const std::string text =
      fmt::format(", including {} with an unknown outcome", counted(count, noun));
  if (result.verdict != CheckResult::Verdict::kOk) return text;
  return fmt::format("{}. The answers can be explained if {} took effect and {} did not", text,
                     with_commas(result.unknown_used_count),
                     with_commas(result.unknown_unused_count));
}

std::string describe_times(int64_t invoke, std::optional<int64_t> ret, TimeUnit unit) {
  if (unit == TimeUnit::kNanosecond) {
    return ret ? fmt::format("between {} and {} ns", invoke, *ret)
               : fmt::format("from {} ns on", invoke);
  }
  const char* noun = unit == TimeUnit::kLine ? "line" : "event";
  return ret ? fmt::format("{}s {} to {}", noun, invoke, *ret)
             : fmt::format("from {} {} on", noun, invoke);
}

std::string lines_after_times(size_t index, const CheckOptions& options) {
  if (options.source == nullptr || options.time_unit == TimeUnit::kLine) return {};
  return ", " + options.source->describe_lines(index);
}

std::string client_name(uint64_t client, const CheckOptions& options) {
  return options.source == nullptr ? std::to_string(client) : options.source->client_name(client);
}

}  // namespace tally::sim::checker
