#include "net/redis/tally_sender.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/redis/counter_commands.h"
#include "net/redis/tally_commands.h"

namespace tally {
namespace {

// Increments and lookups have different limits for new keys, and other commands need no key.
std::optional<RedisVerb> key_limit_of(const TallySlot& slot) {
  const auto* execute = std::get_if<Client::Execute>(&slot.operation);
  const bool has_key =
      execute != nullptr && std::holds_alternative<Client::Execute::Keyed>(execute->identity);
  return has_key ? std::optional(slot.verb) : std::nullopt;
}

}  // namespace

size_t TallySender::chain_length_max() const {
  // A leader of an older release cannot keep the order of a chain that it gets from a follower.
  const bool keeps_order = parts_.owner.redis_state().feature_level() >= FeatureLevel::k2;
  return keeps_order ? SessionPool::kChainLengthMax : 1;
}

RedisStep TallySender::add(const RedisCall& call) {
  RedisConnection& connection = call.connection;
  const size_t count = connection.tally_slots.size();
  if (!connection.bundle.empty() || count >= chain_length_max() ||
      (count > 0 && !parts_.has_room_for_pipeline(1))) {
    return RedisStep::kWait;
  }
  TallySlot slot{.verb = call.command.verb};
  std::string error = read_tally_command(call, slot);
  if (!error.empty()) return call.refuse(argument_refusal(call), error);
  if (count == 0) error = call.admission_error();
  if (!error.empty()) return call.refuse_admission(error);
  // A command that finds no room for its key leaves no trace. If a later one in its chain took
  // effect, a retry of the chain would execute the two in the wrong order.
  if (count > 0 && key_limit_of(slot) != key_limit_of(connection.tally_slots.back())) {
    return RedisStep::kWait;
  }
  const Origin origin = slot.verb == RedisVerb::kTallyOpen ? origin_for_quota(call) : Origin(0);
  if (parts_.config.sessions != nullptr && origin != Origin(0)) {
    error = parts_.config.sessions->try_reserve(origin, parts_.now);
    if (!error.empty()) {
      call.record(RedisRefusal::kSessionsFull, error);
      return call.refuse_and_log("TRYAGAIN NOT_APPLIED " + error);
    }
    slot.origin = origin;
  }
  call.count();
  ++parts_.in_flight_count;
  connection.tally_slots.push_back(std::move(slot));
  return RedisStep::kDone;
}

void TallySender::send(RedisConnection& connection) {
  const size_t count = connection.tally_slots.size();
  const uint64_t first_id = uint64_t{connection.index} << 32;
  connection.unfinished_slot_count = static_cast<uint32_t>(count);
  const std::optional<uint32_t> session_index = parts_.pool.choose(count);
  if (!session_index) {
    parts_.counts.shed += count;
    for (size_t i = 0; i < count; ++i) {
      on_done(connection, {first_id + i, Outcome::kNotApplied, Reason::kBusy});
    }
    return;
  }
  std::vector<Client::Operation> operations;
  operations.reserve(count);
  for (TallySlot& slot : connection.tally_slots) operations.push_back(std::move(slot.operation));
  parts_.pool.start_chain(parts_.now, *session_index, first_id, operations);
}

void TallySender::on_done(RedisConnection& connection, const Client::Done& done) {
  TallySlot& finished = connection.tally_slots.at(static_cast<uint32_t>(done.operation_id));
  finished.done = done;
  --parts_.in_flight_count;
  if (finished.origin) {
    const bool opened = done.outcome == Outcome::kOk;
    parts_.config.sessions->finish_reservation(*finished.origin, opened ? done.index : LogIndex(0));
  }
  if (--connection.unfinished_slot_count > 0) return;
  for (const TallySlot& slot : connection.tally_slots) {
    reply_to_tally_command(parts_, connection, slot);
  }
  connection.tally_slots = std::vector<TallySlot>();
  connections_.on_answered(connection);
}

}  // namespace tally
