// A ClusterModel says what clients ask, which answers can be, what is asked after healing, and what
// is wrong with a history. It knows nothing of processes. A new one is a class in a file of this
// folder, and a row in model_rows.cpp.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/findings/finding.h"
#include "sim/programs/models/final_requests.h"
#include "sim/programs/models/request_templates.h"
#include "sim/programs/models/words.h"
#include "sim/workload/calls/resp_reply.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

class ClusterModel;
struct ModelOptions;

// What a cluster file can name as its `model`.
struct ModelRow {
  std::string name;
  std::unique_ptr<ClusterModel> (*make)(const ModelOptions&);
  std::string reader = {};              // the function that shows the state of a key
  std::set<std::string> commands = {};  // all others
  // As a template, a command that writes without any condition, or "".
  std::string plain_command = {};
  const SequentialModel* sequential = nullptr;

  // Returns true if its commands store words that mean nothing to a server.
  bool has_values() const { return !commands.empty() && name != "counter" && name != "mutex"; }
};

std::span<const ModelRow> model_rows();

// What a cluster file says about its model.
struct ModelOptions {
  enum class Clients : uint8_t { kDriven, kBuiltIn, kFree };

  const ModelRow* row = nullptr;
  Clients clients = Clients::kDriven;
  bool is_eventual = false;
  Isolation isolation = Isolation::kStrictSerializable;
  std::set<std::string> operations = {};       // the functions that are drawn; none: the usual ones
  std::vector<RequestTemplate> requests = {};  // the file's own
  std::optional<int64_t> key_count = {};
};

struct FieldError {
  std::string field = {};
  std::string reason = {};  // empty if all is well
};

// What a history shows. The texts are empty unless they apply.
struct Checked {
  std::vector<Finding> findings = {};
  std::string doubt = {};    // why there may be a further finding
  std::string vacuity = {};  // why it proves nothing
  std::string limit = {};    // why the model cannot take it
};

// What a check may know beyond the history.
struct Circumstances {
  bool is_complete = false;  // the run has not ended before its last request
  // A check that finds only one instance of each anomaly must also look before each of these times.
  std::set<VirtualTime> admission_times = {};
};

// A call as an operation of Jepsen.
struct JepsenForm {
  std::string key;  // may be empty
  Datum invoked;
  Datum ended;
  bool has_missed = false;  // it has found nothing to do, which Jepsen calls a failure
};

// A replica misses a load with more writes. Many servers keep about so many for their followers.
inline constexpr int64_t kFarBehind = 5000;

// The requests of a bulk load, as templates.
struct BulkRequests {
  std::string write = {};    // empty if the model has none
  std::string opening = {};  // each client sends this first
  // If the judge must know all writes, they use so many keys. With 0, each has its own.
  int64_t key_count = 0;
};

inline constexpr const char* kAcknowledgedWrites = "acknowledged writes";  // a row of Work::checks

using RedisCommand = std::vector<std::string>;

// The defaults are for requests of the form FUNCTION KEY ARGUMENT...
class ClusterModel {
 public:
  struct Traits {
    std::vector<Oracle> oracles = {};  // of its findings
    bool reads_at_own_node = false;    // so its final requests reach every node
    bool weighs_reads = false;         // its templates decide how many requests are reads
    bool spans_keys = false;           // a request can have several
    bool has_isolation = false;        // whose weak levels see a lost write only in the last reads
    bool explains_stalls = false;      // a finding is the likely cause if the final requests fail
  };

  virtual ~ClusterModel() = default;
  const ModelOptions& options() const { return options_; }
  const ModelRow& row() const { return *options_.row; }
  const Traits& traits() const { return traits_; }
  // Says what is wrong with the options. The other functions require that nothing is.
  virtual FieldError error() const;

  // ---- Requests

  virtual Requests requests() const;
  // Returns true if requests may have any key. A file's own may need keys that its `setup` makes.
  bool takes_new_keys() const;
  // REQUIRES: takes_new_keys()
  virtual BulkRequests bulk_requests() const;
  // Says why a line is no request, or returns "".
  virtual std::string request_error(const std::string& line) const;
  // The same for one of the file's own templates, with its placeholders filled in.
  virtual std::string template_error(const std::string& sample) const {
    return requests().error(sample);
  }
  // Returns the line that a client gets, and its parts.
  virtual ClientCall call_for(const ClientOperation& operation) const;
  virtual bool only_reads(const ClientCall& call) const { return call.function == row().reader; }
  // Returns true if the arguments are such values as ModelRow::has_values() means.
  bool has_values(const ClientCall& call) const;
  // Returns true if the answer says that the call has stored something.
  bool has_written(const ClientCall& call) const;
  // Requests are counted by their first words.
  std::string kind_of(std::string_view request) const;
  // Each run has a model of its own, which these two tell of every call. A session is one client
  // program, which has ended `end_count` times. `index` is the position in the history.
  virtual void on_send(size_t /*session*/, uint64_t /*end_count*/, ClientCall& /*call*/) {}
  virtual void on_end(size_t /*session*/, size_t /*index*/, const ClientCall& /*call*/) {}

  // ---- Answers

  // If no state could give `answer`, returns what can be, such as "'true' or 'false'". `letters`
  // are those of all values that clients have sent. Null: a read may answer anything.
  virtual std::optional<std::string> expected_instead(const ClientCall& call,
                                                      const std::string& answer,
                                                      const std::string* letters) const = 0;
  virtual JepsenForm jepsen_form(const ClientCall& call) const;
  // The history in Tally's own format, which only counters have.
  virtual History counter_history(const CallHistory& /*history*/) const { return {}; }
  // What the built-in client sends, and what a client program would print for the last reply.
  virtual std::vector<RedisCommand> redis_commands(const ClientCall& call) const;
  virtual std::string redis_answer(const ClientCall& call, const RespReply& reply) const;

  // ---- After healing

  // By default: final_reads(), the file's requests with `at_end`, and one command.
  virtual FinalParts final_requests(const Healed& healed) const;
  // One for each key that may have changed.
  virtual std::deque<ClientOperation> final_reads(const CallHistory& history) const;
  // Returns true if this answered final read must be sent again.
  virtual bool has_more_to_read(const ClientCall& /*read*/) const { return false; }
  // Returns true if the last call, such a read, lacks a write that may still arrive.
  virtual bool lags(const CallHistory& /*history*/) const { return false; }

  // REQUIRES: all requests and answers have the forms of the model.
  virtual Checked check(const CallHistory& history, const Circumstances& circumstances) const = 0;
  // Adds what a call gives check() to work on. See Work::checks.
  virtual void count_checks(const ClientCall& call, AttemptsByName& checks) const;

 protected:
  ClusterModel(ModelOptions options, Traits traits)
      : options_(std::move(options)), traits_(std::move(traits)) {}

  // The file's `operations`, or else the reader and all commands.
  std::set<std::string> operations() const;
  FieldError operations_error(const std::set<std::string>& needed,
                              std::set<std::string> others) const;
  FieldError free_clients_error() const;
  // Draws from the file's own templates, or else from `usual`. The model must outlive the result.
  Requests requests_from(std::vector<RequestTemplate> usual, TemplateStyle style = {}) const;

 private:
  const ModelOptions options_;
  const Traits traits_;
};

std::unique_ptr<ClusterModel> make_model(const ModelOptions& options);

void report_checked(const Checked& checked, Findings& findings);
inline void count_check(Attempts& attempts, bool is_there) {
  ++(is_there ? attempts.good : attempts.bad);
}
ClientOperation read_operation(const std::string& line);
// Returns true if `answer` has only these letters, and those of numbers.
bool could_be_written(const std::string& answer, const std::string& letters);

}  // namespace tally::sim
