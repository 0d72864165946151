#include "net/records/call.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/integers.h"
#include "core/records/request.h"
#include "net/records/body.h"

namespace tally {
namespace {

constexpr std::string_view kMethods = "GET, HEAD, PUT, PATCH, DELETE, OPTIONS";

using Parameters = std::map<std::string, std::string>;

// Replaces codes such as %20 by their characters, and '+' by `plus`. Leaves invalid codes as they
// are.
std::string url_decode(std::string_view text, char plus = '+') {
  std::string result;
  for (size_t i = 0; i < text.size(); ++i) {
    unsigned char byte = 0;
    if (text[i] == '%' && i + 2 < text.size() && read_integer(text.substr(i + 1, 2), byte, 16)) {
      result += static_cast<char>(byte);
      i += 2;
    } else {
      result += text[i] == '+' ? plus : text[i];
    }
  }
  return result;
}

// Returns the part of `text` before the first `separator`, and removes both from `text`.
std::string_view take_part(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

// Returns the verb of a command or query, or an empty text if the method has none.
std::string_view verb_of(const HttpRequest& http) {
  if (http.only_reads()) return "select";
  if (http.method == "PUT") return "put";
  if (http.method == "PATCH") return "merge";
  return http.method == "DELETE" ? "delete" : "";
}

// Returns the response if the query of the address is not valid.
std::optional<HttpResponse> read_parameters(const HttpRequest& http, bool has_id,
                                            Parameters& parameters) {
  for (std::string_view query = http.query; !query.empty();) {
    std::string_view value = take_part(query, '&');
    if (value.empty()) continue;
    const std::string name = url_decode(take_part(value, '='), ' ');
    const bool is_page = http.only_reads() && !has_id && (name == "limit" || name == "next");
    if (name != "version" && (name != "selector" || has_id) && !is_page) {
      return http_error(
          400, fmt::format("the parameter '{}' is unknown, or not allowed in this request", name));
    }
    // An empty "version=" probably comes from a bug in the client. If it were treated as "no
    // version", the request could overwrite the changes of other clients.
    if (name == "version" && value.empty()) {
      return http_error(400, "the parameter 'version' has no value");
    }
    if (!parameters.emplace(name, url_decode(value, ' ')).second) {
      return http_error(400, fmt::format("the parameter '{}' is given twice", name));
    }
  }
  if (http.only_reads()) return {};
  // Otherwise, a client that forgot the ID would change all records of the table.
  if (!has_id && !parameters.contains("selector")) {
    return http_error(400,
                      "say which records to change, with an ID or with ?selector=... The selector "
                      "* selects all records of the table");
  }
  if (parameters.contains("version") && !http.preconditions.empty()) {
    return http_error(400, "give either the parameter 'version', or If-Match and If-None-Match");
  }
  return {};
}

}  // namespace

std::string RecordCall::text() const {
  return fmt::format("{} {} {}{}{}{}", verb, table, target, version.empty() ? "" : "@", version,
                     rest);
}

std::variant<RecordCall, HttpResponse> to_record_call(const HttpRequest& http) {
  if (http.method == "OPTIONS" && http.path == "*") return HttpResponse{.code = 204};
  std::string_view path = http.path;
  const auto take_segment = [&] { return url_decode(take_part(path, '/')); };
  const bool is_known =
      take_segment().empty() && take_segment() == "v1" && take_segment() == "tables";
  const std::string table = take_segment();
  if (!is_known || take_segment() != "records") {
    return http_error(404,
                      "unknown path. The only paths are /v1/tables/TABLE/records and "
                      "/v1/tables/TABLE/records/ID");
  }
  const std::string id = url_decode(path);
  if (http.method == "OPTIONS") return HttpResponse{.code = 204, .allow = kMethods};
  const std::string_view verb = verb_of(http);
  if (verb.empty()) {
    HttpResponse refusal = http_error(405, fmt::format("the only methods are {}", kMethods));
    refusal.allow = kMethods;
    return refusal;
  }
  Parameters parameters;
  if (auto refusal = read_parameters(http, !id.empty(), parameters)) return *std::move(refusal);
  // Spaces, braces and '@' are separators in the command.
  const std::string& selector = parameters["selector"];
  const std::string& limit = parameters["limit"];
  const std::string& next = parameters["next"];
  for (const std::string& word : {table, id, parameters["version"], limit, next}) {
    if (word.find_first_of(" {}@") == std::string::npos) continue;
    return http_error(400, fmt::format("'{}' contains characters that are not allowed", word));
  }
  if (table.empty()) return http_error(400, "the name of the table is empty");
  if (const size_t wrong = selector.find_first_of("}@"); wrong != std::string::npos) {
    return http_error(400, fmt::format("a selector cannot contain '{}'", selector[wrong]));
  }
  RecordCall call{.verb = verb,
                  .table = table,
                  .target = id.empty() ? fmt::format("{{{}}}", selector) : id,
                  .version = parameters["version"],
                  .preconditions = http.preconditions};
  if (!limit.empty()) call.rest += " limit " + limit;
  if (!next.empty()) call.rest += " after " + next;
  if (verb == "put" || verb == "merge") {
    RecordBody body = read_record_body(http.body, {.id = id, .merges = verb == "merge"});
    if (!body.error.empty()) return http_error(400, body.error);
    call.rest = std::move(body.labels);
  }
  std::string text = call.text();
  RecordRequest parsed;
  std::string error = resolve_all_selector(text);
  if (error.empty()) error = parse_record_request(text, parsed);
  if (!error.empty()) return http_error(400, error);
  if (id.empty() && parsed.selector.requirements().empty()) call.target = "{}";
  return call;
}

uint64_t record_version_in(std::string_view reply) {
  const size_t at = reply.find('@');
  return at == reply.npos ? 0 : leading_integer<uint64_t>(reply.substr(at + 1)).value_or(0);
}

std::optional<HttpResponse> judge_preconditions(const RecordCall& call, uint64_t version) {
  using Verdict = Preconditions::Verdict;
  const bool is_selection = !call.names_one_record();
  const std::string tag = is_selection || version == 0 ? "" : std::to_string(version);
  const Verdict verdict = call.preconditions.judge(is_selection || version != 0, tag);
  if (verdict == Verdict::kHolds) return {};
  if (verdict == Verdict::kIfNoneMatchFails && call.reads()) {
    return HttpResponse{.code = 304, .tag = tag};
  }
  const std::string fact =
      is_selection   ? "a selection always exists and has no ETag. Use the parameter 'version'"
      : version == 0 ? fmt::format("the record '{}' does not exist", call.target)
                     : fmt::format("the record '{}' has version {}", call.target, version);
  return http_error(
      412, fmt::format("{} does not hold: {}",
                       verdict == Verdict::kIfMatchFails ? "If-Match" : "If-None-Match", fact));
}

}  // namespace tally
