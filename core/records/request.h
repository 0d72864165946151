// The commands and queries for labelled records. They are texts, so that people can read them in
// the log, in the traces of the simulator, and on the command line of tallyctl:
//
//     put TABLE ID KEY=VALUE ...     gives a record exactly these labels, and creates it if needed
//     merge TABLE ID KEY=VALUE KEY-  adds or changes labels, and removes those with a '-'
//     delete TABLE ID                deletes a record
//     select TABLE ID                reads a record (a query)
//
// Instead of an ID, each of them can have a selector in braces. It then applies to all records that
// the selector selects:
//
//     delete hosts {env in (qa, dev), !keep}
//     select hosts {env=prod} limit 100 after web-17
//
// In the log, an empty selector selects all records. A client must write {*} for that in a command.
//
// Every command that changes something increases the version of the state by 1, and the changed
// records get this version. With @VERSION after the ID or the selector, a command is refused if one
// of its records was changed after this version, and a query if any record was. The version 0 means
// that the record must not exist yet: `put hosts web-1@0 env=prod`.
//
// The reply to a query has one line for each record, and a last line with the version of the state.
// If the last line also has the word `next`, there are more records. The next query then continues
// after the ID that follows:
//
//     web-1@12 env=prod tier=db
//     web-2@15 env=prod
//     version=17 next=web-2
//
// The reply to a command says how many records it has changed: `version=18 count=2`.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/records/selector.h"
#include "core/types.h"

namespace tally {

// The longest name of a table and the longest ID of a record, in bytes.
inline constexpr size_t kTableNameBytesMax = 63;
inline constexpr size_t kRecordIdBytesMax = 253;
// The maximum size of all labels of a record together, in bytes. Each label is stored as "
// key=value", so the space and the '=' are included.
inline constexpr size_t kRecordLabelsBytesMax = 2000;
// How many records a query returns at most, and how many records a command changes at most.
inline constexpr uint64_t kRequestRecordCountMax = 1000;

// A parsed command or query. Its string_views point into the text from which it was parsed.
struct RecordRequest {
  enum class Verb : uint8_t { kSelect, kPut, kMerge, kDelete };
  // Maps each label's key to its new value, or to nullopt if the command removes the label.
  using Labels = std::map<std::string_view, std::optional<std::string_view>>;

  Verb verb = Verb::kSelect;
  std::string_view table = {};
  // The ID of the record to which the request applies. If it is empty, the request applies to all
  // records that match `selector`.
  std::string_view id = {};
  Selector selector = {};
  std::optional<uint64_t> version = {};
  Labels labels = {};
  // Used only by kSelect: return records whose IDs come after this one.
  std::string_view after = {};
  uint64_t limit = kRequestRecordCountMax;
};

// Parses `text`, a command or a query, into `request`. Returns an empty string on success, and
// otherwise an error message. After an error, `request` must not be used.
std::string parse_record_request(std::string_view text, RecordRequest& request);

// Turns the request of a client into that of the log, by emptying the selector {*}. Returns an
// error if a command has an empty selector already, which is more likely an unset variable than a
// wish.
std::string resolve_all_selector(std::string& text);

// If the reply to a query says that more records follow, returns the ID after which the next query
// must continue. Otherwise, returns an empty string.
std::string_view next_page_cursor(std::string_view reply);

// Converts the reply to a command or a query into a JSON object. For a command, `index` is its log
// index. For a query, it is the last index applied before the query ran.
std::string record_reply_json(std::string_view reply, LogIndex index);

}  // namespace tally
