// The part of Server (net/server/server.h) that starts it.
#include <algorithm>
#include <chrono>
#include <initializer_list>
#include <optional>
#include <utility>

#include "core/counter/counters.h"
#include "core/records/records.h"
#include "net/server/server.h"

namespace tally {
namespace {

// How long a starting node waits for another process to release the lock on a data directory, and
// how often it tries.
constexpr Duration kLockWaitMax = std::chrono::seconds(1);
constexpr Duration kLockRetryDelay = std::chrono::milliseconds(20);

// Returns the address at which this node listens for peers and clients.
std::string listen_address(const ServerOptions& options) {
  if (!options.listen.empty()) return options.listen;
  const auto self =
      std::find_if(options.members.begin(), options.members.end(),
                   [&](const PeerAddress& member) { return member.id == options.id; });
  return self->address;
}

// Debian maps the name of a computer to 127.0.1.1, so a name can mean loopback by surprise.
bool is_loopback_in_disguise(const ListenAddress& address) {
  const std::optional<HostAndPort> name = HostAndPort::parse(address.text);
  return name && !name->numeric() && name->host != "localhost" && !address.candidates.empty() &&
         address.candidates.front().is_loopback();
}

std::unique_ptr<StateMachine> make_machine(GroupOption::Kind kind, const StateMachine& own) {
  switch (kind) {
    case GroupOption::Kind::kCounters: return std::make_unique<Counters>();
    case GroupOption::Kind::kRecords: return std::make_unique<Records>();
    case GroupOption::Kind::kCustom: break;
  }
  return own.make_new();
}

// Creates the directory that contains the data directories of several groups, unless it exists.
// Returns an empty string on success, and otherwise an error message.
std::string prepare_parent_directory(Platform& platform, const std::string& path) {
  const OpenedDirectory opened = platform.open_directory(path);
  if (opened.directory == nullptr) return opened.error;
  std::vector<std::string> files = opened.directory->list();
  std::erase_if(files, [](const std::string& file) { return !DataDirectory::is_own_file(file); });
  if (const std::string error = opened.directory->lookup_error(); !error.empty()) {
    return fmt::format("{}: {}", path, error);
  }
  if (files.empty()) return {};
  return fmt::format(
      "--data: {0} contains the file {1}, but with several groups, it may contain only a directory "
      "for each group. If this node has had a single group so far, move all files into {0}/NAME, "
      "where NAME is the name of that group. Otherwise move this file elsewhere",
      path, files.front());
}

}  // namespace

void Server::start() {
  look_up(main_port_, options_.listen.empty() ? "--peers" : "--listen", listen_address(options_));
  look_up(redis_port_, "--redis-listen",
          options_.redis_listen.empty() ? "" : redis_listen_address(options_));
  look_up(http_port_, "--http-listen", options_.http_listen);
  look_up(metrics_port_, "--metrics-listen", options_.metrics_listen);
  enter(Step::kLookingUp, kNever);
}

void Server::look_up(PortAddress& port, std::string flag, std::string text) {
  port.flag = std::move(flag);
  port.address.text = std::move(text);
  const std::optional<HostAndPort> name = HostAndPort::parse(port.address.text);
  if (!name) return;
  if (const std::optional<SocketAddress> number = name->numeric()) {
    port.address.candidates = {*number};
    return;
  }
  port.lookup = platform_.resolve(*name, [this, &port](Resolved resolved) {
    if (resolved.addresses.empty() && failure_.empty() && !port.flag.empty()) {
      failure_ =
          fmt::format("{}: cannot look up {}: {}", port.flag, port.address.text, resolved.error);
    }
    port.address.candidates = std::move(resolved.addresses);
    port.lookup = nullptr;
  });
}

void Server::continue_start() {
  if (failure_.empty() && !is_stopped()) {
    if (step_ == Step::kLookingUp) failure_ = prepare();
    if (step_ == Step::kLocking) failure_ = lock_directories();
    if (step_ == Step::kStoring) failure_ = listen();
    if (step_ == Step::kAskingPeers) failure_ = ask_peers();
    if (step_ == Step::kRestoring) failure_ = restore();
    for (const auto& group : groups_) {
      const std::string error = group->directory().lookup_error();
      if (!error.empty()) failure_ = with_group_name(*group, error);
    }
  }
  if (!failure_.empty() || is_stopped()) close();
}

std::string Server::prepare() {
  for (const PortAddress* port : {&main_port_, &redis_port_, &http_port_, &metrics_port_}) {
    if (port->lookup != nullptr) return {};
  }
  if (is_loopback_in_disguise(main_port_.address) && member_ports_.empty()) {
    for (const PeerAddress& member : options_.members)
      look_up(member_ports_.emplace_back(), "", member.address);
  }
  if (std::ranges::any_of(member_ports_, [](const auto& port) { return port.lookup != nullptr; }))
    return {};
  if (std::string error = check_loopback_names(); !error.empty()) return error;
  const std::vector<SocketAddress>& redis = redis_port_.address.candidates;
  if (!redis.empty() && redis.front().is_wildcard() && options_.redis_advertise.empty()) {
    return fmt::format(
        "--redis-listen: '{}' stands for {}, to which clients on other computers cannot connect. "
        "Use --redis-advertise HOST:PORT to tell them where they can reach this node",
        options_.redis_listen, redis.front().host());
  }
  std::string error = secure_ports();
  if (error.empty()) error = create_groups();
  if (error.empty() && groups_.size() > 1) {
    error = prepare_parent_directory(platform_, options_.data_directory);
  }
  if (error.empty()) enter(Step::kLocking, kNever);
  return error;
}

// Returns an error message if this node would listen where the other members cannot reach it.
std::string Server::check_loopback_names() {
  const auto remote = std::ranges::find_if(member_ports_, [](const PortAddress& port) {
    return !port.address.candidates.empty() && !port.address.candidates.front().is_loopback();
  });
  for (const PortAddress* port : {&main_port_, &redis_port_, &http_port_, &metrics_port_}) {
    if (!is_loopback_in_disguise(port->address)) continue;
    const SocketAddress& address = port->address.candidates.front();
    const std::string flag = port == &main_port_ ? "--listen" : port->flag;
    std::string name = flag.substr(2);
    std::ranges::replace(name, '-', '_');
    const bool is_cut_off = port == &main_port_ && remote != member_ports_.end();
    std::string text = fmt::format(
        "{0}: on this computer, {1} means the loopback address {2} (see /etc/hosts), so {3} cannot "
        "connect. To listen on all addresses, write {4}: \"0.0.0.0:{5}\" in the configuration "
        "file, or give {6} 0.0.0.0:{5}{7}",
        port->flag, port->address.text, address.host(),
        is_cut_off ? "the node at " + remote->address.text : "other computers", name, address.port,
        flag,
        port == &redis_port_ && options_.redis_advertise.empty()
            ? fmt::format(". Then also set redis_advertise to \"{}\"", port->address.text)
            : "");
    if (is_cut_off) return text;
    log("warning", text);
  }
  return {};
}

// Makes sure that other computers can connect only with TLS, unless --insecure is set. Loads the
// certificates, and returns an error message on failure.
std::string Server::secure_ports() {
  if (!options_.tls.empty()) {
    credentials_ = platform_.make_credentials(options_.tls, options_.cluster, options_.id);
    const std::string error = credentials_->load();
    if (!error.empty()) return "--tls: " + error;
    if (!options_.insecure) return {};
  }
  // These ports need protection by TLS. The monitoring port (--metrics-listen) is
  // not among them, because it is read-only and shows only numbers and node ids. So remote
  // monitoring works without --insecure.
  for (PortAddress* port : {&main_port_, &redis_port_, &http_port_}) {
    std::vector<SocketAddress>& candidates = port->address.candidates;
    const std::string& address = port->address.text;
    if (candidates.empty()) continue;
    if (candidates.front().is_loopback()) {
      // The port must not fall back on another address of the same name that is public.
      std::erase_if(candidates, [](const SocketAddress& each) { return !each.is_loopback(); });
      continue;
    }
    if (!options_.insecure) {
      return fmt::format(
          "other computers can reach {}, and could change data there without proving who they are. "
          "Give this node certificates with --tls DIR (./dev certs makes them), or, if you trust "
          "the whole network, use --insecure to allow connections without TLS",
          address);
    }
    insecure_ = true;
    log("warning", fmt::format("insecure: other computers can connect to {} without TLS", address));
  }
  return {};
}

PortConfig Server::port_config() {
  PortConfig config;
  config.cluster = options_.cluster;
  config.node = options_.id;
  config.listen = main_port_.address;
  config.thresholds = options_.thresholds;
  config.credentials = credentials_.get();
  config.allows_plain = options_.insecure;
  config.wire_version = options_.wire_version;
  config.seed = platform_.random_word();
  config.connection_count_max = options_.connection_count_max;
  config.address_connection_count_max = options_.address_connection_count_max;
  return config;
}

// Creates the Raft groups, and the Port object that manages the TCP connections for all of them.
// Also decides which groups serve Redis clients and HTTP clients.
std::string Server::create_groups() {
  port_ = std::make_unique<Port>(platform_, port_config(),
                                 [this](const std::string& text) { log_.event(text); });
  const HostedGroup::Process process{options_, group_options_, platform_, *port_,
                                     log_,     insecure_,      groups_};
  const bool wants_redis = !options_.redis_listen.empty();
  const bool wants_http = !options_.http_listen.empty();
  const std::string& data = options_.data_directory;
  for (const GroupOption& option : group_options_) {
    const std::string directory = group_options_.size() > 1
                                      ? fmt::format("{}/{}", data, option.name)
                                      : find_group_directory(platform_, data, option.name);
    groups_.push_back(std::make_unique<HostedGroup>(process, groups_.size(), directory,
                                                    make_machine(option.kind, machine_)));
    HostedGroup* group = groups_.back().get();
    // Redis and HTTP clients use the Raft group that the options name. We do not simply take the
    // first group, because reordering --groups would then silently send writes to another one.
    const auto is_chosen = [&](const std::string& name) {
      return options_.groups.empty() || option.name == name;
    };
    if (wants_redis && is_chosen(options_.redis_group) && group->has_counters()) {
      redis_group_ = group;
    }
    if (wants_http && is_chosen(options_.http_group) && group->has_records()) http_group_ = group;
  }
  const ServerOptions defaults;
  const auto warn_if = [&](bool is_idle, std::string_view flag, std::string_view needed) {
    if (is_idle) log("warning", fmt::format("{} has no effect without {}", flag, needed));
  };
  warn_if(!wants_redis && options_.redirects_redis(), "--redis-redirect", "--redis-listen");
  warn_if(!wants_redis && options_.redis_group != defaults.redis_group, "--redis-group",
          "--redis-listen");
  warn_if(!wants_http && options_.http_group != defaults.http_group, "--http-group",
          "--http-listen");
  if (wants_redis && redis_group_ == nullptr) {
    return fmt::format(
        "--redis-listen: Redis clients can only use counters, and this node has no group '{}' that "
        "stores counters. Start the node without this option. Or, if all Redis clients should use "
        "another group, name that group with --redis-group on every node",
        options_.redis_group);
  }
  if (wants_http && http_group_ == nullptr) {
    return fmt::format(
        "--http-listen: only labelled records can be used over HTTP. Add a group for them, as in "
        "--groups {}=records, name another group with --http-group, or start the node without this "
        "option",
        options_.http_group);
  }
  return {};
}

std::string Server::lock_directories() {
  while (locked_count_ < groups_.size()) {
    HostedGroup& group = *groups_[locked_count_];
    if (opened_count_ == locked_count_) {
      const std::string error = group.directory().open();
      if (!error.empty()) return with_group_name(group, error);
      ++opened_count_;
      step_timeout_ = platform_.now() + kLockWaitMax;
    }
    if (group.disk().lock()) {
      ++locked_count_;
      const std::string error = group.directory().load_identity();
      if (!error.empty()) return with_group_name(group, error);
      continue;
    }
    const DataDirectory::LockFailure why = group.disk().lock_failure();
    if (!why.is_locked_elsewhere) {
      return with_group_name(group, fmt::format("{}: cannot open the files in this directory: {}",
                                                group.directory().path(), why.error));
    }
    retry_lock_at_ = platform_.now() + kLockRetryDelay;
    if (platform_.now() < step_timeout_) return {};
    return with_group_name(
        group, fmt::format("--data: the directory {} is in use by another process (its file LOCK "
                           "is locked). Is this node already running?",
                           group.directory().path()));
  }
  std::string error = load_backup();
  if (error.empty()) enter(Step::kStoring, kNever);
  return error;
}

// Gives each group that has never run its state from the file of --restore.
std::string Server::load_backup() {
  std::map<std::string, const StateMachine*> machines;
  for (const auto& group : groups_) machines[group->name()] = &group->machine();
  const auto is_unused = [](const auto& group) { return group->directory().is_unused(); };
  LoadedBackup backup;
  if (!options_.restore.empty() && std::ranges::none_of(groups_, is_unused)) {
    // Once it is restored, the file may be deleted while the flag stays.
    const std::optional<uint64_t> checksum = backup_checksum(platform_, options_.restore);
    const auto comes_from_it = [&](const auto& group) {
      const uint64_t own = group->node_file().restored_from();
      return own != 0 && own == checksum.value_or(own);
    };
    if (std::ranges::none_of(groups_, comes_from_it)) {
      return fmt::format(
          "--restore: nothing was restored, because {} has data already, which does not come from "
          "{}{}. To restore a backup, start all nodes with empty directories. To keep the data, "
          "leave --restore out",
          options_.data_directory, options_.restore,
          !checksum        ? " (there is no such file)"
          : *checksum == 0 ? " (it cannot be read as a backup)"
                           : "");
    }
    backup.checksum = checksum.value_or(0);
  } else if (!options_.restore.empty()) {
    backup = tally::load_backup(platform_, options_.restore, machines,
                                [this](const std::string& text) { log("info", text); });
    if (!backup.error.empty() && std::ranges::all_of(groups_, is_unused)) return backup.error;
    // The flag may be left over from the founding, and a group may be new. With any other backup,
    // the operator wants a lost group back.
    const bool is_for_lost_group = std::ranges::any_of(groups_, [&](const auto& group) {
      return !is_unused(group) && group->node_file().restored_from() != backup.checksum;
    });
    for (const auto& group : groups_) {
      if (!is_unused(group) || backup.groups.contains(group->name())) continue;
      if (backup.error.empty() && !is_for_lost_group) continue;
      return with_group_name(
          *group,
          fmt::format("{}. The group has no data. If it shall begin empty, leave --restore out",
                      backup.error.empty() ? "--restore: the backup does not have this group"
                                           : backup.error));
    }
  }
  for (const auto& group : groups_) {
    GroupDirectory& directory = group->directory();
    const std::string error =
        is_unused(group) ? directory.begin_with(backup) : directory.ignore(backup.checksum);
    if (!error.empty()) return with_group_name(*group, error);
  }
  return {};
}

// Opens the port for peers and clients, and the port for monitoring.
std::string Server::listen() {
  for (const auto& group : groups_) {
    const NodeFile& file = group->node_file();
    if (!file.store_error().empty()) return with_group_name(*group, file.store_error());
    if (!file.is_stored()) return {};
  }
  for (const auto& group : groups_) group->start_transport(group.get() == redis_group_);
  std::string error = port_->start();
  if (!error.empty()) return fmt::format("{}: {}", main_port_.flag, error);
  log("info", fmt::format("listening address={} cluster={} commit={}", main_port_.address.text,
                          options_.cluster, options_.commit));
  if (!options_.metrics_listen.empty()) {
    monitoring_ = std::make_unique<HttpServer>(
        platform_, HttpConfig(), [this](uint64_t client, const HttpRequest& request) {
          HttpResponse response{.type = "text/plain; version=0.0.4; charset=utf-8"};
          if (request.only_reads()) {
            response.body = monitoring_page(request.path, response.code);
          } else {
            response.code = request.method == "OPTIONS" ? 204 : 405;
            response.body = "only GET and HEAD are allowed\n";
            response.allow = "GET, HEAD, OPTIONS";
          }
          monitoring_->answer(client, response);
        });
    error = monitoring_->start(metrics_port_.address);
    if (!error.empty()) return "--metrics-listen: " + error;
  }
  enter(Step::kAskingPeers, kNever);
  return {};
}

// Asks the peers whether this node's disk was wiped or restored from an old backup. Returns an
// empty string if the node may start, and otherwise the reason why it must not.
std::string Server::ask_peers() {
  const Time now = platform_.now();
  port_->on_time(now);
  for (const auto& group : groups_) group->transport().on_time(now);
  port_->flush();
  step_timeout_ = now;
  for (const auto& group : groups_) step_timeout_ = std::max(step_timeout_, group->listens_until());
  std::string error = failure_of_groups();
  if (!error.empty() || now < step_timeout_) return error;
  enter(Step::kRestoring, kNever);
  return {};
}

// Writes what the backup has for each group, and then starts the nodes.
std::string Server::restore() {
  const Time now = platform_.now();
  port_->on_time(now);
  bool has_ended = true;
  for (const auto& group : groups_) {
    group->transport().on_time(now);
    has_ended = group->restore() && has_ended;
  }
  port_->flush();
  std::string error = failure_of_groups();
  if (!error.empty() || !has_ended) return error;
  error = start_nodes();
  if (error.empty()) enter(Step::kServing, kNever);
  return error;
}

std::string Server::start_nodes() {
  // Open the Redis and HTTP ports before creating the logs. If one of the ports is already in use,
  // the start then fails before anything is written to a log.
  std::string error;
  if (redis_group_ != nullptr) error = redis_group_->start_redis(redis_port_.address);
  if (error.empty() && http_group_ != nullptr)
    error = http_group_->start_records(http_port_.address);
  if (!error.empty()) return error;
  for (const auto& group : groups_) {
    error = group->start_node();
    if (!error.empty()) return with_group_name(*group, error);
  }
  return {};
}

}  // namespace tally
