// Servers exchange the hashes of their states (core/node/comparison.h) within LogProgress.
#pragma once

#include "core/node/comparison.h"
#include "net/tcp/net.pb.h"

namespace tally {

inline void put_hashes(const HashReport& report, net::LogProgress& progress) {
  for (const StateHash& each : report.hashes) {
    net::LogProgress::StateHash& sent = *progress.add_hashes();
    sent.set_index(each.index.value());
    sent.set_hash(each.hash);
  }
  for (const NodeId id : report.outvoted) progress.add_outvoted(id.value());
}

inline HashReport hashes_in(const net::LogProgress& progress) {
  HashReport report;
  for (const net::LogProgress::StateHash& each : progress.hashes())
    report.hashes.push_back({LogIndex(each.index()), each.hash()});
  for (const uint64_t id : progress.outvoted()) report.outvoted.emplace_back(id);
  return report;
}

}  // namespace tally
