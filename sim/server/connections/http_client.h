// HttpConnection sends HTTP requests, one at a time. With it, RecordClient executes the operations
// of one lane on the records of the second group. It keeps a counter in a record: it reads the
// record, and writes the new value on the condition that the version is still the same. So the
// checker for counters can judge its history.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/raft/sim_clients.h"
#include "sim/server/connections/client_machine.h"

namespace tally::sim {

class HttpConnection {
 public:
  struct Response {
    int code = 0;  // 0: the connection has ended without a response
    std::string body;
    std::string tag = {};  // the ETag, without its quotes
  };

  HttpConnection(ClientMachine& machine, uint32_t host, uint16_t port)
      : bytes_(machine, host, port) {}

  const ByteConnection& bytes() const { return bytes_; }
  uint32_t host() const { return bytes_.host(); }
  TcpSocket socket() const { return bytes_.socket(); }
  // `line` is a request line without the version, such as "GET /readyz". `rest` has the further
  // headers, the empty line and the body.
  void send(std::string_view line, std::string_view rest = "\r\n");
  // Moves bytes. Returns the response once it is complete.
  std::optional<Response> poll();

 private:
  ByteConnection bytes_;
};

// Returns true if the response says that the records or the sessions have reached their limit.
bool is_at_limit(const HttpConnection::Response& response);

// Removes the first final response from `in`, and returns it. Returns nullopt if it is incomplete.
// The response to HEAD has no body.
std::optional<HttpConnection::Response> take_response(std::string& in, bool is_to_head = false);

class RecordClient {
 public:
  RecordClient(ClientMachine& machine, SimClients& clients, uint64_t lane);

  void begin(const OperationId& id, const ClientOperation& operation);
  void on_wake();
  // Ends the open operation at the end of the run.
  void finish();

 private:
  enum class Step : uint8_t { kIdle, kReading, kWriting };

  std::string path() const { return "/v1/tables/counters/records/" + operation_.counter(); }
  void judge(const HttpConnection::Response& response) const;
  void on_read(const HttpConnection::Response& response);
  void write(int64_t version);
  void on_written(const HttpConnection::Response& response);
  void end(OperationResult result);

  ClientMachine& machine_;
  SimClients& clients_;
  const uint64_t lane_;
  uint32_t next_host_;
  std::optional<HttpConnection> connection_;
  Step step_ = Step::kIdle;
  OperationId id_;
  ClientOperation operation_;
  VirtualTime begun_at_{};
  bool creates_ = false;  // the write is for a record that does not exist
  int64_t new_value_ = 0;
};

}  // namespace tally::sim
