// tallyctl: the command-line client of a Tally cluster. `tallyctl --help` lists its subcommands.
//
// `inc` and `get` repeat their request, also with other nodes, until a node has answered or the
// time --timeout-ms is over. Then they print the outcome: done, not applied, unknown, or rejected.
// Each outcome has its own exit code. Every `inc` request contains a unique key, so the cluster
// applies the increment only once, even if it receives the request several times. With this key,
// `tallyctl outcome` can later find out whether the increment was applied, unless the key is too
// old.
#include <fmt/chrono.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/cli/command_line.h"
#include "core/cli/terminal.h"
#include "core/counter/change.h"
#include "core/counter/operations.h"
#include "core/json.h"
#include "core/records/request.h"
#include "core/text.h"
#include "core/user_text.h"
#include "net/admin/admin.h"
#include "net/admin/cluster.h"
#include "net/admin/health.h"
#include "net/admin/members.h"
#include "net/admin/rebalance.h"
#include "net/admin/unsafe_recover.h"
#include "net/identity/node_file.h"
#include "net/posix/posix_platform.h"
#include "storage/cli/dump_paths.h"
#include "tools/tallyctl/backup.h"
#include "tools/tallyctl/bench.h"
#include "tools/tallyctl/counters.h"
#include "tools/tallyctl/idle_flags.h"
#include "tools/tallyctl/members_verbs.h"
#include "tools/tallyctl/numbers.h"
#include "tools/tallyctl/watch.h"

namespace tally::tools {
namespace {

Console standard_console() {
  return {.write_output =
              [](std::string_view text) {
                fmt::print("{}", text);
                std::fflush(stdout);
              },
          .write_error = [](std::string_view text) { fmt::print(stderr, "{}", text); },
          .shows_progress = isatty(STDERR_FILENO) != 0};
}

std::string written_at(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0) return "an unknown time";
  return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC", fmt::gmtime(file.st_mtime));
}

// tallyctl sends an idempotency key with each increment, so that a retry is not executed twice.
// Unless the user gives a key with --once, tallyctl generates one. The cluster remembers a
// generated key for this long.
constexpr Duration kGeneratedKeyLifetime = std::chrono::minutes(10);

// The prefix of the idempotency keys that tallyctl generates, so that it can tell them from the
// user's keys. The prefix is followed by the key's creation time in seconds since 1970, and by a
// random number.
constexpr std::string_view kGeneratedKeyPrefix = "tallyctl-";

// An earlier copy may wait in any node's log, so no node can speak for it.
constexpr std::string_view kEarlierCopyMayCount =
    " with the same key. If you have sent this before, that copy may count";

constexpr std::string_view kExpiredKeyMessage =
    "tallyctl: the key has expired, so the cluster can no longer tell whether the increment was "
    "applied. Check the counter's value\n";

struct IncFlags {
  std::string name;
  std::string key;       // the value of --once; empty: tallyctl generates a key
  std::string lifetime;  // the value of --for
  std::string expire;    // the value of --expire
  bool keeps_expiry = false;
  bool saturates = false;
  int64_t delta = 1;
  std::optional<int64_t> lower;
  std::optional<int64_t> upper;
};

struct GetFlags {
  std::string name;
  uint64_t node = 0;     // the value of --node; 0: any node may answer
  std::string at_least;  // the token that was given with --at-least; empty if there is none
  bool stale = false;
};

int usage_error(const std::string& error) {
  fmt::print(stderr, "tallyctl: {}\n", printable(error));
  return kExitUsage;
}

int64_t seconds_since_1970() {
  return std::chrono::duration_cast<std::chrono::seconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

// Returns true if `key` is an idempotency key that tallyctl generated so long ago that the cluster
// may have forgotten it.
bool is_expired_generated_key(std::string_view key) {
  if (!key.starts_with(kGeneratedKeyPrefix)) return false;
  key.remove_prefix(kGeneratedKeyPrefix.size());
  const auto generated_at = parse_time_span(fmt::format("{}s", key.substr(0, key.find('-'))));
  // Leave a 10% safety margin. If the leader's clock runs faster than ours, the cluster forgets the
  // idempotency key earlier than we expect.
  constexpr Duration kSafeLifetime = kGeneratedKeyLifetime * 9 / 10;
  return generated_at && std::chrono::seconds(seconds_since_1970()) - *generated_at > kSafeLifetime;
}

// Returns the tallyctl command with which the user can find out whether the increment was applied.
// It contains the flags that are needed to reach the same cluster.
std::string outcome_command(const ClusterFlags& flags, const IncFlags& inc) {
  const ClusterFlags defaults;
  std::string command = "tallyctl";
  const auto add = [&](std::string_view flag, const std::string& value, const std::string& usual) {
    if (value != usual) command += fmt::format(" {} {}", flag, shell_word(value));
  };
  add("--peers", flags.peers, defaults.peers);
  add("--cluster", flags.cluster, defaults.cluster);
  add("--group", flags.group, defaults.group);
  add("--tls", flags.tls, defaults.tls);
  add("--identity", flags.identity.value_or(""), "");
  // The name of a counter can begin with a dash. After "--", tallyctl does not treat such a name as
  // a flag.
  return fmt::format("{} outcome --once {} {}{}", command, shell_word(inc.key),
                     inc.name.front() == '-' ? "-- " : "", shell_word(inc.name));
}

// Tells the user that the value of a counter may be out of date.
void warn_of_age(const Client::Done& done, NodeId node) {
  if (done.age == kAgeUnknown) {
    fmt::print(stderr,
               "tallyctl: the value may be out of date, and node {} cannot say by how much\n",
               node.value());
  } else {
    fmt::print(stderr, "tallyctl: the value may be out of date by up to {:.3f} seconds\n",
               std::chrono::duration<double>(done.age).count());
  }
}

// Prints the result of `tallyctl inc` or `tallyctl get`, and returns the exit code. For `get`, pass
// null as `inc`. `refused` is true if the cluster denied this client access: a majority of the
// nodes refused its connection, and no node accepted it.
int print_counter_result(const ClusterFlags& flags, const CtlClient& client,
                         const Client::Done& done, const IncFlags* inc, bool refused) {
  const Reason reason = client.reason_of(done);
  const std::string node_errors = client.node_errors();
  const CounterAnswer answer = first_answer(done.reply);
  std::string_view reason_text = refused ? "refused" : to_string(reason);
  if (reason == Reason::kRefused) reason_text = to_string(answer.error);
  // Scripts recognise a cluster without a leader by this one reason. "trouble" has the finer one.
  if (reason == Reason::kNoMajority) reason_text = to_string(Reason::kNotLeader);
  // With --json, stdout always gets a JSON object, even after an error.
  if (flags.json) {
    const bool ok = done.outcome == Outcome::kOk;
    const bool answered = client.last_node() != kNoNode;
    const bool knows_age = ok && inc == nullptr && done.age != kAgeUnknown;
    const char* confirmer = done.age != Duration(0) ? "nobody"
                            : done.by_lease         ? "lease"
                                                    : "majority";
    const auto age =
        std::chrono::ceil<std::chrono::milliseconds>(knows_age ? done.age : Duration(0));
    flags.console.print_json(
        {{"outcome", to_string(done.outcome)},
         {"value", ok ? answer.value : Json()},
         {"reason", reason_text},
         {"node", answered ? client.last_node().value() : Json()},
         {"trouble", ok ? Json() : Json::null_if_empty(node_errors)},
         {"key", inc == nullptr ? Json() : inc->key},
         {"token", ok ? fmt::format("{}:{}", done.term.value(), done.index.value()) : Json()},
         {"age_ms", knows_age ? age.count() : Json()},
         {"confirmed_by", ok && inc == nullptr ? confirmer : Json()}});
  }
  if (refused) return usage_error(fmt::format("no node accepts this client: {}", node_errors));
  // The request itself is wrong, or this client is not allowed to make it. Trying again would not
  // help, so report a usage error.
  if (reason == Reason::kBadRequest && done.outcome == Outcome::kNotApplied) {
    return usage_error(node_errors);
  }
  const std::string failure = describe_failure(client, reason);
  switch (done.outcome) {
    case Outcome::kOk:
      if (!flags.json) fmt::print("{}\n", answer.value);
      if (done.age > Duration(0)) warn_of_age(done, client.last_node());
      return kExitDone;
    case Outcome::kNotApplied:
      if (inc == nullptr) {
        fmt::print(stderr, "tallyctl: no answer {}\n", failure);
      } else {
        fmt::print(stderr, "tallyctl: not applied {}. It is safe to try again{}\n", failure,
                   inc->key.empty() ? "" : kEarlierCopyMayCount);
      }
      return kExitNotApplied;
    case Outcome::kUnknown:
      fmt::print(stderr,
                 "tallyctl: outcome unknown {}. The increment may have been applied, or may be "
                 "applied later. To find out, run:\n  {}\n",
                 failure, outcome_command(flags, *inc));
      return kExitUnknown;
    case Outcome::kRejected: break;
  }
  std::string why(explanation(reason));
  if (reason == Reason::kNotUpdated) {
    why =
        "--expire and --saturate wait until all members run a release that knows them, and have "
        "been up together once. 'tallyctl status' shows their versions";
  }
  if (answer.error == CounterAnswer::Error::kBounds) {
    why = "the new value would be below --min or above --max";
  } else if (answer.error == CounterAnswer::Error::kOverflow) {
    why = "the new value would not fit into 64 bits";
  }
  // The cluster remembers that it refused the increment with this idempotency key, and will refuse
  // every retry with the same key. So if the user chose the key, tell them to use a new one.
  if (reason == Reason::kRefused && inc != nullptr && !inc->key.starts_with(kGeneratedKeyPrefix)) {
    why +=
        ". This is the answer to the first increment with this key. Every retry with this key gets "
        "the same answer, even if the counter changes. To try again, use a new key";
  }
  fmt::print(stderr, "tallyctl: rejected ({}){}{}. This command changed nothing\n", reason_text,
             why.empty() ? "" : ": ", why);
  return kExitRejected;
}

// Prints the result of `tallyctl outcome`, and returns the exit code. `key` is the idempotency key
// of the increment that the user asks about.
int print_outcome(const ClusterFlags& flags, const CtlClient& client, const Client::Done& done,
                  std::string_view key, bool no_access) {
  const bool applied = done.outcome == Outcome::kOk;
  // True if the cluster does not know the key.
  const bool absent = done.reason == Reason::kNeverApplied;
  // The cluster may also have forgotten an old idempotency key. We can rule that out only for a key
  // that tallyctl has generated, because the caller has checked the age of such a key.
  const bool never = absent && key.starts_with(kGeneratedKeyPrefix);
  const bool refused = done.reason == Reason::kRefused;
  const bool expired = done.reason == Reason::kExpired;
  const CounterAnswer answer = first_answer(done.reply);
  if (flags.json) {
    const char* outcome = applied   ? "applied"
                          : never   ? "never_applied"
                          : absent  ? "not_found"
                          : refused ? "refused"
                          : expired ? "expired"
                                    : "unknown";
    flags.console.print_json(
        {{"outcome", outcome},
         {"value", applied ? answer.value : Json()},
         {"index", applied || absent || refused ? done.index.value() : Json()}});
  }
  if (no_access) {
    return usage_error(fmt::format("no node accepts this client: {}", client.node_errors()));
  }
  if (done.reason == Reason::kBadRequest) return usage_error(client.node_errors());
  if (expired) {
    fmt::print(stderr, "{}", kExpiredKeyMessage);
    return kExitUnknown;
  }
  if (!applied && !absent && !refused) {
    fmt::print(stderr, "tallyctl: no node could report the outcome {}\n",
               describe_failure(client, client.reason_of(done)));
    return kExitUnknown;
  }
  const int exit = applied   ? kExitDone
                   : never   ? kExitNotApplied
                   : refused ? kExitRejected
                             : kExitUnknown;
  if (flags.json) return exit;
  if (applied) {
    fmt::print("applied: the new value was {} (log entry {})\n", answer.value, done.index.value());
  } else if (refused) {
    fmt::print("refused ({}): nothing was changed (log entry {})\n", to_string(answer.error),
               done.index.value());
  } else if (never) {
    fmt::print("not applied, and it never will be\n");
  } else {
    fmt::print(
        "unknown: the cluster does not know this key.\n"
        "- If you sent the increment in the last 2 days (with --for: within twice that time), it "
        "was not applied.\n"
        "- If you sent it earlier, the cluster may have forgotten its key. Check the counter's "
        "value.\n"
        "The key is now blocked for 24 hours. To send the increment again, use a new key\n");
  }
  return exit;
}

// Prints the state machine's reply as plain text, or the reason for the failure, and returns the
// exit code. Used for all state machines other than counters.
int print_reply(const ClusterFlags& flags, const CtlClient& client, const Client::Done& done,
                bool refused, bool has_key = false) {
  const Reason reason = client.reason_of(done);
  const std::string node_errors = client.node_errors();
  const bool ok = done.outcome == Outcome::kOk;
  if (flags.json) {
    flags.console.print_json(
        {{"outcome", to_string(done.outcome)},
         {"reply", ok || reason == Reason::kRefused ? done.reply : Json()},
         {"reason", refused ? "refused" : to_string(reason)},
         {"trouble", ok ? Json() : Json::null_if_empty(node_errors)},
         {"token", ok ? fmt::format("{}:{}", done.term.value(), done.index.value()) : Json()}});
  }
  if (refused) return usage_error(fmt::format("no node accepts this client: {}", node_errors));
  // The command or the query is not valid. The node has said what is wrong.
  if (reason == Reason::kBadRequest && done.outcome != Outcome::kUnknown) {
    return usage_error(node_errors.empty() ? done.error : node_errors);
  }
  switch (done.outcome) {
    case Outcome::kOk:
      if (!flags.json) fmt::print("{}\n", printable(done.reply));
      if (done.age > Duration(0)) warn_of_age(done, client.last_node());
      return kExitDone;
    case Outcome::kNotApplied:
      fmt::print(stderr, "tallyctl: not executed {}. It is safe to try again{}\n",
                 describe_failure(client, reason), has_key ? kEarlierCopyMayCount : "");
      return kExitNotApplied;
    case Outcome::kUnknown:
      fmt::print(stderr, "tallyctl: outcome unknown {}. The command may have been executed\n",
                 describe_failure(client, reason));
      return kExitUnknown;
    case Outcome::kRejected: break;
  }
  fmt::print(stderr, "tallyctl: rejected: {}\n",
             reason == Reason::kRefused        ? printable(done.reply)
             : reason == Reason::kOtherCommand ? "this key was already used for a different command"
                                               : node_errors);
  return kExitRejected;
}

// A callback that prints the result of an operation and returns the exit code. `refused` is true if
// the cluster denied this client access.
using ResultPrinter =
    std::function<int(const CtlClient& client, const Client::Done& done, bool refused)>;

// Executes one operation, waits until its outcome is known, calls `print_result`, and returns the
// exit code.
int run_operation(const ClusterFlags& flags, const Cluster& cluster, Client::Operation operation,
                  const ResultPrinter& print_result) {
  OperationRunner runner(flags, cluster);
  const Client::Done done = runner.run(std::move(operation));
  const CtlClient& client = runner.client();
  const std::string error = client.peers_error(flags.has_peers);
  if (!error.empty()) return usage_error(error);
  return print_result(client, done,
                      done.outcome == Outcome::kNotApplied && client.is_refused_by_most());
}

// Runs a subcommand that reads or changes stored records. `verb` is "put", "merge", "delete" or
// "select", and `words` are the arguments after it.
int records_command(const ClusterFlags& flags, const Cluster& cluster, const std::string& verb,
                    const std::vector<std::string>& words) {
  const bool reads = verb == "select";
  std::string request = fmt::format("{} {}", verb, fmt::join(words, " "));
  if (reads) {
    request = fmt::format("select {} {{{}}}", words.front(),
                          fmt::join(words.begin() + 1, words.end(), " "));
  }
  // A long answer comes in pages. If there is another page, the reply names the last record of this
  // one, and the next request asks for the records after it.
  for (std::string last;;) {
    const std::string text = last.empty() ? request : fmt::format("{} after {}", request, last);
    last.clear();
    const auto operation = reads ? Client::Operation(Client::Query{.query = text})
                                 : Client::Operation(Client::Execute{Bytes::short_lived(text)});
    const int exit =
        run_operation(flags, cluster, operation,
                      [&](const CtlClient& client, const Client::Done& done, bool refused) {
                        if (done.outcome != Outcome::kOk) {
                          return print_reply(flags, client, done, refused);
                        }
                        last = next_page_cursor(done.reply);
                        std::string_view lines = done.reply;
                        if (flags.json) {
                          fmt::print("{}\n", printable(record_reply_json(done.reply, done.index)));
                          return kExitDone;
                        }
                        // The reply to a `select` query lists the matching records, and ends with a
                        // summary line. Print only the records.
                        if (reads) lines = lines.substr(0, lines.rfind('\n') + 1);
                        while (!lines.empty()) {
                          const std::string_view line = lines.substr(0, lines.find('\n'));
                          fmt::print("{}\n", printable(line));
                          lines.remove_prefix(std::min(line.size() + 1, lines.size()));
                        }
                        return kExitDone;
                      });
    if (exit != kExitDone || last.empty()) return exit;
  }
}

// Returns the milliseconds in the value of --expire, or 0 if it is not a time with a unit.
uint64_t lifetime_ms_of(const std::string& text) {
  const auto time = parse_time_span(text, std::chrono::milliseconds::max());
  return time ? static_cast<uint64_t>(time->count()) : 0;
}

// Executes `tallyctl inc`.
int increment(const ClusterFlags& flags, const Cluster& cluster, const IncFlags& inc,
              const Client::Execute::Keyed& keyed) {
  Bytes command = increment_command(
      {.name = inc.name, .delta = inc.delta, .lower = inc.lower, .upper = inc.upper});
  if (!inc.expire.empty() || inc.saturates) {
    Change change{.kind = Change::Kind::kAdd,
                  .name = inc.name,
                  .amount = inc.delta,
                  .lower = inc.lower,
                  .upper = inc.upper,
                  .saturates = inc.saturates,
                  .conditions = inc.keeps_expiry ? Change::kIfNoLifetime : 0};
    if (!inc.expire.empty()) {
      change.lifetime = Change::Lifetime::kSet;
      change.lifetime_ms = lifetime_ms_of(inc.expire);
    }
    std::string bytes;
    append_change(change, bytes);
    command = Bytes(bytes);
  }
  const ResultPrinter print_value = [&](const CtlClient& client, const Client::Done& done,
                                        bool refused) {
    return print_counter_result(flags, client, done, &inc, refused);
  };
  return run_operation(
      flags, cluster, Client::Execute{.command = command, .identity = keyed},
      [&](const CtlClient& client, const Client::Done& done, bool refused) {
        // If the cluster cannot store any more idempotency keys, retry without a key. Do
        // this only if tallyctl generated the key, not the user.
        if (done.reason == Reason::kKeysFull && done.outcome == Outcome::kNotApplied &&
            inc.key.starts_with(kGeneratedKeyPrefix)) {
          return run_operation(flags, cluster, Client::Execute{command}, print_value);
        }
        return print_value(client, done, refused);
      });
}

// Implements --node. Looks up the current address of `node`, and drops all other nodes from
// `cluster`. Returns an empty string, or an error message if `node` is not a member of the group.
std::string restrict_to_node(uint64_t node, const ClusterFlags& flags, Cluster& cluster) {
  cluster = with_current_members(std::move(cluster));
  std::string role;
  bool has_answer = false;
  for (const NodeAnswer& answer : ask_status(cluster, kMemberLookupTimeout)) {
    has_answer = has_answer || answer.error.empty();
    if (answer.id == NodeId(node)) role = answer.message.status().role();
  }
  keep_only(NodeId(node), flags, cluster);
  const auto error = [&](std::string_view why) {
    return fmt::format("--node {}: {}. 'tallyctl members' shows all nodes of the group", node, why);
  };
  if (cluster.nodes.empty()) {
    return error(has_answer ? "there is no such node in --peers, or among those that they reach"
                            : "--peers does not list it, and no node that could know it answers");
  }
  if (role == "removed") return error("this node was removed from the group");
  if (role == "waiting") return error("this node is still waiting to be added to the group");
  return {};
}

// Parses the value of --at-least, which is a token such as 2:17: the term and the index of a log
// entry. Returns an empty string on success, and otherwise an error message.
std::string parse_token(const std::string& text, Token& token) {
  const size_t colon = std::min(text.find(':'), text.size());
  int64_t term = 0;
  int64_t index = 0;
  const int64_t highest = std::numeric_limits<int64_t>::max();
  if (colon == text.size() || !parse_number(text.substr(0, colon), 0, highest, term).empty() ||
      !parse_number(text.substr(colon + 1), 1, highest, index).empty()) {
    return fmt::format(
        "--at-least {}: give the token from the output of an earlier 'tallyctl --json inc' or "
        "'tallyctl --json execute', such as 2:17",
        text);
  }
  token = {Term(static_cast<uint64_t>(term)), LogIndex(static_cast<uint64_t>(index))};
  return {};
}

// Parses the idempotency key of an increment (--once), and how long the cluster should remember the
// key (--for). Returns an empty string on success, and otherwise an error message.
std::string parse_key(const IncFlags& flags, Client::Execute::Keyed& keyed) {
  if (flags.key.empty()) {
    return "--once is empty: give a key that is unique to this request";
  }
  keyed = {idempotency_key_for(flags.name, flags.key), kDefaultKeyLifetime};
  if (flags.lifetime.empty()) return {};
  const auto time = parse_time_span(flags.lifetime);
  if (!time || *time < std::chrono::seconds(1) || *time > kKeyLifetimeMax) {
    return fmt::format(
        "--for {}: give a number with a unit, such as 90s, 10m, 24h or 7d; from 1s to 30d",
        flags.lifetime);
  }
  keyed.lifetime = *time;
  return {};
}

// Adds the flags with which `inc` does what INCREX does at the Redis port.
void add_flags_of_increx(CLI::App& app, IncFlags& flags) {
  CLI::Option* expire =
      app.add_option("--expire", flags.expire, "Let the counter disappear after this time")
          ->type_name("TIME")
          ->check([](const std::string& text) {
            return lifetime_ms_of(text) != 0
                       ? ""
                       : "give a positive time with a unit, such as 500ms, 60s, 1h30m or 7d";
          });
  app.add_flag("--keep-expiry", flags.keeps_expiry,
               "Apply --expire only if the counter has no lifetime yet, as a rate limit needs")
      ->needs(expire);
  app.add_flag("--saturate", flags.saturates, "Stop at --min or --max instead of changing nothing");
}

void add_cluster_flags(CLI::App& app, ClusterFlags& flags) {
  app.add_option(
         "--peers", flags.peers,
         "The addresses of the nodes. You can also set the environment variable TALLY_PEERS")
      ->envname("TALLY_PEERS")
      ->type_name("ID=HOST:PORT,...")
      ->capture_default_str();
  app.add_option("--cluster", flags.cluster, "The name of the cluster")
      ->type_name("NAME")
      ->capture_default_str();
  app.add_option("--group", flags.group, "The name of the group")
      ->type_name("NAME")
      ->capture_default_str();
  app.add_option_function<std::string>(
         "--identity", [&flags](const std::string& word) { flags.identity = word; },
         "Talk only to the cluster for which 'tallyctl identity' prints this word. You can also "
         "set "
         "the environment variable TALLY_IDENTITY")
      ->envname("TALLY_IDENTITY")
      ->type_name("WORD");
  app.add_option("--tls", flags.tls,
                 "Use TLS, with tls.crt, tls.key and ca.crt from this directory. You can also set "
                 "the environment variable TALLY_TLS")
      ->envname("TALLY_TLS")
      ->type_name("DIR");
  add_count(app, "--timeout-ms", flags.timeout_ms,
            "Give up on an operation after this many milliseconds", 1, 3'600'000)
      ->type_name("MS");
  app.add_flag("!--no-forward", flags.forward,
               "Connect to the leader, instead of letting other nodes forward requests to it");
  app.add_flag("--json", flags.json, "Print JSON, one object per line");
}

// Adds the flags for an idempotency key. `what` is the word for the request in the help text.
void add_key_flags(CLI::App& app, IncFlags& flags, const std::string& what) {
  app.add_option(
         "--once", flags.key,
         "An idempotency key, such as an order number. If you repeat the " + what +
             " with the same key before the key expires (see --for), it is applied only once")
      ->type_name("KEY");
  app.add_option("--for", flags.lifetime,
                 "How long the key is valid, such as 90s, 24h or 7d, and at most 30d. After this "
                 "time, a repetition can count again [24h]")
      ->type_name("TIME")
      ->check([](const std::string& text) { return text.empty() ? "the time is empty" : ""; })
      ->needs("--once");
}

void add_read_flags(CLI::App& app, GetFlags& flags) {
  app.add_option(
         "--at-least", flags.at_least,
         "Accept an answer that may be out of date, as long as it is at least as new as the "
         "earlier answer that contained this token. Any node can answer such a read quickly")
      ->type_name("TOKEN");
  app.add_flag("--stale", flags.stale,
               "Print the answer even if the nodes cannot confirm that it is up to date");
  add_count(app, "--node", flags.node, "Ask this node, even if it is not the leader [any node]", 1,
            std::numeric_limits<int64_t>::max())
      ->default_str("");
}

void add_bench_flags(CLI::App& app, BenchOptions& options) {
  constexpr int64_t kMany = 100'000'000;
  constexpr auto kWindow = static_cast<int64_t>(kSessionWindow);
  add_count(app, "--clients", options.clients,
            "The number of clients, each with its own connection and session", 1, 10'000);
  add_count(app, "--pipeline", options.pipeline, "How many operations each client keeps in flight",
            1, kWindow);
  add_count(app, "--rate", options.rate,
            "Start this many operations per second, however long the answers take. 0: each client "
            "starts the next operation as soon as an earlier one finishes",
            0, kMany);
  add_count(app, "--seconds", options.seconds, "How many seconds the benchmark runs", 1, 1'000'000);
  add_count(app, "--operations", options.operations, "Stop after this many operations. 0: no limit",
            0, std::numeric_limits<int64_t>::max());
  add_count(app, "--get-percent", options.get_percent,
            "The percentage of operations that are reads", 0, 100);
  add_count(app, "--names", options.names, "The number of counters to use", 1, kMany);
  // --delta must not be -2^63, because --mixed-signs negates it, and +2^63 does not fit into 64
  // bits.
  add_number(app, "--delta", options.delta, "How much each increment adds",
             -std::numeric_limits<int64_t>::max());
  app.add_flag("--mixed-signs", options.mixed_signs,
               "Subtract instead of adding in about half of the increments");
  app.add_option("--prefix", options.prefix,
                 "The prefix of the counter names [bench- followed by a random number]");
  app.add_option("--history", options.history,
                 "Write all requests and answers to this file, for 'tallysim check'")
      ->type_name("FILE");
  app.add_flag("!--no-retry", options.retry,
               "Do not send a request again after a node has refused it");
  app.add_flag("--spread", options.spread,
               "Connect each client to a random node first, instead of to the leader");
}

int run(int argc, char** argv) {
  CLI::App app{"tallyctl: the command-line client for a Tally cluster", "tallyctl"};
  app.set_version_flag("--version", version_text("tallyctl"));
  app.require_subcommand(1);
  app.fallthrough();
  ClusterFlags flags;
  add_cluster_flags(app, flags);
  IncFlags inc_flags;
  CLI::App* inc = app.add_subcommand("inc", "Add to a counter, and print its new value");
  inc->add_option("name", inc_flags.name, "The counter")->required();
  add_number(*inc, "delta", inc_flags.delta, "How much to add. It can be 0 or negative");
  add_number(*inc, "--min", inc_flags.lower, "Change nothing if the new value would be below this");
  add_number(*inc, "--max", inc_flags.upper, "Change nothing if the new value would be above this");
  add_flags_of_increx(*inc, inc_flags);
  add_key_flags(*inc, inc_flags, "increment");
  IncFlags asked;
  CLI::App* outcome = app.add_subcommand(
      "outcome",
      "Find out whether an increment was applied, and cancel it if it was not: the cluster then "
      "rejects all increments with this key for 24 hours");
  outcome->add_option("name", asked.name, "The counter")->required();
  outcome->add_option("--once", asked.key, "The idempotency key of the increment")
      ->type_name("KEY")
      ->required();
  GetFlags get_flags;
  CLI::App* get =
      app.add_subcommand("get", "Print the value of a counter, or 0 if the counter does not exist");
  get->add_option("name", get_flags.name, "The counter")->required();
  add_read_flags(*get, get_flags);
  std::vector<std::string> words;
  CLI::App* execute = app.add_subcommand(
      "execute", "Send a command to a state machine other than the counters, such as your own");
  execute->add_option("command", words, "The command. Its words are joined by spaces")->required();
  add_key_flags(*execute, inc_flags, "command");
  CLI::App* ask = app.add_subcommand(
      "query", "Send a query to a state machine other than the counters, such as your own");
  ask->add_option("query", words, "The query. Its words are joined by spaces")->required();
  add_read_flags(*ask, get_flags);
  std::vector<std::string> record_words;
  const auto add_record_verb = [&](const std::string& verb, const std::string& arguments,
                                   const std::string& example, const std::string& help) {
    CLI::App* added = app.add_subcommand(verb, help);
    added->add_option("table", record_words, arguments)->type_name("")->required();
    added->footer(fmt::format("Example: tallyctl --group metadata {} {}", verb, example));
    return added;
  };
  const std::vector<const CLI::App*> record_verbs = {
      add_record_verb("put", "The table, the id of the record, and its labels as KEY=VALUE",
                      "hosts web-1 env=prod rack=7",
                      "Store a labelled record, or replace its labels"),
      add_record_verb("merge",
                      "The table, the id of a record or a selector in braces, and the changes: "
                      "KEY=VALUE sets a label, and KEY- removes it",
                      "hosts web-1 env=test rack-", "Change or remove some labels of a record"),
      add_record_verb("delete",
                      "The table, and the id of a record or a selector in braces; {*} selects all",
                      "hosts '{env=test}'", "Delete labelled records"),
      add_record_verb("select", "The table, and optionally a selector",
                      "hosts 'env in (prod, test)'",
                      "List the labelled records that match a selector"),
  };
  CountersFlags counters_flags;
  CLI::App* counters =
      app.add_subcommand("counters", "List the counters with their values, or remove them");
  counters->add_option("prefix", counters_flags.prefix,
                       "Only counters whose names begin with this prefix [all counters]");
  CLI::Option* file =
      counters
          ->add_option(
              "--file", counters_flags.file,
              "Remove only the counters listed in this file, which must contain lines printed by "
              "'tallyctl counters'. Counters whose value has changed since then are skipped")
          ->type_name("FILE");
  CLI::Option* remove =
      counters->add_flag("--remove", counters_flags.remove,
                         "Remove the selected counters. Counters that change while the command "
                         "is running are skipped");
  counters
      ->add_flag(
          "--yes", counters_flags.confirmed,
          "Really remove the counters. Without this flag, --remove only reports how many match")
      ->needs(remove);
  file->needs(remove);
  CLI::App* status = app.add_subcommand("status", "Show the state of all nodes");
  status->footer(
      "Some of the columns:\n"
      "  durable, committed, applied   log indexes\n"
      "  lag                           how many entries the node has not applied yet\n"
      "  replication                   how the leader sends entries to the node\n"
      "  waiting                       how many requests wait for an answer\n"
      "  version                       the newest message format that the node supports");
  CLI::App* identity = app.add_subcommand(
      "identity", "Print the word that tells this cluster from all others, for --identity");
  CLI::App* watch = app.add_subcommand(
      "watch",
      "Show a live, full-screen view of all nodes and recent events. Press Ctrl-C to quit");
  CLI::App* members =
      app.add_subcommand("members", "Show or change which nodes belong to the group");
  MembersChange change;
  add_members_verbs(*members, change);
  CLI::App* snapshot = app.add_subcommand(
      "snapshot", "Ask every node to take a snapshot, and wait until all have finished");
  std::string backup_path;
  CLI::App* backup = app.add_subcommand(
      "backup", "Save all groups in a file, from which 'tallyd --restore' founds a new cluster");
  backup
      ->add_option("file", backup_path,
                   "The file. An older backup is replaced when the new one is complete")
      ->required()
      ->type_name("FILE");
  std::vector<std::string> backup_only;
  backup->add_option("--only", backup_only, "Save only these groups")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->type_name("GROUP,...");
  uint64_t transfer_to = 0;
  CLI::App* transfer = app.add_subcommand("transfer", "Hand leadership over to another node");
  add_count(*transfer, "node", transfer_to,
            "The id of the new leader [chosen by the current leader]", 1,
            std::numeric_limits<int64_t>::max())
      ->default_str("");
  CLI::App* rebalance =
      app.add_subcommand("rebalance", "Spread the leaders of all groups evenly over the nodes");
  std::vector<std::string> dumped;
  CLI::App* log = app.add_subcommand("log", "Inspect the data directory of a node on this computer")
                      ->require_subcommand(1);
  log->add_subcommand("dump", "Print the log and the snapshots as text. Errors are marked with !!")
      ->add_option("path", dumped, "Data directories, or files in them")
      ->required();
  UnsafeRecoverFlags recover_flags;
  CLI::App* recover = app.add_subcommand(
      "unsafe-recover",
      "Form a new group whose only member is one stopped node. Use this only if a majority of the "
      "nodes is lost for good, because acknowledged increments can be lost");
  recover->add_option("directory", recover_flags.directory, "The data directory of the node")
      ->required()
      ->type_name("DIR");
  recover->add_flag(
      "--accept-data-loss", recover_flags.accepts_loss,
      "Really form the new group. Without this flag, the command only says what would be lost");
  recover
      ->add_option("--assume-lost", recover_flags.assumed_lost,
                   "Go on although these nodes cannot be asked whether they run")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->type_name("ID,...");
  BenchOptions bench_options;
  CLI::App* bench_verb =
      app.add_subcommand("bench", "Send many operations, and measure throughput and latency");
  add_bench_flags(*bench_verb, bench_options);
  // Set the footer last, because subcommands inherit it when they are added.
  app.footer(
      "Example: tallyctl inc hits 5\n"
      "Exit codes: 0 done, 2 wrong command line, 3 not applied, 4 outcome unknown, 5 rejected");
  if (const auto exit = parse_command_line(app, argc, argv, kExitUsage)) return *exit;
  PosixPlatform platform;
  flags.console = standard_console();
  recover_flags.written_at = written_at;
  flags.has_peers = app.count("--peers") > 0;
  flags.has_cluster = app.count("--cluster") > 0;
  flags.has_group = app.count("--group") > 0;
  flags.has_timeout = app.count("--timeout-ms") > 0;
  warn_of_idle_flags(app, flags.console);
  // The other verbs print one answer at their end.
  const bool tells_progress = *watch || *bench_verb || *counters || !change.verb.empty();
  const auto patience = platform.call_at(platform.now() + std::chrono::seconds(2), [&] {
    if (flags.console.shows_progress && !tells_progress)
      flags.console.print_error("tallyctl: still waiting for the cluster\n");
  });
  if (*log) {
    size_t problem_count = 0;
    for (std::string& path : dumped) {
      path = find_group_directory(platform, path, flags.group);
      NodeFile node;
      if (flags.has_group && node.load(platform, path).empty() && node.group() != flags.group) {
        flags.console.print_error("tallyctl: warning: --group has no effect on {}\n",
                                  printable(path));
      }
    }
    const std::string error = dump_paths(dumped, problem_count);
    if (!error.empty()) return usage_error(error);
    return problem_count == 0 ? kExitDone : kExitViolation;
  }
  if (*recover) return unsafe_recover(platform, flags, recover_flags);
  if (!backup_only.empty() && !flags.has_group) flags.group = backup_only.front();
  Cluster cluster;
  const std::string error = parse_cluster(platform, flags, cluster);
  if (!error.empty()) return usage_error(error);
  const std::string& name = *inc ? inc_flags.name : *outcome ? asked.name : get_flags.name;
  if (*inc || *get || *outcome) {
    const std::string name_error = counter_name_error(name);
    if (!name_error.empty()) return usage_error(name_error);
  }
  if (*inc || *get || *outcome || *counters || *bench_verb) cluster.kind = "counters";
  for (const CLI::App* verb : record_verbs) {
    if (!*verb) continue;
    cluster.kind = "records";
    return records_command(flags, cluster, verb->get_name(), record_words);
  }
  const std::string text = fmt::format("{}", fmt::join(words, " "));
  const ResultPrinter print_text = [&](const CtlClient& client, const Client::Done& done,
                                       bool refused) {
    return print_reply(flags, client, done, refused, execute->count("--once") > 0);
  };
  if (*execute) {
    // Empty commands are reserved: clients send them to look up the result of an earlier command.
    if (text.empty()) return usage_error("the command is empty");
    Client::Execute operation{Bytes::short_lived(text)};
    if (execute->count("--once") > 0) {
      const std::string wrong =
          parse_key(inc_flags, operation.identity.emplace<Client::Execute::Keyed>());
      if (!wrong.empty()) return usage_error(wrong);
    }
    return run_operation(flags, cluster, std::move(operation), print_text);
  }
  if (*counters) {
    if (counters_flags.prefix.size() > kCounterNameBytesMax) {
      return usage_error(
          fmt::format("the prefix is {} bytes long, but a counter name can have at most {} bytes",
                      counters_flags.prefix.size(), kCounterNameBytesMax));
    }
    if (counters_flags.remove && counters_flags.prefix.empty() == counters_flags.file.empty()) {
      return usage_error(
          "--remove: say which counters to remove. Give either a prefix of their names, as in "
          "'tallyctl counters junk- --remove', or a list with --file, but not both");
    }
    return counters_command(flags, cluster, counters_flags);
  }
  Client::Execute::Keyed keyed;
  if (*outcome) {
    const std::string wrong = parse_key(asked, keyed);
    if (!wrong.empty()) return usage_error(wrong);
    if (is_expired_generated_key(asked.key)) {
      if (flags.json)
        flags.console.print_json({{"outcome", "expired"}, {"value", Json()}, {"index", Json()}});
      fmt::print(stderr, "{}", kExpiredKeyMessage);
      return kExitUnknown;
    }
    return run_operation(flags, cluster, Client::Execute{.command = {}, .identity = keyed},
                         [&](const CtlClient& client, const Client::Done& done, bool refused) {
                           return print_outcome(flags, client, done, asked.key, refused);
                         });
  }
  if (*inc) {
    if (inc_flags.lower && inc_flags.upper && *inc_flags.lower > *inc_flags.upper) {
      return usage_error(
          fmt::format("--min {} is above --max {}", *inc_flags.lower, *inc_flags.upper));
    }
    if (inc->count("--once") == 0) {
      inc_flags.key =
          fmt::format("{}{}-{:016x}", kGeneratedKeyPrefix, seconds_since_1970(), random_word());
      keyed = {idempotency_key_for(name, inc_flags.key), kGeneratedKeyLifetime};
    } else {
      const std::string wrong = parse_key(inc_flags, keyed);
      if (!wrong.empty()) return usage_error(wrong);
    }
    return increment(flags, cluster, inc_flags, keyed);
  }
  if (get_flags.node != 0) {
    const std::string wrong = restrict_to_node(get_flags.node, flags, cluster);
    if (!wrong.empty()) return usage_error(wrong);
    // Turn forwarding on, so that the read also works if the requested node is not the leader.
    flags.forward = true;
    // If this one node does not answer, it is probably just down. So suppress the error message
    // that says that the flag --peers is missing.
    flags.has_peers = true;
    flags.finds_members = false;
  }
  if (*get || *ask) {
    Client::Query query{.query = *get ? value_query(name) : text, .stale = get_flags.stale};
    if (get->count("--at-least") + ask->count("--at-least") > 0) {
      const std::string wrong = parse_token(get_flags.at_least, query.at_least);
      if (!wrong.empty()) return usage_error(wrong);
    }
    if (*ask) return run_operation(flags, cluster, std::move(query), print_text);
    return run_operation(flags, cluster, std::move(query),
                         [&](const CtlClient& client, const Client::Done& done, bool refused) {
                           return print_counter_result(flags, client, done, nullptr, refused);
                         });
  }
  if (!*bench_verb) cluster = with_current_members(std::move(cluster));
  if (*status) return status_command(flags, cluster);
  if (*identity) return identity_command(flags, cluster);
  if (*watch) return watch_command(flags, std::move(cluster));
  if (*members && change.verb.empty()) return members_command(flags, cluster);
  if (*members) return change_members(flags, cluster, change);
  if (*snapshot) return snapshot_command(flags, cluster);
  if (*backup) return backup_command(flags, cluster, backup_path, backup_only);
  if (*transfer) return transfer_command(flags, cluster, transfer_to);
  if (*rebalance) return rebalance_command(flags, cluster);
  return bench(flags, cluster, bench_options);
}

}  // namespace
}  // namespace tally::tools

// A command can succeed even though writing its result to stdout fails. The caller then does not
// know the result. So in that case, exit with "outcome unknown" instead of "done".
int main(int argc, char** argv) {
  const int code = tally::tools::run(argc, argv);
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return code;
  fmt::print(stderr, "tallyctl: the answer could not be written to stdout\n");
  return code == tally::tools::kExitDone ? tally::tools::kExitUnknown : code;
}
