#include "sim/server/connections/http_client.h"

#include <fmt/format.h>

#include <utility>

#include "sim/server/connections/redis_client.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

void HttpConnection::send(std::string_view line, std::string_view rest) {
  bytes_.out += fmt::format("{} HTTP/1.1\r\nHost: tally\r\n{}", line, rest);
  bytes_.send();
}

std::optional<HttpConnection::Response> HttpConnection::poll() {
  bytes_.send();
  const bool is_open = bytes_.receive();
  std::optional<Response> response = take_response(bytes_.in);
  return response || is_open ? response : Response();
}

bool is_at_limit(const HttpConnection::Response& response) {
  return response.code == 409 &&
         (contains(response.body, "--counters-max") || contains(response.body, "sessions_full"));
}

std::optional<HttpConnection::Response> take_response(std::string& in, bool is_to_head) {
  const size_t end = in.find("\r\n\r\n");
  if (end == std::string::npos) return std::nullopt;
  const std::string_view head = std::string_view(in).substr(0, end);
  const auto size =
      is_to_head ? 0 : static_cast<size_t>(number_after(head, "Content-Length: ").value_or(0));
  if (in.size() < end + 4 + size) return std::nullopt;
  HttpConnection::Response response{static_cast<int>(number_after(head, "HTTP/1.1 ").value_or(-1)),
                                    in.substr(end + 4, size)};
  if (const auto tag = number_after(head, "\r\nETag: \"")) response.tag = std::to_string(*tag);
  in.erase(0, end + 4 + size);
  return response.code == 100 ? take_response(in, is_to_head) : response;
}

RecordClient::RecordClient(ClientMachine& machine, SimClients& clients, uint64_t lane)
    : machine_(machine),
      clients_(clients),
      lane_(lane),
      next_host_(machine.client() + static_cast<uint32_t>(lane)) {}

void RecordClient::begin(const OperationId& id, const ClientOperation& operation) {
  id_ = id;
  operation_ = operation;
  begun_at_ = machine_.now();
  step_ = Step::kReading;
  if (!connection_) {
    const auto host_count = static_cast<uint32_t>(machine_.env().params.nodes());
    connection_.emplace(machine_, next_host_++ % host_count, kHttpPort);
  }
  if (machine_.is_traced()) {
    machine_.trace(fmt::format("asks n{} over HTTP: GET {}", connection_->host() + 1, path()),
                   TraceLine::kPortRequest);
  }
  connection_->send("GET " + path());
  machine_.wake_at(begun_at_ + ms(machine_.env().params.workload().operation_timeout_ms()));
}

void RecordClient::on_wake() {
  if (!connection_) return;
  const VirtualTime gives_up_at =
      begun_at_ + ms(machine_.env().params.workload().operation_timeout_ms());
  std::optional<HttpConnection::Response> response = connection_->poll();
  if (response && step_ != Step::kIdle) judge(*response);
  if (!response && step_ != Step::kIdle && machine_.now() >= gives_up_at) response.emplace();
  if (response && step_ != Step::kIdle && machine_.is_traced()) {
    machine_.trace(response->code == 0
                       ? "gets no HTTP response for " + path()
                       : fmt::format("from n{}: {} {} for {}", connection_->host() + 1,
                                     response->code, printable(response->body), path()));
  }
  if (response && (response->code == 0 || response->code >= 500)) connection_.reset();
  if (response && step_ == Step::kReading) {
    on_read(*response);
  } else if (response && step_ == Step::kWriting) {
    on_written(*response);
  }
  if (step_ != Step::kIdle) machine_.wake_at(gives_up_at);
}

// The checker judges values. A condition fails if another client was faster, which is not judged.
void RecordClient::judge(const HttpConnection::Response& response) const {
  const int code = response.code;
  if (code == 0 && machine_.env().tcp->was_disturbed(connection_->socket())) return;
  const bool is_value =
      step_ == Step::kReading ? code == 200 || code == 404 : code == (creates_ ? 201 : 200);
  const bool is_conflict =
      (code == 409 || code == 412) && step_ == Step::kWriting && !is_at_limit(response);
  if (is_value || is_conflict) return machine_.oracles().count_answer(is_value);
  machine_.ports().judge_http_error(connection_->bytes().request(begun_at_, path()), code,
                                    response.body);
}

void RecordClient::on_read(const HttpConnection::Response& response) {
  if (response.code != 200 && response.code != 404) {
    return end({.status = Operation::Status::kFailed});
  }
  // A label cannot begin with a minus sign, so a letter stands before the number.
  const int64_t value = number_after(response.body, R"("value":"v)").value_or(0);
  const int64_t version = number_after(response.body, R"("version":)").value_or(0);
  if (operation_.get()) return end(counter_result({.value = value}));
  if (__builtin_add_overflow(value, operation_.add(), &new_value_)) {
    return end(counter_result({.error = CounterAnswer::Error::kOverflow}));
  }
  if ((operation_.has_lower() && new_value_ < operation_.lower()) ||
      (operation_.has_upper() && new_value_ > operation_.upper())) {
    return end(counter_result({.error = CounterAnswer::Error::kBounds}));
  }
  step_ = Step::kWriting;
  write(version);
}

// Takes turns between the ways in which a request can have a condition, and a body.
void RecordClient::write(int64_t version) {
  creates_ = version == 0;
  std::string line =
      fmt::format("{} {}", version != 0 && id_.sequence % 5 == 0 ? "PATCH" : "PUT", path());
  std::string condition;
  if (id_.sequence % 2 == 0) {
    line += fmt::format("?version={}", version);
  } else {
    condition = version == 0 ? "If-None-Match: *" : fmt::format("If-Match: \"{}\"", version);
  }
  const std::string body = fmt::format(R"({{"labels":{{"value":"v{}"}}}})", new_value_);
  if (machine_.is_traced()) {
    machine_.trace(
        fmt::format("asks n{} over HTTP: {} {} {}", connection_->host() + 1, line, body, condition),
        TraceLine::kPortRequest);
  }
  if (!condition.empty()) condition += "\r\n";
  const std::string rest =
      id_.sequence % 3 == 0
          ? fmt::format("Transfer-Encoding: chunked\r\n\r\n5\r\n{}\r\n{:x}\r\n{}\r\n0\r\n\r\n",
                        body.substr(0, 5), body.size() - 5, body.substr(5))
          : fmt::format("Content-Length: {}\r\n\r\n{}", body.size(), body);
  connection_->send(line, condition + rest);
}

void RecordClient::on_written(const HttpConnection::Response& response) {
  if (response.code == (creates_ ? 201 : 200)) return end(counter_result({.value = new_value_}));
  const bool is_unknown = response.code == 0 || response.code == 504;
  end({.status = is_unknown ? Operation::Status::kUnknown : Operation::Status::kFailed});
}

void RecordClient::end(OperationResult result) {
  step_ = Step::kIdle;
  clients_.end_operation(machine_.client(), lane_, begun_at_, std::move(result));
}

void RecordClient::finish() {
  if (std::exchange(step_, Step::kIdle) == Step::kIdle) return;
  clients_.leave_open(machine_.client(), lane_, begun_at_);
}

}  // namespace tally::sim
