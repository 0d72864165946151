#include "net/server/front_ends.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// The maximum number of connections to the HTTP port. It limits the memory for HTTP requests and
// answers to about 200 MB.
constexpr uint64_t kHttpConnectionsMax = 1000;

}  // namespace

std::string FrontEnds::start_redis(const ListenAddress& address, HeldSessions& sessions,
                                   RedisOwner& owner) {
  RedisConfig config;
  config.node = options_.id;
  config.listen = address;
  config.advertised = options_.redis_advertise;
  config.thresholds = options_.thresholds;
  config.seed = platform_.random_word();
  config.forward = !options_.redirects_redis();
  config.users_file = options_.redis_users;
  config.credentials = port_.config().credentials;
  config.allows_plain = options_.insecure;
  config.limits = options_;
  config.connection_count_max = options_.connection_count_max;
  config.address_connection_count_max = options_.address_connection_count_max;
  config.sessions = &sessions;
  redis_ = std::make_unique<RedisServer>(platform_, config, owner);
  std::string error = redis_->start();
  if (!error.empty()) return error;
  all_.push_back(redis_.get());
  return {};
}

std::string FrontEnds::start_records(const ListenAddress& address,
                                     RecordsServer::SendToNode send_to_node,
                                     RecordsServer::SeemsToCreate seems_to_create) {
  const HttpConfig http = {
      .connection_count_max = std::min(options_.connection_count_max, kHttpConnectionsMax),
      .address_connection_count_max = options_.address_connection_count_max,
      .credentials = port_.config().credentials,
      .allows_plain = options_.insecure,
      .loopback_address = address.candidates.front().is_loopback() ? address.text : "",
      .kind = kOfClient,
      .thresholds = options_.thresholds};
  const uint64_t seed = platform_.random_word();
  const uint64_t secret = platform_.random_word();
  records_ = std::make_unique<RecordsServer>(
      platform_, http,
      SessionPoolConfig{
          .node = options_.id, .seed = seed, .secret = {secret, platform_.random_word()}},
      std::move(send_to_node), std::move(seems_to_create));
  records_->set_limits(options_);
  std::string error = records_->start(address);
  if (!error.empty()) return error;
  all_.push_back(records_.get());
  return {};
}

void FrontEnds::close() {
  all_.clear();
  redis_ = nullptr;
  records_ = nullptr;
}

FrontEnd* FrontEnds::owner_of(Endpoint endpoint) const {
  for (FrontEnd* front_end : all_) {
    if (front_end->owns(endpoint)) return front_end;
  }
  return nullptr;
}

Time FrontEnds::deadline() const {
  Time deadline = kNever;
  for (const FrontEnd* front_end : all_) deadline = std::min(deadline, front_end->deadline());
  return deadline;
}

size_t FrontEnds::submit(Time now) {
  size_t saved_count = 0;
  for (FrontEnd* front_end : all_) saved_count += front_end->submit(now);
  return saved_count;
}

size_t FrontEnds::reply(Time now) {
  size_t answered_count = 0;
  for (FrontEnd* front_end : all_) answered_count += front_end->reply(now);
  return answered_count;
}

void FrontEnds::set_limits(const NodeLimits& limits) {
  for (FrontEnd* front_end : all_) front_end->set_limits(limits);
}

void FrontEnds::stop() {
  for (FrontEnd* front_end : all_) front_end->stop(platform_.now());
}

bool FrontEnds::has_stopped() const { return std::ranges::all_of(all_, &FrontEnd::has_stopped); }

}  // namespace tally
