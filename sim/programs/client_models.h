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
  enum class Shape : uint8_t { kCounter, kValue, kSet, kLog, kWatch, kLists, kOther };

  std::string name;
  Shape shape;
  std::string reader;                 // the function that shows the state of a key
  std::set<std::string> commands;     // all others
  const SequentialModel* sequential;  // null for the models that have their own judges
  bool reader_changes_state = false;
  // As a template, the command for logs, watches and eventual consistency, or "".
  std::string plain_command = {};
};

std::span<const ClientModel> client_models();

std::optional<int64_t> whole_number_in(const std::string& text);
std::vector<std::string> words_in(const std::string& text);
// Returns an empty call if the line is none.
Call call_in(const std::string& line);

// Returns requests that use only the functions in `operations`, and are judged as linearizable.
// REQUIRES: the model is a counter, or sequential.
Requests requests_for(const ClientModel& model, const std::set<std::string>& operations);

// For a model that is not judged as linearizable, says why a line is none of its requests, or
// returns "". Without a model, any line will do.
std::string request_error(const ClientModel* model, bool has_watches, const std::string& line);

// Returns the function, the key and the arguments that a client gets for `operation`.
Call call_for(const ClientOperation& operation);

// If no state of the model could give `answer`, returns what can be, such as "'true' or 'false'".
// `letters` are those of all values that clients have sent. Null: a read may answer anything.
std::optional<std::string> expected_instead(const ClientModel& model,
                                            const ClientOperation& operation,
                                            const std::string& answer, const std::string* letters);

}  // namespace tally::sim
