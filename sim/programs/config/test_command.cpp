#include "sim/programs/config/test_command.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/programs/config/real_files.h"

namespace tally::sim {

std::string compiler_advice(const std::vector<std::string>& arguments) {
  const auto is_prefix = [](const std::string& word) {
    return word == "env" || word.find('=') != word.npos;
  };
  const auto first = std::ranges::find_if_not(arguments, is_prefix);
  if (first == arguments.end()) return {};
  const std::string program = first->substr(first->rfind('/') + 1);
  const auto has = [&](const char* word) { return std::count(first, arguments.end(), word) > 0; };
  if (program == "go" && has("test")) {
    return "`go test` would compile in every seed. In the directory of one package, build its "
           "tests with "
           "`go test -c -o my.test`, and then give ./my.test -test.v as the command";
  }
  if (program == "cargo" && (has("test") || has("t") || has("nextest"))) {
    return "`cargo test` would compile in every seed. Build the tests with `cargo test --no-run`, "
           "and then give a program that it lists, such as target/debug/deps/NAME-HASH, as the "
           "command";
  }
  return {};
}

std::string set_up_test(const TestCommand& command, ClusterSetup& setup) {
  Launch& launch = setup.nodes.emplace_back();
  launch.start.arguments = {command.argument().begin(), command.argument().end()};
  launch.start.directory = command.directory();
  launch.volumes = {{std::string(kUnusedDisk), nullptr}};
  launch.processor_count = 4;
  if (command.argument().empty()) return "the `command` of this scenario needs an `argument`";
  if (std::string advice = compiler_advice(launch.start.arguments); !advice.empty()) return advice;

  std::map<std::string, std::string> variables = usual_environment();
  variables["HOME"] = "/tmp";
  variables["PWD"] = command.directory();
  for (const std::string& one : command.environment()) {
    if (std::string error = add_given_variable(one, variables); !error.empty()) return error;
  }
  std::vector<std::string> words = launch.start.arguments;
  for (const auto& [name, value] : variables) words.push_back(value);
  add_simulator_variables(variables);
  for (const auto& [name, value] : variables)
    launch.start.environment.push_back(fmt::format("{}={}", name, value));

  setup.test = 0;
  setup.own_folder = command.directory();
  setup.node_names = {"n1"};
  setup.data_nodes = {0};
  setup.has_free_clients = true;
  setup.mounts = temporary_mounts(command.directory(), words);
  return command_error(command.directory(), command.argument(0), launch.search_path());
}

}  // namespace tally::sim
