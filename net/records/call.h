// Translates an HTTP request into a command or a query for labelled records
// (core/records/request.h). net/records/README.md describes the requests.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "net/http/message.h"

namespace tally {

struct RecordCall {
  std::string_view verb;  // such as "put"
  std::string table;
  std::string target;        // an ID, or a selector in braces
  std::string version = {};  // empty: the call does not depend on a version
  std::string rest = {};     // the labels of a command, or the page of a query
  Preconditions preconditions = {};

  bool reads() const { return verb == "select"; }
  bool names_one_record() const { return !target.starts_with('{'); }
  // Returns the command or query.
  std::string text() const;
};

// Returns a valid call. If the request needs none, because it is wrong or is OPTIONS, returns the
// response.
std::variant<RecordCall, HttpResponse> to_record_call(const HttpRequest& http);

// Returns the version of the record in the reply to a query for one record, or 0 if it is missing.
uint64_t record_version_in(std::string_view reply);

// Returns the response if the preconditions of `call` forbid executing it. `version` is that of its
// record, or 0 if the record is missing. It is ignored for a selector: a selection always exists,
// and has no entity tag.
std::optional<HttpResponse> judge_preconditions(const RecordCall& call, uint64_t version);

}  // namespace tally
