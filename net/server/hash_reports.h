// Servers exchange the hashes of their states (core/node/comparison.h) within LogProgress.
#pragma once

#include "core/node/comparison.h"
#include "net/tcp/net.pb.h"

namespace tally {

inline void put_hashes(const HashReport& report, net::LogProgress& progress) {
  for (const StateHash& each : report) {
    net::LogProgress::StateHash& sent = *progress.add_hashes();
    sent.set_index(each.index.value());
    sent.set_hash(each.hash);
  }
}

inline HashReport hashes_in(const net::LogProgress& progress) {
  HashReport report;
  for (const net::LogProgress::StateHash& each : progress.hashes())
    report.push_back({LogIndex(each.index()), each.hash()});
  return report;
}

}  // namespace tally
