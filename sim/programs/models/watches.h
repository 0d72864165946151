// The lines of the model "watch", and of the watches of a log (docs/checkers/watches.md).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/programs/models/model.h"
#include "sim/programs/models/request_templates.h"
#include "sim/workload/calls/call_history.h"

namespace tally::sim {

// What is watched.
enum class Streams : uint8_t { kStore, kLogs };

// A change. That of a delete has the value "nil", and in a log, the revision is a position.
struct WatchEvent {
  int64_t revision = 0;
  std::string key;
  std::string value;
};

struct WatchAnswer {
  std::vector<WatchEvent> events;  // also the change that a write has made
  bool is_compacted = false;
};

inline bool is_of_watch(const Call& call) {
  return call.function == "watch" || call.function == "poll";
}
// Revisions count within a stream. A store has one, whose name is "", and each log is one.
std::string stream_of(Streams streams, const Call& call);

// Returns nullopt if the line is no request. The revision is the only argument of its request.
std::optional<Call> watch_call_in(Streams streams, const std::string& line);
// Returns nullopt if the answer has the wrong form.
std::optional<WatchAnswer> watch_answer_in(Streams streams, const Call& call,
                                           const std::string& answer);
// Empty if the call has no answer.
WatchAnswer answer_of(Streams streams, const ClientCall& call);
// Describes the right form.
std::string watch_answer_form(Streams streams, const Call& call);
std::vector<RequestTemplate> watch_templates(Streams streams, const ModelRow& row,
                                             const std::set<std::string>& operations);

// Follows the watches of a run. Operations name their revisions with words such as `next`, so that
// they keep their meaning when shrinking removes others. A watcher is one client program.
class Watches {
 public:
  struct Watcher {
    std::optional<size_t> opened_by;  // in the history, while its watch is open
    uint64_t end_count = 0;           // of its program at that time
    std::string stream;
    std::map<std::string, int64_t> next;  // of each stream that it has ever watched
    // When its watch was opened: how many writes had been sent, and the newest known revision.
    uint64_t old_write_count = 0;
    int64_t old_revision = -1;
  };

  explicit Watches(Streams streams) : streams_(streams) {}

  // Gives the request a number for its revision. A `poll` without a watch becomes one that resumes.
  void prepare(size_t watcher, uint64_t end_count, ClientCall& call);
  void on_end(size_t watcher, size_t index, const ClientCall& call);

  Streams streams() const { return streams_; }
  const std::map<size_t, Watcher>& watchers() const { return watchers_; }
  // The highest revision that an answer has shown, by stream.
  const std::map<std::string, int64_t>& newest() const { return newest_; }
  // How many events open watches have delivered for writes that were sent after they had opened.
  // Older events only show that the server can read its history.
  uint64_t streamed_count() const { return streamed_count_; }

 private:
  bool is_streamed(const WatchEvent& event, const Watcher& watcher) const;
  int64_t revision_for(const std::string& word, const Watcher& watcher,
                       const std::string& stream) const;

  const Streams streams_;
  const int64_t least_ = streams_ == Streams::kLogs ? 0 : 1;
  int64_t oldest_ = least_;  // that no compaction may have taken
  std::map<std::string, int64_t> newest_;
  std::map<size_t, Watcher> watchers_;
  uint64_t write_count_ = 0;
  // By key and value, the value of `write_count_` after the last such write was sent.
  std::map<std::pair<std::string, std::string>, uint64_t> last_writes_;
  uint64_t streamed_count_ = 0;
};

std::string watch_request(const std::string& stream, const std::string& revision);

// The model "log", if its clients are also its consumers (watch.cpp).
std::unique_ptr<ClusterModel> make_followed_log(const ModelOptions& options);

// Polls each open watch until it has the newest change. With `resumes`, also those that have ended,
// and then the last client watches all that is left of each stream.
std::unique_ptr<FinalRequests> make_catching_up(const Healed& healed, const Watches& watches,
                                                bool resumes);

}  // namespace tally::sim
