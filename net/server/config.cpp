#include "net/server/config.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <memory>
#include <sstream>
#include <type_traits>

#include "core/check.h"
#include "core/integers.h"
#include "core/proto_errors.h"
#include "core/proto_text.h"
#include "core/raft/raft.h"
#include "core/text.h"
#include "core/user_text.h"

namespace tally {
namespace {

using google::protobuf::DescriptorProto;
using google::protobuf::FieldDescriptor;
using google::protobuf::FieldDescriptorProto;
using ProtoMessage = google::protobuf::Message;
using google::protobuf::TextFormat;
using std::chrono::milliseconds;

// ---- The limits of the options. Larger values would not be useful, and some would cause
// overflows. ----

constexpr uint64_t kCountMax = 10'000'000;
constexpr uint64_t kCountersMax = 1'000'000'000;
constexpr uint64_t kPriorityMax = 1000;
constexpr size_t kGroupNameBytesMax = 64;
constexpr uint64_t kLogBytesMax = uint64_t{1} << 50;
// The smallest valid size of a segment (log file). Some log entries are large, and every segment
// must have room for several of them.
constexpr uint64_t kSegmentBytesMin = uint64_t{64} << 10;
constexpr uint64_t kSegmentBytesMax = uint64_t{4} << 30;
constexpr uint64_t kHourMs = 3'600'000;
constexpr uint64_t kTimerMsMax = UINT32_MAX;  // about 50 days
constexpr size_t kConfigBytesMax = size_t{1} << 20;
constexpr uint64_t kYearMs = 366 * 24 * kHourMs;

std::vector<ServerOption> make_table() {
  using Options = ServerOptions;
  return {
      {.name = "id",
       .value = "N",
       .help = "The id of this node: a number, 1 or higher",
       .member = &Options::id,
       .value_min = 1,
       .value_max = kFirstClient.value() - 1},
      {.name = "data",
       .value = "DIR",
       .help = "The data directory. It is created if its parent directory exists",
       .member = &Options::data_directory},
      {.name = "peers",
       .value = "ID=HOST:PORT,...",
       .help = "All nodes of the group, including this one",
       .member = &Options::members},
      {.name = "cluster",
       .value = "NAME",
       .help = "The name of the cluster",
       .member = &Options::cluster},
      {.name = "group",
       .value = "NAME",
       .help = "The name of the group",
       .member = &Options::group},
      {.name = "groups",
       .value = "NAME=KIND,...",
       .help = "Run these groups instead of the single group in --group. KIND says what a group "
               "stores: counters or records",
       .member = &Options::groups},
      {.name = "bootstrap",
       .value = "",
       .help = "Start with an empty data directory, as part of a new cluster. Later starts ignore "
               "this flag",
       .member = &Options::bootstrap,
       .is_flag_only = true},
      {.name = "restore",
       .value = "FILE",
       .help = "With --bootstrap: the new cluster begins with the data in this file of 'tallyctl "
               "backup'. Give all nodes the same file. A node with other data does not start",
       .member = &Options::restore,
       .is_flag_only = true},
      {.name = "join",
       .value = "",
       .help = "Start with an empty data directory, and wait until 'tallyctl members add' or "
               "'replace' adds this node to its group. Later starts ignore this flag",
       .member = &Options::join,
       .is_flag_only = true},
      {.name = "listen",
       .value = "HOST:PORT",
       .help = "Listen for nodes and clients at this address. The default is this node's address "
               "in --peers",
       .member = &Options::listen},
      {.name = "metrics_listen",
       .value = "HOST:PORT",
       .help = "Serve /metrics, /healthz and /readyz over HTTP at this address",
       .member = &Options::metrics_listen},
      {.name = "http_listen",
       .value = "HOST:PORT",
       .help = "Serve the labelled records as JSON over HTTP at this address",
       .member = &Options::http_listen},
      {.name = "http_group",
       .value = "NAME",
       .help = "With --groups: the group that --http-listen serves",
       .member = &Options::http_group},
      {.name = "redis_group",
       .value = "NAME",
       .help = "With --groups: the group that --redis-listen serves",
       .member = &Options::redis_group},
      {.name = "redis_listen",
       .value = "[HOST:]PORT",
       .help = "Serve Redis clients at this address. The default host is 127.0.0.1",
       .member = &Options::redis_listen},
      {.name = "redis_advertise",
       .value = "HOST:PORT",
       .help = "The address at which Redis clients can reach this node, if it differs from "
               "--redis-listen",
       .member = &Options::redis_advertise},
      {.name = "redis_redirect",
       .value = "",
       .help = "Tell Redis clients to connect to the leader, instead of forwarding their requests",
       .member = &Options::redis_redirect},
      {.name = "redis_forward",
       .value = "",
       .help = "The opposite of redis_redirect",
       .member = &Options::redis_forward,
       .is_file_only = true},
      {.name = "redis_users",
       .value = "FILE",
       .help = "Read the users of the Redis port and their passwords from this file, which is "
               "written like a Redis ACL file. Needs --tls or --insecure",
       .member = &Options::redis_users},
      {.name = "tls",
       .value = "DIR",
       .help = "Use TLS, with tls.crt, tls.key and ca.crt in this directory",
       .member = &Options::tls},
      {.name = "insecure",
       .value = "",
       .help = "Accept connections without TLS, even from other computers",
       .member = &Options::insecure},
      {.name = "election_timeout_ms",
       .value = "MS",
       .help = "A node starts an election if it has not heard from a leader for one to two times "
               "this timeout",
       .member = &Options::election_timeout_min,
       .value_min = 1,
       .value_max = kTimerMsMax},
      {.name = "heartbeat_ms",
       .value = "MS",
       .help = "The time between the leader's heartbeats",
       .member = &Options::heartbeat_interval,
       .value_min = 1,
       .value_max = kTimerMsMax},
      {.name = "priority",
       .value = "N",
       .help = "The running node with the highest priority becomes the leader. A node does not "
               "take over from a leader with the same priority",
       .member = &Options::priority,
       .value_min = 0,
       .value_max = kPriorityMax,
       .is_reloadable = true},
      {.name = "lease_ms",
       .value = "MS",
       .help = "Let the leader answer reads without asking the other nodes, for half of this time "
               "after each increment. Clients may read stale values if the nodes' clocks are "
               "wrong. 0 turns leases off",
       .member = &Options::lease,
       .value_min = 0,
       .value_max = kHourMs},
      {.name = "request_timeout_ms",
       .value = "MS",
       .help = "Every request gets an answer within this time",
       .member = &Options::request_timeout,
       .value_min = 1,
       .value_max = kYearMs,
       .is_reloadable = true},
      {.name = "connections_max",
       .value = "COUNT",
       .help = "How many clients may be connected to each port",
       .member = &Options::connection_count_max,
       .value_min = 1,
       .value_max = kCountMax},
      {.name = "connections_per_address_max",
       .value = "COUNT",
       .help = "How many clients may be connected to each port from one IP address. 0 means no "
               "fixed limit, but when a port is full, the address with the most connections may "
               "lose one to make room for a client from another address",
       .member = &Options::address_connection_count_max,
       .value_min = 0,
       .value_max = kCountMax},
      {.name = "waiting_requests_max",
       .value = "COUNT",
       .help = "Refuse new requests while this many are waiting for an answer",
       .member = &Options::waiting_count_max,
       .value_min = 1,
       .value_max = kCountMax,
       .is_reloadable = true},
      {.name = "sessions_max",
       .value = "COUNT",
       .help = "How many client sessions may be open in the cluster",
       .member = &Options::session_count_max,
       .value_min = 1,
       .value_max = kCountMax,
       .is_reloadable = true},
      {.name = "sessions_per_address_max",
       .value = "COUNT",
       .help = "How many sessions the clients from one IP address may have open at this node",
       .member = &Options::address_session_count_max,
       .value_min = 1,
       .value_max = kCountMax,
       .is_reloadable = true},
      {.name = "counters_max",
       .value = "COUNT",
       .help = "Refuse to create new counters once this many exist",
       .member = &Options::record_count_max,
       .value_min = 1,
       .value_max = kCountersMax,
       .is_reloadable = true},
      {.name = "session_timeout_ms",
       .value = "MS",
       .help = "A client session expires if it is not used for this long",
       .member = &Options::session_timeout,
       .value_min = 1,
       .value_max = kYearMs,
       .is_reloadable = true},
      {.name = "keys_max",
       .value = "COUNT",
       .help = "How many idempotency keys (tallyctl inc --once) the cluster remembers",
       .member = &Options::key_count_max,
       .value_min = 1,
       .value_max = kCountMax,
       .is_reloadable = true},
      {.name = "keys_per_address_max",
       .value = "COUNT",
       .help =
           "How many idempotency keys the cluster remembers for the clients from one IP address",
       .member = &Options::origin_key_count_max,
       .value_min = 1,
       .value_max = kCountMax,
       .is_reloadable = true},
      {.name = "segment_bytes",
       .value = "BYTES",
       .help = "The size of each log file. With several groups, this size is divided among them",
       .member = &Options::segment_bytes,
       .value_min = kLargeBlockSegmentBytesMin,
       .value_max = kSegmentBytesMax},
      {.name = "confirm_syncs",
       .value = "",
       .help = "Sync twice before each acknowledgement, so that the loss of the newest write is "
               "noticed even if its copy is lost too. Writes take twice as long",
       .member = &Options::confirms_syncs},
      {.name = "snapshot_log_bytes",
       .value = "BYTES",
       .help = "Take a snapshot when this much of the log has been applied since the last snapshot",
       .member = &Options::snapshot_log_bytes,
       .value_min = 1,
       .value_max = kLogBytesMax,
       .is_reloadable = true},
      {.name = "snapshot_interval_ms",
       .value = "MS",
       .help = "Also take a snapshot when this much time has passed since the last one, if any new "
               "entries have been applied",
       .member = &Options::snapshot_interval,
       .value_min = 1,
       .value_max = kYearMs,
       .is_reloadable = true},
      {.name = "kept_log_bytes",
       .value = "BYTES",
       .help =
           "How much of the log to keep after a snapshot, for followers that are slightly behind",
       .member = &Options::kept_log_bytes,
       .value_min = 0,
       .value_max = kLogBytesMax,
       .is_reloadable = true},
      {.name = "catch_up_log_bytes",
       .value = "BYTES",
       .help = "How much of the log a leader keeps for a follower that gets a snapshot",
       .member = &Options::catch_up_log_bytes,
       .value_min = 0,
       .value_max = kLogBytesMax,
       .is_reloadable = true},
      {.name = "stored_reply_bytes_max",
       .value = "BYTES",
       .help = "How many bytes of replies the sessions and keys of a group may store",
       .member = &Options::stored_reply_bytes_max,
       .value_min = kReplyBytesMax,
       .value_max = kLogBytesMax,
       .is_reloadable = true},
  };
}

std::string parse_number(const std::string& text, const ServerOption& option, uint64_t& number) {
  const CleanText plain = plain_number(option.name, text);
  if (!plain.ok()) return plain.error;
  const bool parsed = read_integer(plain.text, number);
  if (parsed && number >= option.value_min && number <= option.value_max) return {};
  return fmt::format("'{}' is not a whole number from {} to {}", text, option.value_min,
                     option.value_max);
}

// Adds an optional field with the given name and type to the protobuf message definition `message`.
// Returns the field, so that the caller can adjust it.
FieldDescriptorProto& add_field(std::string_view name, FieldDescriptorProto::Type type,
                                DescriptorProto& message) {
  FieldDescriptorProto& field = *message.add_field();
  field.set_name(std::string(name));
  field.set_number(message.field_size());
  field.set_type(type);
  field.set_label(FieldDescriptorProto::LABEL_OPTIONAL);
  return field;
}

// The configuration file is a protobuf message in text format. Parsing it requires a schema. This
// function builds the schema from the list of server options.
google::protobuf::FileDescriptorProto make_config_schema() {
  google::protobuf::FileDescriptorProto file;
  file.set_name("config.proto");
  DescriptorProto& config = *file.add_message_type();
  config.set_name("Config");
  for (const ServerOption& option : server_options()) {
    if (option.is_flag_only) continue;
    if (std::holds_alternative<std::string ServerOptions::*>(option.member)) {
      add_field(option.name, FieldDescriptorProto::TYPE_STRING, config);
    } else if (std::holds_alternative<bool ServerOptions::*>(option.member)) {
      add_field(option.name, FieldDescriptorProto::TYPE_BOOL, config);
    } else if (std::holds_alternative<std::vector<PeerAddress> ServerOptions::*>(option.member)) {
      auto& field = add_field(option.name, FieldDescriptorProto::TYPE_MESSAGE, config);
      field.set_label(FieldDescriptorProto::LABEL_REPEATED);
      field.set_type_name("Member");
    } else {
      add_field(option.name, FieldDescriptorProto::TYPE_UINT64, config);
    }
  }
  DescriptorProto& member = *config.add_nested_type();
  member.set_name("Member");
  add_field("id", FieldDescriptorProto::TYPE_UINT64, member);
  add_field("address", FieldDescriptorProto::TYPE_STRING, member);
  return file;
}

// Returns an empty protobuf message into which the configuration file can be parsed.
std::unique_ptr<ProtoMessage> make_config() {
  static google::protobuf::DescriptorPool pool;
  static google::protobuf::DynamicMessageFactory factory(&pool);
  static const ProtoMessage* const prototype =
      factory.GetPrototype(pool.BuildFile(make_config_schema())->message_type(0));
  return std::unique_ptr<ProtoMessage>(prototype->New());
}

// Returns the value of a field as text, in the format that set_option() accepts.
std::string field_text(const ProtoMessage& message, const FieldDescriptor& field) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (field.is_repeated()) {
    std::string list;
    for (int i = 0; i < reflection.FieldSize(message, &field); ++i) {
      const ProtoMessage& member = reflection.GetRepeatedMessage(message, &field, i);
      const google::protobuf::Descriptor& type = *member.GetDescriptor();
      list += fmt::format("{}{}={}", list.empty() ? "" : ",",
                          field_text(member, *type.FindFieldByName("id")),
                          field_text(member, *type.FindFieldByName("address")));
    }
    return list;
  }
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING: return reflection.GetString(message, &field);
    case FieldDescriptor::CPPTYPE_BOOL:
      return reflection.GetBool(message, &field) ? "true" : "false";
    default: return std::to_string(reflection.GetUInt64(message, &field));
  }
}

// Returns the option name that ends just before `line` and `column` (both counted from 0) in
// `text`, or an empty string if there is none.
std::string name_before(std::string_view text, int line, int column) {
  for (; line > 0; --line) text.remove_prefix(std::min(text.size(), text.find('\n') + 1));
  text = text.substr(0, text.find('\n')).substr(0, static_cast<size_t>(std::max(column, 0)));
  const size_t end = text.find_last_not_of(" \t:") + 1;
  const auto is_letter = [](char c) { return c == '_' || (c >= 'a' && c <= 'z'); };
  size_t begin = end;
  while (begin > 0 && is_letter(text[begin - 1])) --begin;
  return std::string(text.substr(begin, end - begin));
}

// If `line` (counted from 0) of `text` begins with a name that has dashes, as a flag does, returns
// the name that the file would need. Otherwise returns an empty string.
std::string undashed_name(std::string_view text, int line) {
  for (; line > 0; --line) text.remove_prefix(std::min(text.size(), text.find('\n') + 1));
  text = trimmed(text.substr(0, text.find('\n')));
  std::string name(text.substr(0, text.find_first_not_of("abcdefghijklmnopqrstuvwxyz_-")));
  if (name.find('-') == std::string::npos) return {};
  name.erase(0, name.find_first_not_of('-'));
  std::ranges::replace(name, '-', '_');
  return name;
}

// Receives the errors of the protobuf parser. Stores only the first error, because later ones are
// often consequences of it, and adds the name of the option that has caused the error.
class FirstErrorCollector final : public ProtoErrors {
 public:
  FirstErrorCollector(const std::string& path, const std::string& content)
      : path_(path), content_(content) {}

  void on_error(int line, int column, const std::string& message) override {
    if (!text.empty()) return;
    text = fmt::format("{}:{}:{}: {}", path_, line + 1, column + 1, explain(line, column, message));
  }

  std::string text;

 private:
  std::string explain(int line, int column, const std::string& message) const {
    if (const std::string name = undashed_name(content_, line); !name.empty())
      return "names have no dashes in this file" + advice_for(name);
    constexpr std::string_view kUnknown = " has no field named \"";
    const size_t at = message.find(kUnknown);
    if (at == std::string::npos) {
      // The protobuf parser reports only a position, so look up the option's name in the file.
      const std::string name = name_before(content_, line, column);
      return name.empty() ? message : fmt::format("{}: {}", name, message);
    }
    const size_t begin = at + kUnknown.size();
    const std::string name = message.substr(begin, message.find('"', begin) - begin);
    for (const ServerOption& option : server_options()) {
      if (option.is_flag_only && option.name == name) {
        return fmt::format("'{}' can be given only on the command line, as {}", name,
                           flag_of(name));
      }
    }
    return fmt::format("there is no option '{}'{}", name, advice_for(name));
  }

  static std::string advice_for(const std::string& name) {
    std::vector<std::string> names;
    for (const ServerOption& option : server_options()) {
      if (option.name == name) return fmt::format("; write '{}'", name);
      if (!option.is_flag_only && !option.is_file_only) names.push_back(option.name);
    }
    const std::string closest = closest_word(name, names);
    return closest.empty() ? "; tallyd --help lists all options"
                           : fmt::format("; did you mean '{}'?", closest);
  }

  const std::string& path_;
  const std::string& content_;
};

std::string heartbeat_error(const ServerOptions& options) {
  const auto ms = [](Duration time) { return std::chrono::duration_cast<milliseconds>(time); };
  if (options.election_timeout_min >= 2 * options.heartbeat_interval) return {};
  return fmt::format(
      "{} ms is too short, because heartbeats are sent only every {} ms (--heartbeat-ms). Use at "
      "least {}, or shorten the time between heartbeats",
      ms(options.election_timeout_min).count(), ms(options.heartbeat_interval).count(),
      ms(2 * options.heartbeat_interval).count());
}

std::string lease_error(const ServerOptions& options) {
  const auto ms = [](Duration time) { return std::chrono::duration_cast<milliseconds>(time); };
  if (options.lease <= options.election_timeout_min) return {};
  return fmt::format(
      "{} ms is too long. Use at most {}, which is the election timeout (--election-timeout-ms)",
      ms(options.lease).count(), ms(options.election_timeout_min).count());
}

std::string member_list_error(const ServerOptions& options) {
  if (options.members.size() > kVotersMax) {
    return fmt::format("there are {} nodes, but a group can have at most {}",
                       options.members.size(), kVotersMax);
  }
  const bool has_self =
      std::any_of(options.members.begin(), options.members.end(),
                  [&](const PeerAddress& member) { return member.id == options.id; });
  if (has_self) return {};
  return fmt::format("node {} is missing. The list must include this node itself (--id {})",
                     options.id.value(), options.id.value());
}

std::string groups_error(const ServerOptions& options) {
  if (options.groups.empty()) return {};
  if (options.group != ServerOptions().group) {
    return "this option replaces --group. Give only one of them";
  }
  std::vector<GroupOption> groups;
  return parse_groups(options.groups, groups);
}

// Returns the parts of `text` between its commas, without spaces at their ends.
std::vector<std::string_view> split_list(std::string_view text) {
  std::vector<std::string_view> parts;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    parts.push_back(trimmed(text.substr(begin, end - begin)));
    begin = end + 1;
  }
  return parts;
}

// Explains what does not belong into an address, but is often typed or pasted with it. Returns an
// empty string if `address` has nothing of that.
std::string stray_text_error(std::string_view address) {
  if (const size_t at = address.find("://"); at != std::string_view::npos) {
    return fmt::format("{} is a URL. Give only HOST:PORT, without {}", excerpt(address),
                       excerpt(address.substr(0, at + 3)));
  }
  for (std::string_view rest = address; !rest.empty(); rest.remove_prefix(1)) {
    if (space_bytes(rest) > 0) return fmt::format("{} contains a space", excerpt(address));
    if (rest[0] > ' ' && rest[0] <= '~' && rest[0] != '"' && rest[0] != '\'') continue;
    return fmt::format("{}: {}", excerpt(address), unexpected_character(rest));
  }
  return {};
}

// Returns an error message if `address` is not a valid HOST:PORT, or if its port is 0. Otherwise,
// returns an empty string.
std::string address_error(const std::string& address) {
  std::string host;
  std::string port;
  std::string error = stray_text_error(address);
  if (error.empty()) error = parse_address(address, host, port);
  if (!error.empty()) return error;
  if (std::stoul(port) == 0) {
    return fmt::format("'{}': port 0 cannot be used. Choose another port", address);
  }
  return {};
}

std::string redis_advertise_error(const ServerOptions& options) {
  if (options.redis_advertise.empty()) return {};
  if (options.redis_listen.empty()) return "this option needs --redis-listen, too";
  constexpr size_t kHostBytesMax = 255;
  if (options.redis_advertise.rfind(':') > kHostBytesMax) {
    return fmt::format("the host is longer than {} bytes", kHostBytesMax);
  }
  return address_error(options.redis_advertise);
}

std::string redis_listen_error(const ServerOptions& options) {
  const std::string address = redis_listen_address(options);
  const std::optional<SocketAddress> number =
      HostAndPort::parse(address).value_or(HostAndPort()).numeric();
  const bool is_any = number && number->is_wildcard();
  if (!is_any || !options.redis_advertise.empty()) return address_error(address);
  return fmt::format(
      "clients on other computers cannot connect to '{}'. Use --redis-advertise HOST:PORT to tell "
      "them where they can reach this node",
      options.redis_listen);
}

}  // namespace

std::span<const ServerOption> server_options() {
  static const std::vector<ServerOption> table = make_table();
  return table;
}

std::string flag_of(std::string_view option_name) {
  std::string flag = fmt::format("--{}", option_name);
  std::replace(flag.begin(), flag.end(), '_', '-');
  return flag;
}

std::string option_text(const ServerOption& option, const ServerOptions& options) {
  const auto text_of = [&](auto member) -> std::string {
    const auto& value = options.*member;
    using Value = std::remove_cvref_t<decltype(value)>;
    if constexpr (std::is_same_v<Value, std::string>) {
      return value;
    } else if constexpr (std::is_same_v<Value, bool>) {
      return value ? "true" : "false";
    } else if constexpr (std::is_same_v<Value, uint64_t>) {
      return std::to_string(value);
    } else if constexpr (std::is_same_v<Value, NodeId>) {
      return std::to_string(value.value());
    } else if constexpr (std::is_same_v<Value, Duration>) {
      return std::to_string(std::chrono::duration_cast<milliseconds>(value).count());
    } else {
      std::string list;
      for (const PeerAddress& node : value) {
        list += fmt::format("{}{}={}", list.empty() ? "" : ",", node.id.value(), node.address);
      }
      return list;
    }
  };
  return std::visit(text_of, option.member);
}

std::string set_option(const ServerOption& option, const std::string& text,
                       ServerOptions& options) {
  const auto set = [&](auto member) -> std::string {
    auto& value = options.*member;
    using Value = std::remove_cvref_t<decltype(value)>;
    if constexpr (std::is_same_v<Value, std::string>) {
      const bool is_address = option.value.ends_with("PORT");
      value = is_address ? trimmed(text) : text;
      return {};
    } else if constexpr (std::is_same_v<Value, bool>) {
      value = text == "true";
      return value || text == "false" ? "" : fmt::format("'{}' is neither true nor false", text);
    } else if constexpr (std::is_same_v<Value, std::vector<PeerAddress>>) {
      return parse_members(text, value);
    } else {
      uint64_t number = 0;
      const std::string error = parse_number(text, option, number);
      if (!error.empty()) return error;
      if constexpr (std::is_same_v<Value, Duration>) {
        value = milliseconds(number);
      } else {
        value = Value(number);
      }
      return {};
    }
  };
  return std::visit(set, option.member);
}

std::string load_config(Platform& platform, const std::string& path, ServerOptions& options,
                        OptionPositions& places) {
  const FileContent file = platform.read_file(path);
  if (file.status == FileContent::Status::kIsDirectory) {
    return fmt::format("--config: cannot read {}: this is a directory, not a file", path);
  }
  // An endless file is better explained by what it contains.
  if (file.status != FileContent::Status::kOk && file.bytes.size() <= kConfigBytesMax) {
    return fmt::format("--config: cannot read {}: {}", path, file.error);
  }
  const CleanText clean = read_clean_text(std::istringstream(file.bytes), kConfigBytesMax);
  if (!clean.ok()) return fmt::format("--config: cannot read {}: {}", path, clean.error);
  return parse_config(clean.text, path, options, places);
}

std::string parse_config(const std::string& text, const std::string& path, ServerOptions& options,
                         OptionPositions& places) {
  const std::unique_ptr<ProtoMessage> config = make_config();
  const CleanText clean = clean_proto_text(text, *config->GetDescriptor());
  if (!clean.ok()) return fmt::format("{}:{}", path, clean.error);
  FirstErrorCollector error(path, clean.text);
  TextFormat::ParseInfoTree locations;
  TextFormat::Parser parser;
  parser.RecordErrorsTo(&error);
  parser.WriteLocationsTo(&locations);
  if (!parser.ParseFromString(clean.text, config.get())) return error.text;

  std::vector<const FieldDescriptor*> fields;
  config->GetReflection()->ListFields(*config, &fields);
  for (const ServerOption& option : server_options()) {
    const FieldDescriptor* field = config->GetDescriptor()->FindFieldByName(option.name);
    if (std::find(fields.begin(), fields.end(), field) == fields.end()) continue;
    // Templates leave such values where they have nothing to fill in.
    const std::string value = field_text(*config, *field);
    if (value.empty() || (option.name == "id" && value == "0")) continue;
    const TextFormat::ParseLocation at =
        locations.GetLocation(field, field->is_repeated() ? 0 : -1);
    const std::string place = fmt::format("{}:{}:{}", path, at.line + 1, at.column + 1);
    places[option.name] = place;
    const std::string option_error = set_option(option, value, options);
    if (!option_error.empty()) return fmt::format("{}: {}: {}", place, option.name, option_error);
  }
  return {};
}

std::string options_error(const ServerOptions& options, const OptionPositions& places) {
  const auto name = [&](std::string_view option) {
    const auto place = places.find(option);
    return place == places.end() ? flag_of(option) : fmt::format("{}: {}", place->second, option);
  };
  const auto with_option_name = [&](std::string_view option, const std::string& error) {
    return error.empty() ? error : fmt::format("{}: {}", name(option), error);
  };
  if (options.id == kNoNode) {
    return "--id is missing. Give the id of this node: a number, 1 or higher";
  }
  if (options.data_directory.empty()) {
    return "--data is missing. Give a directory for the data of this node";
  }
  if (options.members.empty()) {
    return "--peers is missing. List all nodes of the group, including this one, as in --peers "
           "1=HOST:PORT,2=HOST:PORT,3=HOST:PORT";
  }
  if (!options.restore.empty() && options.join) {
    return "--restore founds a new cluster, and needs --bootstrap. A node that uses --join gets "
           "its data from the other nodes";
  }
  if (options.bootstrap && options.join) {
    return "--bootstrap and --join cannot be used together. Use --join if the cluster is already "
           "running";
  }
  std::string error = cluster_or_group_name_error(name("cluster"), options.cluster);
  if (error.empty()) error = cluster_or_group_name_error(name("group"), options.group);
  if (error.empty()) error = with_option_name("peers", member_list_error(options));
  if (error.empty()) error = with_option_name("election_timeout_ms", heartbeat_error(options));
  if (error.empty()) error = with_option_name("lease_ms", lease_error(options));
  if (error.empty() && !options.listen.empty()) {
    error = with_option_name("listen", address_error(options.listen));
  }
  if (error.empty() && !options.metrics_listen.empty()) {
    error = with_option_name("metrics_listen", address_error(options.metrics_listen));
  }
  if (error.empty()) error = with_option_name("groups", groups_error(options));
  if (error.empty() && !options.http_listen.empty()) {
    error = with_option_name("http_listen", address_error(options.http_listen));
  }
  if (error.empty() && !options.redis_listen.empty()) {
    error = with_option_name("redis_listen", redis_listen_error(options));
  }
  if (error.empty()) error = with_option_name("redis_advertise", redis_advertise_error(options));
  if (error.empty() && !options.redis_users.empty() && options.redis_listen.empty()) {
    error = with_option_name("redis_users", "this option needs --redis-listen, too");
  }
  if (error.empty() && !options.redis_users.empty() && options.tls.empty() && !options.insecure) {
    error = with_option_name(
        "redis_users",
        "passwords guard only the Redis port, so anybody who can connect could read and change all "
        "data with tallyctl. Give this node certificates with --tls DIR (./dev certs makes them), "
        "or accept this with --insecure");
  }
  return error;
}

std::vector<std::string_view> changed_options(const ServerOptions& old_options,
                                              const ServerOptions& new_options) {
  std::vector<std::string_view> names;
  for (const ServerOption& option : server_options()) {
    const auto differs = [&](auto member) { return old_options.*member != new_options.*member; };
    if (std::visit(differs, option.member)) names.push_back(option.name);
  }
  return names;
}

ServerOptions options_after_reload(const ServerOptions& options, const ServerOptions& fresh) {
  ServerOptions next = options;
  for (const ServerOption& option : server_options()) {
    const auto copy = [&](auto member) { next.*member = fresh.*member; };
    if (option.is_reloadable) std::visit(copy, option.member);
  }
  return next;
}

std::string parse_members(const std::string& text, std::vector<PeerAddress>& members) {
  members.clear();
  std::vector<std::string_view> parts = split_list(text);
  if (parts.size() > 1 && parts.back().empty()) parts.pop_back();  // a comma at the end
  for (const std::string_view part : parts) {
    const size_t equals = part.find('=');
    const std::string_view digits = trimmed(part.substr(0, equals));
    uint64_t id = 0;
    if (equals == std::string_view::npos || !read_integer(digits, id) || id == 0) {
      return fmt::format(
          "{} does not name a node. Write ID=HOST:PORT for each node, with commas between them",
          excerpt(part));
    }
    const std::string_view address = trimmed(part.substr(equals + 1));
    if (address.find('=') != std::string_view::npos) {
      return fmt::format("{} names several nodes. Put commas between them", excerpt(part));
    }
    if (const std::string error = stray_text_error(address); !error.empty()) {
      return fmt::format("node {}: {}", id, error);
    }
    members.push_back({NodeId(id), std::string(address)});
  }
  return members_error(members);
}

bool is_group_name(std::string_view name) {
  return !name.empty() && name.size() <= kGroupNameBytesMax &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") == std::string_view::npos;
}

std::string parse_groups(const std::string& text, std::vector<GroupOption>& groups) {
  groups.clear();
  for (const std::string_view part : split_list(text)) {
    const size_t equals = std::min(part.find('='), part.size());
    GroupOption group{.name = std::string(trimmed(part.substr(0, equals)))};
    if (!is_group_name(group.name)) {
      return fmt::format(
          "'{}' cannot be the name of a group. Use 1 to {} lowercase letters, digits, '-' and '_'",
          group.name, kGroupNameBytesMax);
    }
    const std::string_view kind = trimmed(part.substr(std::min(equals + 1, part.size())));
    if (kind == "counters") {
      group.kind = GroupOption::Kind::kCounters;
    } else if (kind == "records") {
      group.kind = GroupOption::Kind::kRecords;
    } else if (equals < part.size()) {
      return fmt::format(
          "a group cannot store '{0}'. Write {1}=counters or {1}=records, or only {1} for this "
          "program's own state machine",
          kind, group.name);
    }
    if (group.kind == GroupOption::Kind::kRecords && group.name == ServerOptions().group) {
      return "clients expect counters in the group 'counter'. Choose another name for the group "
             "that stores records, as in metadata=records";
    }
    const auto same_name = [&](const GroupOption& other) { return other.name == group.name; };
    if (std::any_of(groups.begin(), groups.end(), same_name)) {
      return fmt::format("the group '{}' is listed twice", group.name);
    }
    if (groups.size() == kGroupsMax) {
      return fmt::format("a process can host at most {} groups", kGroupsMax);
    }
    groups.push_back(std::move(group));
  }
  return {};
}

std::vector<GroupOption> groups_of(const ServerOptions& options) {
  if (options.groups.empty()) return {{.name = options.group}};
  std::vector<GroupOption> groups;
  const std::string error = parse_groups(options.groups, groups);
  CHECK(error.empty(), "{}", error);
  return groups;
}

std::string redis_listen_address(const ServerOptions& options) {
  const bool port_only = options.redis_listen.find(':') == std::string::npos;
  return port_only ? "127.0.0.1:" + options.redis_listen : options.redis_listen;
}

}  // namespace tally
