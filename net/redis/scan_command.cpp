#include "net/redis/scan_command.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "core/integers.h"
#include "net/redis/errors.h"

namespace tally {
namespace {

// One SCAN looks at no more counters than this, and at fewer if its pattern is long.
constexpr size_t kScannedCountMax = 1024;
constexpr size_t kScannedPatternBytesMax = size_t{64} << 10;
// A page ends once its names have this many bytes, because programs pass whole pages to DEL.
constexpr size_t kScanPageBytes = size_t{32} << 10;

uint8_t take_pattern_byte(std::string_view& pattern) {
  const auto byte = static_cast<uint8_t>(pattern.front());
  pattern.remove_prefix(1);
  return byte;
}

// Removes what follows a '[' from `pattern`, and returns true if that class has `byte`.
bool take_pattern_class(std::string_view& pattern, uint8_t byte) {
  const bool is_negated = pattern.starts_with('^');
  if (is_negated) pattern.remove_prefix(1);
  bool has_byte = false;
  while (!pattern.empty()) {
    uint8_t first = take_pattern_byte(pattern);
    uint8_t last = first;
    if (first == ']') break;
    if (first == '\\' && !pattern.empty()) {
      first = last = take_pattern_byte(pattern);
    } else if (pattern.size() >= 2 && pattern.front() == '-') {
      pattern.remove_prefix(1);
      last = take_pattern_byte(pattern);
    }
    has_byte = has_byte || (std::min(first, last) <= byte && byte <= std::max(first, last));
  }
  return has_byte != is_negated;
}

// Removes the part of `pattern` that stands for one byte, and returns true if `byte` fits.
bool take_pattern_part(std::string_view& pattern, uint8_t byte) {
  const uint8_t first = take_pattern_byte(pattern);
  if (first == '[') return take_pattern_class(pattern, byte);
  if (first == '\\' && !pattern.empty()) return take_pattern_byte(pattern) == byte;
  return first == '?' || first == byte;
}

struct ScanOptions {
  uint64_t cursor = 0;
  std::string_view pattern = "*";
  int64_t count = 10;
  bool wants_strings = true;
};

// SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]. Returns an error, or an empty text.
std::string_view read_scan_options(std::span<const std::string_view> words, ScanOptions& options) {
  if (!read_integer(words[1], options.cursor)) return "ERR invalid cursor";
  for (size_t i = 2; i < words.size(); i += 2) {
    if (i + 1 == words.size()) return kSyntaxError;
    if (equals_ignoring_case(words[i], "match")) {
      options.pattern = words[i + 1];
    } else if (equals_ignoring_case(words[i], "type")) {
      options.wants_strings = equals_ignoring_case(words[i + 1], "string");
    } else if (equals_ignoring_case(words[i], "count")) {
      if (!parse_integer(words[i + 1], options.count)) return kNotAnInteger;
      if (options.count < 1) return kSyntaxError;
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

}  // namespace

bool matches_glob(std::string_view pattern, std::string_view name) {
  // What follows the last '*' in both texts. After a mismatch, that '*' takes one more byte.
  std::optional<std::string_view> after_star;
  std::string_view untaken;
  while (!name.empty()) {
    if (pattern.starts_with('*')) {
      pattern.remove_prefix(1);
      if (pattern.empty()) return true;
      after_star = pattern;
      untaken = name;
    } else if (!pattern.empty() && take_pattern_part(pattern, static_cast<uint8_t>(name[0]))) {
      name.remove_prefix(1);
    } else if (after_star) {
      untaken.remove_prefix(1);
      pattern = *after_star;
      name = untaken;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*') == std::string_view::npos;
}

void answer_scan(const RedisCall& call) {
  ScanOptions options;
  const std::string_view error = read_scan_options(call.arguments, options);
  if (!error.empty()) return call.fail(error);
  const size_t count_max = std::min({static_cast<size_t>(options.count), kScannedCountMax,
                                     kScannedPatternBytesMax / (options.pattern.size() + 1)});
  std::vector<std::string_view> names;
  size_t count = 0;
  size_t bytes = 0;
  const auto visit = [&](std::string_view name, bool exists) {
    if (exists && matches_glob(options.pattern, name)) {
      names.push_back(name);
      bytes += name.size();
    }
    return ++count < count_max && bytes < kScanPageBytes;
  };
  const uint64_t next =
      options.wants_strings ? call.parts.counters().scan(options.cursor, visit) : 0;
  put_array(call.out(), 2);
  put_bulk_integer(call.out(), static_cast<int64_t>(next));
  put_array(call.out(), names.size());
  for (const std::string_view name : names) put_bulk(call.out(), name);
}

}  // namespace tally
