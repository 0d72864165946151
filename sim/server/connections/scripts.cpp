#include "sim/server/connections/scripts.h"

#include "sim/raft/raft_host.h"
#include "sim/server/platform/server_options.h"
#include "sim/world/workload.h"

namespace tally::sim {

namespace {

using enum Script::Kind;

// A server closes the connection after some errors, so each of those ends a script.
std::vector<Script> redis_scripts() {
  return {
      {kRedis,
       {{R"(ECHO "a \x41\t\"")", "a A\t\""},
        {R"(ECHO 'it\'s')", "it's"},
        {"ECHO 'a", "ERR Protocol error: unbalanced quotes in request"}}},
      {kRedis,
       {{"INCR ~", "1"},
        {"GETDEL ~", "1"},
        {"*1\r\n+PING\r\n", "ERR Protocol error: expected '$', got '+'"}}},
      {kRedis,
       {{"*1\r\n$2\r\nPING\r\n", "ERR Protocol error: an argument is longer than its bulk*"}}},
      {kRedis, {{"*x\r\n", "ERR Protocol error: invalid multibulk length"}}},
      {kRedis,
       {{"KEYS a", "ERR KEYS is not supported: use 'tallyctl counters PREFIX'*"},
        {"EVAL s 1 ~", "NOAUTH EVAL is not supported*"},
        {"EVALSHA s 1 ~", "ERR EVALSHA is not supported*"},
        {"SUBSCRIBE +switch-master", "[subscribe, +switch-master, 1]"},
        {"PING a", "[pong, a]"},
        {"UNSUBSCRIBE", "[unsubscribe, +switch-master, 0]"},
        {"PING", "PONG"}}},
      {kReader, {{"INCR ~", "NOPERM*"}, {"GET ~", "(nil)"}, {"TALLY.OPEN", "NOPERM*"}}},
      {kPlain, {{"INCR ~", "ERR only connections with TLS*"}}},
  };
}

}  // namespace

bool Script::fits(const HostEnv& env) const {
  if (is_http()) return kind == kMonitor || env.params.groups() > 1;
  if (!env.workload.has_counters()) return false;
  return kind == kRedis || needs_tls(env.params);
}

std::span<const Script> ordinary_scripts() {
  static const std::vector<Script> scripts = {
      {kRedis,
       {{"GET ~", "(nil)"},
        {"INCRBY ~ 2", "2"},
        {"MULTI", "OK"},
        {"INCR ~", "QUEUED"},
        {"EXEC", "[3]"},
        {"GET ~", "3"},
        {"TALLY.INCRBY ~ -3 ONCE a", "0"}}},
      {kHttp,
       {{"GET T/a", "404 *"},
        {"PUT T/a\n{\"labels\":{}}", R"(201 {"count":1,*)"},
        {"GET T/a", R"(200 {"records":[{"id":"a",*)"}}},
      {kMonitor, {{"GET /readyz", "200 *"}}},
  };
  return scripts;
}

std::span<const Script> all_scripts() {
  static const std::vector<Script> scripts = redis_scripts();
  return scripts;
}

}  // namespace tally::sim
