#include "core/records/selector.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <system_error>

#include "core/integers.h"

namespace tally {
namespace {

constexpr size_t kNameBytesMax = 63;
constexpr size_t kPrefixBytesMax = 253;
constexpr std::string_view kSpaces = " \t\r\n";
// A word ends at one of these characters.
constexpr std::string_view kWordEnds = " \t\r\n=!(),<>";

bool is_lower_or_digit(char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); }
bool is_letter_or_digit(char c) { return is_lower_or_digit(c) || (c >= 'A' && c <= 'Z'); }

// Returns true if `text` is a DNS name such as "example.com", in lower case.
bool is_dns_name(std::string_view text) {
  if (text.size() > kPrefixBytesMax) return false;
  for (;;) {
    const size_t dot = text.find('.');
    const std::string_view part = text.substr(0, dot);
    const bool valid = !part.empty() && part.front() != '-' && part.back() != '-' &&
                       std::all_of(part.begin(), part.end(),
                                   [](char c) { return c == '-' || is_lower_or_digit(c); });
    if (!valid) return false;
    if (dot == std::string_view::npos) return true;
    text.remove_prefix(dot + 1);
  }
}

// Returns the value of one label in `labels`, or nullopt if there is no such label. For example, if
// `labels` is " env=prod tier=db" and `key_pattern` is " env=", the result is "prod".
std::optional<std::string_view> value_of(std::string_view labels, std::string_view key_pattern) {
  const size_t at = labels.find(key_pattern);
  if (at == std::string_view::npos) return {};
  labels.remove_prefix(at + key_pattern.size());
  return labels.substr(0, labels.find(' '));
}

void skip_spaces(std::string_view& text) {
  text.remove_prefix(std::min(text.find_first_not_of(kSpaces), text.size()));
}

// If `text` begins with `symbol`, removes the symbol and returns true.
bool take(std::string_view symbol, std::string_view& text) {
  skip_spaces(text);
  if (!text.starts_with(symbol)) return false;
  text.remove_prefix(symbol.size());
  return true;
}

// Removes the first word from `text` and returns it. Returns an empty string if `text` begins with
// a symbol such as '=', '(' or ',' instead of a word.
std::string_view take_word(std::string_view& text) {
  skip_spaces(text);
  const std::string_view word = text.substr(0, text.find_first_of(kWordEnds));
  text.remove_prefix(word.size());
  return word;
}

// Reads a list of values such as "(prod, qa)". An empty string is a valid value, as in "(prod,)".
std::string parse_values(std::string_view& text, std::vector<std::string>& values) {
  if (!take("(", text)) return "write the values after 'in' and 'notin' in parentheses";
  const size_t end = text.find(')');
  if (end == std::string_view::npos) return "the closing ')' is missing";
  std::string_view list = text.substr(0, end);
  text.remove_prefix(end + 1);
  size_t trailing_comma_count = 0;
  for (;;) {
    skip_spaces(list);
    const size_t comma = list.find(',');
    std::string_view value = list.substr(0, comma);
    value = value.substr(0, value.find_last_not_of(kSpaces) + 1);
    const std::string error = label_value_error(value);
    if (!error.empty()) return error;
    if (!value.empty()) trailing_comma_count = 0;
    values.emplace_back(value);
    if (comma == std::string_view::npos) break;
    ++trailing_comma_count;
    list.remove_prefix(comma + 1);
  }
  // Copy an oddity of Kubernetes, which refuses a list that ends with an even number of commas. It
  // accepts "(a,)" and "(a,,,)", but not "(a,,)".
  if (trailing_comma_count > 0 && trailing_comma_count % 2 == 0) {
    return "there are too many commas before ')'";
  }
  std::sort(values.begin(), values.end());
  values.erase(std::unique(values.begin(), values.end()), values.end());
  return {};
}

std::string parse_requirement(std::string_view& text, Selector::Requirement& requirement) {
  using Operator = Selector::Operator;
  const bool negated = take("!", text);
  const std::string_view key = take_word(text);
  std::string error = label_key_error(key);
  if (!error.empty()) return error;
  requirement.key_pattern = fmt::format(" {}=", key);
  skip_spaces(text);
  if (text.empty() || text.front() == ',') {
    requirement.op = negated ? Operator::kNotExists : Operator::kExists;
    return {};
  }
  if (negated) return fmt::format("expected ',' or the end of the selector after '!{}'", key);
  const std::string_view word = take_word(text);
  if (word == "in" || word == "notin") {
    requirement.op = word == "in" ? Operator::kIn : Operator::kNotIn;
    return parse_values(text, requirement.values);
  }
  if (word.empty() && (take("==", text) || take("=", text))) {
    requirement.op = Operator::kIn;
  } else if (word.empty() && take("!=", text)) {
    requirement.op = Operator::kNotIn;
  } else if (word.empty() && take(">", text)) {
    requirement.op = Operator::kGreater;
  } else if (word.empty() && take("<", text)) {
    requirement.op = Operator::kLess;
  } else {
    return fmt::format("expected ',' or one of the operators = == != in notin > < after '{}'", key);
  }
  const std::string_view value = take_word(text);
  if (value.empty() && !text.empty() && text.front() != ',') {
    return fmt::format("'{}' is not a valid value for '{}'", text.front(), key);
  }
  error = label_value_error(value);
  if (!error.empty()) return error;
  if (requirement.op == Operator::kIn || requirement.op == Operator::kNotIn) {
    requirement.values.emplace_back(value);
    return {};
  }
  if (read_integer(value, requirement.number)) return {};
  return fmt::format("'>' and '<' need a whole number, not '{}'", value);
}

}  // namespace

bool is_record_name(std::string_view text, size_t bytes_max) {
  return !text.empty() && text.size() <= bytes_max && is_letter_or_digit(text.front()) &&
         is_letter_or_digit(text.back()) && std::all_of(text.begin(), text.end(), [](char c) {
           return is_letter_or_digit(c) || c == '-' || c == '_' || c == '.';
         });
}

std::string label_key_error(std::string_view key) {
  const size_t slash = key.find('/');
  const bool has_prefix = slash != std::string_view::npos;
  const std::string_view name = has_prefix ? key.substr(slash + 1) : key;
  if (is_record_name(name, kNameBytesMax) && (!has_prefix || is_dns_name(key.substr(0, slash)))) {
    return {};
  }
  return fmt::format(
      "'{}' is not a valid label key. A key has up to {} letters, digits, '-', '_' and '.', and "
      "begins and ends with a letter or a digit. It may have a prefix that consists of a DNS name "
      "and a '/'",
      key, kNameBytesMax);
}

std::string label_value_error(std::string_view value) {
  if (value.empty() || is_record_name(value, kNameBytesMax)) return {};
  return fmt::format(
      "'{}' is not a valid label value. A value is empty, or has up to {} letters, digits, '-', "
      "'_' and '.', and begins and ends with a letter or a digit",
      value, kNameBytesMax);
}

std::string Selector::parse(std::string_view text, Selector& selector) {
  selector.requirements_.clear();
  if (text.size() > kBytesMax) {
    return fmt::format("the selector has {} bytes, and at most {} are allowed", text.size(),
                       kBytesMax);
  }
  skip_spaces(text);
  while (!text.empty()) {
    const std::string error = parse_requirement(text, selector.requirements_.emplace_back());
    if (!error.empty()) return error;
    skip_spaces(text);
    if (text.empty()) return {};
    if (!take(",", text)) return fmt::format("expected ',' before '{}'", text);
    skip_spaces(text);
    if (text.empty()) return "the selector must not end with ','";
  }
  return {};
}

bool Selector::Requirement::matches(std::string_view labels) const {
  const std::optional<std::string_view> value = value_of(labels, key_pattern);
  const auto is_listed = [&] {
    return std::binary_search(values.begin(), values.end(), *value, std::less<>());
  };
  int64_t found = 0;
  const auto is_number = [&] { return value && read_integer(*value, found); };
  switch (op) {
    case Operator::kIn: return value && is_listed();
    case Operator::kNotIn: return !value || !is_listed();
    case Operator::kExists: return value.has_value();
    case Operator::kNotExists: return !value.has_value();
    case Operator::kGreater: return is_number() && found > number;
    case Operator::kLess: return is_number() && found < number;
  }
  return false;
}

bool Selector::matches(std::string_view labels) const {
  return std::all_of(requirements_.begin(), requirements_.end(),
                     [&](const Requirement& requirement) { return requirement.matches(labels); });
}

}  // namespace tally
