// The model "list-append" for real programs: `txn append k0 5 read k1` answers with a list for each
// read, such as `[1 2]`. sim/checker/transactions.h has the judge.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/programs/programs.h"
#include "sim/world/run.h"

namespace tally::sim {

struct ListStep {
  std::string key;
  std::optional<std::string> item = {};  // of an append
  std::vector<std::string> list = {};    // of a read that has an answer
};

// Returns nothing if the line is no transaction.
std::vector<ListStep> list_steps_in(const std::string& request);
// Returns false unless `answer` has one list for each read.
bool fill_in_lists(const std::string& answer, std::vector<ListStep>& steps);
std::vector<ListStep> list_steps_of(const ClientCall& call);

std::vector<RequestTemplate> transaction_templates();

// Reports a finding, and keeps its cycle if it has become the run's violation.
void report_anomaly(Programs& programs, const Finding& finding, const Cycle& cycle,
                    RunResult& result);
void judge_isolation(Programs& programs, RunResult& result);

}  // namespace tally::sim
