// TableModel is the specification of the HTTP port, for one client that has a table to itself. It
// is written from net/records/README.md and RFC 9110, and shares no code with the server.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/connections/http_client.h"

namespace tally::sim {

// What a request means. TableGenerator chooses how it is written.
struct TableRequest {
  struct Requirement {
    enum class Test : uint8_t { kIn, kNotIn, kExists, kMissing, kGreater, kLess };
    std::string key;
    Test test = Test::kExists;
    std::vector<std::string> values = {};
  };
  // The value of If-Match or If-None-Match.
  struct Tags {
    bool is_any = false;
    std::vector<uint64_t> strong = {};
    std::vector<uint64_t> weak = {};
  };

  std::string method;
  std::string id = {};  // empty: the records that `selector` selects
  std::vector<Requirement> selector = {};
  std::map<std::string, std::optional<std::string>> labels = {};
  std::optional<uint64_t> version = {};
  uint64_t limit = 1000;
  std::string after = {};
  std::optional<Tags> if_match = {};
  std::optional<Tags> if_none_match = {};
  // If it breaks a rule of the manual: the status for that, and a part of the error.
  int refusal = 0;
  std::string_view cause = {};

  bool reads() const { return method == "GET" || method == "HEAD"; }
  bool may_change() const { return refusal == 0 && !reads() && method != "OPTIONS"; }
};

// Returns the number if `text` is a whole number of 64 bits.
std::optional<int64_t> label_number(std::string_view text);

class TableModel {
 public:
  using Response = HttpConnection::Response;

  // Returns an empty string if the specification allows `response`, and otherwise what it allows.
  // The model is then of no further use.
  std::string apply(const TableRequest& request, const Response& response, bool may_write = true);

  // The versions of the records, and the newest one that any answer has shown.
  std::vector<uint64_t> known_versions() const;

 private:
  struct Record {
    std::map<std::string, std::string> labels;
    uint64_t version = 0;
  };

  std::vector<std::string> selected_by(const TableRequest& request) const;
  int failed_precondition(const TableRequest& request) const;
  Response read(const TableRequest& request, const Response& given);
  Response write(const TableRequest& request, const Response& given);
  std::string position_in(const Response& given, uint64_t index_step, uint64_t version_step);

  std::map<std::string, Record> records_;
  // Other clients write too, so these are lower bounds.
  uint64_t index_ = 0;
  uint64_t version_ = 0;
};

}  // namespace tally::sim
