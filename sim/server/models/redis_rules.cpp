#include "sim/server/models/redis_rules.h"

#include <algorithm>
#include <array>
#include <utility>

namespace tally::sim {

namespace {

using Family = RedisRule::Family;
using Needs = RedisRule::Needs;

constexpr RedisRule reader(std::string_view name, int arity, std::string_view arguments) {
  return {name, arity, Family::kCounter, Needs::kLogin, arguments};
}
constexpr RedisRule writer(std::string_view name, int arity, std::string_view arguments) {
  return {name, arity, Family::kCounter, Needs::kWriter, arguments};
}
constexpr RedisRule fixed(std::string_view name, int arity, std::string_view arguments) {
  return {name, arity, Family::kFixed, Needs::kLogin, arguments};
}

constexpr auto kRedisRules = std::to_array<RedisRule>({
    reader("GET", 2, "<name>"),
    reader("MGET", -2, "<name>,<name>|"),
    reader("EXISTS", -2, "<name>,<name>|"),
    reader("TYPE", 2, "<name>"),
    reader("TTL", 2, "<name>"),
    reader("PTTL", 2, "<name>"),
    writer("INCR", 2, "<name>"),
    writer("DECR", 2, "<name>"),
    writer("INCRBY", 3, "<name> <value>"),
    writer("DECRBY", 3, "<name> <value>"),
    writer("INCREX", -2,
           "<name>,BYINT <value>|,LBOUND <value>||,UBOUND <value>|,SATURATE||,"
           "EX <s> ENX|PX <ms> ENX|EX <s>|PX <ms>|EXAT <date>|PXAT <date_ms>|PERSIST|PERSIST EX "
           "<s>||"),
    writer("SET", -3,
           "<name> <value>,NX|XX||,GET||,EX <s>|PX <ms>|EXAT <date>|PXAT <date_ms>|KEEPTTL||"),
    writer("SETEX", 4, "<name> <s> <value>"),
    writer("PSETEX", 4, "<name> <ms> <value>"),
    writer("SETNX", 3, "<name> <value>"),
    writer("MSET", -3, "<name> <value>,<name> <value>|"),
    writer("EXPIRE", -3, "<name> <s>,NX|XX||,GT|LT||"),
    writer("PEXPIRE", -3, "<name> <ms>,NX|XX||,GT|LT||"),
    writer("EXPIREAT", -3, "<name> <date>,NX|XX||,GT|LT||"),
    writer("PEXPIREAT", -3, "<name> <date_ms>,NX|XX||,GT|LT||"),
    writer("PERSIST", 2, "<name>"),
    writer("GETDEL", 2, "<name>"),
    writer("DEL", -2, "<name>,<name>|"),
    writer("UNLINK", -2, "<name>,<name>|"),
    {"TALLY.INCRBY", -5, Family::kKeyed, Needs::kWriter,
     "<name> <value>,ONCE <key>|ONCE <key>|ONCE <key> FOR <span>|"
     "SESSION <session> SEQ 1 FIRST <value>,MIN <value>||,MAX <value>||"},
    {"TALLY.OUTCOME", -4, Family::kKeyed, Needs::kWriter,
     "<name>,ONCE <key>|ONCE <key>|ONCE <key>|SESSION <session> SEQ <value>"},
    {"TALLY.OPEN", 1, Family::kFixed, Needs::kWriter, ""},
    {"SCAN", -2, Family::kAllNames, Needs::kLogin, "0|0|0|x,COUNT <value>|,TYPE string|TYPE hash|"},
    {"DBSIZE", 1, Family::kAllNames, Needs::kLogin, ""},
    {"PING", -1, Family::kConnection, Needs::kLogin, "<text>|"},
    {"ECHO", 2, Family::kConnection, Needs::kLogin, "<text>"},
    {"CLIENT", -2, Family::kConnection, Needs::kLogin,
     "ID|GETNAME|GETNAME|SETNAME <text>|SETNAME <text>|SETINFO LIB-NAME sim|SETINFO LIB-VER 1"},
    {"MULTI", 1, Family::kConnection, Needs::kLogin, ""},
    {"EXEC", 1, Family::kConnection, Needs::kLogin, ""},
    {"DISCARD", 1, Family::kConnection, Needs::kLogin, ""},
    {"UNWATCH", 1, Family::kConnection, Needs::kLogin, ""},
    {"HELLO", -1, Family::kConnection, Needs::kNothing,
     "2|3|3|4|,AUTH default open-sesame|AUTH reader only-read|AUTH default x|||,SETNAME <text>||"},
    {"AUTH", -2, Family::kConnection, Needs::kNothing,
     "default|reader|retired|,open-sesame|only-read"},
    {"RESET", 1, Family::kConnection, Needs::kNothing, ""},
    {"QUIT", -1, Family::kConnection, Needs::kNothing, ""},
    fixed("SELECT", 2, "<value>"),
    fixed("INFO", -1, "server|clients|memory|persistence|stats|replication|keyspace|<text>"),
    fixed("COMMAND", -1, "COUNT|LIST|INFO get|INFO nothing|DOCS incr"),
    fixed("CONFIG", -2, "GET appendonly|GET nothing|SET save 1"),
    fixed("ROLE", 1, ""),
    fixed("SENTINEL", -2,
          "SENTINELS|REPLICAS|SLAVES|MASTER|GET-MASTER-ADDR-BY-NAME|FAILOVER|MASTERS,<cluster>|<"
          "cluster>|"),
    fixed("SUBSCRIBE", -2, "news"),
    fixed("PSUBSCRIBE", -2, "news"),
    fixed("UNSUBSCRIBE", -1, ""),
    fixed("PUNSUBSCRIBE", -1, ""),
});

// In a request, "?" stands for one word, and "..." for any number. The first that fits counts, and
// all others are errors.
constexpr auto kFixedReplies = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"TALLY.OPEN", "$*-*"},
    {"SELECT 0", "+OK"},
    {"CLIENT ID", ":*"},
    {"CLIENT SETINFO LIB-NAME ?", "+OK"},
    {"CLIENT SETINFO LIB-VER ?", "+OK"},
    {"INFO SERVER", "$# Server*"},
    {"INFO CLIENTS", "$# Clients*"},
    {"INFO MEMORY", "$# Memory*maxmemory_human:0B*"},
    {"INFO PERSISTENCE", "$# Persistence*"},
    {"INFO STATS", "$# Stats*"},
    {"INFO REPLICATION", "$# Replication*"},
    {"INFO KEYSPACE", "$# Keyspace*"},
    {"INFO ?", "$"},
    {"INFO ...", "$*"},
    {"COMMAND", "[[$incr, *]"},
    {"COMMAND COUNT", ":50"},
    {"COMMAND LIST", "[$incr, *]"},
    {"COMMAND INFO GET", "[[$get, :2, [+readonly], :1, :1, :1, *]]"},
    {"COMMAND INFO NOTHING", "[nil]"},
    {"COMMAND INFO ...", "[*]"},
    {"COMMAND DOCS INCR", "[$incr, [$summary, *]]"},
    {"COMMAND DOCS ...", "[*]"},
    {"CONFIG GET APPENDONLY", "[$appendonly, $yes]"},
    {"CONFIG GET ?", "[]"},
    {"CONFIG GET ? ...", "[*]"},
    {"ROLE", "[$*]"},
    {"SENTINEL MASTERS", "[[$name, $*, $port, $6379, *$flags, $master, *]]|[]"},
    {"SENTINEL MASTER <cluster>", "[$name, $*, $port, $6379, *$flags, $master, *]"},
    {"SENTINEL SENTINELS <cluster>", "[*]"},
    {"SENTINEL REPLICAS <cluster>", "[*]"},
    {"SENTINEL SLAVES <cluster>", "[*]"},
    {"SENTINEL GET-MASTER-ADDR-BY-NAME <cluster>", "[$*, $6379]|nil"},
    {"SENTINEL GET-MASTER-ADDR-BY-NAME ?", "nil"},
    {"UNSUBSCRIBE ...", "[$unsubscribe, *, :0]"},
    {"PUNSUBSCRIBE ...", "[$punsubscribe, *, :0]"},
});
static_assert(kRedisRules.size() == 50, "the reply to COMMAND COUNT");

bool has_form(std::span<const std::string> words, std::string_view form, std::string_view cluster) {
  for (; !form.empty() && form != "..."; words = words.subspan(1)) {
    const std::string_view wanted = form.substr(0, form.find(' '));
    if (words.empty()) return false;
    const bool fits = wanted == "<cluster>" ? words[0] == cluster : wanted == upper_case(words[0]);
    if (!fits && wanted != "?") return false;
    form.remove_prefix(std::min(form.size(), wanted.size() + 1));
  }
  return words.empty() || !form.empty();
}

}  // namespace

bool RedisRule::accepts_word_count(size_t count) const {
  return arity > 0 ? std::cmp_equal(count, arity) : std::cmp_greater_equal(count, -arity);
}

bool RedisRule::is_name(size_t position) const {
  if (position == 0 || !arguments.starts_with("<name>")) return false;
  if (name == "MSET") return position % 2 == 1;
  return position == 1 || arguments.ends_with("<name>|");
}

std::span<const RedisRule> redis_rules() { return kRedisRules; }

const RedisRule* find_redis_rule(std::string_view name) {
  const auto found = std::ranges::find(kRedisRules, upper_case(name), &RedisRule::name);
  return found == kRedisRules.end() ? nullptr : &*found;
}

std::string_view fixed_reply(std::span<const std::string> words, std::string_view cluster) {
  for (const auto& [form, reply] : kFixedReplies) {
    if (has_form(words, form, cluster)) return reply;
  }
  return "-ERR";
}

std::string upper_case(std::string_view word) {
  std::string upper(word);
  for (char& c : upper) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return upper;
}

}  // namespace tally::sim
