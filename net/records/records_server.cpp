#include "net/records/records_server.h"

#include <fmt/format.h>

#include <limits>
#include <variant>

#include "core/records/request.h"

namespace tally {
namespace {

// How often a write with preconditions is tried while other clients keep changing its record.
constexpr size_t kConditionalWritesMax = 8;

// A command with this version changes any record that exists, and no other.
constexpr uint64_t kAnyVersion = std::numeric_limits<uint64_t>::max();

bool puts_one_record(const RecordCall& call) {
  return call.verb == "put" && call.names_one_record();
}

bool only_creates(const RecordCall& call) {
  return puts_one_record(call) && !call.version.empty() &&
         call.version.find_first_not_of('0') == std::string::npos;
}

std::string lookup_for(const RecordCall& call) {
  return RecordCall{.verb = "select", .table = call.table, .target = call.target}.text();
}

HttpResponse response_to_read(const RecordCall& call, const ClientResponse& response) {
  const uint64_t version = call.names_one_record() ? record_version_in(response.reply) : 0;
  if (call.names_one_record() && version == 0) return http_error(404, "there is no such record");
  return judge_preconditions(call, version)
      .value_or(HttpResponse{.body = record_reply_json(response.reply, response.index),
                             .tag = version == 0 ? "" : std::to_string(version)});
}

HttpResponse response_to_write(const Client::Done& done) {
  const std::string_view why =
      done.reason == Reason::kDiskFull ? "the disks are full" : to_string(done.reason);
  if (done.outcome == Outcome::kOk) return {.body = record_reply_json(done.reply, done.index)};
  if (done.outcome == Outcome::kUnknown) {
    return http_error(504, fmt::format("the records may have been changed, or may still be changed "
                                       "({}). Read them, or repeat the request with a version",
                                       why));
  }
  if (done.reason == Reason::kRefused) return http_error(409, done.reply);
  if (done.reason == Reason::kRecordsFull) {
    return http_error(409, "the number of records has reached the limit set by --counters-max");
  }
  if (done.outcome == Outcome::kRejected) return http_error(409, why);
  return http_error(503, fmt::format("nothing was changed ({}). It is safe to try again", why));
}

}  // namespace

RecordsServer::RecordsServer(Platform& platform, const HttpConfig& http,
                             const SessionPoolConfig& sessions, SendToNode send_to_node,
                             SeemsToCreate seems_to_create)
    : platform_(platform),
      http_(platform, http,
            [this](uint64_t client, const HttpRequest& request) { on_request(client, request); }),
      sessions_(sessions),
      node_(sessions.node),
      send_to_node_(std::move(send_to_node)),
      seems_to_create_(std::move(seems_to_create)),
      stop_begins_commands_for_(http.thresholds.stop_begins_commands_for) {}

void RecordsServer::stop(Time now) {
  begins_until_ = now + stop_begins_commands_for_;
  http_.stop();
}

void RecordsServer::on_request(uint64_t client, const HttpRequest& http) {
  const bool is_safe = http.only_reads() || http.method == "OPTIONS";
  const Permission needed = is_safe ? Permission::kRead : Permission::kCount;
  if (http.permission < needed) {
    return finish(
        client,
        http_error(403, fmt::format("this needs a certificate with the permission '{}', not '{}'",
                                    to_string(needed), to_string(http.permission))));
  }
  auto translated = to_record_call(http);
  if (const auto* response = std::get_if<HttpResponse>(&translated))
    return finish(client, *response);
  Job& job = jobs_.emplace(client, Job{std::get<RecordCall>(std::move(translated))}).first->second;
  const RecordCall& call = job.call;
  if (call.reads()) return ask(client, call.text());
  if (puts_one_record(call) && call.version.empty() && call.preconditions.empty())
    return put(client, job, seems_to_create_(call.text()));
  if (call.preconditions.empty()) return write(client, call);
  if (call.names_one_record()) return ask(client, lookup_for(call));
  const std::optional<HttpResponse> refusal = judge_preconditions(call, 0);
  refusal ? finish(client, *refusal) : write(client, call);
}

// The node answers a query from its memory, after checking with the leader that it is up to date.
void RecordsServer::ask(uint64_t client, std::string query) {
  if (platform_.now() >= begins_until_) {
    return finish(client, response_to_write({client, Outcome::kNotApplied, Reason::kStopping}));
  }
  ClientRequest& request = queries_.emplace_back();
  request.request_id = client;
  request.operation = QueryRequest{.query = std::move(query)};
}

// A write goes through a session, so that it is executed only once even if it is sent again.
void RecordsServer::write(uint64_t client, const RecordCall& call) {
  const Time now = platform_.now();
  if (now >= begins_until_) {
    return finish(client, response_to_write({client, Outcome::kNotApplied, Reason::kStopping}));
  }
  const std::optional<uint32_t> session = sessions_.choose();
  if (!session) {
    return finish(client, http_error(503, "too many commands are waiting. Try again later"));
  }
  sessions_.start(now, *session, client, Client::Execute{Bytes::short_lived(call.text())});
}

// The status of a PUT says whether it has created the record, but the reply to a command does not.
// So the command either only creates or only replaces, and a wrong guess costs another one. If
// other clients keep creating and deleting the record, the last command does both.
void RecordsServer::put(uint64_t client, Job& job, bool creates) {
  job.guesses = job.refusal_count < kConditionalWritesMax;
  job.call.version = job.guesses ? std::to_string(creates ? 0 : kAnyVersion) : "";
  write(client, job.call);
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
      on_query_done(response);
      ++count;
    } else {
      const uint64_t session = to.value() - kFirstEndpoint.value() - 1;
      sessions_.on_response(now, static_cast<uint32_t>(session), response);
    }
  }
  responses_.clear();
  const std::vector<Client::Done> results = std::exchange(sessions_.results(), {});
  for (const Client::Done& done : results) on_write_done(done);
  return count + results.size();
}

void RecordsServer::on_query_done(const ClientResponse& response) {
  const uint64_t client = response.request_id;
  Job& job = jobs_.at(client);
  // A valid query is rejected if the records have changed since its parameter "version".
  if (response.outcome == Outcome::kRejected) {
    return finish(client, http_error(409, response.error_msg));
  }
  if (response.outcome != Outcome::kOk) {
    return finish(
        client,
        http_error(
            503, fmt::format(
                     "this node cannot confirm that its records are up to date ({}). Try again, or "
                     "ask another node",
                     response.error_msg)));
  }
  if (job.call.reads()) return finish(client, response_to_read(job.call, response));
  write_if_allowed(client, job, record_version_in(response.reply));
}

// Continues a write with preconditions. `version` is that of its record, or 0 if it is missing.
void RecordsServer::write_if_allowed(uint64_t client, Job& job, uint64_t version) {
  if (const auto refusal = judge_preconditions(job.call, version)) return finish(client, *refusal);
  // If the record is unchanged, the last write was refused for another reason.
  if ((job.refusal_count > 0 && version == job.read_version) ||
      job.refusal_count == kConditionalWritesMax) {
    return finish(client, http_error(409, job.refusal));
  }
  job.read_version = version;
  // "If-Match: *" alone holds for every version of the record.
  const Preconditions& conditions = job.call.preconditions;
  const bool allows_any =
      conditions.if_match && conditions.if_match->is_any && !conditions.if_none_match;
  job.call.version = std::to_string(allows_any ? kAnyVersion : version);
  write(client, job.call);
}

void RecordsServer::on_write_done(const Client::Done& done) {
  const uint64_t client = done.operation_id;
  Job& job = jobs_.at(client);
  if (done.reason == Reason::kRefused && job.guesses) {
    ++job.refusal_count;
    return put(client, job, !only_creates(job.call));
  }
  if (done.reason != Reason::kRefused || job.call.preconditions.empty() ||
      !job.call.names_one_record()) {
    HttpResponse response = response_to_write(done);
    if (done.outcome == Outcome::kOk && only_creates(job.call)) response.code = 201;
    return finish(client, response);
  }
  ++job.refusal_count;
  job.refusal = done.reply;
  ask(client, lookup_for(job.call));
}

void RecordsServer::finish(uint64_t client, const HttpResponse& response) {
  jobs_.erase(client);
  http_.answer(client, response);
}

}  // namespace tally
