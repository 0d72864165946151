// `tallyctl counters`: lists the counters of the cluster, and removes those that nobody needs.
//
// Any client that may increment counters can also create them. So a faulty or malicious client can
// fill the cluster with useless counters, up to the limit --counters-max.
#pragma once

#include <string>

#include "net/admin/cluster.h"

namespace tally::tools {

struct CountersFlags {
  std::string prefix;      // the names of the counters begin with this
  std::string file;        // remove the counters in this file; empty: there is no file
  bool remove = false;     // set the counters to 0, and do not list them
  bool confirmed = false;  // the value of --yes; without it, `remove` only counts the counters
};

// Returns the exit code of tallyctl.
int counters_command(const ClusterFlags& flags, const Cluster& cluster,
                     const CountersFlags& counters);

}  // namespace tally::tools
