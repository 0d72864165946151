// Checks the isolation of transactions, whichever kind of client has sent them.
#pragma once

#include "sim/checker/transactions.h"
#include "sim/programs/models/model.h"

namespace tally::sim {

// `calls` has the same transactions, in the same order.
Checked check_transactions(const TransactionHistory& history, const CallHistory& calls,
                           const ModelOptions& options);

}  // namespace tally::sim
