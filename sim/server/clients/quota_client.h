// QuotaClient is a Redis client with two counters of its own. It sends generated commands, alone,
// in pipelines and in transactions, and RedisModel judges each reply. A command with an unknown
// outcome may take effect at any time, so the client then takes new names. Meanwhile it scans for
// its counters at changing nodes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/server/connections/client_machine.h"
#include "sim/server/models/redis_generator.h"
#include "sim/server/models/redis_model.h"
#include "sim/server/models/status_model.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

class QuotaClient {
 public:
  QuotaClient(ClientMachine& machine, const RaftHosts& hosts, const TallyOracles& oracles);

  void on_wake();
  void stop();

 private:
  int64_t fastest_clock_ms() const;
  int64_t date_ms() const;
  FeatureLevel certain_level() const;
  bool has_quit() const;
  void take_new_names();
  void put(std::vector<std::string> words);
  void put_transaction();
  void put_too_many_names();
  void put_dense_load();
  void send_batch();
  bool judge_batch();
  void end_batch(bool is_outcome_known);

  ClientMachine& machine_;
  const RaftHosts& hosts_;
  const TallyOracles& oracles_;
  Duration pause_max_;
  VirtualTime due_at_{};  // of the next batch, or of the replies to this one
  RedisGenerator generator_;
  std::optional<RedisModel> model_;
  int64_t named_at_ms_ = 0;  // when the client took its names
  std::optional<ByteConnection> connection_;
  std::vector<RedisRequest> batch_;  // empty: no replies are expected
  // What was true when the batch was sent.
  FeatureLevel level_when_sent_ = FeatureLevel::k1;
  std::optional<StatusModel> status_;
  VirtualTime sent_at_{};
  std::string cursor_ = "0";
  std::vector<RespReply> replies_;
};

}  // namespace tally::sim
