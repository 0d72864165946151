#include "sim/programs/models/program_data.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

// Such as -12 or 0.5, but not 007.
bool is_plain_number(std::string_view text) {
  const auto has_only_digits = [](std::string_view part) {
    return !part.empty() && part.find_first_not_of("0123456789") == std::string_view::npos;
  };
  if (text.starts_with('-')) text.remove_prefix(1);
  const std::string_view whole = text.substr(0, text.find('.'));
  return has_only_digits(whole) && (whole.size() == 1 || whole[0] != '0') &&
         (whole == text || has_only_digits(text.substr(whole.size() + 1)));
}

constexpr std::string_view kJsonSpaces = " \t\r\n";

// Removes the next string, word or sign from `text`.
std::string_view take_token(std::string_view& text) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(kJsonSpaces)));
  size_t size = std::max<size_t>(1, text.find_first_of(" \t\r\n{}[]:,\""));
  if (text.starts_with('"')) {
    while (size < text.size() && text[size] != '"') size += text[size] == '\\' ? 2U : 1U;
    ++size;
  }
  const std::string_view token = text.substr(0, size);
  text.remove_prefix(token.size());
  return token;
}

bool is_literal(std::string_view word) {
  return word == "true" || word == "false" || word == "null";
}

// Returns the size of the object or array at the beginning of `text`, if it has a member of JSON:
// a string and a colon. In EDN, a colon after a space can only begin a keyword.
std::optional<size_t> json_size(std::string_view text) {
  bool has_member = false;
  std::string_view rest = text;
  std::string_view last;
  std::string_view key;  // the last token, if it can be one
  int64_t depth = 0;
  do {
    const std::string_view token = take_token(rest);
    if (token == "{" || token == "[") ++depth;
    if (token == "}" || token == "]") --depth;
    if (token == ":" && !key.empty()) {
      const bool begins_keyword =
          key.end() != token.begin() && rest.find_first_of(" \t\r\n\"{[-0123456789") != 0;
      std::string_view after = rest;
      has_member |= !begins_keyword || is_literal(take_token(after));
    }
    key = token.starts_with('"') && (last == "{" || last == ",") ? token : "";
    last = token;
  } while (depth > 0 && !rest.empty());
  return has_member ? std::optional(text.size() - rest.size()) : std::nullopt;
}

// Quotes the words and huge numbers that simdjson refuses, escapes strings anew, and leaves out
// commas before the end of a list.
std::string mended(std::string_view json) {
  constexpr size_t kNumberBytesMax = 18;
  std::string text;
  while (!json.empty()) {
    const std::string_view token = take_token(json);
    if ((token == "}" || token == "]") && text.ends_with(',')) text.pop_back();
    Datum string;
    if (token.starts_with('"') && checker::DatumReader(token, Syntax::kEdn).read(string)) {
      text += json_string(string.text);
    } else if (token.find_first_of("{}[]:,") == 0 || is_literal(token) ||
               (is_plain_number(token) && token.size() <= kNumberBytesMax)) {
      text.append(" ").append(token);
    } else {
      text += json_string(token);
    }
  }
  return text;
}

std::optional<Datum> valid_json_in(std::string_view json) {
  // The reader takes only objects.
  const std::string wrapped = fmt::format(R"({{"":{}}})", json);
  Datum object;
  if (!checker::DatumReader(wrapped, Syntax::kJson).read(object)) return std::nullopt;
  return std::move(object.items[1]);
}

}  // namespace

std::optional<std::vector<Datum>> data_in(std::string_view text) {
  std::vector<Datum> data;
  for (;;) {
    checker::DatumReader edn(text, Syntax::kEdn);
    if (!edn.peek()) return data;
    const std::string_view rest = text.substr(edn.offset());
    if (const std::optional<size_t> size = json_size(rest)) {
      std::optional<Datum> datum = valid_json_in(rest.substr(0, *size));
      if (!datum) datum = valid_json_in(mended(rest.substr(0, *size)));
      if (!datum) return std::nullopt;
      data.push_back(std::move(*datum));
      text = rest.substr(*size);
    } else {
      if (!edn.read(data.emplace_back())) return std::nullopt;
      text.remove_prefix(edn.offset());
    }
  }
}

std::optional<Datum> object_in(std::string_view line) {
  if (!trimmed(line).starts_with('{')) return std::nullopt;
  std::optional<std::vector<Datum>> data = data_in(line);
  if (!data || data->size() != 1) return std::nullopt;
  return std::move(data->front());
}

std::string datum_text(const Datum& datum, Syntax syntax) {
  const bool is_json = syntax == Syntax::kJson;
  if (datum.is_nil() || datum.is_atom("null")) return is_json ? "null" : "nil";
  if (datum.kind == Datum::Kind::kKeyword && !is_json) return ":" + datum.text;
  if (datum.kind == Datum::Kind::kAtom &&
      (is_plain_number(datum.text) || datum.text == "true" || datum.text == "false")) {
    return datum.text;
  }
  if (!datum.is_collection() && datum.kind != Datum::Kind::kMap) return json_string(datum.text);
  std::vector<std::string> parts;
  for (size_t i = 0; i < datum.items.size(); ++i) {
    std::string part = datum_text(datum.items[i], syntax);
    if (datum.kind == Datum::Kind::kMap && i % 2 == 1) {
      parts.back().append(is_json ? ": " : " ").append(part);
    } else {
      const bool needs_quotes = datum.kind == Datum::Kind::kMap && is_json && part[0] != '"';
      parts.push_back(needs_quotes ? json_string(part) : std::move(part));
    }
  }
  if (datum.kind == Datum::Kind::kMap) return fmt::format("{{{}}}", fmt::join(parts, ", "));
  if (datum.kind == Datum::Kind::kSet && !is_json)
    return fmt::format("#{{{}}}", fmt::join(parts, " "));
  return fmt::format("[{}]", fmt::join(parts, is_json ? ", " : " "));
}

}  // namespace tally::sim
