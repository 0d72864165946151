// The commands of RedisServer (net/redis/redis_server.h) that concern the client's connection, such
// as AUTH, HELLO and CLIENT.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "net/redis/redis_server.h"

namespace tally {

void RedisServer::ping(Connection& connection, const Arguments& arguments) {
  if (arguments.size() > 2) {
    return fail(connection, "ERR wrong number of arguments for 'ping' command");
  }
  if (arguments.size() == 2) return put_bulk(connection.out, arguments[1]);
  put_simple(connection.out, "PONG");
}

void RedisServer::hello(Connection& connection, const Arguments& arguments) {
  int64_t version = connection.resp3 ? 3 : 2;
  if (arguments.size() > 1) {
    if (!parse_integer(arguments[1], version)) {
      return fail(connection, "ERR Protocol version is not an integer or out of range");
    }
    if (version != 2 && version != 3) {
      return fail(connection, "NOPROTO unsupported protocol version");
    }
  }
  std::optional<std::string_view> name;
  for (size_t i = 2; i < arguments.size(); ++i) {
    if (equals_ignoring_case(arguments[i], "auth") && i + 2 < arguments.size()) {
      if (!authenticate(connection, arguments[i + 1], arguments[i + 2])) return;
      i += 2;
    } else if (equals_ignoring_case(arguments[i], "setname") && i + 1 < arguments.size()) {
      name = arguments[++i];
    } else {
      return fail(connection,
                  fmt::format("ERR Syntax error in HELLO option '{}'", truncated(arguments[i])));
    }
  }
  if (connection.user == nullptr) {
    return fail(connection,
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client "
                "and select the RESP protocol version at the same time");
  }
  if (name && !set_name(connection, *name)) return;
  connection.resp3 = version == 3;
  std::string& out = connection.out;
  put_map(out, 7, connection.resp3);
  put_bulk(out, "server");
  put_bulk(out, "redis");
  put_bulk(out, "version");
  put_bulk(out, kRedisVersion);
  put_bulk(out, "proto");
  put_integer(out, version);
  put_bulk(out, "id");
  put_integer(out, static_cast<int64_t>(connection.id));
  put_bulk(out, "mode");
  put_bulk(out, "standalone");
  put_bulk(out, "role");
  put_bulk(out, owner_.redis_is_leader() ? "master" : "replica");
  put_bulk(out, "modules");
  put_array(out, 0);
}

bool RedisServer::authenticate(Connection& connection, std::string_view name,
                               std::string_view password) {
  const RedisUser* user = users_.authenticate(name, password);
  if (user != nullptr) {
    connection.user = user;
    return true;
  }
  owner_.on_redis_event(
      fmt::format("redis client refused address={} user=\"{}\" error=\"wrong "
                  "name or password\"",
                  connection.remote_address().text(), truncated(name)));
  fail(connection, "WRONGPASS invalid username-password pair or user is disabled.");
  return false;
}

void RedisServer::auth(Connection& connection, const Arguments& arguments) {
  if (arguments.size() > 3) return fail(connection, kSyntaxError);
  const bool named = arguments.size() == 3;
  if (!named && users_.user_without_password() != nullptr) {
    return fail(connection,
                "ERR AUTH <password> called without any password configured for the default user. "
                "Are you sure your configuration is correct?");
  }
  const std::string_view name = named ? arguments[1] : "default";
  if (authenticate(connection, name, arguments.back())) put_simple(connection.out, "OK");
}

void RedisServer::reset(Connection& connection) {
  connection.user = users_.user_without_password();
  connection.resp3 = false;
  connection.transaction = nullptr;
  connection.relies_on_watch = false;
  connection.name.clear();
  put_simple(connection.out, "RESET");
}

void RedisServer::select(Connection& connection, const Arguments& arguments) {
  int64_t database = 0;
  if (!parse_integer(arguments[1], database)) return fail(connection, kNotAnInteger);
  if (database != 0) return fail(connection, "ERR DB index is out of range");
  put_simple(connection.out, "OK");
}

bool RedisServer::set_name(Connection& connection, std::string_view name) {
  const bool plain =
      std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c <= '~'; });
  if (!plain || name.size() > 255) {
    fail(connection, "ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
  }
  connection.name = name;
  return true;
}

void RedisServer::client(Connection& connection, const Arguments& arguments) {
  std::string& out = connection.out;
  const std::string_view what = arguments[1];
  const size_t count = arguments.size();
  if (equals_ignoring_case(what, "id") && count == 2) {
    return put_integer(out, static_cast<int64_t>(connection.id));
  }
  if (equals_ignoring_case(what, "getname") && count == 2) {
    if (connection.name.empty()) return put_null(out, connection.resp3);
    return put_bulk(out, connection.name);
  }
  if (equals_ignoring_case(what, "setname") && count == 3) {
    if (set_name(connection, arguments[2])) put_simple(out, "OK");
    return;
  }
  if (equals_ignoring_case(what, "setinfo") && count == 4) {
    if (equals_ignoring_case(arguments[2], "lib-name") ||
        equals_ignoring_case(arguments[2], "lib-ver")) {
      return put_simple(out, "OK");
    }
    return fail(connection, fmt::format("ERR Unrecognized option '{}'", truncated(arguments[2])));
  }
  for (const std::string_view known : {"id", "getname", "setname", "setinfo"}) {
    if (!equals_ignoring_case(what, known)) continue;
    return fail(connection,
                fmt::format("ERR wrong number of arguments for 'client|{}' command", known));
  }
  fail(connection, fmt::format("ERR unknown subcommand '{}'. The supported subcommands are ID, "
                               "GETNAME, SETNAME and SETINFO.",
                               truncated(what)));
}

}  // namespace tally
