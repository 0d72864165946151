#include "tools/tallyctl/idle_flags.h"

#include <cstdlib>
#include <initializer_list>
#include <string>

namespace tally::tools {

void warn_of_idle_flags(const CLI::App& app, const Console& console) {
  const CLI::App& verb = *app.get_subcommands().front();
  const std::string& name = verb.get_name();
  const auto warn = [&](const CLI::App& owner, std::initializer_list<const char*> flags,
                        const std::string& where) {
    for (const char* flag : flags) {
      const CLI::Option& option = *owner.get_option(flag);
      const char* variable = std::getenv(option.get_envname().c_str());
      if (option.count() == 0 || (variable != nullptr && option.results().front() == variable)) {
        continue;
      }
      console.print_error("tallyctl: warning: {} has no effect {}\n", flag, where);
    }
  };
  if (name == "log") {
    warn(app,
         {"--peers", "--cluster", "--identity", "--tls", "--timeout-ms", "--no-forward", "--json"},
         "on 'log dump', which prints local files as text");
  }
  for (const char* direct : {"status", "identity", "watch", "members", "snapshot", "transfer",
                             "rebalance", "unsafe-recover"}) {
    if (name == direct) warn(app, {"--no-forward"}, "on '" + name + "', which no node forwards");
  }
  if (name == "rebalance" || name == "identity") {
    warn(app, {"--group"}, "on the result of '" + name + "', which covers all groups");
  }
  if ((name == "get" || name == "query") && verb.count("--node") > 0) {
    warn(app, {"--no-forward"}, "with --node");
  }
  if (name == "bench" && verb.count("--get-percent") > 0 &&
      verb.get_option("--get-percent")->results().front() == "100") {
    warn(verb, {"--delta", "--mixed-signs"}, "with --get-percent 100");
  }
  if (const char* word = std::getenv("TALLY_IDENTITY");
      word != nullptr && *word == '\0' && app.count("--identity") == 0 && name != "identity") {
    console.print_error("tallyctl: warning: TALLY_IDENTITY is empty, so it has no effect\n");
  }
}

}  // namespace tally::tools
