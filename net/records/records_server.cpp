#include "net/records/records_server.h"

#include <fmt/format.h>
#include <google/protobuf/struct.pb.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <system_error>

#include "core/records/request.h"
#include "core/text.h"

namespace tally {
namespace {

constexpr std::string_view kJson = "application/json";
// The top bit of a request id means "this query asks for a single record". The other bits identify
// the HTTP client.
constexpr uint64_t kSingleRecord = uint64_t{1} << 63;

// Decodes a part of a URL: replaces codes such as %20 by their characters, and '+' by a space.
// Leaves invalid codes as they are.
std::string url_decode(std::string_view text) {
  std::string result;
  for (size_t i = 0; i < text.size(); ++i) {
    unsigned char byte = 0;
    const char* digits = text.data() + i + 1;
    if (text[i] == '%' && i + 2 < text.size() &&
        std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2) {
      result += static_cast<char>(byte);
      i += 2;
    } else {
      result += text[i] == '+' ? ' ' : text[i];
    }
  }
  return result;
}

// Returns the part of `text` before the first `separator`, and removes both this part and the
// separator from `text`. For example, with the separator '/', "a/b/c" returns "a" and leaves "b/c".
std::string_view take_part(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

// Converts a JSON body such as {"labels":{"env":"prod"}} into " env=prod", and appends the result
// to `text`. Returns an error message, or an empty string on success.
std::string append_labels(std::string_view body, bool merges, std::string& text) {
  google::protobuf::Struct object;
  const auto status = google::protobuf::util::JsonStringToMessage(
      google::protobuf::StringPiece(body.data(), body.size()), &object);
  const auto labels = object.fields().find("labels");
  if (!status.ok() || object.fields_size() != 1 || labels == object.fields().end() ||
      !labels->second.has_struct_value()) {
    return R"(the body must be a JSON object such as {"labels":{"env":"prod"}})";
  }
  // Protobuf's maps have a different order in each process.
  const auto& fields = labels->second.struct_value().fields();
  const std::map<std::string, google::protobuf::Value> sorted(fields.begin(), fields.end());
  for (const auto& [key, value] : sorted) {
    // In a PATCH request (`merges`), the value null means "remove this label".
    const bool removes = merges && value.has_null_value();
    if (!removes && !value.has_string_value()) {
      return fmt::format("the value of the label '{}' must be a string", key);
    }
    std::string error = label_key_error(key);
    if (error.empty()) error = label_value_error(value.string_value());
    if (!error.empty()) return error;
    text += removes ? fmt::format(" {}-", key) : fmt::format(" {}={}", key, value.string_value());
  }
  return {};
}

}  // namespace

int to_record_request(const HttpRequest& http, std::string& text) {
  std::string_view path = http.path;
  const bool is_known = take_part(path, '/').empty() && take_part(path, '/') == "v1" &&
                        take_part(path, '/') == "tables";
  const std::string table = url_decode(take_part(path, '/'));
  if (!is_known || take_part(path, '/') != "records") {
    text =
        "unknown path. The only paths are /v1/tables/TABLE/records and /v1/tables/TABLE/records/ID";
    return 404;
  }
  const std::string id = url_decode(path);
  static const std::map<std::string_view, std::string_view> kVerbs = {
      {"GET", "select"}, {"PUT", "put"}, {"PATCH", "merge"}, {"DELETE", "delete"}};
  const auto verb = kVerbs.find(http.method);
  if (verb == kVerbs.end()) {
    text = "only GET, PUT, PATCH and DELETE are supported";
    return 405;
  }
  const bool reads = http.method == "GET";
  std::map<std::string, std::string> options;
  for (std::string_view query = http.query; !query.empty();) {
    std::string_view value = take_part(query, '&');
    const std::string name = url_decode(take_part(value, '='));
    const bool is_page = reads && id.empty() && (name == "limit" || name == "next");
    if (name != "version" && (name != "selector" || !id.empty()) && !is_page) {
      text = fmt::format("the parameter '{}' is unknown, or not allowed in this request", name);
      return 400;
    }
    // Refuse an empty "version=". It probably comes from a bug in the client. If it were treated as
    // "no version", the request could overwrite the changes of other clients.
    if (name == "version" && value.empty()) {
      text = "the parameter 'version' has no value";
      return 400;
    }
    if (!options.emplace(name, url_decode(value)).second) {
      text = fmt::format("the parameter '{}' is given twice", name);
      return 400;
    }
  }
  // A write must say which records it changes, with an ID or with the parameter "selector".
  // Otherwise, a client that forgot to say so would change all records of the table.
  if (!reads && id.empty() && !options.contains("selector")) {
    text =
        "say which records to change, with an ID or with ?selector=... An empty selector selects "
        "all records of the table";
    return 400;
  }
  // Refuse values that contain spaces, braces or '@', because these are separators in the command
  // that we build below. The selector is checked separately.
  const std::string& selector = options["selector"];
  for (const std::string& word :
       {table, id, options["version"], options["limit"], options["next"]}) {
    if (word.find_first_of(" {}@") == std::string::npos) continue;
    text = fmt::format("'{}' contains characters that are not allowed", word);
    return 400;
  }
  if (const size_t wrong = selector.find_first_of("}@"); wrong != std::string::npos) {
    text = fmt::format("a selector cannot contain '{}'", selector[wrong]);
    return 400;
  }
  std::string request = fmt::format("{} {} ", verb->second, table);
  request += id.empty() ? fmt::format("{{{}}}", selector) : id;
  if (!options["version"].empty()) request += "@" + options["version"];
  if (!options["limit"].empty()) request += " limit " + options["limit"];
  if (!options["next"].empty()) request += " after " + options["next"];
  text.clear();
  if (http.method == "PUT" || http.method == "PATCH") {
    text = append_labels(http.body, http.method == "PATCH", request);
  }
  RecordRequest parsed;
  if (text.empty()) text = parse_record_request(request, parsed);
  if (!text.empty()) return 400;
  text = std::move(request);
  return 200;
}

RecordsServer::RecordsServer(Platform& platform, const HttpConfig& http,
                             const SessionPoolConfig& sessions, SendToNode send_to_node)
    : platform_(platform),
      http_(platform, http,
            [this](uint64_t client, const HttpRequest& request) { on_request(client, request); }),
      sessions_(sessions),
      node_(sessions.node),
      send_to_node_(std::move(send_to_node)) {}

void RecordsServer::on_request(uint64_t client, const HttpRequest& http) {
  const Permission needed = http.method == "GET" ? Permission::kRead : Permission::kCount;
  if (http.permission < needed) {
    return refuse(client, 403,
                  fmt::format("this needs a certificate with the permission '{}', not '{}'",
                              to_string(needed), to_string(http.permission)));
  }
  std::string text;
  const int code = to_record_request(http, text);
  if (code != 200) return refuse(client, code, text);
  if (http.method == "GET") {
    // A query selects several records with a condition in braces. Without braces, it asks for a
    // single record by its ID.
    const bool is_single = text.find('{') == std::string::npos;
    // Queue the query for the local node, which answers it from memory after checking with the
    // leader that its data is up to date. If that check fails, the client gets an error.
    queries_.push_back({.request_id = client | (is_single ? kSingleRecord : 0),
                        .operation = QueryRequest{.query = std::move(text)}});
    return;
  }
  // A write goes through a session, so that it is executed only once even if it is sent several
  // times.
  const std::optional<uint32_t> session = sessions_.choose();
  if (!session) return refuse(client, 503, "too many commands are waiting. Try again later");
  sessions_.start(platform_.now(), *session, client, Client::Execute{Bytes::short_lived(text)});
}

Time RecordsServer::deadline() const {
  return queries_.empty() && !sessions_.has_sends() ? sessions_.next_wake_at() : Time::min();
}

size_t RecordsServer::submit(Time now) {
  sessions_.wake(now);
  sessions_.take_sends([&](uint32_t session, ClientRequest&& request) {
    send_to_node_(
        {Endpoint(kFirstEndpoint.value() + 1 + session), endpoint_of(node_), std::move(request)});
  });
  for (ClientRequest& query : queries_) {
    send_to_node_({kFirstEndpoint, endpoint_of(node_), std::move(query)});
  }
  queries_.clear();
  return 0;
}

// Only stores the node's answer, because the node is still in the middle of its own work when it
// calls this function. reply() processes the answer later.
bool RecordsServer::on_response(Endpoint to, ClientResponse&& response) {
  responses_.emplace_back(to, std::move(response));
  return true;
}

size_t RecordsServer::reply(Time now) {
  size_t count = 0;
  for (const auto& [to, response] : responses_) {
    if (to == kFirstEndpoint) {
      answer_query(response);
      ++count;
    } else {
      const uint64_t session = to.value() - kFirstEndpoint.value() - 1;
      sessions_.on_response(now, static_cast<uint32_t>(session), response);
    }
  }
  responses_.clear();
  for (const Client::Done& done : sessions_.results()) answer_command(done);
  count += sessions_.results().size();
  sessions_.results().clear();
  return count;
}

void RecordsServer::answer_query(const ClientResponse& response) {
  const uint64_t client = response.request_id & ~kSingleRecord;
  // A query for a single record needs special handling: if the record does not exist, the client
  // must get HTTP status 404.
  const bool is_single = (response.request_id & kSingleRecord) != 0;
  if (response.outcome == Outcome::kOk) {
    // Without a record, the reply has only one line.
    if (is_single && response.reply.find('\n') == std::string::npos) {
      return refuse(client, 404, "there is no such record");
    }
    return http_.answer(client, 200, kJson, record_reply_json(response.reply, response.index));
  }
  // With "?version=57", a client says "answer only if the records are still at version 57". If they
  // have changed, the query is rejected, and the client gets 409 (Conflict). Queries with bad
  // syntax never get this far.
  if (response.outcome == Outcome::kRejected) return refuse(client, 409, response.error_msg);
  refuse(client, 503,
         fmt::format("this node cannot confirm that its records are up to date ({}). Try again, or "
                     "ask another node",
                     response.error_msg));
}

void RecordsServer::answer_command(const Client::Done& done) {
  const uint64_t client = done.operation_id;
  switch (done.outcome) {
    case Outcome::kOk:
      return http_.answer(client, 200, kJson, record_reply_json(done.reply, done.index));
    case Outcome::kRejected:
      return refuse(client, 409,
                    done.reason == Reason::kRefused ? done.reply
                    : done.reason == Reason::kRecordsFull
                        ? "the number of records has reached the limit set by --counters-max"
                        : to_string(done.reason));
    case Outcome::kNotApplied:
      return refuse(
          client, 503,
          fmt::format("nothing was changed ({}). It is safe to try again", to_string(done.reason)));
    case Outcome::kUnknown:
      return refuse(client, 504,
                    fmt::format("the records may have been changed, or may still be changed ({}). "
                                "Read them, or repeat the request with a version",
                                to_string(done.reason)));
  }
}

void RecordsServer::refuse(uint64_t client, int code, std::string_view error) {
  http_.answer(client, code, kJson, fmt::format("{{\"error\":{}}}", json_string(error)));
}

}  // namespace tally
