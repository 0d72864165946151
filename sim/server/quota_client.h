// QuotaClient is a Redis client that sets, expires and deletes two counters of its own, with the
// commands of docs/expiry.md: alone, in pipelines and in transactions. QuotaModel judges each
// reply. A command with an unknown outcome may take effect at any time, so the client then takes
// new names. Meanwhile it scans for its counters at changing nodes, and asks them for the master.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/server/client_machine.h"
#include "sim/server/quota_model.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

class QuotaClient {
 public:
  QuotaClient(ClientMachine& machine, const Hosts& hosts, const TallyOracles& oracles);

  void on_wake();
  void stop();

 private:
  // One command, or those of a transaction.
  struct Part {
    std::vector<QuotaCommand> commands;
    bool is_transaction = false;
    size_t reply_index = 0;  // in `replies_`; for a transaction, that of EXEC
  };

  uint64_t pick(uint64_t count);
  std::string pick_of(std::initializer_list<const char*> words);
  int64_t fastest_clock_ms() const;
  std::string draw_name();
  std::string draw_time(QuotaCommand& command, bool is_seconds, bool is_date);
  void add_time_option(QuotaCommand& command);
  QuotaCommand draw_command();
  QuotaCommand draw_scan();
  bool may_be_below_level_3() const;
  void put(const std::vector<std::string>& words);
  void send_part(Part part);
  void send_batch();
  void judge_errors();
  bool judge_batch();
  bool judge_part(const Part& part);
  void judge_master(const RespReply& address, const RespReply& role);
  void end_batch(bool is_outcome_known);

  ClientMachine& machine_;
  const Hosts& hosts_;
  const TallyOracles& oracles_;
  Duration pause_max_;
  VirtualTime due_at_{};  // of the next batch, or of the replies to this one
  uint64_t pick_count_ = 0;
  uint64_t generation_ = 0;  // part of the names
  QuotaModel model_;
  std::optional<ByteConnection> connection_;
  std::vector<Part> batch_;             // empty: no replies are expected
  std::optional<size_t> master_index_;  // where `replies_` has those to SENTINEL and ROLE
  // What was true when the batch was sent.
  bool may_drop_zeros_ = true;
  LogIndex committed_;
  int64_t sent_at_ms_ = 0;
  VirtualTime sent_at_{};
  std::string cursor_ = "0";
  size_t sent_count_ = 0;  // also counts AUTH, MULTI and EXEC
  std::vector<RespReply> replies_;
};

}  // namespace tally::sim
