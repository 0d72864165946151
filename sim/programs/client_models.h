// The models that a cluster file can name, and how their operations look as lines of text.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "sim/plan/subject.h"
#include "sim/workload/model_workload.h"

namespace tally::sim {

struct ClientModel {
  // What a key holds. Queues and mutexes count as others.
  enum class Shape : uint8_t { kCounter, kValue, kSet, kLog, kOther };

  std::string name;
  Shape shape;
  std::string reader;                 // the function that shows the state of a key
  std::set<std::string> commands;     // all others
  const SequentialModel* sequential;  // null for counters and logs, which have their own judges
  bool reader_changes_state = false;
  // The only command for logs and for eventual consistency, as a template, or "".
  std::string plain_command = {};
};

std::span<const ClientModel> client_models();

std::optional<int64_t> whole_number_in(const std::string& text);
std::vector<std::string> words_in(const std::string& text);
// Returns an empty call if the line is none.
Call call_in(const std::string& line);

// Returns requests that use only the functions in `operations`, and are judged as linearizable.
// REQUIRES: the model is no log.
Requests requests_for(const ClientModel& model, const std::set<std::string>& operations);

// Says why a line is neither a read nor the plain command of `model`, or returns "". If that is
// null, any line will do.
std::string request_error(const ClientModel* model, const std::string& line);

// Returns the function, the key and the arguments that a client gets for `operation`.
Call call_for(const ClientOperation& operation);

// If no state of the model could give `answer`, returns what can be, such as "'true' or 'false'".
// `letters` are those of all values that clients have sent. Null: a read may answer anything.
std::optional<std::string> expected_instead(const ClientModel& model,
                                            const ClientOperation& operation,
                                            const std::string& answer, const std::string* letters);

}  // namespace tally::sim
