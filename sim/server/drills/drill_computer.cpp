#include "sim/server/drills/drill_computer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

constexpr const char* kConfigFile = "/etc/tally.conf";
constexpr Duration kTurnTime = us(5);
constexpr Duration kSupervisorDelay = ms(300);

}  // namespace

DrillComputer::DrillComputer(const HostEnv& env, uint32_t number, Trace trace)
    : env_(env),
      number_(number),
      trace_(std::move(trace)),
      disk_(*this),
      machine_(env.workload.make_machine()) {
  disk_.set_latency({us(10), us(50), us(100), us(1000)});
}

SimPlatform::Config DrillComputer::platform_config() {
  env_.tcp->power_on(number_);
  return {
      .tcp = *env_.tcp,
      .machine = number_,
      .seed = draw(env_.seed, static_cast<uint64_t>(Stream::kProcess), number_, ++process_count_),
      .clock = [this] { return Time(env_.queue.now().time_since_epoch()); },
      .disk = &disk_,
      .main_directory = main_directory_of(env_.params),
      .files = &files,
      .failed_lookup_percent = 0};
}

std::string DrillComputer::read_options(const std::vector<PeerAddress>& peers, const Flags& flags,
                                        ServerOptions& options) {
  const ServerOptions usual = server_options_of(env_, number_, /*is_founder=*/false);
  std::string text = fmt::format(
      "# A node in a drill\nid: {}\ndata: \"{}\"\ngroups: \"{}\"\nlisten: \"{}\"\ninsecure: true\n"
      "election_timeout_ms: 500\nsnapshot_log_bytes: {}\nkept_log_bytes: {}\n",
      id().value(), usual.data_directory, usual.groups, usual.listen, usual.snapshot_log_bytes,
      usual.kept_log_bytes);
  text += fmt::format("cluster: '{}'\n", usual.cluster);
  for (const PeerAddress& peer : peers) {
    text += fmt::format("peers {{ id: {} address: \"{}\" }}\n", peer.id.value(), peer.address);
  }
  files[kConfigFile] = std::move(text);
  OptionPositions places;
  std::string error = load_config(*platform_, kConfigFile, options, places);
  for (const ServerOption& option : server_options()) {
    const auto flag = flags.find(option.name);
    if (flag == flags.end() || !error.empty()) continue;
    error = set_option(option, flag->second, options);
    places.erase(option.name);
  }
  return error.empty() ? options_error(options, places) : error;
}

void DrillComputer::start(const std::vector<PeerAddress>& peers, const Flags& flags) {
  std::string words;
  for (const auto& [name, value] : flags) words += fmt::format(" {}={}", flag_of(name), value);
  trace_(fmt::format("n{} starts{}", id().value(), words));
  platform_ = std::make_unique<SimPlatform>(platform_config());
  ServerOptions options;
  failure_ = read_options(peers, flags, options);
  if (!failure_.empty()) return end_process();
  options.observer = this;
  options.segment_bytes = wal_config_of(env_.params).segment_bytes;
  server_ = std::make_unique<Server>(*platform_, options, *machine_, nullptr);
  server_->start();
  turn();
}

void DrillComputer::start_supervised(const std::vector<PeerAddress>& peers, const Flags& flags) {
  restart_ = [this, peers, flags] { start(peers, flags); };
  start(peers, flags);
}

void DrillComputer::stop() {
  restart_ = nullptr;
  if (!has_process()) return;
  server_->stop();
  turn();
}

void DrillComputer::lose_power() {
  restart_ = nullptr;
  if (has_process()) trace_(fmt::format("n{} loses its power", id().value()));
  env_.tcp->power_off(number_);
  end_process();
  disk_.crash();
}

void DrillComputer::empty_group(size_t group) {
  trace_(fmt::format("n{} loses the directory of group {}", id().value(), group + 1));
  SimDisk::Files kept = disk_.copy();
  const std::string directory = directory_of_group(group) + "/";
  std::erase_if(kept, [&](const auto& file) { return file.first.starts_with(directory); });
  disk_.restore(kept);
}

void DrillComputer::end_process() {
  if (!failure_.empty() && platform_ != nullptr) {
    trace_(fmt::format("n{} exits with an error: {}", id().value(), failure_));
  }
  disk_.detach_client();
  env_.tcp->end_process(number_);
  node_ = nullptr;
  nodes_.clear();
  server_.reset();
  platform_.reset();
  if (!restart_) return;
  timer_at_ = env_.queue.now() + kSupervisorDelay;
  env_.queue.push(timer_at_, EventKind::kTimer, number_);
}

void DrillComputer::on_event(const Event& event) {
  if (event.kind == EventKind::kDisk) disk_.complete(event.a);
  if (event.kind == EventKind::kTimer) {
    if (event.at != timer_at_) return;
    timer_at_ = VirtualTime::max();
    if (!has_process() && restart_) return restart_();
  }
  if (has_process()) turn();
}

void DrillComputer::turn() {
  if (!disk_.frozen() && server_->phase() != Server::Phase::kEnded) server_->turn(Time::min());
  if (disk_.frozen()) return lose_power();
  if (server_->phase() == Server::Phase::kEnded) {
    failure_ = server_->failure();
    return end_process();
  }
  const Time deadline = std::min(server_->deadline(), platform_->deadline(server_->poll_kind()));
  const VirtualTime at =
      std::max(VirtualTime(deadline.time_since_epoch()), env_.queue.now() + kTurnTime);
  if (at >= timer_at_) return;
  timer_at_ = at;
  env_.queue.push(at, EventKind::kTimer, number_);
}

void DrillComputer::configure(size_t /*group*/, NodeConfig& node, WalConfig& wal) {
  node.raft.feature_level = feature_level.value_or(node.raft.feature_level);
  wal = wal_config_of(env_.params, wal.known_batch);
}

void DrillComputer::on_start(size_t position, const Node& node) {
  const size_t group = group_at(env_.params, position);
  if (!node.running()) return;
  if (group == 0) node_ = &node;
  nodes_[group] = &node;
  if (on_node_start) on_node_start(group, node);
}

void DrillComputer::on_receive(size_t position, const Envelope& envelope) {
  if (group_at(env_.params, position) == 0 && on_node_receive) on_node_receive(envelope);
}

void DrillComputer::on_step(size_t position) {
  const size_t group = group_at(env_.params, position);
  if (on_any_step && !disk_.frozen() && nodes_.at(group)->running())
    on_any_step(group, *nodes_.at(group));
  if (group != 0 || node_ == nullptr || !node_->running()) return;
  node_->raft().check_invariants();
  if (on_node_step) on_node_step(*node_);
}

void DrillComputer::disk_schedule(uint64_t op_id, Duration delay) {
  env_.queue.push(env_.queue.now() + delay, EventKind::kDisk, number_, op_id);
}

uint64_t DrillComputer::disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect,
                                  uint64_t key) {
  return draw(env_.seed, static_cast<uint64_t>(Stream::kDisk), number_, file_key, ordinal, aspect,
              key);
}

void DrillComputer::disk_point(DiskPoint /*point*/, std::string_view /*file*/) {
  if (!on_disk_point || !on_disk_point()) return;
  disk_.freeze();
  env_.tcp->power_off(number_);
}

}  // namespace tally::sim
