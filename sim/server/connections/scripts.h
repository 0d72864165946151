// The conversations of ScriptedClient: requests whose replies the manual gives. They cover what
// lies outside RedisModel: inline commands, broken framing, subscriptions and certificates.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace tally::sim {

struct HostEnv;

struct Script {
  enum class Kind : uint8_t {
    kRedis,   // after a login, if one is needed
    kReader,  // the same as kRedis, with a certificate that may only read
    kPlain,   // without TLS, at a Redis port that needs it
    kHttp,
    kMonitor,  // HTTP at the port for metrics
  };
  // In both texts, '~' stands for a name that only this conversation uses.
  struct Step {
    // For Redis: an inline command. For HTTP: the method and the address, and then after a '\n'
    // each header, and the body if it begins with '{' or '['. "T/" is the table's address. A text
    // that ends in '\n' is sent as it is.
    std::string_view request;
    // As RespReply::describe() writes it, or the status and the body. '*' stands for any text.
    std::string_view reply;
  };

  bool is_http() const { return kind == Kind::kHttp || kind == Kind::kMonitor; }
  // Returns true if the servers of this run have the port for it.
  bool fits(const HostEnv& env) const;

  Kind kind;
  std::vector<Step> steps;
};

std::span<const Script> all_scripts();
// What ordinary clients ask at each port.
std::span<const Script> ordinary_scripts();

}  // namespace tally::sim
