// TableClient is an HTTP client with a table of its own. It sends generated requests to changing
// nodes, and TableModel judges each response. A change with an unknown outcome may take effect at
// any time, so the client then takes a new table.
#pragma once

#include <optional>

#include "sim/server/connections/client_machine.h"
#include "sim/server/models/table_generator.h"
#include "sim/server/models/table_model.h"

namespace tally::sim {

class TableClient {
 public:
  explicit TableClient(ClientMachine& machine);

  void on_wake();
  void stop();

 private:
  void take_new_table();
  void send_request();
  void judge(const HttpConnection::Response& response);
  void end_request(bool is_outcome_known);

  ClientMachine& machine_;
  Duration pause_max_;
  VirtualTime due_at_{};  // of the next request, or of the response to this one
  TableGenerator generator_;
  TableModel model_;
  std::optional<ByteConnection> connection_;
  bool may_write_ = true;                       // with the certificate of the connection
  std::optional<TableGenerator::Drawn> asked_;  // empty: no response is expected
  VirtualTime sent_at_{};
};

}  // namespace tally::sim
