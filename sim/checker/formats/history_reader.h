// Reads a history file, which lists the clients' requests and answers as lines of JSON
// (core/counter/history.h). The checker trusts everything in a history, so the parser is strict: a
// missing, unknown or repeated field is an error. The parser does not judge whether the answers are
// correct; checker.h does that.
#pragma once

#include <string>
#include <string_view>

#include "core/counter/history.h"
#include "sim/checker/source.h"

namespace tally::sim {

inline constexpr size_t kHistoryLineBytesMax = size_t{1} << 20;

// In place of lines, a history may be one array of the same objects.
bool is_json_array(std::string_view start);
// Returns true if the beginning of such an array is enough for parse_history() to refuse it.
bool has_bad_operation(std::string_view start);

// Reads the operations of `text` into `out`, in the order of their lines, and returns true. If
// something is wrong, returns false and sets `error` to "FILE:LINE: what is wrong and what would be
// right"; the content of `out` is then unspecified. Empty lines are skipped. `file_name` is used
// only for the error.
//
// Every line must have the fields client, seq, op, counter, invoke, return and status, each once
// and in any order. Any other field that is null counts as absent. In addition:
// - delta is required for an "add", and not allowed for a "get";
// - lower and upper are optional for an "add", and not allowed for a "get";
// - value is allowed only if the status is "ok". A "get" then needs it, and an "add" may lack it;
// - reason is required if the status is "rejected", and not allowed otherwise. Only an "add" can be
//   rejected, and only one with a bound can be rejected for the reason "bounds";
// - return is not before invoke. It may be null only if the status is "unknown" or "failed".
//
// All operations of the same client must have different seq numbers, and must not overlap: an
// operation may begin only when the previous operation of the client has returned. So an operation
// that never returned must be the last one of its client. The lines of a client may be in any
// order.
bool parse_history(std::string_view text, std::string_view file_name, History& out,
                   std::string& error);

// Returns the lines of the operations that parse_history() reads from `text`.
HistorySource source_of_history(std::string_view text);

}  // namespace tally::sim
