#include "net/redis/bundle_sender.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "core/check.h"
#include "net/redis/counter_commands.h"
#include "net/redis/errors.h"
#include "net/redis/transactions.h"

namespace tally {
namespace {

constexpr std::string_view kUnknownOutcomeError =
    "UNKNOWN the increment may have been applied, or may still be applied. Do not just repeat it: "
    "look at the counter first. With TALLY.INCRBY, repeating is safe";
// If a client sends "INCR a, GET b", the GET can go into the INCR's log entry, which saves a round
// trip. But too many reads would bloat the log. So allow only this many per increment.
constexpr size_t kReadsPerIncrement = 8;

// Returns true if the request was not executed, because a member or the leader itself is too old.
bool is_too_new(const Client::Done& done) {
  return done.outcome != Outcome::kUnknown &&
         (done.reason == Reason::kNotUpdated || done.reason == Reason::kBadRequest);
}

// Returns true if the request was not executed, and a part of it might have been accepted alone.
bool may_be_refused_for_a_part(const Client::Done& done) {
  return is_too_new(done) ||
         (done.outcome != Outcome::kUnknown && done.reason == Reason::kRecordsFull);
}

// Puts the commands of the bundle back, so that they are the next ones to be executed.
// REQUIRES: the connection is open, and has kept its `bundle_input`.
void return_commands(RedisConnection& connection) {
  connection.in.insert(0, connection.bundle_input);
  connection.progress = {};
  connection.returned_count += static_cast<uint32_t>(connection.bundle.command_count());
}

}  // namespace

bool BundleSender::may_take_read(const RedisCall& call, size_t input_bytes,
                                 bool asks_leader) const {
  const RedisBundle& bundle = call.connection.bundle;
  const size_t name_count = call.arguments.size() - 1;
  const bool has_room =
      bundle.empty() || bundle.only_reads()
          ? asks_leader
          : bundle.read_count() + name_count <= kReadsPerIncrement * bundle.increment_count();
  return has_room && fits_into_log_entry(call.command) &&
         input_bytes <= parts_.config.thresholds.bundle_bytes_max;
}

// The longest DEL or MSET must fit behind a bundle that is not full, with a mark for each name.
// REQUIRES: the connection's bundle is not empty.
bool BundleSender::is_full(const RedisCall& next) const {
  const RedisConnection& connection = next.connection;
  const RedisBundle& bundle = connection.bundle;
  return bundle.has_transaction() || bundle.size() >= connection.bundle_size_max ||
         bundle.command().size() + next.arguments.size() >
             parts_.config.thresholds.bundle_bytes_max ||
         !parts_.has_room_for_pipeline(bundle.weight());
}

RedisStep BundleSender::add(const RedisCall& call) {
  RedisConnection& connection = call.connection;
  RedisBundle& bundle = connection.bundle;
  if (!connection.tally_slots.empty()) return RedisStep::kWait;
  if (bundle.empty()) {
    const std::string error = call.admission_error();
    if (!error.empty()) return call.refuse_admission(error);
  } else if ((bundle.only_reads() && call.command.kind != RedisCommandKind::kRead) ||
             is_full(call)) {
    return RedisStep::kWait;
  }
  const std::string error = add_counter_command(call, bundle);
  if (!error.empty()) return call.refuse(argument_refusal(call), error);
  call.count();
  return RedisStep::kDone;
}

size_t BundleSender::add_whole_transaction(const RedisCall& multi, std::string_view input) {
  RedisConnection& connection = multi.connection;
  RedisBundle& bundle = connection.bundle;
  const bool has_room = bundle.empty() ? !parts_.is_stopping() && multi.redirect_error().empty() &&
                                             parts_.has_room_for_pipeline(0)
                                       : !bundle.only_reads() && !is_full(multi);
  if (!has_room || !connection.tally_slots.empty() || connection.failed_count > 0) return 0;
  const std::optional<WholeTransaction> whole = read_whole_transaction(
      multi, input, parts_.config.thresholds.bundle_bytes_max - bundle.command().size());
  if (!whole) return 0;
  if (whole->bundle.only_reads() && bundle.read_count() + whole->bundle.read_count() >
                                        kReadsPerIncrement * bundle.increment_count()) {
    return 0;
  }
  bundle.add_whole_transaction(whole->bundle);
  if (connection.returned_count > 0) {
    // The caller counts MULTI.
    CHECK(connection.returned_count >= whole->bundle.size() + 2, "half a transaction has returned");
    connection.returned_count -= static_cast<uint32_t>(whole->bundle.size() + 1);
  } else {
    for (size_t i = 0; i < whole->commands.size(); ++i)
      parts_.counts.commands[i] += whole->commands[i];
  }
  return whole->input_bytes;
}

void BundleSender::send(RedisConnection& connection, std::string_view input) {
  const RedisBundle& bundle = connection.bundle;
  if (bundle.command_count() > 1 && !bundle.only_reads()) {
    connection.bundle_input = input;
  }
  parts_.in_flight_count += bundle.weight();
  outgoing_.push_back(connection.index);
}

// Moves the clients whose bundles may share a request to the front of `outgoing_`, and returns
// their number. These are the bundles that create no counter, because the limit on counters could
// make the others fail. Only the leader knows for certain which counters exist.
size_t BundleSender::pick_combinable() {
  if (outgoing_.size() < parts_.config.thresholds.combined_clients_min ||
      !parts_.owner.redis_is_leader()) {
    return 0;
  }
  const auto end = std::stable_partition(outgoing_.begin(), outgoing_.end(), [&](uint32_t index) {
    const RedisConnection& connection = connections_.at(index);
    return !connection.needs_own_request &&
           parts_.counters().added_record_count(connection.bundle.command(), 0) == 0;
  });
  return static_cast<size_t>(end - outgoing_.begin());
}

size_t BundleSender::submit() {
  const size_t combinable_count = pick_combinable();
  const auto command_at = [&](size_t i) -> const std::string& {
    return connections_.at(outgoing_[i]).bundle.command();
  };
  size_t saved_count = 0;
  for (size_t first = 0, end = 0; first < outgoing_.size(); first = end) {
    std::string command = command_at(end++);
    while (end < combinable_count &&
           command.size() + command_at(end).size() <= parts_.config.thresholds.bundle_bytes_max) {
      command += command_at(end++);
    }
    const auto senders = std::span(outgoing_).subspan(first, end - first);
    if (start_request(senders, command)) saved_count += senders.size() - 1;
  }
  outgoing_.clear();
  return saved_count;
}

// Starts one request with the bundles of `senders`. If all sessions are full, fails them and
// returns false.
bool BundleSender::start_request(std::span<const uint32_t> senders, std::string_view command) {
  const std::optional<uint32_t> session_index = parts_.pool.choose();
  if (!session_index) {
    for (const uint32_t index : senders) {
      parts_.counts.shed += connections_.at(index).bundle.increment_count();
      record_refusal(parts_, connections_.at(index), RedisRefusal::kBusy, kTooManyInFlight,
                     connections_.at(index).bundle.increment_count());
      fail(connections_.at(index), kTooManyInFlight);
    }
    return false;
  }
  for (size_t i = 1; i < senders.size(); ++i) {
    connections_.at(senders[i - 1]).next_in_request = &connections_.at(senders[i]);
  }
  const uint64_t id = uint64_t{senders.front()} << 32;
  if (senders.size() == 1 && connections_.at(senders.front()).bundle.only_reads()) {
    const TimeEstimate time{parts_.owner.redis_state().log_time(), parts_.owner.redis_log_time()};
    parts_.pool.start(parts_.now, *session_index, id,
                      Client::Query{.query = reads_query(time, command)});
  } else {
    parts_.pool.start(parts_.now, *session_index, id, Client::Execute{Bytes::short_lived(command)});
  }
  return true;
}

void BundleSender::on_done(RedisConnection& first, const Client::Done& done) {
  const bool is_shared = first.next_in_request != nullptr;
  std::string_view answers = done.reply;
  for (RedisConnection* next = &first; next != nullptr;) {
    RedisConnection& connection = *next;
    const RedisBundle& bundle = connection.bundle;
    next = std::exchange(connection.next_in_request, nullptr);
    if (&connection != &first) parts_.owner.on_redis_shared_answer(done.outcome);
    // With kRefused, the state machine has replied too: the only operation has failed.
    if (done.outcome == Outcome::kOk || done.reason == Reason::kRefused) {
      parts_.counts.errors += bundle.put_replies(answers, connection.resp3, connection.out);
      connection.bundle_size_max =
          std::max(connection.bundle_size_max, static_cast<uint32_t>(2 * bundle.size()));
      finish(connection);
    } else if (done.outcome == Outcome::kUnknown) {
      parts_.counts.unknown += bundle.increment_count();
      fail(connection, kUnknownOutcomeError);
      send_elsewhere(parts_, connection);
    } else if (is_too_new(done) && connection.bundle.remove_marks()) {
      // This node may be behind, so only the leader can say that the feature level is too low.
      outgoing_.push_back(connection.index);
    } else if (may_be_refused_for_a_part(done) && is_shared) {
      connection.needs_own_request = true;
      outgoing_.push_back(connection.index);
    } else if (may_be_refused_for_a_part(done) && bundle.size() > 1 &&
               !connection.bundle_input.empty()) {
      connection.bundle_size_max = static_cast<uint32_t>(bundle.size() / 2);
      return_commands(connection);
      finish(connection);
    } else {
      const std::string_view error = not_executed_text(done.reason);
      record_refusal(parts_, connection, redis_refusal_for(done.reason), error,
                     bundle.increment_count());
      fail(connection, error);
    }
  }
}

// REQUIRES: `error` is a constant.
void BundleSender::fail(RedisConnection& connection, std::string_view error) {
  if (connection.bundle_input.empty()) {
    const size_t count = connection.bundle.command_count();
    for (size_t i = 0; i < count; ++i) put_failure(parts_, connection, error);
  } else {
    return_commands(connection);
    connection.failed_count = static_cast<uint32_t>(connection.bundle.command_count());
    connection.failure = error;
  }
  finish(connection);
}

// Lets the connection go on with its next commands.
void BundleSender::finish(RedisConnection& connection) {
  parts_.in_flight_count -= connection.bundle.weight();
  connection.needs_own_request = false;
  connection.bundle.clear();
  std::string().swap(connection.bundle_input);
  connections_.on_answered(connection);
}

}  // namespace tally
