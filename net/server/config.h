// The options of a node, and the functions that read them from the command line and from a
// configuration file.
// To add an option, add a member to ServerOptions and a row to the table server_options(). The
// command-line flag, its help text and the setting in the configuration file are all generated from
// that row.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "core/types.h"
#include "net/system/platform.h"
#include "net/system/thresholds.h"
#include "net/tcp/transport.h"

namespace tally {

class GroupObserver;
class LeaderListener;

// The options of tallyd. The options that limit requests, sessions, keys, records and snapshots are
// declared in core/limits.h.
struct ServerOptions : NodeLimits {
  NodeId id;
  std::string data_directory;
  std::string cluster = "tally";
  std::string group = "counter";
  // A process normally runs one Raft group, named by `group`. To run several, list them here. For
  // example, "a=counters,b=records" runs a group "a" that stores counters and a group "b" that
  // stores records.
  std::string groups;
  // A process can run several Raft groups (option `groups`). In that case, Redis requests go to the
  // group named `redis_group`, and HTTP requests go to `http_group`.
  std::string redis_group = "counter";
  std::string http_group = "metadata";
  std::vector<PeerAddress> members;  // all nodes of the group, including this one
  std::string listen;  // address for peers and clients; empty: this node's address in `members`
  std::string metrics_listen;  // address for metrics over HTTP; empty: metrics are not served
  std::string http_listen;     // address for records over HTTP; empty: not served over HTTP
  // The address for Redis clients: HOST:PORT, or just PORT, which means 127.0.0.1:PORT. If empty,
  // the node does not serve Redis clients.
  std::string redis_listen;
  // The address at which Redis clients on other computers can reach this node. Followers redirect
  // clients to this address while this node is the leader. If empty, redis_listen is used.
  std::string redis_advertise;
  // What a follower does with requests of Redis clients that need the leader. True: it forwards
  // them to the leader. False: it tells the clients to connect to the leader.
  bool redis_forward = true;
  bool redis_redirect = false;
  bool redirects_redis() const { return redis_redirect || !redis_forward; }
  // The file with the users of the Redis port (net/redis/users.h). If empty, every client may use
  // all commands without a password.
  std::string redis_users;
  // The directory with this node's TLS certificate (net/tls/credentials.h). If empty, the node does
  // not use TLS.
  std::string tls;
  // Accept connections without TLS, even from other computers.
  bool insecure = false;
  bool bootstrap = false;  // allow the node to start with an empty data directory, in a new cluster
  std::string restore;     // with `bootstrap`: the backup with which the new cluster begins
  // Allow the node to start with an empty data directory. It then waits until it is added to a
  // running group.
  bool join = false;
  uint64_t connection_count_max = 20'000;  // maximum number of clients on each port
  // The maximum number of connections per IP address on each port, or 0 for no limit. Even with 0,
  // one address cannot keep other clients out (see net/tcp/client_slots.h).
  uint64_t address_connection_count_max = 0;
  std::string commit;                    // the git commit from which the program was built
  uint16_t wire_version = kWireVersion;  // newest message format that this node uses

  Duration election_timeout_min = std::chrono::milliseconds(1000);
  Duration heartbeat_interval = std::chrono::milliseconds(100);
  // A node with a higher priority takes over leadership from a node with a lower priority, as soon
  // as its log has caught up with the log of the leader.
  uint64_t priority = 1;
  // The length of the leader's lease. 0 turns leases off.
  //
  // During the first half of a lease, the leader answers reads without asking its followers. The
  // second half is a safety margin for inexact clocks.
  //
  // Warning: a badly wrong clock can cause stale reads (see RaftConfig::lease).
  Duration lease = Duration(0);
  // The whole cluster has room for 100,000 sessions, and a single IP address must not use them all
  // up. So each node lets an address open only this many. The default works for up to 7 nodes:
  // 7 * 12,000 is still below 100,000.
  uint64_t address_session_count_max = 12'000;
  uint64_t segment_bytes = uint64_t{64} << 20;  // the size of each log file
  bool confirms_syncs = false;                  // see WalConfig::confirms_syncs
  // A program that embeds the server can set this to learn about leader changes. If the process
  // runs several Raft groups, only changes in the first group are reported. May be null.
  LeaderListener* leader_listener = nullptr;
  GroupObserver* observer = nullptr;  // may be null
  Thresholds thresholds;
};

// The description of one option: a row of the table server_options().
struct ServerOption {
  // The option's name in the configuration file, such as heartbeat_ms. The command-line flag has
  // dashes instead: --heartbeat-ms.
  std::string name;
  std::string value;  // the placeholder for the value in the help text, such as "MS"
  std::string help;
  // Points to the member of ServerOptions that stores this option's value. If the member is a
  // Duration, the user gives the value in milliseconds.
  std::variant<NodeId ServerOptions::*, std::string ServerOptions::*, bool ServerOptions::*,
               uint64_t ServerOptions::*, Duration ServerOptions::*,
               std::vector<PeerAddress> ServerOptions::*>
      member;
  // The smallest and the largest valid value, if the option is a number.
  uint64_t value_min = 0;
  uint64_t value_max = 0;
  bool is_reloadable = false;  // a running node applies the new value when it receives SIGHUP
  // If true, the option can be given only on the command line. Such an option is meant for a single
  // start of the node, whereas the configuration file applies to every start.
  bool is_flag_only = false;
  bool is_file_only = false;
};

// Returns all options, in the order of the help text.
std::span<const ServerOption> server_options();
// Returns the command-line flag of the option, such as "--heartbeat-ms".
std::string flag_of(std::string_view option_name);
// Returns the current value of the option in `options` as text, in the format that set_option()
// accepts.
std::string option_text(const ServerOption& option, const ServerOptions& options);
// Parses `text`, and stores the value in `options`. Returns an empty string on success. If `text`
// is not valid, returns an error message.
std::string set_option(const ServerOption& option, const std::string& text, ServerOptions& options);

// Says where each option stands in the configuration file, for use in error messages. Maps the
// option's name to a text of the form "FILE:LINE:COLUMN". Options that were set with flags, or not
// set at all, are not in the map.
using OptionPositions = std::map<std::string, std::string, std::less<>>;

// Reads the configuration file at `path` into `options`, and adds each option's position to
// `places`. Returns an empty string, or an error such as "FILE:LINE:COLUMN: heartbeat_ms: ...".
std::string load_config(Platform& platform, const std::string& path, ServerOptions& options,
                        OptionPositions& places);
// Like load_config(), but parses `text` instead of reading a file. `path` is only used to name the
// file in error messages and in `places`.
std::string parse_config(const std::string& text, const std::string& path, ServerOptions& options,
                         OptionPositions& places);

// Checks whether required options are missing, and whether any options contradict each other.
// Returns an empty string if there is no error, and otherwise an error message. The message names
// the option by its flag, or by its position in the configuration file.
std::string options_error(const ServerOptions& options, const OptionPositions& places = {});

// Returns the names of all options whose values are different in `old_options` and `new_options`.
std::vector<std::string_view> changed_options(const ServerOptions& old_options,
                                              const ServerOptions& new_options);
// Returns the options that a running node must use after it has read its configuration again.
// Options that can be changed while the node is running get their values from `fresh`. All other
// options keep their values from `options`.
ServerOptions options_after_reload(const ServerOptions& options, const ServerOptions& fresh);

// Parses a list of nodes, such as "1=127.0.0.1:8081,2=127.0.0.1:8082", and stores it in `members`.
// Returns an empty string on success, and otherwise an error message.
std::string parse_members(const std::string& text, std::vector<PeerAddress>& members);
// One of the groups that a process hosts.
struct GroupOption {
  // Which state machine the group runs: the one that the program has passed to serve() (kCustom),
  // or the built-in one for counters or for records.
  enum class Kind : uint8_t { kCustom, kCounters, kRecords };

  std::string name;
  Kind kind = Kind::kCustom;
};
// Returns true if --groups accepts this name. The rules are strict, because the name of a group
// becomes the name of a directory.
bool is_group_name(std::string_view name);
// Parses a list of groups, such as "counter=counters,metadata=records", and stores it in `groups`.
// Returns an empty string on success, and otherwise an error message.
std::string parse_groups(const std::string& text, std::vector<GroupOption>& groups);
// Returns the groups that the process must host.
// REQUIRES: options_error(options) is empty.
std::vector<GroupOption> groups_of(const ServerOptions& options);
// Returns `options.redis_listen` in the form HOST:PORT. If the option contains only a port, the
// host is 127.0.0.1.
std::string redis_listen_address(const ServerOptions& options);

}  // namespace tally
