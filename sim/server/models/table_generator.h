// TableGenerator draws requests for the HTTP port: every method with all its parameters and
// conditions, with names and sizes on both sides of each limit, and in all the ways in which HTTP
// and JSON can write them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/models/table_model.h"
#include "sim/server/platform/picker.h"

namespace tally::sim {

class TableGenerator : public Picker {
 public:
  struct Drawn {
    TableRequest request;
    std::string bytes = {};
    bool ends_connection = false;  // the server may close it afterwards
  };

  explicit TableGenerator(uint64_t seed) : Picker(seed, Stream::kTables) {}

  // From now on, the requests are for an empty table.
  void take_new_table();
  const std::string& table() const { return table_; }
  // Conditions name `versions`, and their neighbours.
  Drawn draw(std::vector<uint64_t> versions);

 private:
  Drawn draw_mistake();
  // Returns one of `valid`, or rarely one of `invalid`, which makes the request malformed.
  std::string draw_from(std::initializer_list<std::string_view> valid,
                        std::initializer_list<std::string_view> invalid);
  std::string draw_id();
  std::string draw_key();
  std::string draw_value();
  uint64_t draw_version();
  std::string draw_requirement();
  std::string draw_selector();
  std::string draw_query();
  std::string draw_tags(TableRequest::Tags& tags);
  std::string draw_preconditions();
  void draw_labels();
  std::string draw_body();
  std::string in_json(std::string_view text);
  std::string in_address(std::string_view text);

  uint64_t table_count_ = 0;
  std::string table_;
  std::string path_;  // of the table's records
  std::vector<uint64_t> versions_;
  TableRequest request_;  // that is being drawn
};

}  // namespace tally::sim
