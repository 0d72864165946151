// Checks the isolation of transactions, whichever kind of client has sent them.
#pragma once

#include "sim/checker/transactions.h"
#include "sim/programs/models/model.h"

namespace tally::sim {

// `calls` has the same transactions, in the same order, with the times of the run.
Checked check_transactions(TransactionHistory history, const CallHistory& calls,
                           const ModelOptions& options, const Circumstances& circumstances);

// See ClusterModel::count_checks().
void count_transaction(const Transaction& transaction, AttemptsByName& checks);

}  // namespace tally::sim
