// StringMap is a small state machine: a map from keys to values, which are words without spaces. It
// is an example of a state machine other than the counters, and shows that the nodes, the storage
// and the simulator work with any state machine. To simulate it, use `--set workload.map=true`.
//
// Commands and queries are texts:
//
//     put KEY VALUE      sets the value of the key
//     swap KEY OLD NEW   sets the value to NEW if it is OLD; otherwise, the command is refused
//     KEY                reads the value (a query)
//
// The reply to a query is the value of the key. The reply to a command is the value that the key
// had before the command. The value "-" means that the key does not exist, so `put KEY -` removes a
// key.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "core/small_state_machine.h"
#include "sim/workload/simple_workload.h"

namespace tally::sim {

class StringMap final : public SmallStateMachine {
 public:
  std::string name() const override { return "strings"; }
  std::string command_error(std::string_view command) const override;
  bool apply(LogTime time, std::string_view command, std::string& reply) override;
  bool read(std::string_view query, std::string& reply) const override;
  std::string save() const override;
  std::string load(std::string_view saved) override;
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<StringMap>(); }

 private:
  std::map<std::string, std::string, std::less<>> values_;
};

// Returns a workload in which the clients read and change the keys of a StringMap at random. They
// use few keys and few values, so that they often change the same key.
SimpleWorkload string_map_workload();

}  // namespace tally::sim
