// RedisModel is the specification of the Redis port, for one client that has two counters to
// itself. It decides from the words of a command alone whether that is valid, and what its reply
// must be.
//
// A client cannot know how much log time has passed: anything from none to as much as the fastest
// clock shows. So the model keeps every state of the counters that explains the replies so far.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/models/counter_model.h"

namespace tally::sim {

class RedisModel {
 public:
  // What is true when a reply arrives.
  struct Facts {
    int64_t now_ms = 0;  // by the clock of RedisRequest::sent_at_ms
    // The meanings that a write may have had, according to the group's feature level.
    Zero zero_min = Zero::kKept;
    Zero zero_max = Zero::kKept;
  };

  // The counters are `prefix` and '0' or '1'. With `has_passwords`, the users are those of
  // server_files().
  RedisModel(std::string prefix, bool has_passwords, std::string cluster);

  void on_new_connection();
  // Returns an empty string if the specification allows `reply`. Otherwise nothing changes, and it
  // returns the replies that are allowed.
  std::string apply(const RedisRequest& request, const RespReply& reply, const Facts& facts);
  // The server has not executed `request`, because of a fault or a limit.
  void on_not_applied(const RedisRequest& request);

  bool may_write() const { return connection_.user == User::kWriter; }

 private:
  enum class User : uint8_t { kNobody, kReader, kWriter };
  struct Transaction {
    std::vector<RedisRequest> queued;
    bool has_failed = false;
    size_t bytes_max = 0;  // the most that `queued` can count towards the limit
  };
  struct Connection {
    User user = User::kNobody;
    int64_t protocol = 2;
    std::string name = {};
    bool has_watched = false;
    std::optional<Transaction> transaction = {};
  };
  using States = std::set<ModelCounters>;
  using Words = std::span<const std::string>;

  std::string expected_reply(const RedisRequest& request, const RespReply& reply,
                             const Facts& facts);
  std::string refuse(std::string_view error);
  std::string queue(const RedisRequest& request, const RespReply& reply);
  std::string step(const RedisRequest& request, const RespReply& reply, int64_t now_ms);
  void begin_commands(const Facts& facts);
  void end_commands();
  std::string execute_transaction(const RespReply& reply, const Facts& facts);
  std::string use_connection(std::string_view verb, Words words);
  std::string hello(Words words);
  bool log_in(std::string_view user, std::string_view password);

  std::string prefix_;
  bool has_passwords_;
  std::string cluster_;
  States states_{ModelCounters()};
  Connection connection_;
};

}  // namespace tally::sim
