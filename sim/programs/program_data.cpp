#include "sim/programs/program_data.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

// Without its colons, JSON is EDN.
std::string without_colons(std::string_view json) {
  std::string text(json);
  bool is_in_string = false;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"') is_in_string = !is_in_string;
    if (text[at] == ':' && !is_in_string) text[at] = ' ';
    if (text[at] == '\\') ++at;
  }
  return text;
}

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

}  // namespace

std::optional<std::vector<Datum>> data_in(std::string_view text, Syntax syntax) {
  const std::string edn = syntax == Syntax::kJson ? without_colons(text) : std::string(text);
  checker::DatumReader reader(edn, Syntax::kEdn);
  std::vector<Datum> data;
  while (reader.peek()) {
    if (!reader.read(data.emplace_back())) return std::nullopt;
  }
  return data;
}

Syntax syntax_of(std::string_view text) {
  return text.find("\":") != std::string_view::npos ? Syntax::kJson : Syntax::kEdn;
}

std::optional<Datum> object_in(std::string_view line) {
  if (!trimmed(line).starts_with('{')) return std::nullopt;
  std::optional<std::vector<Datum>> data = data_in(line, Syntax::kJson);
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
