#include "net/redis/connection_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "core/check.h"
#include "core/text.h"
#include "net/redis/errors.h"
#include "net/redis/sentinel_commands.h"

namespace tally {
namespace {

bool authenticate(const RedisCall& call, std::string_view name, std::string_view password) {
  const RedisUser* user = call.parts.users.authenticate(name, password);
  if (user != nullptr) {
    call.connection.user = user;
    return true;
  }
  call.parts.owner.on_redis_event(
      fmt::format("redis client refused address={} user={} error=\"wrong "
                  "name or password\"",
                  call.connection.remote_address().text(), json_string(truncated(name))));
  call.fail("WRONGPASS invalid username-password pair or user is disabled.");
  return false;
}

bool check_name(const RedisCall& call, std::string_view name) {
  const bool plain =
      std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c <= '~'; });
  if (!plain || name.size() > 255) {
    call.fail("ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
  }
  return true;
}

void ping(const RedisCall& call) {
  if (call.arguments.size() > 2) {
    return call.fail("ERR wrong number of arguments for 'ping' command");
  }
  if (call.connection.subscriptions != nullptr && !call.connection.resp3) {
    put_array(call.out(), 2);
    put_bulk(call.out(), "pong");
    return put_bulk(call.out(), call.arguments.size() == 2 ? call.arguments[1] : "");
  }
  if (call.arguments.size() == 2) return put_bulk(call.out(), call.arguments[1]);
  put_simple(call.out(), "PONG");
}

void hello(const RedisCall& call) {
  int64_t version = call.connection.resp3 ? 3 : 2;
  if (call.arguments.size() > 1) {
    if (!parse_integer(call.arguments[1], version)) {
      return call.fail("ERR Protocol version is not an integer or out of range");
    }
    if (version != 2 && version != 3) {
      return call.fail("NOPROTO unsupported protocol version");
    }
  }
  std::optional<std::string_view> name;
  std::span<const std::string_view> login;
  for (size_t i = 2; i < call.arguments.size(); ++i) {
    if (equals_ignoring_case(call.arguments[i], "auth") && i + 2 < call.arguments.size()) {
      login = call.arguments.subspan(i + 1, 2);
      i += 2;
    } else if (equals_ignoring_case(call.arguments[i], "setname") &&
               i + 1 < call.arguments.size()) {
      name = call.arguments[++i];
      if (!check_name(call, *name)) return;
    } else {
      return call.fail(
          fmt::format("ERR Syntax error in HELLO option '{}'", truncated(call.arguments[i])));
    }
  }
  if (!login.empty() && !authenticate(call, login[0], login[1])) return;
  if (call.connection.user == nullptr) {
    return call.fail(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
        "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client "
        "and select the RESP protocol version at the same time");
  }
  if (name) call.connection.name = *name;
  call.connection.resp3 = version == 3;
  std::string& out = call.out();
  put_map(out, 7, call.connection.resp3);
  put_bulk(out, "server");
  put_bulk(out, "redis");
  put_bulk(out, "version");
  put_bulk(out, kRedisVersion);
  put_bulk(out, "proto");
  put_integer(out, version);
  put_bulk(out, "id");
  put_integer(out, static_cast<int64_t>(call.connection.id));
  put_bulk(out, "mode");
  put_bulk(out, "standalone");
  put_bulk(out, "role");
  put_bulk(out, call.parts.is_master() ? "master" : "replica");
  put_bulk(out, "modules");
  put_array(out, 0);
}

void auth(const RedisCall& call) {
  if (call.arguments.size() > 3) return call.fail(kSyntaxError);
  const bool named = call.arguments.size() == 3;
  if (!named && call.parts.users.user_without_password() != nullptr) {
    return call.fail(
        "ERR AUTH <password> called without any password configured for the default user. "
        "Are you sure your configuration is correct?");
  }
  const std::string_view name = named ? call.arguments[1] : "default";
  if (authenticate(call, name, call.arguments.back())) put_simple(call.out(), "OK");
}

void reset(const RedisCall& call) {
  call.connection.user = call.parts.users.user_without_password();
  call.connection.resp3 = false;
  call.connection.transaction = nullptr;
  call.connection.relies_on_watch = false;
  call.connection.subscriptions = nullptr;
  call.connection.name.clear();
  put_simple(call.out(), "RESET");
}

void select(const RedisCall& call) {
  int64_t database = 0;
  if (!parse_integer(call.arguments[1], database)) return call.fail(kNotAnInteger);
  if (database != 0) return call.fail("ERR DB index is out of range");
  put_simple(call.out(), "OK");
}

void client(const RedisCall& call) {
  std::string& out = call.out();
  const std::string_view what = call.arguments[1];
  const size_t count = call.arguments.size();
  if (equals_ignoring_case(what, "id") && count == 2) {
    return put_integer(out, static_cast<int64_t>(call.connection.id));
  }
  if (equals_ignoring_case(what, "getname") && count == 2) {
    if (call.connection.name.empty()) return put_null(out, call.connection.resp3);
    return put_bulk(out, call.connection.name);
  }
  if (equals_ignoring_case(what, "setname") && count == 3) {
    if (!check_name(call, call.arguments[2])) return;
    call.connection.name = call.arguments[2];
    return put_simple(out, "OK");
  }
  if (equals_ignoring_case(what, "setinfo") && count == 4) {
    if (equals_ignoring_case(call.arguments[2], "lib-name") ||
        equals_ignoring_case(call.arguments[2], "lib-ver")) {
      return put_simple(out, "OK");
    }
    return call.fail(fmt::format("ERR Unrecognized option '{}'", truncated(call.arguments[2])));
  }
  for (const std::string_view known : {"id", "getname", "setname", "setinfo"}) {
    if (!equals_ignoring_case(what, known)) continue;
    return call.fail(fmt::format("ERR wrong number of arguments for 'client|{}' command", known));
  }
  call.fail(
      fmt::format("ERR unknown subcommand '{}'. The supported subcommands are ID, "
                  "GETNAME, SETNAME and SETINFO.",
                  truncated(what)));
}

}  // namespace

void answer_connection_command(const RedisCall& call) {
  RedisConnection& connection = call.connection;
  switch (call.command.verb) {
    case RedisVerb::kPing: return ping(call);
    case RedisVerb::kEcho: return put_bulk(call.out(), call.arguments[1]);
    case RedisVerb::kHello: return hello(call);
    case RedisVerb::kAuth: return auth(call);
    case RedisVerb::kReset: return reset(call);
    case RedisVerb::kSelect: return select(call);
    case RedisVerb::kClient: return client(call);
    case RedisVerb::kRole: return answer_role(call);
    case RedisVerb::kSubscribe:
    case RedisVerb::kUnsubscribe: return answer_subscription(call);
    case RedisVerb::kExec: return call.fail("ERR EXEC without MULTI");
    case RedisVerb::kDiscard: return call.fail("ERR DISCARD without MULTI");
    case RedisVerb::kQuit: connection.closing = true; break;
    case RedisVerb::kMulti: connection.transaction = std::make_unique<RedisTransaction>(); break;
    case RedisVerb::kUnwatch: connection.relies_on_watch = false; break;
    default: CHECK(false, "'{}' does not concern the connection", call.command.name);
  }
  put_simple(call.out(), "OK");
}

}  // namespace tally
