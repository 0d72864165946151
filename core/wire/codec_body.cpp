#include "core/wire/codec_body.h"

#include <utility>

#include "core/check.h"
#include "core/wire/codec.h"
#include "core/wire/known_fields.h"
#include "core/wire/wire.pb.h"

namespace tally {
namespace {

enum class WireType : uint8_t {
  kVoteRequest = 1,
  kVoteReply = 2,
  kAppendRequest = 3,
  kAppendReply = 4,
  kClientRequest = 5,
  kClientResponse = 6,
  kSnapshotRequest = 7,
  kSnapshotReply = 8,
  kTimeoutNow = 9,
};

// Returns a protobuf message that is reused for all frames of this type, to avoid allocations. It
// may still hold the previous frame, so begin with Clear() or by parsing into it.
template <class Wire>
Wire& scratch() {
  thread_local Wire message;
  return message;
}

int64_t to_wire(Time time) { return time.time_since_epoch().count(); }
Time from_wire(int64_t time_ns) { return Time(Duration(time_ns)); }
std::string_view clipped(std::string_view text) { return text.substr(0, kFrameTextBytesMax); }
// Copies `text` into the protobuf field `out`. This helper is needed because the setters of
// protobuf 3.21 do not accept a string_view.
void assign(std::string_view text, std::string* out) { out->assign(text); }

// ---- From structs to protobuf. Each function must be given an empty protobuf message to fill.

const wire::VoteRequest& fill(const VoteRequest& from, wire::VoteRequest& to) {
  to.set_term(from.term.value());
  to.set_pre_vote(from.pre_vote);
  to.set_last_log_index(from.last_log_index.value());
  to.set_last_log_term(from.last_log_term.value());
  to.set_transfer(from.transfer);
  to.set_forwarded_bytes(from.forwarded_bytes);
  if (from.sent_at) to.set_sent_at_ns(to_wire(*from.sent_at));
  return to;
}

const wire::VoteReply& fill(const VoteReply& from, wire::VoteReply& to) {
  to.set_term(from.term.value());
  to.set_pre_vote(from.pre_vote);
  to.set_granted(from.granted);
  to.set_abstains(from.abstains);
  if (from.sent_at) to.set_sent_at_ns(to_wire(*from.sent_at));
  return to;
}

const wire::AppendRequest& fill(const AppendRequest& from, wire::AppendRequest& to) {
  to.set_term(from.term.value());
  to.set_prev_log_index(from.prev_log_index.value());
  to.set_prev_log_term(from.prev_log_term.value());
  to.set_commit_index(from.commit_index.value());
  to.set_round(from.round);
  to.set_sent_at_ns(to_wire(from.sent_at));
  to.set_lease_ns(static_cast<uint64_t>(from.lease.count()));
  to.set_repair(from.repair);
  to.set_repair_index(from.repair_index.value());
  to.set_releases(from.releases);
  return to;
}

const wire::AppendReply& fill(const AppendReply& from, wire::AppendReply& to) {
  to.set_term(from.term.value());
  to.set_success(from.success);
  to.set_match_index(from.match_index.value());
  to.set_conflict_index(from.conflict_index.value());
  to.set_conflict_term(from.conflict_term.value());
  to.set_prev_log_index(from.prev_log_index.value());
  to.set_round(from.round);
  to.set_sent_at_ns(to_wire(from.sent_at));
  to.set_full(from.full);
  to.set_repair(from.repair);
  to.set_votes_lost(from.votes_lost);
  to.set_priority(from.priority);
  to.set_levels_above_first(static_cast<uint64_t>(from.feature_level) - 1);
  return to;
}

void fill_id(const SnapshotId& from, wire::SnapshotId& to) {
  to.set_last_index(from.last.index.value());
  to.set_last_term(from.last.term.value());
  to.set_last_log_time_ns(from.last.log_time.value());
  to.set_piece_count(from.piece_count);
  to.set_hash(from.hash);
}

const wire::SnapshotRequest& fill(const SnapshotRequest& from, wire::SnapshotRequest& to) {
  to.set_term(from.term.value());
  fill_id(from.id, *to.mutable_id());
  to.set_piece(from.piece);
  to.set_round(from.round);
  to.set_sent_at_ns(to_wire(from.sent_at));
  to.set_lease_ns(static_cast<uint64_t>(from.lease.count()));
  return to;
}

const wire::SnapshotReply& fill(const SnapshotReply& from, wire::SnapshotReply& to) {
  to.set_term(from.term.value());
  fill_id(from.id, *to.mutable_id());
  to.set_next_piece(from.next_piece);
  to.set_round(from.round);
  to.set_sent_at_ns(to_wire(from.sent_at));
  return to;
}

const wire::TimeoutNow& fill(const TimeoutNow& from, wire::TimeoutNow& to) {
  to.set_term(from.term.value());
  return to;
}

template <class Wire>
void fill_secret(const Bits128& from, Wire& to) {
  to.set_secret_high(from.high);
  to.set_secret_low(from.low);
}

void fill_execute(const ExecuteRequest& from, wire::ExecuteRequest& to) {
  to.set_session(from.session.number);
  fill_secret(from.session.secret, to);
  to.set_sequence(from.sequence);
  to.set_first_outstanding(from.first_outstanding);
  assign(from.command.view(), to.mutable_command());
}

void fill_execute_once(const ExecuteOnceRequest& from, wire::ExecuteOnceRequest& to) {
  to.set_key_high(from.key.high);
  to.set_key_low(from.key.low);
  to.set_lifetime_ns(static_cast<uint64_t>(from.lifetime.count()));
  assign(from.command.view(), to.mutable_command());
  to.set_origin(from.origin.value());
}

const wire::ClientRequest& fill(const ClientRequest& from, wire::ClientRequest& to) {
  to.set_request_id(from.request_id);
  to.set_forward(from.forward);
  to.set_forwarded(from.forwarded);
  to.set_follows_previous(from.follows_previous);
  if (const auto* execute = std::get_if<ExecuteRequest>(&from.operation)) {
    fill_execute(*execute, *to.mutable_execute());
  } else if (const auto* once = std::get_if<ExecuteOnceRequest>(&from.operation)) {
    fill_execute_once(*once, *to.mutable_execute_once());
  } else if (const auto* query = std::get_if<QueryRequest>(&from.operation)) {
    wire::QueryRequest& to_query = *to.mutable_query();
    to_query.set_query(query->query);
    to_query.set_at_least_term(query->at_least.term.value());
    to_query.set_at_least_index(query->at_least.index.value());
    to_query.set_stale(query->stale);
  } else if (const auto* read_index = std::get_if<ReadIndexRequest>(&from.operation)) {
    to.mutable_read_index()->set_term(read_index->term.value());
  } else if (const auto* close = std::get_if<CloseSessionRequest>(&from.operation)) {
    to.mutable_close_session()->set_session(close->session.number);
    fill_secret(close->session.secret, *to.mutable_close_session());
  } else {
    const auto& open = std::get<OpenSessionRequest>(from.operation);
    fill_secret(open.secret, *to.mutable_open_session());
    to.mutable_open_session()->set_for_node(open.for_node);
  }
  return to;
}

const wire::ClientResponse& fill(const ClientResponse& from, wire::ClientResponse& to) {
  to.set_leader_hint(from.leader_hint.value());
  if (!from.error_msg.empty()) assign(clipped(from.error_msg), to.mutable_error_msg());
  to.set_request_id(from.request_id);
  to.set_outcome(static_cast<wire::Outcome>(from.outcome));
  to.set_reason(static_cast<wire::Reason>(from.reason));
  to.set_index(from.index.value());
  to.set_term(from.term.value());
  to.set_age_ns(static_cast<uint64_t>(from.age.count()));
  to.set_by_lease(from.by_lease);
  to.set_reply(from.reply);
  return to;
}

template <class Wire, class Struct>
size_t append_body(const Struct& from, std::string& out) {
  Wire& cleared = scratch<Wire>();
  cleared.Clear();
  const Wire& body = fill(from, cleared);
  const size_t size = body.ByteSizeLong();
  CHECK(size <= kFrameBodyBytesMax, "a message body of {} bytes", size);
  const size_t start = out.size();
  out.resize(start + size);
  // This call reuses the size from ByteSizeLong() above. SerializeToArray() would compute it again.
  (void)body.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(out.data() + start));
  return size;
}

// ---- From protobuf to structs. Each function returns an error message, or "" on success.

constexpr std::string_view kUndecodable = "its body cannot be decoded";
constexpr std::string_view kUnknownField = "its body has a field that this version does not know";

// If `variant` already holds a Struct, returns it without clearing it, so that its memory is
// reused. Otherwise, puts a new Struct into `variant` and returns that.
template <class Struct, class Variant>
Struct& get_or_emplace(Variant& variant) {
  if (auto* held = std::get_if<Struct>(&variant)) return *held;
  return variant.template emplace<Struct>();
}

std::string_view read(const wire::VoteRequest& from, VoteRequest& to) {
  to.term = Term(from.term());
  to.pre_vote = from.pre_vote();
  to.last_log_index = LogIndex(from.last_log_index());
  to.last_log_term = Term(from.last_log_term());
  to.transfer = from.transfer();
  to.forwarded_bytes = from.forwarded_bytes();
  to.sent_at = from.has_sent_at_ns() ? std::optional(from_wire(from.sent_at_ns())) : std::nullopt;
  return {};
}

std::string_view read(const wire::VoteReply& from, VoteReply& to) {
  to.term = Term(from.term());
  to.pre_vote = from.pre_vote();
  to.granted = from.granted();
  to.abstains = from.abstains();
  to.sent_at = from.has_sent_at_ns() ? std::optional(from_wire(from.sent_at_ns())) : std::nullopt;
  return {};
}

std::string_view read(const wire::AppendRequest& from, AppendRequest& to) {
  to.term = Term(from.term());
  to.prev_log_index = LogIndex(from.prev_log_index());
  to.prev_log_term = Term(from.prev_log_term());
  to.commit_index = LogIndex(from.commit_index());
  to.round = from.round();
  to.sent_at = from_wire(from.sent_at_ns());
  to.lease = Duration(static_cast<int64_t>(from.lease_ns()));
  to.repair = from.repair();
  to.repair_index = LogIndex(from.repair_index());
  to.releases = from.releases();
  return {};
}

std::string_view read(const wire::AppendReply& from, AppendReply& to) {
  to.term = Term(from.term());
  to.success = from.success();
  to.match_index = LogIndex(from.match_index());
  to.conflict_index = LogIndex(from.conflict_index());
  to.conflict_term = Term(from.conflict_term());
  to.prev_log_index = LogIndex(from.prev_log_index());
  to.round = from.round();
  to.sent_at = from_wire(from.sent_at_ns());
  to.full = from.full();
  to.repair = from.repair();
  to.votes_lost = from.votes_lost();
  to.priority = from.priority();
  to.feature_level = static_cast<FeatureLevel>(from.levels_above_first() + 1);
  return {};
}

std::string_view read_id(const wire::SnapshotId& from, SnapshotId& to) {
  to.last.index = LogIndex(from.last_index());
  to.last.term = Term(from.last_term());
  to.last.log_time = LogTime(from.last_log_time_ns());
  to.piece_count = from.piece_count();
  to.hash = from.hash();
  if (to.piece_count == 0 || to.last.index == LogIndex(0)) return "its snapshot is empty";
  return has_only_known_fields(from) ? std::string_view() : kUnknownField;
}

std::string_view read(const wire::SnapshotRequest& from, SnapshotRequest& to) {
  to.term = Term(from.term());
  to.piece = from.piece();
  to.round = from.round();
  to.sent_at = from_wire(from.sent_at_ns());
  to.lease = Duration(static_cast<int64_t>(from.lease_ns()));
  const std::string_view error = read_id(from.id(), to.id);
  if (!error.empty()) return error;
  return to.piece < to.id.piece_count ? std::string_view()
                                      : "its piece number is beyond the end of the snapshot";
}

std::string_view read(const wire::SnapshotReply& from, SnapshotReply& to) {
  to.term = Term(from.term());
  to.next_piece = from.next_piece();
  to.round = from.round();
  to.sent_at = from_wire(from.sent_at_ns());
  return read_id(from.id(), to.id);
}

std::string_view read(const wire::TimeoutNow& from, TimeoutNow& to) {
  to.term = Term(from.term());
  return {};
}

template <class Wire>
Bits128 read_secret(const Wire& from) {
  return {from.secret_high(), from.secret_low()};
}

std::string_view read_execute(const wire::ExecuteRequest& from, ExecuteRequest& to) {
  if (from.command().size() > kCommandBytesMax) return "its command is too long";
  to.session = SessionId(from.session(), read_secret(from));
  to.sequence = from.sequence();
  to.first_outstanding = from.first_outstanding();
  to.command = Bytes::short_lived(from.command());
  return has_only_known_fields(from) ? std::string_view() : kUnknownField;
}

std::string_view read_execute_once(const wire::ExecuteOnceRequest& from, ExecuteOnceRequest& to) {
  if (from.command().size() > kKeyedCommandBytesMax) return "its command is too long";
  if (from.lifetime_ns() == 0 ||
      from.lifetime_ns() > static_cast<uint64_t>(kKeyLifetimeMax.count())) {
    return "the lifetime of its key is zero or too long";
  }
  to.key = {from.key_high(), from.key_low()};
  to.lifetime = Duration(from.lifetime_ns());
  to.command = Bytes::short_lived(from.command());
  to.origin = Origin(from.origin());
  return has_only_known_fields(from) ? std::string_view() : kUnknownField;
}

std::string_view read_query(const wire::QueryRequest& from, QueryRequest& to) {
  if (from.query().size() > kCommandBytesMax) return "its query is too long";
  to.query = from.query();
  to.at_least = {Term(from.at_least_term()), LogIndex(from.at_least_index())};
  to.stale = from.stale();
  return has_only_known_fields(from) ? std::string_view() : kUnknownField;
}

std::string_view read(const wire::ClientRequest& from, ClientRequest& to) {
  to.request_id = from.request_id();
  to.forward = from.forward();
  to.forwarded = from.forwarded();
  to.follows_previous = from.follows_previous();
  const int operation_count = int{from.has_open_session()} + int{from.has_execute()} +
                              int{from.has_execute_once()} + int{from.has_query()} +
                              int{from.has_read_index()} + int{from.has_close_session()};
  if (operation_count != 1) return "its request does not have exactly one operation";
  if (from.has_execute()) {
    return read_execute(from.execute(), get_or_emplace<ExecuteRequest>(to.operation));
  }
  if (from.has_execute_once()) {
    return read_execute_once(from.execute_once(), get_or_emplace<ExecuteOnceRequest>(to.operation));
  }
  if (from.has_query()) {
    return read_query(from.query(), get_or_emplace<QueryRequest>(to.operation));
  }
  if (from.has_read_index()) {
    get_or_emplace<ReadIndexRequest>(to.operation).term = Term(from.read_index().term());
    return has_only_known_fields(from.read_index()) ? std::string_view() : kUnknownField;
  }
  if (from.has_close_session()) {
    const wire::CloseSessionRequest& close = from.close_session();
    to.operation = CloseSessionRequest{SessionId(close.session(), read_secret(close))};
    return has_only_known_fields(close) ? std::string_view() : kUnknownField;
  }
  const wire::OpenSessionRequest& open = from.open_session();
  to.operation = OpenSessionRequest{read_secret(open), open.for_node()};
  return has_only_known_fields(open) ? std::string_view() : kUnknownField;
}

std::string_view read(const wire::ClientResponse& from, ClientResponse& to) {
  if (!wire::Outcome_IsValid(from.outcome())) return "its outcome is out of range";
  if (!wire::Reason_IsValid(from.reason())) return "its reason is out of range";
  if (from.error_msg().size() > kFrameTextBytesMax) return "its error message is too long";
  if (from.reply().size() > kReplyBytesMax) return "its reply is too long";
  if (from.age_ns() > static_cast<uint64_t>(kAgeUnknown.count())) return "its age is out of range";
  to.request_id = from.request_id();
  to.outcome = static_cast<Outcome>(from.outcome());
  to.reason = static_cast<Reason>(from.reason());
  to.index = LogIndex(from.index());
  to.term = Term(from.term());
  to.age = Duration(from.age_ns());
  to.by_lease = from.by_lease();
  to.reply = from.reply();
  to.leader_hint = NodeId(from.leader_hint());
  to.error_msg = from.error_msg();
  return {};
}

template <class Wire, class Struct>
std::string_view parse_body(std::string_view body, Message& message) {
  Wire& parsed = scratch<Wire>();
  if (!parsed.ParseFromArray(body.data(), static_cast<int>(body.size()))) return kUndecodable;
  if (!has_only_known_fields(parsed)) return kUnknownField;
  return read(parsed, get_or_emplace<Struct>(message));
}

// Outcome and Reason are converted by number, so the C++ enums and the protobuf enums must have the
// same values.
static_assert(static_cast<int>(Outcome::kRejected) == wire::Outcome_MAX);
static_assert(static_cast<int>(kReasonMax) == wire::Reason_MAX);

}  // namespace

uint8_t wire_type(const Message& message) {
  // The number that stands for a message type in a frame is the type's position in the variant
  // Message, plus 1. These checks fail if somebody reorders the variant, which would change the
  // numbers.
  static_assert(std::is_same_v<std::variant_alternative_t<0, Message>, VoteRequest>);
  static_assert(std::is_same_v<std::variant_alternative_t<1, Message>, VoteReply>);
  static_assert(std::is_same_v<std::variant_alternative_t<2, Message>, AppendRequest>);
  static_assert(std::is_same_v<std::variant_alternative_t<3, Message>, AppendReply>);
  static_assert(std::is_same_v<std::variant_alternative_t<4, Message>, ClientRequest>);
  static_assert(std::is_same_v<std::variant_alternative_t<5, Message>, ClientResponse>);
  static_assert(std::is_same_v<std::variant_alternative_t<6, Message>, SnapshotRequest>);
  static_assert(std::is_same_v<std::variant_alternative_t<7, Message>, SnapshotReply>);
  static_assert(std::is_same_v<std::variant_alternative_t<8, Message>, TimeoutNow>);
  static_assert(std::variant_size_v<Message> == 9);
  static_assert(static_cast<uint8_t>(WireType::kTimeoutNow) == 9);
  return static_cast<uint8_t>(message.index() + 1);
}

size_t encode_body(const Message& message, std::string& out, uint16_t version) {
  switch (static_cast<WireType>(wire_type(message))) {
    case WireType::kVoteRequest: {
      VoteRequest request = std::get<VoteRequest>(message);
      if (version < 15) {
        request.sent_at.reset();
        request.forwarded_bytes = 0;
      }
      return append_body<wire::VoteRequest>(request, out);
    }
    case WireType::kVoteReply: {
      VoteReply reply = std::get<VoteReply>(message);
      if (version < 15) reply.sent_at.reset();
      return append_body<wire::VoteReply>(reply, out);
    }
    case WireType::kAppendRequest: {
      const auto& request = std::get<AppendRequest>(message);
      if (version >= 15 || !request.releases) return append_body<wire::AppendRequest>(request, out);
      AppendRequest old = request;
      old.releases = false;
      return append_body<wire::AppendRequest>(old, out);
    }
    case WireType::kAppendReply:
      return append_body<wire::AppendReply>(std::get<AppendReply>(message), out);
    case WireType::kClientRequest:
      return append_body<wire::ClientRequest>(std::get<ClientRequest>(message), out);
    case WireType::kClientResponse:
      return append_body<wire::ClientResponse>(std::get<ClientResponse>(message), out);
    case WireType::kSnapshotRequest:
      return append_body<wire::SnapshotRequest>(std::get<SnapshotRequest>(message), out);
    case WireType::kSnapshotReply:
      return append_body<wire::SnapshotReply>(std::get<SnapshotReply>(message), out);
    case WireType::kTimeoutNow:
      return append_body<wire::TimeoutNow>(std::get<TimeoutNow>(message), out);
  }
  CHECK(false, "a message of no known type");
  return 0;
}

std::string_view decode_body(uint8_t type, std::string_view body, Message& message) {
  switch (static_cast<WireType>(type)) {
    case WireType::kVoteRequest: return parse_body<wire::VoteRequest, VoteRequest>(body, message);
    case WireType::kVoteReply: return parse_body<wire::VoteReply, VoteReply>(body, message);
    case WireType::kAppendRequest:
      return parse_body<wire::AppendRequest, AppendRequest>(body, message);
    case WireType::kAppendReply: return parse_body<wire::AppendReply, AppendReply>(body, message);
    case WireType::kClientRequest:
      return parse_body<wire::ClientRequest, ClientRequest>(body, message);
    case WireType::kClientResponse:
      return parse_body<wire::ClientResponse, ClientResponse>(body, message);
    case WireType::kSnapshotRequest:
      return parse_body<wire::SnapshotRequest, SnapshotRequest>(body, message);
    case WireType::kSnapshotReply:
      return parse_body<wire::SnapshotReply, SnapshotReply>(body, message);
    case WireType::kTimeoutNow: return parse_body<wire::TimeoutNow, TimeoutNow>(body, message);
  }
  return "unknown message type";
}

}  // namespace tally
