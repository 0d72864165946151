// The command line of `tallyctl members`.
#pragma once

#include "net/admin/members.h"

namespace CLI {
class App;
}

namespace tally::tools {

// Defines the subcommands of `tallyctl members`. Parsing the command line later stores the user's
// arguments in `change`.
void add_members_verbs(CLI::App& members, MembersChange& change);

}  // namespace tally::tools
