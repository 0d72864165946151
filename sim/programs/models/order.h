// Names the anomalies of a history that is not linearizable, whichever kind of client has made it.
// What is named is then taken out, and the rest is checked again, so that a name hides nothing
// else.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/programs/findings/instances.h"
#include "sim/programs/models/model.h"

namespace tally::sim {

// `result` is what the checker says of the second argument. `history` has the same calls, with the
// times of the run.
Checked name_disorder(const CheckResult& result, const CallHistory& calls,
                      const SequentialModel& model, const CallHistory& history);
Checked name_disorder(const CheckResult& result, const History& counters,
                      const CallHistory& history);

// ---- For one key, whose calls have the positions `key`

// These two change `calls` so that they no longer show what is named.
// For registers, maps and sets (order_values.cpp). No write without an answer explains the
// answers in `refuted`, as the checker has found.
void name_wrong_values(const SequentialModel& model, const std::vector<size_t>& key,
                       const std::set<size_t>& refuted, CallHistory& calls, Instances& found);
void name_wrong_items(const std::vector<size_t>& key, CallHistory& calls,
                      Instances& found);  // order_queues.cpp
// Also adds what it cannot name. Returns false if it gives up (order_counters.cpp).
bool name_wrong_counts(const std::vector<size_t>& key, const History& counters, Instances& found);

// The last of `calls` is the wrong answer.
Finding wrong_answer(Harm anomaly, const std::string& key, const std::string& text,
                     std::vector<size_t> calls, std::optional<size_t> write = {});

}  // namespace tally::sim
