#include "net/server/server.h"

#include <malloc.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <initializer_list>
#include <utility>

#include "core/check.h"
#include "core/counter/counters.h"
#include "core/records/records.h"
#include "core/text.h"
#include "net/system/random.h"

namespace tally {
namespace {

// A starting node waits up to this long for answers from its peers. The answers reveal whether the
// node's disk was wiped or restored from an old backup.
constexpr Duration kPeerCheckTimeout = std::chrono::seconds(2);
// How often a standby thread checks whether the event loop is stuck in a disk sync. If two checks
// in a row find the same sync, the standby thread runs the loop, so that heartbeats continue.
constexpr Duration kStuckSyncCheckInterval = std::chrono::milliseconds(10);
// If a sync on the thread of the event loop takes longer than this, the disk is considered slow.
// Worker threads then execute all syncs for some time.
constexpr Duration kSlowSyncThreshold = std::chrono::milliseconds(1);
// After a slow disk sync, the event loop hands all syncs to worker threads, for 10 times as long as
// the slow sync took.
constexpr int kSlowSyncFactor = 10;

// Returns the address at which this node listens for peers and clients.
std::string listen_address(const ServerOptions& options) {
  if (!options.listen.empty()) return options.listen;
  const auto self =
      std::find_if(options.members.begin(), options.members.end(),
                   [&](const PeerAddress& member) { return member.id == options.id; });
  return self->address;
}

// Returns an empty string if this node can serve clients. Otherwise, returns the reason why clients
// should use another node.
std::string not_ready_reason(const net::Status& status) {
  if (status.leader() == 0) return "no leader is known";
  if (!status.obstacle().empty()) return printable(status.obstacle());
  if (status.applied_index() == 0) return "no log entry has been applied yet";
  if (status.disk_full()) {
    return fmt::format(
        "the disk is full: writes are refused until {} bytes are free; only {} are free now",
        status.disk_needed_bytes(), status.disk_free_bytes());
  }
  if (status.quorum_full()) {
    return "writes are refused because too many voters have a full disk or do not answer";
  }
  return {};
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
std::string prepare_parent_directory(Loop& loop, const std::string& path) {
  std::string error;
  const std::unique_ptr<PosixDisk> disk = PosixDisk::open(loop, path, error);
  if (disk == nullptr) return error;
  const std::vector<std::string> files = disk->list();
  if (files.empty()) return {};
  return fmt::format(
      "--data: {0} contains the file {1}, but with several groups, it may contain only a directory "
      "for each group. If this node has had a single group so far, move all files into {0}/NAME, "
      "where NAME is the name of that group",
      path, files.front());
}

}  // namespace

Server::Server(const ServerOptions& options, const StateMachine& machine, Reload reload)
    : options_(options),
      machine_(machine),
      reload_(std::move(reload)),
      log_(options.id),
      loop_threads_(kStuckSyncCheckInterval) {
  const std::string error = options_error(options_);
  CHECK(error.empty(), "{}", error);
  group_options_ = groups_of(options_);
  clients_loop_.nest(loop_);
}

Server::~Server() {
  if (signal_fd_ < 0) return;
  loop_.unwatch(signal_fd_, *this);
  close(signal_fd_);
}

// ---- Starting and stopping ----

std::string Server::run() {
  // Make all threads share one malloc arena. Two threads take turns to run the event loop. With
  // separate arenas, neither could reuse the memory that the other had freed, and the process
  // needed up to twice as much memory.
  mallopt(M_ARENA_MAX, 1);
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGUSR2}) sigaddset(&signals, signal);
  signal_fd_ = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  CHECK(signal_fd_ >= 0, "{}", errno_text("signalfd"));
  loop_.watch(signal_fd_, EPOLLIN, *this);

  std::string error = start();
  if (!error.empty()) {
    for (const auto& group : groups_) group->undo_first_start();
    return error;
  }
  loop_threads_.run([this] { return !is_stopped() && turn(); });
  error = failure();
  if (!error.empty()) return error;
  for (const auto& group : groups_) group->close();
  log("info", "stopped");
  return {};
}

// Returns true if the process must end now because of a signal.
bool Server::is_stopped() const {
  const auto hands_over = [](const auto& group) { return group->is_handing_over(); };
  return stop_signal_count_ > 1 ||
         (stop_signal_count_ == 1 && std::none_of(groups_.begin(), groups_.end(), hands_over));
}

// Returns an error message if one of the groups cannot continue, and otherwise an empty string.
std::string Server::failure() const {
  for (const auto& group : groups_) {
    if (!group->failure().empty()) return with_group_name(*group, group->failure());
  }
  return {};
}

// If there are several groups, adds the name of `group` to an error message.
std::string Server::with_group_name(const HostedGroup& group, const std::string& error) const {
  return groups_.size() == 1 ? error : fmt::format("group '{}': {}", group.name(), error);
}

std::string Server::start() {
  std::string error = secure_ports();
  if (error.empty()) error = create_groups();
  if (error.empty()) error = open_directories();
  if (error.empty()) error = listen();
  if (error.empty()) error = check_disk_with_peers();
  if (error.empty() && !is_stopped()) error = start_nodes();
  return error;
}

// Makes sure that other computers can connect only with TLS, unless --insecure is set. Loads the
// certificates, and returns an error message on failure.
std::string Server::secure_ports() {
  if (!options_.tls.empty()) {
    credentials_ = std::make_unique<TlsCredentials>(options_.tls, options_.cluster, options_.id);
    const std::string error = credentials_->load();
    if (!error.empty()) return "--tls: " + error;
    if (!options_.insecure) return {};
  }
  // Collect the addresses that need protection by TLS. The monitoring port (--metrics-listen) is
  // not among them, because it is read-only and shows only numbers and node ids. So remote
  // monitoring works without --insecure.
  std::vector<std::string> addresses;
  addresses.push_back(listen_address(options_));
  if (!options_.redis_listen.empty()) addresses.push_back(redis_listen_address(options_));
  if (!options_.http_listen.empty()) addresses.push_back(options_.http_listen);
  for (const std::string& address : addresses) {
    if (is_loopback(address)) continue;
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

PortConfig Server::port_config() const {
  PortConfig config;
  config.cluster = options_.cluster;
  config.node = options_.id;
  config.listen = listen_address(options_);
  config.credentials = credentials_.get();
  config.allows_plain = options_.insecure;
  config.wire_version = options_.wire_version;
  config.seed = random_word();
  config.connection_count_max = options_.connection_count_max;
  config.address_connection_count_max = options_.address_connection_count_max;
  return config;
}

// Creates the Raft groups, and the Port object that manages the TCP connections for all of them.
// Also decides which groups serve Redis clients and HTTP clients.
std::string Server::create_groups() {
  port_ = std::make_unique<Port>(loop_, clients_loop_, port_config(),
                                 [this](const std::string& text) { log_.event(text); });
  const HostedGroup::Process process{options_, group_options_, loop_,    clients_loop_,
                                     *port_,   log_,           insecure_};
  const bool wants_redis = !options_.redis_listen.empty();
  const bool wants_http = !options_.http_listen.empty();
  const std::string& data = options_.data_directory;
  for (const GroupOption& option : group_options_) {
    const std::string directory = group_options_.size() > 1
                                      ? fmt::format("{}/{}", data, option.name)
                                      : find_group_directory(data, option.name);
    groups_.push_back(std::make_unique<HostedGroup>(process, option.name, directory,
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

std::string Server::open_directories() {
  if (groups_.size() > 1) {
    const std::string error = prepare_parent_directory(loop_, options_.data_directory);
    if (!error.empty()) return error;
  }
  for (const auto& group : groups_) {
    const std::string error = group->open_directory();
    if (!error.empty()) return with_group_name(*group, error);
  }
  return {};
}

// Opens the port for peers and clients, and the port for monitoring.
std::string Server::listen() {
  for (const auto& group : groups_) group->start_transport(group.get() == redis_group_);
  std::string error = port_->start();
  if (!error.empty()) {
    return fmt::format("{}: {}", options_.listen.empty() ? "--peers" : "--listen", error);
  }
  log("info", fmt::format("listening address={} cluster={} commit={}", port_->config().listen,
                          options_.cluster, options_.commit));
  if (options_.metrics_listen.empty()) return {};
  monitoring_ = std::make_unique<HttpServer>(
      loop_, HttpConfig(), [this](uint64_t client, const HttpRequest& request) {
        int code = 405;
        std::string page = "only GET and HEAD are allowed\n";
        if (request.method == "GET" || request.method == "HEAD") {
          code = 200;
          page = monitoring_page(request.path, code);
        }
        monitoring_->answer(client, code, "text/plain; version=0.0.4; charset=utf-8", page);
      });
  error = monitoring_->start(options_.metrics_listen);
  return error.empty() ? error : "--metrics-listen: " + error;
}

// Asks the peers whether this node's disk was wiped or restored from an old backup. Returns an
// empty string if the node may start, and otherwise the reason why it must not.
std::string Server::check_disk_with_peers() {
  const Time until = monotonic_now() + kPeerCheckTimeout;
  for (;;) {
    const Time now = monotonic_now();
    port_->on_time(now);
    for (const auto& group : groups_) group->transport().on_time(now);
    port_->flush();
    Time deadline = std::min(until, port_->deadline());
    bool has_tried_all = true;
    for (const auto& group : groups_) {
      deadline = std::min(deadline, group->transport().deadline());
      has_tried_all = has_tried_all && group->transport().has_tried_all();
    }
    if (has_tried_all || now >= until || is_stopped() || !failure().empty()) return failure();
    clients_loop_.turn(deadline);
  }
}

std::string Server::start_nodes() {
  // Open the Redis and HTTP ports before creating the logs. If one of the ports is already in use,
  // the start then fails before anything is written to a log.
  std::string error;
  if (redis_group_ != nullptr) error = redis_group_->start_redis();
  if (error.empty() && http_group_ != nullptr) error = http_group_->start_records();
  if (!error.empty()) return error;
  for (const auto& group : groups_) {
    error = group->start_node();
    if (!error.empty()) return with_group_name(*group, error);
  }
  return {};
}

// ---- One iteration of the event loop ----

// Runs one iteration of the event loop. Returns false if a Raft group has failed, or if another
// thread has taken over the loop.
bool Server::turn() {
  Loop& loop = active_loop();
  const bool polls_clients = &loop == &clients_loop_;
  Time deadline = std::min(port_->deadline(), polls_clients ? kNever : clients_paused_until());
  for (const auto& group : groups_) deadline = std::min(deadline, group->deadline(polls_clients));
  const bool had_events = loop.turn(deadline);
  // Each Raft group now handles all its new messages in one go. This way, it needs at most one log
  // write and one send per connection, no matter how many requests have arrived.
  const Time at = monotonic_now();
  port_->on_time(at);
  for (const auto& group : groups_) {
    group->begin_turn(at, had_events);
    if (!group->failure().empty()) return false;
  }
  // Send the messages of all groups together.
  const size_t answered = port_->flush();
  for (const auto& group : groups_) group->end_turn(at, polls_clients, answered);
  return sync();
}

// Returns the time until which the server does not read from clients, so that their requests form a
// larger batch (net/server/batching.h).
Time Server::clients_paused_until() const {
  Time until = kNever;
  // If one Raft group wants to wait 1 ms for more requests and another 2 ms, wait only 1 ms.
  // Otherwise, the second group would slow down the first.
  for (const auto& group : groups_) until = std::min(until, group->clients_paused_until());
  return until;
}

// Returns the event loop to run now: `loop_` (no client sockets) while reading from clients is
// paused, and otherwise `clients_loop_` (all sockets).
Loop& Server::active_loop() {
  return monotonic_now() < clients_paused_until() ? loop_ : clients_loop_;
}

// Starts the pending disk syncs, which may block. Returns true if this thread still runs the event
// loop afterwards, and false if another thread has taken over.
bool Server::sync() {
  // This thread can sync only one disk at a time. If several Raft groups need a sync, pass all but
  // one to worker threads.
  PosixDisk* disk = nullptr;
  for (const auto& group : groups_) {
    if (!group->disk().has_held_sync()) continue;
    if (disk != nullptr) disk->release_sync();
    disk = &group->disk();
  }
  if (disk == nullptr) return true;
  const Time begun = monotonic_now();
  // If the disk is slow or the event loop is busy, let a worker thread run the sync. Otherwise, run
  // it on this thread, which saves two context switches.
  if (begun < offload_syncs_until_ || !loop_threads_.may_block() ||
      active_loop().has_pending_events()) {
    disk->release_sync();
    return true;
  }
  // If the sync below hangs, a standby thread takes over the event loop. That thread must not hang
  // in a sync as well. So, before we begin, arrange for later syncs to run on worker threads.
  offload_syncs_until_ = begun + kSlowSyncFactor * 2 * kStuckSyncCheckInterval;
  if (!disk->sync_here(loop_threads_)) return false;
  // If this sync was quick, the event loop's thread may execute the next one, too. Otherwise, leave
  // syncs to worker threads for a while, so that the slow disk does not block the loop.
  const Duration took = monotonic_now() - begun;
  offload_syncs_until_ = took <= kSlowSyncThreshold ? begun : begun + kSlowSyncFactor * took;
  return true;
}

// ---- Signals and monitoring ----

void Server::on_ready(uint32_t /*events*/) {
  signalfd_siginfo info{};
  while (::read(signal_fd_, &info, sizeof(info)) == sizeof(info)) {
    if (info.ssi_signo == SIGUSR2) {
      for (const auto& group : groups_) group->write_status_file();
    } else if (info.ssi_signo == SIGHUP) {
      reload();
    } else {
      ++stop_signal_count_;
      for (const auto& group : groups_) group->hand_over();
    }
  }
}

void Server::reload_certificates() {
  if (credentials_ == nullptr) return;
  const std::string error = credentials_->load();
  if (error.empty()) return log("info", "reloaded the certificates in " + options_.tls);
  log("warning", "could not reload the certificates, so the old ones remain in use: " + error);
}

void Server::reload() {
  for (const auto& group : groups_) group->reload_redis_users();
  reload_certificates();
  ServerOptions fresh;
  const std::string error = reload_(fresh);
  if (!error.empty()) {
    return log("warning", "could not reload the options, so the old ones remain in use: " + error);
  }
  const ServerOptions next = options_after_reload(options_, fresh);
  const auto taken = changed_options(options_, next);
  options_ = next;
  for (const auto& group : groups_) group->apply_options();
  log("info",
      taken.empty()
          ? "reloaded: none of the options that can be changed without a restart has changed"
          : fmt::format("reloaded: {}", fmt::join(taken, ", ")));
  const auto waiting = changed_options(next, fresh);
  if (waiting.empty()) return;
  log("warning",
      fmt::format("these options have changed, but need a restart: {}", fmt::join(waiting, ", ")));
}

std::string Server::monitoring_page(std::string_view path, int& code) {
  if (path == "/metrics") {
    std::vector<Metrics::Source> sources;
    for (const auto& group : groups_) sources.push_back(group->metrics());
    return Metrics::text(sources, port_->counts());
  }
  if (path == "/healthz") return "ok\n";
  if (path == "/readyz") {
    for (const auto& group : groups_) {
      const std::string error = not_ready_reason(group->metrics().status);
      if (error.empty()) continue;
      code = 503;
      return fmt::format("{}\n", with_group_name(*group, error));
    }
    return "ready\n";
  }
  code = 404;
  return "not found; the available pages are /metrics, /healthz and /readyz\n";
}

}  // namespace tally
