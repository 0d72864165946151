#include "net/server/server.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/check.h"
#include "core/text.h"

namespace tally {
namespace {

// How long a stopping node waits for the last change of its file NODE.
constexpr Duration kCloseTimeout = std::chrono::seconds(5);
// If a sync hangs on the thread of the event loop, later syncs run in the background this long.
constexpr Duration kStuckSyncPause = std::chrono::milliseconds(200);
// If a sync on the thread of the event loop takes longer than this, the disk is considered slow.
// Worker threads then execute all syncs for some time.
constexpr Duration kSlowSyncThreshold = std::chrono::milliseconds(1);
// After a slow disk sync, the event loop hands all syncs to worker threads, for 10 times as long as
// the slow sync took.
constexpr int kSlowSyncFactor = 10;

}  // namespace

Server::Server(Platform& platform, const ServerOptions& options, const StateMachine& machine,
               Reload reload)
    : platform_(platform),
      options_(options),
      machine_(machine),
      reload_(std::move(reload)),
      log_(platform, options.id) {
  const std::string error = options_error(options_);
  CHECK(error.empty(), "{}", error);
  group_options_ = groups_of(options_);
}

// ---- The life of a server. server_start.cpp has its beginning. ----

Server::Phase Server::phase() const {
  if (step_ == Step::kEnded) return Phase::kEnded;
  if (step_ == Step::kClosing || stop_signal_count_ > 0) return Phase::kStopping;
  return step_ == Step::kServing ? Phase::kRunning : Phase::kStarting;
}

void Server::enter(Step step, Time timeout) {
  step_ = step;
  step_timeout_ = timeout;
  wants_turn_ = true;
}

// Closes all connections, after a signal or a failed start.
void Server::close() {
  for (const auto& group : groups_) failure_.empty() ? group->close() : group->undo_first_start();
  monitoring_ = nullptr;
  port_ = nullptr;
  for (PortAddress* port : {&main_port_, &redis_port_, &http_port_, &metrics_port_})
    port->lookup = nullptr;
  member_ports_.clear();
  enter(Step::kClosing, platform_.now() + kCloseTimeout);
}

void Server::continue_close() {
  bool waits = false;
  for (size_t i = 0; i < locked_count_; ++i) {
    DataDirectory& disk = groups_[i]->disk();
    while (disk.held() != DataDirectory::Held::kNothing) disk.release_held();
    const NodeFile& file = groups_[i]->node_file();
    waits = waits || disk.is_changing(kObjectionFile) ||
            (!file.is_stored() && file.store_error().empty());
  }
  if (waits && platform_.now() < step_timeout_) return;
  for (const auto& group : groups_) {
    const std::string& error = group->node_file().store_error();
    if (!error.empty() && failure_.empty()) log("warning", error);
  }
  if (failure_.empty()) log("info", "stopped");
  enter(Step::kEnded, kNever);
}

// Returns true if the process must end now because of a signal.
bool Server::is_stopped() const {
  if (stop_signal_count_ != 1) return stop_signal_count_ > 1;
  const auto has_stopped = [](const auto& group) { return group->has_stopped(); };
  return std::all_of(groups_.begin(), groups_.end(), has_stopped) ||
         platform_.now() >= step_timeout_;
}

// Returns an error message if one of the groups cannot continue, and otherwise an empty string.
std::string Server::failure_of_groups() const {
  for (const auto& group : groups_) {
    if (!group->failure().empty()) return with_group_name(*group, group->failure());
  }
  return {};
}

// If there are several groups, adds the name of `group` to an error message.
std::string Server::with_group_name(const HostedGroup& group, const std::string& error) const {
  return groups_.size() == 1 ? error : fmt::format("group '{}': {}", group.name(), error);
}

// ---- One iteration of the event loop ----

Poll Server::poll_kind() {
  const bool pauses = step_ == Step::kServing && platform_.now() < clients_paused_until();
  return pauses ? Poll::kWithoutClients : Poll::kAll;
}

uint64_t Server::record_count() const {
  uint64_t count = 0;
  for (const auto& group : groups_) count += group->record_count();
  return count;
}

std::vector<uint64_t> Server::group_identities() const {
  std::vector<uint64_t> identities;
  for (const auto& group : groups_) {
    if (const uint64_t each = group->node_file().group_identity()) identities.push_back(each);
  }
  return identities;
}

Time Server::deadline() {
  if (step_ == Step::kEnded) return kNever;
  if (wants_turn_) return Time::min();
  if (step_ == Step::kLocking) return std::min(step_timeout_, retry_lock_at_);
  if (!has_connections()) return step_timeout_;
  const bool polls_clients = poll_kind() == Poll::kAll;
  Time deadline =
      std::min({step_timeout_, port_->deadline(), polls_clients ? kNever : clients_paused_until()});
  for (const auto& group : groups_) {
    deadline = std::min(deadline, step_ == Step::kServing ? group->deadline(polls_clients)
                                                          : group->transport().deadline());
  }
  return deadline;
}

bool Server::turn(Time wait_until) {
  CHECK(step_ != Step::kEnded);
  const Poll kind = poll_kind();
  if (platform_.poll(wait_until, kind)) wants_turn_ = true;
  if (step_ == Step::kServing) {
    if (!write()) return false;
    if (!serve(kind == Poll::kAll)) return step_ != Step::kEnded;
    if (is_stopped()) close();
    // Keep these last, because this thread may lose the event loop in them.
    return step_ != Step::kServing || (write() && sync() && write());
  }
  wants_turn_ = false;
  step_ == Step::kClosing ? continue_close() : continue_start();
  return step_ != Step::kEnded;
}

// Lets the groups handle what has happened. Returns false if one has failed, which ends the server.
bool Server::serve(bool polled_clients) {
  const bool had_events = std::exchange(wants_turn_, false);
  // Each Raft group now handles all its new messages in one go. This way, it needs at most one log
  // write and one send per connection, no matter how many requests have arrived.
  const Time at = platform_.now();
  port_->on_time(at);
  for (const auto& group : groups_) {
    group->begin_turn(at, had_events);
    if (group->failure().empty()) continue;
    failure_ = failure_of_groups();
    group->stores_failure() ? close() : enter(Step::kEnded, kNever);
    return false;
  }
  // Send the messages of all groups together.
  const size_t answered = port_->flush();
  for (const auto& group : groups_) group->end_turn(at, polled_clients, answered);
  return true;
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

// Runs the small writes that the disks hold. They are usually quick, but hang while the file system
// is frozen. Returns false if another thread has taken over the event loop meanwhile.
bool Server::write() {
  for (const auto& group : groups_) {
    DataDirectory& disk = group->disk();
    if (disk.held() != DataDirectory::Held::kWrites) continue;
    if (!platform_.may_block()) {
      disk.release_held();
    } else if (!disk.run_held()) {
      return false;
    }
  }
  return true;
}

// Starts the pending disk syncs, which may block. Returns true if this thread still runs the event
// loop afterwards, and false if another thread has taken over.
bool Server::sync() {
  // This thread can sync only one disk at a time. If several Raft groups need a sync, pass all but
  // one to worker threads.
  DataDirectory* disk = nullptr;
  for (const auto& group : groups_) {
    if (group->disk().held() != DataDirectory::Held::kSync) continue;
    if (disk != nullptr) disk->release_held();
    disk = &group->disk();
  }
  if (disk == nullptr) return true;
  const Time begun = platform_.now();
  // If the disk is slow or the event loop is busy, let a worker thread run the sync. Otherwise, run
  // it on this thread, which saves two context switches.
  if (begun < offload_syncs_until_ || !platform_.may_block() ||
      platform_.has_pending_events(poll_kind())) {
    disk->release_held();
    return true;
  }
  // If the sync below hangs, a standby thread takes over the event loop. That thread must not hang
  // in a sync as well. So, before we begin, arrange for later syncs to run on worker threads.
  offload_syncs_until_ = begun + kStuckSyncPause;
  if (!disk->run_held()) return false;
  // If this sync was quick, the event loop's thread may execute the next one, too. Otherwise, leave
  // syncs to worker threads for a while, so that the slow disk does not block the loop.
  const Duration took = platform_.now() - begun;
  offload_syncs_until_ = took <= kSlowSyncThreshold ? begun : begun + kSlowSyncFactor * took;
  return true;
}

// ---- Signals and monitoring ----

void Server::stop() {
  ++stop_signal_count_;
  wants_turn_ = true;
  if (step_ != Step::kServing) return;
  for (const auto& group : groups_) group->stop();
  // This is enough for all clients but those that do not read their answers.
  const Thresholds& thresholds = options_.thresholds;
  step_timeout_ = platform_.now() + thresholds.stop_begins_commands_for +
                  std::max(options_.request_timeout, 2 * options_.election_timeout_min) +
                  2 * thresholds.linger;
}

void Server::describe() {
  if (!has_connections()) return;
  for (const auto& group : groups_) group->write_status_file();
}

void Server::reload_certificates() {
  if (credentials_ == nullptr) return;
  const std::string error = credentials_->load();
  if (error.empty() && credentials_->breaks_with_previous()) {
    log("warning", "nodes and clients with the previous ca.crt will refuse the new certificate");
  }
  if (error.empty()) return log("info", "reloaded the certificates in " + options_.tls);
  log("warning", "could not reload the certificates, so the old ones remain in use: " + error);
}

void Server::reload() {
  if (step_ > Step::kServing) return;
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
    if (phase() == Phase::kStopping) {
      code = 503;
      return "the node is stopping\n";
    }
    for (const auto& group : groups_) {
      const std::string error = group->metrics().status.not_ready();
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
