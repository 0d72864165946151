#include "sim/checker/formats/jepsen_lines.h"

#include <algorithm>
#include <array>

#include "core/user_text.h"
#include "sim/checker/formats/edn.h"
#include "sim/checker/jepsen.h"

namespace tally::sim {
namespace checker {
namespace {

constexpr std::array<std::string_view, 4> kEventTypes = {"invoke", "ok", "fail", "info"};
// What Jepsen prints around the parts of a history that its analysis repeats.
constexpr std::array<std::string_view, 6> kAnalysisHeadings = {
    "Not linearizable. ",     "Just prior to that operation",
    "Last consistent worlds", "World with fixed history",
    "Analysis invalid!",      "Everything looks good!"};

bool has_part(std::string_view text, std::string_view part) { return text.find(part) != text.npos; }

std::string_view take_log_word(std::string_view& rest) {
  const auto is_blank = [](char c) { return c == ' ' || c == '\t'; };
  const auto begin = std::find_if_not(rest.begin(), rest.end(), is_blank);
  const auto end = std::find_if(begin, rest.end(), is_blank);
  rest = {end, rest.end()};
  return {begin, end};
}

// Returns true if three words in a row are meant as the process, the type and the function.
bool are_columns(std::string_view process, std::string_view type, std::string_view function,
                 bool starts_line) {
  const bool has_colon = type.starts_with(':');
  const bool is_type = std::ranges::count(kEventTypes, type.substr(has_colon ? 1 : 0)) > 0;
  const bool is_number = std::ranges::all_of(process, [](char c) { return c >= '0' && c <= '9'; });
  const bool has_tab = type.data()[-1] == '\t';
  const bool has_function = function.starts_with(':') || function.starts_with('"');
  if (process == ":type") return false;
  if (is_type && has_colon) return is_number || has_function || has_tab;
  // Without its colon, "info" after another word than a number is the level of a logger.
  if (is_type)
    return starts_line && !function.empty() && (is_number || (has_tab && type != "info"));
  // A line that is laid out like an event must not be skipped because of a wrong type.
  if (!function.starts_with(':')) return false;
  return is_number ? starts_line || has_tab : has_tab && has_colon;
}

LogLine map_line(std::string_view prefix, std::string_view map) {
  // The analysis has such maps too, but indents them or puts them into other maps.
  const bool is_logged = prefix.ends_with("- ") || prefix.ends_with(": ") ||
                         prefix.ends_with("jepsen.util ") || prefix.ends_with("jepsen.print ");
  if (!prefix.empty() && !is_logged) return {};
  const std::string_view fields = map.substr(0, map.find('{', map.find('{') + 1));
  const bool is_json = fields.starts_with("{\"");
  const std::string_view process = is_json ? "\"process\"" : ":process ";
  const std::string_view type = is_json ? "\"type\"" : ":type ";
  const std::string_view function = is_json ? "\"f\"" : ":f ";
  const bool is_event = has_part(map, process) && has_part(map, function) &&
                        (has_part(fields, process) || has_part(fields, function));
  if (!is_event || !has_part(map, type)) return {};
  return {.kind = is_json ? LogLine::Kind::kJson : LogLine::Kind::kEdn,
          .event = map,
          .has_prefix = is_logged};
}

}  // namespace

std::string_view take_line(std::string_view& rest) {
  const auto end = std::ranges::find_if(rest, [](char c) { return c == '\n' || c == '\r'; });
  const std::string_view line(rest.begin(), end);
  rest.remove_prefix(line.size());
  rest.remove_prefix(rest.starts_with("\r\n") ? 2 : rest.empty() ? 0 : 1);
  return without_byte_order_mark(line);
}

LogLine classify_line(std::string_view line) {
  std::string_view rest = line;
  std::string_view process = take_log_word(rest);
  const auto indent = static_cast<size_t>(process.data() - line.data());
  for (std::string_view type = take_log_word(rest); !process.empty();) {
    auto at = static_cast<size_t>(process.data() - line.data());
    if (process[0] == '{' || (process[0] == '#' && has_part(process, "{"))) {
      const LogLine map = map_line(line.substr(0, at), line.substr(at));
      if (!map.event.empty()) return map;
      if (!process.ends_with('}')) break;
    }
    const std::string_view function = take_log_word(rest);
    if (!type.empty() && are_columns(process, type, function, at == indent)) {
      // A name such as "client 1" or [:n1 2] has several words.
      const size_t last = at + process.size() - 1;
      if (last > 0 && (line[last] == '"' || line[last] == ']')) {
        at = std::min(at, line.rfind(line[last] == '"' ? '"' : '[', last - 1));
      }
      return {.kind = LogLine::Kind::kColumns, .event = line.substr(at), .has_prefix = at > indent};
    }
    process = type;
    type = function;
  }
  for (const std::string_view heading : kAnalysisHeadings) {
    if (line.starts_with(heading)) return {.kind = LogLine::Kind::kHeading};
  }
  for (const std::string_view word : {":invoke", "\"invoke\"", ":type :ok", "\t:ok", "\"ok\""}) {
    if (has_part(line, word)) return {.kind = LogLine::Kind::kSimilar};
  }
  return {};
}

JepsenFormat format_of(std::string_view text) {
  using Format = JepsenFormat;
  const std::string_view start = without_byte_order_mark(text).substr(0, kJepsenStartBytes);
  DatumReader reader(start, DatumReader::Syntax::kEdn);
  const bool is_list = reader.peek() == '[' || reader.peek() == '(';
  if (is_list) reader.skip_byte();
  if (is_list && (reader.peek() == ']' || reader.peek() == ')')) return Format::kEdn;
  if (reader.peek() == '{') {
    reader.skip_byte();
    if (reader.peek() != '"') return reader.peek() == ':' ? Format::kEdn : Format::kOther;
    // Tally's own format is JSON too.
    const size_t process = start.find("\"process\"");
    const size_t own = std::max(start.find("\"seq\""), start.find("\"status\""));
    if (is_list && own == start.npos) return Format::kJson;
    const size_t end = start.find_first_of(is_list ? "}" : "\r\n", reader.offset());
    return process == start.npos || own < end ? Format::kOther : Format::kJson;
  }
  if (reader.peek() == '#') {  // a record, such as #jepsen.history.Op{...}
    const size_t end = start.find_first_of(" \r\n{", reader.offset());
    if (end != start.npos && end > reader.offset() + 1 && start.find('{', end) <= end + 1) {
      return Format::kEdn;
    }
  }
  for (std::string_view rest = start; !rest.empty();) {
    if (!classify_line(take_line(rest)).event.empty()) return Format::kLog;
  }
  return is_list ? Format::kEdn : Format::kOther;
}

}  // namespace checker

bool is_jepsen_history(std::string_view start) {
  return checker::format_of(start) != checker::JepsenFormat::kOther;
}

}  // namespace tally::sim
