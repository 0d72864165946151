// Records is a state machine that stores labelled records. A record belongs to a table, and has an
// ID and labels. core/records/request.h describes the commands and queries.
//
// An index contains the records with each label. So a query such as "env=prod, !canary" looks only
// at the records with the label env=prod, and not at the whole table.
//
// The work of each request is limited, because a node does nothing else while it executes one. A
// query returns a part of the records if it would need too long for all of them. A command must be
// executed completely or not at all, so it is refused in this case.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/map_capture.h"
#include "core/records/request.h"
#include "core/state_machine.h"

namespace tally {

class Records final : public StateMachine {
 public:
  std::string name() const override { return "records"; }
  std::string command_error(std::string_view command) const override;
  uint64_t record_count() const override { return records_.size(); }
  uint64_t added_record_count(std::string_view command, uint64_t room) const override;
  bool apply(LogTime time, std::string_view command, std::string& reply) override;
  bool read(std::string_view query, std::string& reply) const override;
  uint64_t hash() const override;
  void skip_versions(uint64_t wall_time_us) override;
  // Begins a snapshot. Its first item is the version number of the whole state, followed by one
  // item for each record.
  std::unique_ptr<SnapshotSource> begin_snapshot() override;
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<Records>(); }
  std::string load(std::string_view item) override;

 private:
  struct Record {
    std::string labels;    // in the form that core/records/selector.h describes
    uint64_t version = 0;  // the version of the state when this record was last changed
  };
  using Capture = MapCapture<std::string, Record>;
  // A set of records, such as all records with the label env=prod. Maps each record's key
  // ("TABLE/ID") to the record.
  using Subset = std::map<std::string_view, const Record*>;
  class Source;

  // The records that a request selects.
  struct SearchResult {
    std::vector<Subset::value_type> records;
    // If a limit has stopped the search early, this is the key of the last record that the search
    // has covered. The next request should continue after this key. Empty if the search is
    // complete.
    std::string_view resume_after;
  };
  // A change of one record. `labels` are its new labels, and nullopt means that the record is
  // deleted.
  struct Change {
    std::string key;
    std::optional<std::string> labels;
  };

  SearchResult find(const RecordRequest& request) const;
  std::optional<std::vector<const Subset*>> find_in_index(const RecordRequest& request) const;
  std::string plan_changes(const RecordRequest& request, std::vector<Change>& changes) const;
  void store(Change&& change, uint64_t version);
  static uint64_t hash_of(std::string_view key, const Record& record);

  // All records. The key of a record is "TABLE/ID".
  Capture::Map records_;
  // An index for finding records by label. For example, the entry "hosts env=prod" holds all
  // records in the table "hosts" that have the label env=prod.
  std::map<std::string, Subset, std::less<>> index_;
  uint64_t version_ = 0;   // grows with each command that changes something
  uint64_t hash_sum_ = 0;  // the sum (mod 2^64) of the hashes of all records
  // Records can change while a snapshot is being taken, but the snapshot must not see these
  // changes. This object keeps the old values for it. Null if no snapshot is in progress.
  Capture* capture_ = nullptr;
};

}  // namespace tally
