#include "sim/server/scripts.h"

#include "sim/server/server_options.h"
#include "sim/world/host.h"
#include "sim/world/workload.h"

namespace tally::sim {

namespace {

using enum Script::Kind;

// A server closes the connection after some errors, so each of those ends a script.
std::vector<Script> redis_scripts() {
  return {
      {kRedis,
       {{"PING a", "a"},
        {"PING a b", "ERR wrong number of arguments for 'ping' command"},
        {R"(ECHO "a \x41\t\"")", "a A\t\""},
        {R"(ECHO 'it\'s')", "it's"},
        {"CLIENT GETNAME", "(nil)"},
        {"CLIENT SETNAME 'a b'", "ERR Client names cannot contain spaces*"},
        {"CLIENT SETNAME ~", "OK"},
        {"CLIENT GETNAME", "~"},
        {"CLIENT SETINFO LIB-NAME sim", "OK"},
        {"CLIENT SETINFO COLOUR red", "ERR Unrecognized option 'COLOUR'"},
        {"CLIENT ID 1", "ERR wrong number of arguments for 'client|id' command"},
        {"CLIENT KILL", "ERR unknown subcommand 'KILL'"},
        {"SELECT 1", "ERR DB index is out of range"},
        {"HELLO 4", "NOPROTO*"},
        {"HELLO two", "ERR Protocol version is not an integer*"},
        {"HELLO 3 COLOUR", "ERR Syntax error in HELLO option 'COLOUR'"},
        {"HELLO 3 SETNAME b", "[server, redis, version, *, proto, 3, id, *]"},
        {"CLIENT GETNAME", "b"},
        {"GET ~", "(nil)"},
        {"QUIT", "OK"}}},
      {kRedis,
       {{"COMMAND LIST", "[incr, incrby, *]"},
        {"COMMAND INFO mget nothing", "[[mget, -2, [readonly], 1, -1, 1, [], [], [], []], (nil)]"},
        {"COMMAND DOCS incr", "[incr, [summary, Adds 1 to a counter, since, 1, group, string]]"},
        {"COMMAND HELP", "ERR unknown subcommand 'HELP'"},
        {"CONFIG GET appendonly nothing", "[appendonly, yes]"},
        {"CONFIG GET", "ERR wrong number of arguments for 'config|get' command"},
        {"CONFIG SET save 1", "ERR CONFIG SET is not supported*"},
        {"INFO replication", "# Replication"},
        {"KEYS a", "ERR KEYS is not supported: use 'tallyctl counters PREFIX'*"},
        {"ECHO 'a", "ERR Protocol error: unbalanced quotes in request"}}},
      {kRedis,
       {{"MULTI", "OK"},
        {"INCRBY ~a 5", "QUEUED"},
        {"INCRBY ~a x", "QUEUED"},
        {"MULTI", "ERR MULTI calls can not be nested"},
        {"DECRBY ~b 5", "QUEUED"},
        {"PING", "QUEUED"},
        {"EXEC", "[5, ERR value is not an integer or out of range, -5, PONG]"},
        {"MULTI", "OK"},
        {"MGET ~a ~b ~c", "QUEUED"},
        {"ECHO e", "QUEUED"},
        {"EXEC", "[[5, -5, (nil)], e]"},
        {"INCRBY ~a 9223372036854775807", "ERR increment or decrement would overflow"},
        {"DECRBY ~a -9223372036854775808", "ERR decrement would overflow"},
        {"DEL ~a ~b ~c", "2"},
        {"*1\r\n+PING\r\n", "ERR Protocol error: expected '$', got '+'"}}},
      {kRedis,
       {{"EXEC", "ERR EXEC without MULTI"},
        {"MULTI", "OK"},
        {"INCR ~", "QUEUED"},
        {"DISCARD", "OK"},
        {"MULTI", "OK"},
        {"INCR ~", "QUEUED"},
        {"DBSIZE", "ERR 'dbsize' cannot be part of a transaction"},
        {"EXEC", "EXECABORT*previous errors"},
        {"WATCH ~", "ERR WATCH is not supported*"},
        {"MULTI", "OK"},
        {"INCR ~", "QUEUED"},
        {"EXEC", "EXECABORT*WATCH*"},
        {"WATCH ~", "ERR WATCH is not supported*"},
        {"UNWATCH", "OK"},
        {"MULTI", "OK"},
        {"PING a", "QUEUED"},
        {"EXEC", "[a]"},
        {"GET ~", "(nil)"},
        {"*1\r\n$2\r\nPING\r\n", "ERR Protocol error: an argument is longer than its bulk*"}}},
      {kRedis,
       {{"SET ~ 7", "OK"},
        {"SET ~ seven", "ERR value is not an integer or out of range*"},
        {"SET ~ 1 NX XX", "ERR syntax error"},
        {"SET ~ 1 EX 1 PX 1", "ERR syntax error"},
        {"SET ~ 1 EX 0", "ERR invalid expire time in 'set' command"},
        {"EXPIRE ~ 0 NX XX", "ERR NX and XX, GT or LT options at the same time*"},
        {"EXPIRE ~ 0 GT LT", "ERR GT and LT options at the same time*"},
        {"EXPIRE ~ 0 SOON", "ERR Unsupported option SOON"},
        {"INCREX ~ BYINT x", "ERR Increment is not an integer*"},
        {"INCREX ~ BYFLOAT 1", "ERR BYFLOAT is not supported*"},
        {"INCREX ~ LBOUND x", "ERR LBOUND is not an integer*"},
        {"INCREX ~ UBOUND x", "ERR UBOUND is not an integer*"},
        {"INCREX ~ LBOUND 2 UBOUND 1", "ERR LBOUND can't be greater than UBOUND"},
        {"INCREX ~ ENX", "ERR ENX flag requires an expiration"},
        {"INCREX ~ SATURATE SATURATE", "ERR syntax error"},
        {"INCR ''", "ERR *name*"},
        {"GETDEL ~", "7"},
        {"*x\r\n", "ERR Protocol error: invalid multibulk length"}}},
      {kRedis,
       {{"TALLY.INCRBY ~ 1 ONCE ''", "ERR the key after ONCE is empty*"},
        {"TALLY.INCRBY ~ 1 ONCE a FOR ever", "ERR FOR is not valid"},
        {"TALLY.INCRBY ~ 1 ONCE a SEQ 1", "ERR syntax error*"},
        {"TALLY.INCRBY ~ 1 SESSION 1 SEQ 1 FIRST 2", "ERR FIRST must be at least 1*"},
        {"TALLY.INCRBY ~ 1 SESSION 1 SEQ 1 FIRST 1", "EXPIRED REJECTED*"},
        {"TALLY.INCRBY ~ 2 ONCE a MAX 5", "2"},
        {"TALLY.INCRBY ~ 2 ONCE a MAX 5", "2"},
        {"TALLY.INCRBY ~ 3 ONCE a MAX 5", "REUSED*"},
        {"TALLY.INCRBY ~ 4 ONCE b MAX 5", "BOUNDS*"},
        {"TALLY.OUTCOME ~ ONCE a", "[applied, 2, *]"},
        {"TALLY.OUTCOME ~ ONCE b", "[refused, (nil), *]"},
        {"TALLY.OUTCOME ~ ONCE c", "[not_found, (nil), *]"},
        {"TALLY.INCRBY ~ 1 ONCE c", "ABANDONED*"},
        {"GETDEL ~", "2"}}},
      {kRedis,
       {{"MSET ~a 1 ~b", "ERR wrong number of arguments for 'mset' command"},
        {"MSET ~a 1 ~b x", "ERR value is not an integer or out of range*"},
        {"TYPE ~a", "none"},
        {"SCAN x", "ERR invalid cursor"},
        {"SCAN 0 COUNT 0", "ERR syntax error"},
        {"SCAN 0 TYPE hash", "[0, []]"},
        {"EVAL s 1 ~", "NOAUTH EVAL is not supported*"},
        {"EVALSHA s 1 ~", "ERR EVALSHA is not supported*"},
        {"INFO memory", "# Memory"},
        {"SENTINEL GET-MASTER-ADDR-BY-NAME ~", "(nil)"},
        {"SENTINEL MASTERS", "[*]"},
        {"SENTINEL REPLICAS ~", "ERR No such master with that name"},
        {"SENTINEL SENTINELS tally", "[*]"},
        {"SENTINEL FAILOVER tally", "ERR unknown subcommand 'FAILOVER'"},
        {"SENTINEL MASTER tally", "[name, tally, ip, *, port, 6379, *, flags, master, *]"},
        {"SUBSCRIBE news", "ERR SUBSCRIBE is not supported*"},
        {"SUBSCRIBE +switch-master", "[subscribe, +switch-master, 1]"},
        {"PING a", "[pong, a]"},
        {"UNSUBSCRIBE", "[unsubscribe, +switch-master, 0]"},
        {"PING", "PONG"}}},
      {kLogin,
       {{"INCR ~", "NOAUTH*"},
        {"HELLO 3", "NOAUTH*"},
        {"AUTH only-read", "WRONGPASS*"},
        {"AUTH retired only-read", "WRONGPASS*"},
        {"AUTH reader only-read", "OK"},
        {"INCR ~", "NOPERM User reader has no permissions to run the 'incr' command*"},
        {"GET ~", "(nil)"},
        {"RESET", "RESET"},
        {"GET ~", "NOAUTH*"},
        {"HELLO 2 AUTH default open-sesame", "[server, redis, *]"},
        {"INCR ~", "1"},
        {"DECR ~", "0"}}},
      {kReader, {{"INCR ~", "NOPERM*"}, {"GET ~", "(nil)"}, {"TALLY.OPEN", "NOPERM*"}}},
      {kPlain, {{"INCR ~", "ERR only connections with TLS*"}}},
  };
}

}  // namespace

bool Script::fits(const HostEnv& env) const {
  if (is_http()) return kind == kMonitor || env.params.groups() > 1;
  if (!env.workload.has_counters()) return false;
  return kind == kRedis ||
         (kind == kLogin ? env.params.server().passwords() : needs_tls(env.params));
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
        {"PUT T/a\n{\"labels\":{}}", R"(200 {"count":1,*)"},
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
