#include "net/redis/info_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>
#include <vector>

#include "net/redis/sentinel_commands.h"

namespace tally {
namespace {

// The replies to CONFIG GET. Tally does not have these settings, but some tools for Redis ask for
// them. The values are those that a Redis server would have if it behaved like Tally.
constexpr std::array<std::pair<std::string_view, std::string_view>, 5> kSettings{{
    {"save", ""},
    {"appendonly", "yes"},
    {"appendfsync", "always"},
    {"databases", "1"},
    {"maxmemory", "0"},
}};

void put_command_info(const RedisCall& call, const RedisCommand& command) {
  std::string& out = call.out();
  put_array(out, 10);
  put_bulk(out, command.name);
  put_integer(out, command.arity);
  put_array(out, 1);
  put_simple(out, command.is_increment() ? "write" : "readonly");
  put_integer(out, command.last_key == 0 ? 0 : 1);
  put_integer(out, command.last_key);
  put_integer(out, command.last_key == 0 ? 0 : static_cast<int64_t>(command.key_step()));
  // In the reply to COMMAND, the description of each command ends with four lists: ACL categories,
  // tips, key specifications and subcommands. Tally has none of these, so all four lists are empty.
  for (int i = 0; i < 4; ++i) put_array(out, 0);
}

// Returns a field of INFO in bytes, and once more as people read it, such as "1.50M".
std::string memory_lines(std::string_view key, uint64_t bytes) {
  constexpr std::string_view kUnits = "BKMGT";
  size_t unit = 0;
  while (unit + 1 < kUnits.size() && bytes >> (10 * unit) >= 1024) ++unit;
  const uint64_t hundredths = 100 * bytes >> (10 * unit);
  return fmt::format("{0}:{1}\r\n{0}_human:{2}{3}{4}\r\n", key, bytes, hundredths / 100,
                     unit == 0 ? "" : fmt::format(".{:02}", hundredths % 100), kUnits[unit]);
}

std::string memory_section(const ProcessInfo& process) {
  return "# Memory\r\n" + memory_lines("used_memory", process.resident_bytes) +
         memory_lines("used_memory_rss", process.resident_bytes) +
         memory_lines("used_memory_peak", process.resident_bytes_max) +
         memory_lines("maxmemory", 0) + "maxmemory_policy:noeviction\r\n";
}

std::string info_text(const RedisCall& call, std::string_view section) {
  if (section == "memory") return memory_section(call.parts.platform.process_info());
  net::Status status;
  call.parts.owner.on_status_request(status);
  std::string text;
  const auto line = [&](std::string_view key, const auto& value) {
    fmt::format_to(std::back_inserter(text), "{}:{}\r\n", key, value);
  };
  if (section == "server") {
    text = "# Server\r\n";
    line("redis_version", kRedisVersion);
    line("redis_mode", "standalone");
    line("tally_commit", status.commit());
    const ProcessInfo process = call.parts.platform.process_info();
    line("os", process.system);
    line("arch_bits", 8 * sizeof(void*));
    line("process_id", process.id);
    line("tcp_port",
         HostAndPort::parse(call.parts.config.listen.text).value_or(HostAndPort()).port);
    line("uptime_in_seconds", status.uptime_ms() / 1000);
    line("uptime_in_days", status.uptime_ms() / 86'400'000);
  } else if (section == "clients") {
    text = "# Clients\r\n";
    line("connected_clients", call.parts.counts.connections);
    line("blocked_clients", 0);
    line("maxclients", call.parts.config.connection_count_max);
    line("increments_under_way", call.parts.in_flight_count);
  } else if (section == "persistence") {
    text = "# Persistence\r\n";
    line("loading", 0);
    line("rdb_bgsave_in_progress", 0);
    line("aof_enabled", 1);
    line("aof_rewrite_in_progress", 0);
    line("aof_last_write_status", status.disk_full() || status.quorum_full() ? "err" : "ok");
    line("sync_count", status.sync_count());
  } else if (section == "stats") {
    text = "# Stats\r\n";
    uint64_t commands = 0;
    for (const uint64_t count : call.parts.counts.commands) commands += count;
    line("total_connections_received", call.parts.counts.accepted);
    line("total_commands_processed", commands);
    line("rejected_connections", call.parts.counts.refused_connections);
    line("total_error_replies", call.parts.counts.errors);
  } else if (section == "replication") {
    text = "# Replication\r\n";
    line("role", call.parts.is_master() ? "master" : "slave");
    if (!call.parts.is_master()) {
      const HostAndPort master = followed_address(call.parts);
      line("master_host", master.host);
      line("master_port", master.port);
      line("master_link_status", status.leader() == 0 ? "down" : "up");
    }
    const auto connected = std::count_if(status.peers().begin(), status.peers().end(),
                                         [](const auto& peer) { return peer.connected(); });
    line("connected_slaves", call.parts.owner.redis_is_leader() ? connected : 0);
    line("raft_id", status.id());
    line("raft_role", status.role());
    line("raft_term", status.term());
    line("raft_leader", status.leader());
    line("raft_last_index", status.last_index());
    line("raft_durable_index", status.durable_index());
    line("raft_commit_index", status.commit_index());
    line("raft_applied_index", status.applied_index());
    line("raft_snapshot_index", status.snapshot_index());
    line("raft_sessions", status.sessions());
  } else {
    text = "# Keyspace\r\n";
    if (status.counters() > 0) {
      line("db0", fmt::format("keys={},expires={},avg_ttl=0", status.counters(),
                              call.parts.counters().lifetime_count()));
    }
  }
  return text;
}

}  // namespace

void answer_config(const RedisCall& call) {
  if (!equals_ignoring_case(call.arguments[1], "get")) {
    return call.fail(
        fmt::format("ERR CONFIG {} is not supported: Tally is configured by tallyd's flags "
                    "and its --config file",
                    truncated(call.arguments[1])));
  }
  if (call.arguments.size() < 3) {
    return call.fail("ERR wrong number of arguments for 'config|get' command");
  }
  std::vector<size_t> found;
  for (size_t i = 0; i < kSettings.size(); ++i) {
    const bool wanted = std::any_of(
        call.arguments.begin() + 2, call.arguments.end(), [&](std::string_view pattern) {
          return pattern == "*" || equals_ignoring_case(pattern, kSettings[i].first);
        });
    if (wanted) found.push_back(i);
  }
  put_map(call.out(), found.size(), call.connection.resp3);
  for (const size_t i : found) {
    put_bulk(call.out(), kSettings[i].first);
    put_bulk(call.out(), kSettings[i].second);
  }
}

void answer_command(const RedisCall& call) {
  std::string& out = call.out();
  const size_t count = call.arguments.size();
  if (count == 1 || (count == 2 && equals_ignoring_case(call.arguments[1], "info"))) {
    put_array(out, redis_commands().size());
    for (const RedisCommand& each : redis_commands()) put_command_info(call, each);
    return;
  }
  if (equals_ignoring_case(call.arguments[1], "count") && count == 2) {
    return put_integer(out, static_cast<int64_t>(redis_commands().size()));
  }
  if (equals_ignoring_case(call.arguments[1], "list") && count == 2) {
    put_array(out, redis_commands().size());
    for (const RedisCommand& each : redis_commands()) put_bulk(out, each.name);
    return;
  }
  if (equals_ignoring_case(call.arguments[1], "info")) {
    put_array(out, count - 2);
    for (size_t i = 2; i < count; ++i) {
      const RedisCommand* found = find_redis_command(call.arguments[i]);
      if (found != nullptr) {
        put_command_info(call, *found);
      } else {
        put_null(out, call.connection.resp3);
      }
    }
    return;
  }
  if (equals_ignoring_case(call.arguments[1], "docs")) {
    std::vector<const RedisCommand*> wanted;
    for (const RedisCommand& each : redis_commands()) {
      const bool named =
          std::any_of(call.arguments.begin() + 2, call.arguments.end(),
                      [&](std::string_view name) { return equals_ignoring_case(name, each.name); });
      if (named || count == 2) wanted.push_back(&each);
    }
    put_map(out, wanted.size(), call.connection.resp3);
    for (const RedisCommand* each : wanted) {
      put_bulk(out, each->name);
      put_map(out, 3, call.connection.resp3);
      put_bulk(out, "summary");
      put_bulk(out, each->summary);
      put_bulk(out, "since");
      put_bulk(out, "1.0.0");
      put_bulk(out, "group");
      put_bulk(out, each->last_key == 0 ? "connection" : "string");
    }
    return;
  }
  call.fail(fmt::format(
      "ERR unknown subcommand '{}'. The supported subcommands are COUNT, DOCS, INFO and LIST.",
      truncated(call.arguments[1])));
}

// Executes INFO. Replies with the sections that the client has named, or with all sections if the
// client has named none.
void answer_info(const RedisCall& call) {
  constexpr std::array<std::string_view, 7> kSections{
      "server", "clients", "memory", "persistence", "stats", "replication", "keyspace"};
  std::string text;
  for (const std::string_view section : kSections) {
    const bool wanted =
        call.arguments.size() == 1 ||
        std::any_of(call.arguments.begin() + 1, call.arguments.end(), [&](std::string_view name) {
          return equals_ignoring_case(name, section) || equals_ignoring_case(name, "all") ||
                 equals_ignoring_case(name, "default") || equals_ignoring_case(name, "everything");
        });
    if (!wanted) continue;
    if (!text.empty()) text.append("\r\n");
    text.append(info_text(call, section));
  }
  put_bulk(call.out(), text);
}

}  // namespace tally
