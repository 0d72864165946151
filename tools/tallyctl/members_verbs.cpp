#include "tools/tallyctl/members_verbs.h"

#include <CLI/CLI.hpp>
#include <optional>
#include <string>

namespace tally::tools {

void add_members_verbs(CLI::App& members, MembersChange& change) {
  members.require_subcommand(0, 1);
  const auto add_verb = [&](const std::string& name, const std::string& help) {
    CLI::App* verb = members.add_subcommand(name, help);
    verb->parse_complete_callback([&change, name] { change.verb = name; });
    verb->add_flag("--plan", change.plan,
                   "Change nothing. Only print what would change, and how many nodes may fail");
    verb->add_flag("--all-groups", change.all_groups,
                   "If the nodes host several groups, make this change in each of them");
    return verb;
  };
  const auto add_node = [&](CLI::App* verb, const std::string& help) {
    verb->add_option("node", change.node, help)->required()->type_name("ID");
  };
  const auto add_new = [&](CLI::App* verb) {
    verb->add_option("new", change.added, "The new node, which was started with --join")
        ->required()
        ->type_name("ID=HOST:PORT");
  };
  CLI::App* add = add_verb(
      "add", "Add a new node. It first receives a copy of the log, and then becomes a voter");
  add_new(add);
  add->add_flag("--learner", change.learner,
                "Add it as a learner, which gets the log but never votes");
  add_node(add_verb("remove", "Remove a node from the group"), "The node to remove");
  add_node(add_verb("promote", "Promote a learner to a voter"), "The learner");
  CLI::App* move = add_verb("move", "Tell the group that a node has a new address");
  add_node(move, "The node that has moved");
  move->add_option("address", change.address, "Its new address")
      ->required()
      ->type_name("HOST:PORT");
  CLI::App* replace =
      add_verb("replace", "Replace a dead node with a new one. The new node may have the same id");
  add_node(replace, "The dead node");
  add_new(replace);
  CLI::App* set = add_verb("set",
                           "Replace the list of voters, the list of learners, or both. "
                           "--learners '' removes all learners");
  const std::string list =
      "A comma-separated list: the id of each existing member, and ID=HOST:PORT for each new node";
  const auto add_list = [&](const std::string& flag, std::optional<std::string>& value) {
    // The callback runs only if the flag is present. This lets us distinguish an empty list
    // (`--learners ''`) from a missing flag.
    set->add_option_function<std::string>(
           flag, [&value](const std::string& text) { value = text; }, list)
        ->type_name("LIST");
  };
  add_list("--voters", change.voters);
  add_list("--learners", change.learners);
}

}  // namespace tally::tools
