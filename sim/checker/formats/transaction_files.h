// Reads Jepsen's histories of the model list-append, and words the verdict on them.
#pragma once

#include <string>
#include <string_view>

#include "sim/checker/check_text.h"

namespace tally::sim {

// What read_jepsen() does for this model.
JepsenHistory read_transactions(std::string_view text, std::string_view file_name,
                                const JepsenProgress& on_progress);
// Sets the error, or the result and the anomalies, and adds to the assumptions.
void judge_transactions(const JepsenHistory& history, const CheckOptions& options,
                        TextCheck& check);
// Its summary, and a line for each transaction and each edge.
std::string anomaly_text(const JepsenHistory& history, const Anomaly& anomaly);
std::string transactions_html(const JepsenHistory& history, const TextCheck& check,
                              std::string_view verdict, std::string_view title);

}  // namespace tally::sim
