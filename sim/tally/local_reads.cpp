#include "sim/tally/local_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "core/text.h"
#include "sim/plan/streams.h"
#include "sim/raft/message_narrator.h"
#include "sim/raft/raft_oracles.h"
#include "sim/raft/sim_clients.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"

namespace tally::sim {
namespace {

// The address of a client that runs in the same process as its node. All these clients can share
// one address, because their messages never leave their host. No client on the network has this
// address.
constexpr Endpoint kLocalClient = kFirstClient + 1'000'000;

// The random choices that a client makes for each read: how long it waits first (kPause), what it
// asks for (kQuery), and which kind of read it uses, such as a stale read (kReadKind). Each choice
// gets its own random number.
enum Aspect : uint64_t { kPause = 1, kQuery, kReadKind };

}  // namespace

LocalReads::LocalReads(const HostEnv& env, Workload& workload, RaftOracles& oracles)
    : seed_(env.seed),
      params_(env.params.workload()),
      has_counters_(workload.has_counters()),
      clock_rate_ppm_max_(env.params.clock().rate_ppm_max()),
      queue_(env.queue),
      network_(env.network),
      workload_(workload),
      oracles_(oracles),
      readers_(static_cast<size_t>(env.params.nodes())) {
  const uint64_t first_lane = last_ordinary_lane(params_) + 1;
  for (size_t host = 0; host < readers_.size(); ++host) {
    readers_[host].id.lane = first_lane + host;
  }
}

uint64_t LocalReads::bits(const OperationId& id, uint64_t aspect) const {
  return draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane, id.sequence, aspect);
}

void LocalReads::start() {
  if (params_.local_read_ms() == 0) return;
  for (uint32_t host = 0; host < readers_.size(); ++host) schedule_next(host);
}

void LocalReads::schedule_next(uint32_t host) {
  const auto pause_max = static_cast<uint64_t>(2 * ms(params_.local_read_ms()).count());
  const uint64_t pause = scale(bits(readers_[host].id, kPause), pause_max);
  queue_.push(queue_.now() + Duration(static_cast<int64_t>(pause)), EventKind::kLocalRead, host);
}

std::optional<Envelope> LocalReads::begin_read(uint32_t host) {
  if (stopped_) return std::nullopt;
  Reader& reader = readers_[host];
  ++reader.id.sequence;
  reader.read.Clear();
  workload_.draw_query(bits(reader.id, kQuery), reader.read);
  reader.invoke_ns = queue_.now().time_since_epoch().count();
  reader.read_kind = static_cast<ReadKind>(
      scale(bits(reader.id, kReadKind), static_cast<uint64_t>(ReadKind::kCount)));
  reader.token = reader.read_kind == ReadKind::kToken ? newest_token_ : Token{};
  reader.is_pending = true;
  reader.committed = oracles_.committed_index();
  reader.index.reset();
  schedule_next(host);
  if (MessageNarrator* messages = narrator_of(network_)) {
    constexpr const char* kPromises[] = {", by a read index", "", ", with a token",
                                         ", which may be stale"};
    messages->narrator().write_line(
        {queue_.now(), Who::client(client_of_lane(reader.id.lane)),
         fmt::format("asks n{} within its process: {}{}{}", host + 1, query_text(reader),
                     kPromises[static_cast<size_t>(reader.read_kind)],
                     reader.read_kind == ReadKind::kToken
                         ? fmt::format(" for entry {}", reader.token.index.value())
                         : "")});
  }
  ClientRequest request;
  request.request_id = reader.id.sequence;
  if (reader.read_kind == ReadKind::kReadIndex) {
    request.operation = ReadIndexRequest{};
  } else {
    request.operation = QueryRequest{workload_.request(reader.id, reader.read), reader.token,
                                     reader.read_kind == ReadKind::kStale};
  }
  return Envelope{kLocalClient, endpoint_of(NodeId(host + 1)), std::move(request)};
}

bool LocalReads::take_answer(uint32_t host, const Envelope& envelope) {
  if (envelope.to != kLocalClient) return false;
  Reader& reader = readers_[host];
  const auto& answer = std::get<ClientResponse>(envelope.message);
  if (!reader.is_pending || answer.request_id != reader.id.sequence) return true;
  if (answer.outcome == Outcome::kOk && reader.read_kind == ReadKind::kReadIndex) {
    reader.index = answer.index;
    tell_answer(reader, fmt::format("the read index {}", answer.index.value()));
    check_answer(reader, answer.index, Duration(0));
    return true;
  }
  reader.is_pending = false;
  if (answer.outcome == Outcome::kRejected) check_rejection(host, answer);
  if (answer.outcome != Outcome::kOk) return true;
  check_answer(reader, answer.index, answer.age);
  if (answer.age == Duration(0)) {
    record_answer(reader,
                  {.status = Operation::Status::kOk, .index = answer.index, .reply = answer.reply});
  } else {
    tell_answer(reader,
                fmt::format("an answer from its state after entry {}, {}", answer.index.value(),
                            answer.age == kAgeUnknown
                                ? "of unknown age"
                                : fmt::format("at most {} ms old", ms_text(answer.age.count()))));
  }
  if (answer.index > newest_token_.index) newest_token_ = {answer.term, answer.index};
  return true;
}

void LocalReads::after_step(const TallyHost& host) {
  if (params_.local_read_ms() == 0) return;
  const LogIndex committed = oracles_.committed_index();
  if (commit_history_.empty() || commit_history_.back().index < committed) {
    commit_history_.push_back({queue_.now(), committed});
  }
  Reader& reader = readers_[host.number()];
  if (!reader.is_pending || !reader.index) return;
  const ReplicatedState& state = host.node().state();
  if (state.applied_index() < *reader.index || state.is_within_entry()) return;
  reader.is_pending = false;
  record_answer(reader, answer_query(state.machine(), workload_.request(reader.id, reader.read),
                                     state.applied_index()));
}

// Called when a node rejects a read. This is a bug, unless the state machine has refused the query
// or given too long a reply. The counters never do either. For other state machines, the witness
// later compares the rejection with the model.
void LocalReads::check_rejection(uint32_t host, const ClientResponse& answer) {
  Reader& reader = readers_[host];
  if (has_counters_) {
    oracles_.violate(Oracle::kReads, "a read is rejected",
                     fmt::format("n{} rejects a read: {}", host + 1, answer.error_msg));
    return;
  }
  check_answer(reader, answer.index, allows_old_data(reader) ? kAgeUnknown : Duration(0));
  // A read that allows old data may have seen any state since the start of the run.
  if (allows_old_data(reader)) reader.invoke_ns = 0;
  record_answer(reader, {.status = Operation::Status::kRejected, .index = answer.index});
}

// A node has answered a read, and says: "My data includes log entry `index`, and is at most `age`
// old." This function checks that claim. It also checks that the client allowed data that old.
void LocalReads::check_answer(const Reader& reader, LogIndex index, Duration age) {
  const NodeId node(reader.id.lane - readers_.front().id.lane + 1);
  const FailureText who =
      reader.read_kind == ReadKind::kReadIndex
          ? mentioning("{} gives a read the read index {}", node, index)
          : mentioning("{} answers a read from the state after entry {}", node, index);
  if (index < reader.token.index) {
    oracles_.violate(Oracle::kReads, "a token is ignored",
                     who + mentioning(", but the client's token requires at least entry {}",
                                      reader.token.index));
  }
  if (age != Duration(0) && !allows_old_data(reader)) {
    oracles_.violate(
        Oracle::kReads, "a read is stale although its client did not allow this",
        who + " and says that it may be stale, but the client needs an up-to-date answer");
  }
  // If the node says that its answer is at most 50 ms old, for example, the answer must include
  // everything that was already committed 50 ms ago.
  const LogIndex needed = age == Duration(0) ? reader.committed : committed_before(age);
  if (index < needed) {
    oracles_.violate(
        Oracle::kReads, "a read returns older data than it promises",
        who + mentioning(", but the answer must include entry {}, which was committed {}", needed,
                         age == Duration(0) ? "before the read began"
                                            : "longer ago than the age that the answer states"),
        {}, {}, needed);
  }
}

// Returns what the commit index was `age` ago. Looks slightly further back, to allow for clock
// drift.
LogIndex LocalReads::committed_before(Duration age) const {
  if (age == kAgeUnknown) return LogIndex(0);
  // `age` was measured with a node's clock, which may run slow. Compute how much time may really
  // have passed. For example, 99 ms on a clock that is 1% slow are really 100 ms.
  const auto longest =
      static_cast<__int128>(age.count()) * kMillion / (kMillion - clock_rate_ppm_max_);
  const __int128 at = queue_.now().time_since_epoch().count() - longest - kMillion;
  const auto later = std::partition_point(
      commit_history_.begin(), commit_history_.end(),
      [&](const CommittedAt& each) { return each.at.time_since_epoch().count() < at; });
  return later == commit_history_.begin() ? LogIndex(0) : std::prev(later)->index;
}

// Stores the result of a read together with its times, for the workload to judge after the run.
void LocalReads::record_answer(const Reader& reader, OperationResult result) {
  result.invoke_ns = reader.invoke_ns;
  result.return_ns = queue_.now().time_since_epoch().count();
  if (narrator_of(network_) != nullptr) {
    tell_answer(reader,
                fmt::format("{} from its state after entry {}",
                            result.reply.empty() ? "no reply" : workload_.reply_text(result.reply),
                            result.index.value()));
  }
  completed_reads_.push_back({reader.id, reader.read, std::move(result)});
}

std::string LocalReads::query_text(const Reader& reader) const {
  return printable(workload_.query_text(workload_.request(reader.id, reader.read)));
}

// The client's line follows that of the step in which its node answers.
void LocalReads::tell_answer(const Reader& reader, const std::string& answer) const {
  MessageNarrator* messages = narrator_of(network_);
  if (messages == nullptr) return;
  const uint64_t host = reader.id.lane - readers_.front().id.lane;
  const Who client = Who::client(client_of_lane(reader.id.lane));
  Narrator::Pending& node = messages->narrator().pending(host);
  node.effects.insert(node.effects.begin(), {"answers " + to_string(client)});
  node.later_lines.push_back(
      {queue_.now(), client,
       fmt::format("from n{}, for '{}': {}", host + 1, query_text(reader), printable(answer))});
}

void LocalReads::finish() {
  for (CompletedRead& completed : completed_reads_) {
    workload_.record(completed.id, completed.read, std::move(completed.result));
  }
  completed_reads_.clear();
}

}  // namespace tally::sim
