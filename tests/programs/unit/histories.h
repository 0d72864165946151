// Histories and models of cluster files, without any process.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <sstream>
#include <string>

#include "core/user_text.h"
#include "sim/programs/models/model.h"

namespace tally::sim {

inline std::unique_ptr<ClusterModel> model_called(const std::string& name,
                                                  ModelOptions options = {}) {
  options.row = &*std::ranges::find(model_rows(), name, &ModelRow::name);
  return make_model(options);
}

// Reads "put k 1 = ok; heal; get k = 1". The Nth step begins at 10 N ms, and takes one. The answers
// "unknown" and "failed" are those outcomes.
inline CallHistory history_from(ClusterModel& model, const std::string& script) {
  CallHistory history;
  std::istringstream steps(script);
  bool is_healed = false;
  int64_t count = 0;
  for (std::string step; std::getline(steps, step, ';');) {
    const Duration begin = ms(10 * ++count);
    const size_t mark = step.find(" =");
    is_healed |= mark == step.npos;
    if (mark == step.npos) continue;
    ClientCall call = model.call_for(read_operation(std::string(trimmed(step.substr(0, mark)))));
    model.on_send(0, 0, call);
    const std::string answer(trimmed(step.substr(mark + 2)));
    if (answer == "unknown") call.status = Call::Status::kUnknown;
    if (answer == "failed") call.status = Call::Status::kFailed;
    if (call.is_answered()) call.result = answer;
    call.id = {1, history.size() + 1};
    call.is_read = model.only_reads(call);
    call.follows_healing = is_healed;
    call.invoke_time = begin.count();
    call.return_time = (begin + ms(1)).count();
    model.on_end(0, history.size(), call);
    history.push_back(call);
  }
  return history;
}

}  // namespace tally::sim
