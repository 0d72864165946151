#include "core/records/request.h"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>

#include "core/integers.h"
#include "core/json.h"

namespace tally {
namespace {

// Removes the first word from `text` and returns it. Spaces inside braces do not end a word, so
// "{env in (qa, dev)}" is one word.
std::string_view take_word(std::string_view& text) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  const size_t selector_end = text.starts_with('{') ? text.find('}') : 0;
  const std::string_view word = text.substr(0, text.find(' ', selector_end));
  text.remove_prefix(word.size());
  return word;
}

// Parses the word that says to which records a request applies: an ID such as "web-1", or a
// selector such as "{env=prod}". Either can be followed by a version, as in "web-1@12".
std::string parse_target(std::string_view word, RecordRequest& request) {
  const size_t at = word.rfind('@');
  if (at != std::string_view::npos) {
    uint64_t version = 0;
    if (!read_integer(word.substr(at + 1), version)) {
      return fmt::format("'{}': the version after '@' is not a number", word);
    }
    request.version = version;
    word = word.substr(0, at);
  }
  if (word.starts_with('{') && word.ends_with('}')) {
    return Selector::parse(word.substr(1, word.size() - 2), request.selector);
  }
  request.id = word;
  if (is_record_name(word, kRecordIdBytesMax)) return {};
  return fmt::format(
      "'{}' is not a valid record ID. An ID has 1 to {} letters, digits, '-', '_' and '.', and "
      "begins and ends with a letter or a digit. Write a selector in braces, such as {{env=prod}}",
      word, kRecordIdBytesMax);
}

std::string parse_labels(std::string_view text, RecordRequest& request) {
  size_t bytes = 0;
  for (std::string_view word = take_word(text); !word.empty(); word = take_word(text)) {
    const size_t equals = word.find('=');
    const bool removes = equals == std::string_view::npos && word.ends_with('-');
    if (equals == std::string_view::npos && !removes) {
      return fmt::format("'{}' is not a label. Write KEY=VALUE", word);
    }
    if (removes && request.verb != RecordRequest::Verb::kMerge) {
      return fmt::format("'{}': only 'merge' can remove a label", word);
    }
    const std::string_view key = removes ? word.substr(0, word.size() - 1) : word.substr(0, equals);
    std::string error = label_key_error(key);
    std::optional<std::string_view> value;
    if (!removes) value = word.substr(equals + 1);
    if (error.empty() && value) error = label_value_error(*value);
    if (!error.empty()) return error;
    if (!request.labels.emplace(key, value).second) {
      return fmt::format("the label '{}' is given twice", key);
    }
    bytes += word.size() + 1;
  }
  if (bytes <= kRecordLabelsBytesMax) return {};
  return fmt::format("the labels have {} bytes, and at most {} are allowed", bytes,
                     kRecordLabelsBytesMax);
}

// Parses the optional `limit N` and `after ID` at the end of a query, and stores them in `request`.
// Returns an empty string on success, and otherwise an error message.
std::string parse_page(std::string_view text, RecordRequest& request) {
  for (std::string_view word = take_word(text); !word.empty(); word = take_word(text)) {
    const std::string_view value = take_word(text);
    if (word == "after" && is_record_name(value, kRecordIdBytesMax)) {
      request.after = value;
    } else if (word != "limit") {
      return fmt::format("'{} {}' is not valid. Write 'after ID' or 'limit N'", word, value);
    } else if (!read_integer(value, request.limit) || request.limit == 0 ||
               request.limit > kRequestRecordCountMax) {
      return fmt::format("the limit '{}' is not a number from 1 to {}", value,
                         kRequestRecordCountMax);
    }
  }
  return {};
}

}  // namespace

std::string parse_record_request(std::string_view text, RecordRequest& request) {
  using Verb = RecordRequest::Verb;
  const std::string_view verb = take_word(text);
  if (verb == "select") {
    request.verb = Verb::kSelect;
  } else if (verb == "put") {
    request.verb = Verb::kPut;
  } else if (verb == "merge") {
    request.verb = Verb::kMerge;
  } else if (verb == "delete") {
    request.verb = Verb::kDelete;
  } else {
    return fmt::format("'{}' is not a known operation. Use put, merge, delete or select", verb);
  }
  request.table = take_word(text);
  if (!is_record_name(request.table, kTableNameBytesMax)) {
    return fmt::format(
        "'{}' is not a valid table name. A name has 1 to {} letters, digits, '-', '_' and '.', and "
        "begins and ends with a letter or a digit",
        request.table, kTableNameBytesMax);
  }
  const std::string error = parse_target(take_word(text), request);
  if (!error.empty()) return error;
  if (request.verb == Verb::kSelect) return parse_page(text, request);
  if (request.verb != Verb::kDelete) return parse_labels(text, request);
  return take_word(text).empty() ? "" : "'delete' takes nothing after the ID or the selector";
}

std::string resolve_all_selector(std::string& text) {
  std::string_view rest = text;
  const bool reads = take_word(rest) == "select";
  take_word(rest);
  const std::string_view target = take_word(rest);
  if (!target.starts_with('{') || target.find('}') == std::string_view::npos) return {};
  const std::string_view selector = target.substr(1, target.find('}') - 1);
  constexpr std::string_view kSpaces = " \t\r\n";
  const size_t first = selector.find_first_not_of(kSpaces);
  if (first == std::string_view::npos) {
    return reads ? ""
                 : "the selector is empty. To change all records of the table, use the selector *, "
                   "as in {*} or ?selector=*";
  }
  if (selector[first] == '*' && first == selector.find_last_not_of(kSpaces)) {
    text[static_cast<size_t>(selector.data() - text.data()) + first] = ' ';
  }
  return {};
}

std::string_view next_page_cursor(std::string_view reply) {
  constexpr std::string_view kNext = " next=";
  const std::string_view last_line = reply.substr(reply.rfind('\n') + 1);
  const size_t at = last_line.find(kNext);
  return at == std::string_view::npos ? "" : last_line.substr(at + kNext.size());
}

std::string record_reply_json(std::string_view reply, LogIndex index) {
  const auto number = [](std::string_view digits) { return Json::verbatim(std::string(digits)); };
  Json records = Json::array();
  for (size_t end = reply.find('\n'); end != std::string_view::npos; end = reply.find('\n')) {
    std::string_view line = reply.substr(0, end);
    reply.remove_prefix(end + 1);
    const std::string_view target = take_word(line);
    const size_t at = target.find('@');
    Json labels = Json::object();
    for (std::string_view label = take_word(line); !label.empty(); label = take_word(line)) {
      const size_t equals = label.find('=');
      labels.add(label.substr(0, equals), label.substr(equals + 1));
    }
    records.push(Json::object({{"id", target.substr(0, at)},
                               {"labels", labels},
                               {"version", number(target.substr(at + 1))}}));
  }
  const auto after_equals = [](std::string_view word) { return word.substr(word.find('=') + 1); };
  const std::string_view next = next_page_cursor(reply);
  const std::string_view version = after_equals(take_word(reply));
  const std::string_view count = take_word(reply);
  Json all = count.starts_with("count=") ? Json::object().add("count", number(after_equals(count)))
                                         : Json::object().add("records", records);
  all.add({{"index", index.value()}, {"version", number(version)}});
  return (next.empty() ? all : all.add("next", next)).text();
}

}  // namespace tally
