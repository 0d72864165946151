#include "sim/server/clients/table_client.h"

#include <fmt/format.h>

#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

TableClient::TableClient(ClientMachine& machine)
    : machine_(machine),
      pause_max_(
          ms(machine.env().params.groups() > 1 ? machine.env().params.server().table_ms() : 0)),
      generator_(machine.env().seed) {
  take_new_table();
}

void TableClient::stop() {
  if (asked_) end_request(/*is_outcome_known=*/!connection_->has_sent());
  connection_.reset();
}

void TableClient::take_new_table() {
  generator_.take_new_table();
  model_ = {};
}

void TableClient::on_wake() {
  if (pause_max_ == Duration(0)) return;
  if (connection_) {
    connection_->send();
    const bool is_open = connection_->receive();
    if (asked_) {
      const auto response = take_response(connection_->in, asked_->request.method == "HEAD");
      if (response || !is_open) {
        judge(response.value_or(HttpConnection::Response()));
      } else if (machine_.now() >= due_at_) {
        end_request(/*is_outcome_known=*/!connection_->has_sent());
        connection_.reset();
      }
    }
    if (!is_open) connection_.reset();
  }
  if (!asked_ && machine_.now() >= due_at_) send_request();
  machine_.wake_at(due_at_);
}

void TableClient::send_request() {
  const Params& params = machine_.env().params;
  if (!connection_ || generator_.one_in(16)) {
    may_write_ = !needs_tls(params) || !generator_.one_in(6);
    const auto host = static_cast<uint32_t>(generator_.pick(static_cast<uint64_t>(params.nodes())));
    connection_.emplace(machine_, host, kHttpPort,
                        may_write_ ? Permission::kCount : Permission::kRead);
  }
  asked_ = generator_.draw(model_.known_versions());
  if (machine_.is_traced()) {
    machine_.trace(
        fmt::format("asks n{} over HTTP{}: {}", connection_->host() + 1,
                    may_write_ ? "" : ", with the permission to read", shortened(asked_->bytes)),
        TraceLine::kPortRequest);
  }
  connection_->out += asked_->bytes;
  connection_->send();
  sent_at_ = machine_.now();
  due_at_ = sent_at_ + ms(params.workload().operation_timeout_ms());
}

void TableClient::judge(const HttpConnection::Response& response) {
  const TableRequest& request = asked_->request;
  const uint32_t node = connection_->host() + 1;
  const auto given = [&] {
    return fmt::format("{} {}{}", response.code, shortened(response.body),
                       response.tag.empty() ? "" : " with the ETag " + response.tag);
  };
  if (machine_.is_traced()) {
    machine_.trace(response.code == 0 ? "gets no HTTP response"
                                      : fmt::format("from n{}: {}", node, given()));
  }
  const bool may_create = request.method == "PUT" && !request.id.empty();
  const bool has_met_limit = request.may_change() && is_at_limit(response) &&
                             (may_create || !contains(response.body, "--counters-max"));
  const bool has_failed = response.code == 0 || response.code == 503 || response.code == 504;
  if (has_failed || has_met_limit) {
    if (response.code != 0 || !machine_.env().tcp->was_disturbed(connection_->socket())) {
      const std::string_view line =
          std::string_view(asked_->bytes).substr(0, asked_->bytes.find('\r'));
      machine_.ports().judge_http_error(connection_->request(sent_at_, line), response.code,
                                        response.body);
    }
  } else if (const std::string allowed = model_.apply(request, response, may_write_);
             allowed.empty()) {
    machine_.oracles().count_answer(/*is_judged=*/true);
  } else {
    machine_.oracles().violate(
        Oracle::kCommands, "the model of a table does not explain a response",
        fmt::format("n{} answers '{}' with {}, but the specification allows only {}", node,
                    shortened(asked_->bytes), given(), shortened(allowed)),
        {}, {machine_.request_since(sent_at_, generator_.table())});
  }
  if (has_failed || asked_->ends_connection) connection_.reset();
  end_request(/*is_outcome_known=*/response.code != 0 && response.code != 504);
}

void TableClient::end_request(bool is_outcome_known) {
  if (!is_outcome_known && asked_->request.may_change()) take_new_table();
  asked_.reset();
  due_at_ = machine_.now() + Duration(generator_.pick(static_cast<uint64_t>(pause_max_.count())));
}

}  // namespace tally::sim
