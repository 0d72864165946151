// Reads the JSON body of a PUT or PATCH request for labelled records.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tally {

// How deeply arrays and objects may be nested in a body. A valid one needs four levels at most.
inline constexpr size_t kRecordBodyDepthMax = 16;

struct RecordBody {
  std::string labels = {};  // as in a command (core/records/request.h), such as " env=prod cpu-"
  std::string error = {};   // not empty: why the body is not valid
};

struct RecordBodyOptions {
  std::string_view id;  // the ID in the address, or empty if the request has a selector
  bool merges = false;  // the value null removes a label
};

// Accepts {"labels":{...}}, a record as GET returns it, and a whole answer of GET with one record.
// Takes time in proportion to the length of `bytes`.
RecordBody read_record_body(std::string_view bytes, const RecordBodyOptions& options);

}  // namespace tally
