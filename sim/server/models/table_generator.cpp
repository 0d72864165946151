#include "sim/server/models/table_generator.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

namespace tally::sim {

namespace {

// Mistakes in the form of a request, and not in one of its values.
struct FormMistake {
  std::string_view line;  // '~' stands for the path of the table's records
  std::string_view headers;
  std::string_view body;
  int status;
  std::string_view cause;
};

constexpr auto kFormMistakes = std::to_array<FormMistake>({
    {"POST ~/a", "", "", 405, "the only methods"},
    {"BREW /", "", "", 501, "method"},
    {"CONNECT tally:80", "", "", 501, "proxy"},
    {"GET /v2", "", "", 404, "unknown path"},
    {"GET /v1/tables/t/rows", "", "", 404, "unknown path"},
    {"GET /v1/tables//records", "", "", 400, "is empty"},
    {"GET /v1/tables/-/records", "", "", 400, "not a valid table name"},
    {"GET ~/a#b", "", "", 400, "contains '#'"},
    {"GET ~/a?colour=red", "", "", 400, "is unknown"},
    {"GET ~/a?limit=1", "", "", 400, "not allowed"},
    {"GET ~/a?selector=env", "", "", 400, "not allowed"},
    {"DELETE ~?selector=&next=a", "", "", 400, "not allowed"},
    {"GET ~?limit=1&limit=2", "", "", 400, "given twice"},
    {"GET ~?selector=a@", "", "", 400, "cannot contain"},
    {"GET ~?selector=a,", "", "", 400, "must not end with"},
    {"GET ~?selector=!a=b", "", "", 400, "expected ','"},
    {"GET ~?selector=a+in+b", "", "", 400, "in parentheses"},
    {"GET ~?selector=a+in+(b", "", "", 400, "is missing"},
    {"GET ~?selector=a+like+b", "", "", 400, "one of the operators"},
    {"GET ~?selector=a=(b)", "", "", 400, "not a valid value"},
    {"DELETE ~", "", "", 400, "say which records"},
    {"GET ~/a", "Expect: wonders\r\n", "", 417, "100-continue"},
    {"GET ~/a", "Host: second\r\n", "", 400, "one header Host"},
    {"GET ~/a", "A b: c\r\n", "", 400, ""},
    {"DELETE ~/a", "If-Match: 7\r\n", "", 400, "tags in quotes"},
    {"DELETE ~/a", "If-Match: \"7\" \"8\"\r\n", "", 400, "tags in quotes"},
    {"DELETE ~/a", "If-None-Match: ,\r\n", "", 400, "tags in quotes"},
    {"PUT ~/a", "Content-Encoding: gzip\r\n", "{}", 415, "compression"},
    {"PUT ~/a", "Content-Range: bytes 0-1/9\r\n", "{}", 400, "Content-Range"},
    {"PUT ~/a", "Transfer-Encoding: gzip, chunked\r\n", "", 501, "only Transfer-Encoding"},
    {"PUT ~/a", "Transfer-Encoding: chunked\r\n", "{}", 400, ""},
    {"PUT ~/a", "Content-Length: 65537\r\n", "", 413, "the body is longer"},
    {"PUT ~/a", "", "", 400, "the body is empty"},
    {"PUT ~/a", "", "{", 400, "not valid JSON"},
    {"PUT ~/a", "", R"({"labels":{},})", 400, "not valid JSON"},
    {"PUT ~/a", "", R"({"labels":{"\x":""}})", 400, "not valid JSON"},
    {"PUT ~/a", "", R"({"labels":{"a":"\u00"}})", 400, "not valid JSON"},
    {"PUT ~/a", "", R"({"labels":{}} 1)", 400, "not valid JSON"},
    {"PUT ~/a", "", "[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]", 400, "not valid JSON"},
    {"PUT ~/a", "", "[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]", 400, "not an object"},
    {"PUT ~/a", "", "{}", 400, "'labels' is missing"},
    {"PUT ~/a", "", R"({"colour":1})", 400, "is unknown"},
    {"PUT ~/a", "", R"({"id":"a","id":"a"})", 400, "given twice"},
    {"PUT ~/a", "", R"({"labels":{"a":"1","a":"2"}})", 400, "given twice"},
    {"PUT ~/a", "", R"({"id":"b","labels":{}})", 400, "not the ID in the address"},
    {"PUT ~/a", "", R"({"labels":{"n":-1.5e3}})", 400, "must be a string"},
    {"PUT ~/a", "", R"({"labels":{"\"":""}})", 400, "not a valid label key"},
    {"PUT ~/a", "", R"({"records":[]})", 400, "exactly one record"},
});

constexpr size_t kLongestSelector = 1500;

std::string with_length(std::string_view body) {
  return body.empty() ? "\r\n" : fmt::format("Content-Length: {}\r\n\r\n{}", body.size(), body);
}

bool is_plain_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
         std::string_view("-_.,=!()").find(c) != std::string_view::npos;
}

}  // namespace

void TableGenerator::take_new_table() {
  std::string name = fmt::format("t{}", table_count_++);
  if (one_in(8)) name.resize(63, 't');
  table_ = name;
  path_ = fmt::format("/v1/tables/{}/records", name);
}

TableGenerator::Drawn TableGenerator::draw(std::vector<uint64_t> versions) {
  if (one_in(6)) return draw_mistake();
  versions_ = std::move(versions);
  request_ = {pick_of(
      {"GET", "GET", "GET", "GET", "HEAD", "PUT", "PUT", "PUT", "PATCH", "PATCH", "DELETE"})};
  if (one_in(50)) {
    return {{"OPTIONS"},
            fmt::format("OPTIONS {} HTTP/1.1\r\nHost: a\r\n\r\n", pick_of({"*", path_}))};
  }
  std::string address = pick_of({"", "", "", "http://tally:8080"}) + path_;
  if (request_.method == "PUT" ? !one_in(6) : one_in(2)) request_.id = draw_id();
  address += request_.id.empty() ? pick_of({"", "/"}) : "/" + in_address(request_.id);
  address += draw_query();
  const bool is_old = one_in(12);
  const bool asks_to_close = one_in(12);
  std::string bytes = fmt::format("{} {} HTTP/1.{}\r\n", request_.method, address, is_old ? 0 : 1);
  if (!is_old || one_in(2)) bytes += pick_of({"Host: tally\r\n", "hOST:tally:8080 \r\n"});
  bytes += asks_to_close ? "Connection: close\r\n" : is_old ? "Connection: keep-alive\r\n" : "";
  if (one_in(8)) bytes += "Expect: 100-Continue\r\n";
  if (one_in(8)) {
    bytes += request_.method == "PUT" ? "Content-Encoding: identity\r\n"
                                      : "Content-Range: bytes 0-1/9\r\n";
  }
  bytes += draw_preconditions();
  const std::string body = request_.method.starts_with('P') ? draw_body() : "";
  if (body.empty() || is_old || !one_in(3)) {
    bytes += with_length(body);
  } else {
    const size_t first = 1 + pick(body.size() - 1);
    bytes +=
        fmt::format("Transfer-Encoding: chunked\r\n\r\n{:x};a=b\r\n{}\r\n{:X}\r\n{}\r\n0\r\n{}\r\n",
                    first, body.substr(0, first), body.size() - first, body.substr(first),
                    pick_of({"", "If-Match: \"0\"\r\n"}));
  }
  return {std::move(request_), std::move(bytes), asks_to_close};
}

TableGenerator::Drawn TableGenerator::draw_mistake() {
  const FormMistake& mistake = kFormMistakes[pick(kFormMistakes.size())];
  std::string line(mistake.line);
  if (const size_t at = line.find('~'); at != std::string::npos) line.replace(at, 1, path_);
  return {
      {.method = line.substr(0, line.find(' ')), .refusal = mistake.status, .cause = mistake.cause},
      fmt::format("{} HTTP/1.1\r\nHost: tally\r\n{}{}", line, mistake.headers,
                  with_length(mistake.body)),
      /*ends_connection=*/true};
}

// ---- Values

std::string TableGenerator::draw_from(std::initializer_list<std::string_view> valid,
                                      std::initializer_list<std::string_view> invalid) {
  if (!one_in(40)) return pick_of(valid);
  request_.refusal = 400;
  return pick_of(invalid);
}

std::string TableGenerator::draw_id() {
  return draw_from({"a", "a", "b", "b", "c", "B.1_x-y", std::string(253, 'i')},
                   {"-a", "a.", "a b", "a@1", "\xc3\xa9", std::string(254, 'i')});
}

std::string TableGenerator::draw_key() {
  return draw_from({"env", "env", "cpu", "cpu", "cpu", "ex-1.com/x", std::string(63, 'k')},
                   {"-", "Ex.com/x", "/x", "a/b/c", "a..b/x", "a-/x", std::string(64, 'k')});
}

std::string TableGenerator::draw_value() {
  return draw_from({"qa", "", "2", "2", "16", "16", "007", "2x", "9223372036854775807",
                    "9223372036854775808", std::string(63, 'v')},
                   {"-1", "a b", "a_", "\xc3\xa9", std::string(64, 'v')});
}

uint64_t TableGenerator::draw_version() {
  const uint64_t known = versions_[pick(versions_.size())];
  const std::array<uint64_t, 7> versions{
      known, known, known, known + 1, known - (known > 0 ? 1 : 0), 0, UINT64_MAX};
  return versions[pick(versions.size())];
}

// ---- The address

std::string TableGenerator::in_address(std::string_view text) {
  std::string encoded;
  const bool encodes_first = one_in(8);
  for (const char c : text) {
    const bool is_kept = is_plain_character(c) && !(encodes_first && encoded.empty());
    encoded += is_kept ? std::string(1, c) : fmt::format("%{:02x}", static_cast<uint8_t>(c));
  }
  return encoded;
}

std::string TableGenerator::draw_requirement() {
  using enum TableRequest::Requirement::Test;
  TableRequest::Requirement requirement{draw_key()};
  requirement.test = std::array{kIn, kIn, kNotIn, kExists, kMissing, kGreater, kLess}[pick(7)];
  const std::string space = pick_of({"", " "});
  std::string text = (requirement.test == kMissing ? "!" + space : "") + requirement.key + space;
  if (requirement.test == kGreater || requirement.test == kLess) {
    requirement.values = {one_in(4) ? draw_value() : pick_of({"2", "7", "16"})};
    if (!label_number(requirement.values[0])) request_.refusal = 400;
    text += (requirement.test == kGreater ? ">" : "<") + space + requirement.values[0];
  } else if (requirement.test == kIn || requirement.test == kNotIn) {
    requirement.values = {draw_value()};
    if (one_in(2)) {
      text +=
          (requirement.test == kIn ? pick_of({"=", "=="}) : "!=") + space + requirement.values[0];
    } else {
      requirement.values.push_back(draw_value());
      text += fmt::format(" {}{}({})", requirement.test == kIn ? "in" : "notin", space,
                          fmt::join(requirement.values, space + "," + space));
    }
  }
  request_.selector.push_back(std::move(requirement));
  return text;
}

std::string TableGenerator::draw_selector() {
  std::string text;
  for (uint64_t count = pick(3); count > 0; --count) {
    if (!text.empty()) text += pick_of({",", " , "});
    text += draw_requirement();
  }
  if (text.empty() && one_in(8)) {
    if (!request_.reads()) request_.refusal = 400;
  } else if (text.empty()) {
    text = "*";
  }
  if (!one_in(40)) return in_address(text);
  const size_t size = kLongestSelector + pick(2);
  if (size > kLongestSelector) request_.refusal = 400;
  return in_address(text) + std::string(size - text.size(), '+');
}

std::string TableGenerator::draw_query() {
  std::vector<std::string> parameters;
  if (request_.id.empty() && (!request_.reads() || !one_in(4))) {
    parameters.push_back("selector=" + draw_selector());
  }
  if (request_.id.empty() && request_.reads() && one_in(2)) {
    const std::string limit = draw_from({"1", "1", "2", "1000"}, {"0", "1001", "1x", "-1"});
    request_.limit = static_cast<uint64_t>(label_number(limit).value_or(0));
    parameters.push_back("limit=" + limit);
    if (one_in(2)) parameters.push_back("next=" + in_address(request_.after = draw_id()));
  }
  if (one_in(4)) {
    request_.version = draw_version();
    parameters.push_back("version=" + draw_from({std::to_string(*request_.version)},
                                                {"", "1x", "-1", "18446744073709551616"}));
  }
  if (one_in(2)) std::ranges::reverse(parameters);
  return parameters.empty() ? "" : fmt::format("?{}", fmt::join(parameters, pick_of({"&", "&&"})));
}

// ---- The headers and the body

std::string TableGenerator::draw_tags(TableRequest::Tags& tags) {
  tags.is_any = one_in(3);
  if (tags.is_any) return "*";
  std::vector<std::string> texts;
  for (uint64_t count = 1 + pick(2); count > 0; --count) {
    const bool is_weak = one_in(4);
    const uint64_t version = draw_version();
    (is_weak ? tags.weak : tags.strong).push_back(version);
    texts.push_back(fmt::format("{}\"{}\"", is_weak ? "W/" : "", version));
  }
  return fmt::to_string(fmt::join(texts, pick_of({",", " , "})));
}

std::string TableGenerator::draw_preconditions() {
  std::string headers;
  if (request_.version && !one_in(4)) return headers;
  const auto add = [&](std::string_view name, std::optional<TableRequest::Tags>& tags) {
    if (!one_in(6)) return;
    tags = TableRequest::Tags{};
    headers += fmt::format("{}: {}\r\n", name, draw_tags(*tags));
  };
  add("If-Match", request_.if_match);
  add("if-none-match", request_.if_none_match);
  if (!headers.empty() && request_.version && !request_.reads()) request_.refusal = 400;
  return headers;
}

void TableGenerator::draw_labels() {
  if (one_in(40)) {
    // Each label counts with two more bytes, so these have 2000, or one too many.
    for (char c = 'a'; c < 'a' + 15; ++c) request_.labels[std::string(63, c)] = std::string(63, c);
    const size_t excess = pick(2);
    request_.labels[std::string(20, 'z')] = std::string(58 + excess, 'z');
    if (excess > 0) request_.refusal = 400;
    return;
  }
  for (uint64_t count = pick(4); count > 0; --count) {
    const std::string key = draw_key();
    if (request_.labels.contains(key)) continue;
    const bool removes = one_in(request_.method == "PATCH" ? 3 : 40);
    request_.labels[key] = removes ? std::nullopt : std::optional(draw_value());
    if (removes && request_.method == "PUT") request_.refusal = 400;
  }
}

std::string TableGenerator::in_json(std::string_view text) {
  if (text.empty() || !is_plain_character(text[0]) || !one_in(8))
    return fmt::format("\"{}\"", text);
  return fmt::format(R"("\u{:04x}{}")", int{text[0]}, text.substr(1));
}

std::string TableGenerator::draw_body() {
  draw_labels();
  const std::string space = pick_of({"", "", " ", "\r\n\t"});
  std::vector<std::string> labels;
  for (const auto& [key, value] : request_.labels) {
    const std::string name = in_json(key);
    labels.push_back(fmt::format("{0}{1}:{1}{2}", name, space, value ? in_json(*value) : "null"));
  }
  std::string body =
      fmt::format(R"({0}"labels":{{{1}{0}}})", space, fmt::join(labels, "," + space));
  if (!request_.id.empty() && one_in(4)) body += ",\"id\":" + in_json(request_.id);
  if (one_in(4)) body += pick_of({R"(,"version":9)", R"(,"version":[true,-0.5e+1,{"a":"\n"}])"});
  body = "{" + body + "}" + space;
  return one_in(6) ? fmt::format(R"({{"records":[{}],"index":1,"version":1}})", body) : body;
}

}  // namespace tally::sim
