// The models that a cluster file can name, and how their operations look as lines of text.
#pragma once

#include <optional>
#include <set>
#include <span>
#include <string>

#include "sim/plan/subject.h"
#include "sim/workload/model_workload.h"

namespace tally::sim {

struct ClientModel {
  std::string name;
  std::string reader;                 // the function that shows the state of a key
  std::set<std::string> commands;     // all others
  const SequentialModel* sequential;  // null for counters, which have their own checker
  bool reader_changes_state = false;
};

std::span<const ClientModel> client_models();

// Returns requests that use only the functions in `operations`.
Requests requests_for(const ClientModel& model, const std::set<std::string>& operations);

// Returns the function, the key and the arguments that a client gets for `operation`.
Call call_for(const ClientOperation& operation);
ClientOperation final_read_of(const ClientModel& model, const std::string& key);
// Returns true if a final read with this reply has not shown everything, as with a queue.
bool has_more_to_read(const ClientOperation& operation, const std::string& reply);

// If no state of the model could give `answer`, returns what can be, such as "'true' or 'false'".
// `letters` are those of all values that clients have sent. Null: a read may answer anything.
std::optional<std::string> expected_instead(const ClientModel& model,
                                            const ClientOperation& operation,
                                            const std::string& answer, const std::string* letters);
// Returns `answer` as OperationResult::reply.
// REQUIRES: !expected_instead(operation, answer)
std::string reply_for(const ClientModel& model, const ClientOperation& operation,
                      const std::string& answer);

}  // namespace tally::sim
