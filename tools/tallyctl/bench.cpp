#include "tools/tallyctl/bench.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <csignal>
#include <cstdio>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "core/counter/history.h"
#include "core/counter/operations.h"
#include "core/draw.h"
#include "core/json.h"
#include "net/posix/posix_platform.h"
#include "tools/tallyctl/new_file.h"

namespace tally::tools {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// A histogram of latencies. The width of each bucket is at most 1.6 % of the bucket's lower bound,
// so a percentile read from the histogram is wrong by at most 1.6 %.
class Latencies {
 public:
  void add(Duration latency) {
    const auto ns = static_cast<uint64_t>(std::max<int64_t>(latency.count(), 0));
    const size_t bucket = bucket_of(ns);
    if (counts_.size() <= bucket) counts_.resize(bucket + 1);
    ++counts_[bucket];
    ++total_;
    max_ns_ = std::max(max_ns_, ns);
  }

  double quantile_us(double quantile) const {
    auto left = static_cast<uint64_t>(quantile * static_cast<double>(total_));
    for (size_t bucket = 0; bucket < counts_.size(); ++bucket) {
      if (counts_[bucket] > left) {
        return std::min(static_cast<double>(upper_of(bucket)) / 1000, max_us());
      }
      left -= counts_[bucket];
    }
    return max_us();
  }
  double max_us() const { return static_cast<double>(max_ns_) / 1000; }
  uint64_t total() const { return total_; }

 private:
  // The resolution of the histogram. Each range from one power of two to the next, such as 1024 to
  // 2048 ns, is divided into 2^kBits = 64 buckets.
  static constexpr int kBits = 6;

  static size_t bucket_of(uint64_t ns) {
    const int shift = std::max(0, static_cast<int>(std::bit_width(ns)) - kBits - 1);
    return (static_cast<size_t>(shift) << kBits) + static_cast<size_t>(ns >> shift);
  }
  // Returns the upper bound of a bucket in nanoseconds.
  static uint64_t upper_of(size_t bucket) {
    const size_t shift = bucket < (size_t{2} << kBits) ? 0 : (bucket >> kBits) - 1;
    return (static_cast<uint64_t>(bucket - (shift << kBits)) + 1) << shift;
  }

  std::vector<uint64_t> counts_;
  uint64_t total_ = 0;
  uint64_t max_ns_ = 0;
};

// Set when the user presses Ctrl-C. No new operations are started then, but the results so far are
// printed.
volatile std::sig_atomic_t interrupted = 0;

class Bench {
 public:
  Bench(const ClusterFlags& flags, const Cluster& cluster, const BenchOptions& options)
      : flags_(flags),
        cluster_(cluster),
        options_(options),
        seed_(random_word()),
        prefix_(options.prefix.empty() ? fmt::format("bench-{:08x}", seed_ >> 32) : options.prefix),
        only_counter_(prefix_) {}

  int run();

 private:
  // Holds one operation while it is in flight. With --pipeline 8, each client has eight reusable
  // slots, so it can run eight operations at once.
  struct Slot {
    // The client id to record in the history file.
    uint64_t lane = 0;
    uint64_t sequence = 0;
    bool busy = false;
    bool is_get = false;
    Bytes counter;
    int64_t delta = 0;
    // When the operation was scheduled to start. We measure latency from here, so that a late start
    // counts as latency too.
    Time due;
  };
  // One client of the benchmark, with its operations in flight.
  struct BenchClient {
    std::unique_ptr<CtlClient> client;
    std::vector<Slot> slots;
    // The indexes of the slots that are waiting for their next operation. Used only when the
    // benchmark runs at full speed (no --rate).
    std::vector<size_t> free_slots;
  };

  NodeId find_leader() const;
  void add_client(uint64_t number, NodeId leader);
  uint64_t due_count(Time until) const;
  Time due_at(uint64_t number) const;
  void begin_due(Time now);
  void fill_free_slots(BenchClient& bench_client, Time now);
  void begin(BenchClient& bench_client, size_t slot, Time due, Time now);
  void on_done(BenchClient& bench_client, const Client::Done& done, Time now);
  void record(const Slot& slot, const Client::Done& done, Time now);
  void flush_history(Time now);
  void show_progress(Time now);
  int end(Time now);
  int report(Time now);
  // Returns an error message if no node can be reached because --peers is missing or wrong (see
  // CtlClient::peers_error()).
  std::string peers_error() const {
    return bench_clients_.front().client->peers_error(flags_.has_peers);
  }
  bool may_begin(Time now) const {
    return interrupted == 0 && now < ends_at_ &&
           (options_.operations == 0 || begun_ < options_.operations);
  }

  const ClusterFlags& flags_;
  const Cluster& cluster_;
  const BenchOptions& options_;
  const uint64_t seed_;
  // The names of all counters begin with this text. The default prefix is random, so that each
  // benchmark uses new counters, which start at 0. `tallysim check` relies on this start value when
  // it verifies the benchmark's results.
  const std::string prefix_;
  // The name of the counter, if the benchmark uses only one. It is stored here to avoid creating
  // the same string for each operation.
  const Bytes only_counter_;
  std::deque<BenchClient> bench_clients_;
  // Each benchmark client has a fixed number of slots for running operations. This queue lists the
  // free slots of all clients, each as a client and an index. Used only with --rate.
  std::deque<std::pair<BenchClient*, size_t>> free_slot_queue_;
  Time began_at_;
  Time ends_at_;
  Time progress_at_;
  Time history_flush_at_;
  uint64_t begun_ = 0;
  // Used only with --rate: the number of operations that were due but never started, because all
  // clients were busy until the benchmark ended.
  uint64_t not_begun_ = 0;
  bool load_ended_ = false;  // open loop: no more operations are started
  uint64_t next_lane_ = 1;
  std::array<uint64_t, 4> outcomes_{};  // how many operations ended with each Outcome
  // Latencies measured from the time at which each operation should have started. They include the
  // time in which an operation had to wait because all clients were busy.
  Latencies latencies_;
  // Latencies measured from the time at which each operation was first sent. If an operation was
  // sent late because all clients were busy, that delay is not included.
  Latencies since_sent_;
  std::FILE* history_ = nullptr;
  std::string history_error_;  // why the history could not be written; empty: no error
  std::string line_;
};

// Asks all nodes who the leader is, and returns the first leader that is named. Returns kNoNode if
// no node names one within half a second. The clients must then find the leader themselves.
NodeId Bench::find_leader() const {
  net::NetMessage question;
  question.mutable_status_request();
  const auto knows = [](const NodeAnswer& answer) { return answer.message.status().leader() != 0; };
  const Duration timeout = std::min<Duration>(timeout_of(flags_), milliseconds(500));
  for (const NodeAnswer& answer : ask_nodes(cluster_, question, timeout, knows)) {
    if (knows(answer)) return NodeId(answer.message.status().leader());
  }
  return kNoNode;
}

void Bench::add_client(uint64_t number, NodeId leader) {
  ClientConfig config = client_config(flags_, cluster_, draw(seed_, 1, number));
  config.first_node = leader;
  config.retry = options_.retry;
  config.operations_max = options_.pipeline;
  BenchClient& bench_client = bench_clients_.emplace_back();
  bench_client.slots.resize(options_.pipeline);
  for (Slot& slot : bench_client.slots) slot.lane = next_lane_++;
  bench_client.client = std::make_unique<CtlClient>(
      cluster_, config, [this, &bench_client](const Client::Done& done, Time now) {
        on_done(bench_client, done, now);
      });
}

// Starts a new operation in the client's slot number `index`. Its latency is measured from `due`,
// the planned start time.
// REQUIRES: the slot is free.
void Bench::begin(BenchClient& bench_client, size_t index, Time due, Time now) {
  Slot& slot = bench_client.slots[index];
  const uint64_t number = begun_++;
  slot.busy = true;
  slot.due = due;
  ++slot.sequence;
  slot.is_get = scale(draw(seed_, 2, number), 100) < options_.get_percent;
  slot.counter = options_.names == 1
                     ? only_counter_
                     : Bytes::short_lived(fmt::format(
                           "{}-{}", prefix_, scale(draw(seed_, 3, number), options_.names)));
  const bool negative = options_.mixed_signs && (draw(seed_, 4, number) & 1) != 0;
  slot.delta = negative ? -options_.delta : options_.delta;
  if (slot.is_get) {
    bench_client.client->start(now, index, Client::Query{value_query(slot.counter.view())});
  } else {
    bench_client.client->start(
        now, index,
        Client::Execute{increment_command({.name = slot.counter.view(), .delta = slot.delta})});
  }
}

// Returns how many operations should have started before the time `until`. Used only for an open
// loop, in which operations start at a fixed rate.
uint64_t Bench::due_count(Time until) const {
  const auto ns = static_cast<unsigned __int128>((until - began_at_).count());
  const auto count = static_cast<uint64_t>((ns * options_.rate + 999'999'999) / 1'000'000'000);
  return options_.operations == 0 ? count : std::min(count, options_.operations);
}

// Returns the time at which operation number `number` should start. The first operation has the
// number 0. Used only for an open loop, in which operations start at a fixed rate.
Time Bench::due_at(uint64_t number) const {
  const auto billions = static_cast<unsigned __int128>(number) * 1'000'000'000;
  return began_at_ + Duration(static_cast<int64_t>(billions / options_.rate));
}

// Starts the operations that are due according to --rate. Does nothing without --rate.
void Bench::begin_due(Time now) {
  if (options_.rate == 0 || load_ended_) return;
  const uint64_t due = due_count(std::min(now, ends_at_));
  for (size_t left = free_slot_queue_.size(); left > 0 && begun_ < due; --left) {
    const auto [bench_client, slot] = free_slot_queue_.front();
    free_slot_queue_.pop_front();
    if (bench_client->client->has_room()) {
      // Pass the time at which the operation was due, so that a late start counts as latency.
      begin(*bench_client, slot, due_at(begun_), now);
    } else {
      free_slot_queue_.emplace_back(bench_client, slot);
    }
  }
  load_ended_ = !may_begin(now);
  // At the end, count the operations that were scheduled but never started. The report must mention
  // them, because the measured latencies look too good without them.
  if (load_ended_) not_begun_ = due - begun_;
}

void Bench::on_done(BenchClient& bench_client, const Client::Done& done, Time now) {
  Slot& slot = bench_client.slots[done.operation_id];
  ++outcomes_[static_cast<size_t>(done.outcome)];
  if (done.outcome == Outcome::kOk) {
    latencies_.add(now - slot.due);
    since_sent_.add(now - done.first_sent_at.value_or(slot.due));
  }
  if (history_ != nullptr) record(slot, done, now);
  // An operation with an unknown outcome may still be running. Record later operations under a new
  // client id (`lane`), because one client's operations must not overlap in the history.
  if (done.outcome == Outcome::kUnknown) {
    slot.lane = next_lane_++;
    slot.sequence = 0;
  }
  slot.busy = false;
  if (options_.rate != 0) {
    free_slot_queue_.emplace_back(&bench_client, done.operation_id);
  } else {
    bench_client.free_slots.push_back(done.operation_id);
    fill_free_slots(bench_client, now);
  }
}

// Starts new operations on `bench_client` until it has no room for more. Not used with --rate.
void Bench::fill_free_slots(BenchClient& bench_client, Time now) {
  // has_room() can be false even if few requests are in flight. For example, while request 1 is
  // unanswered, the client may send requests up to number 64 (kSessionWindow). Request 65 must wait
  // for that answer.
  while (!bench_client.free_slots.empty() && bench_client.client->has_room() && may_begin(now)) {
    const size_t slot = bench_client.free_slots.back();
    bench_client.free_slots.pop_back();
    begin(bench_client, slot, now, now);
  }
}

void Bench::record(const Slot& slot, const Client::Done& done, Time now) {
  Operation operation;
  operation.client = slot.lane;
  operation.sequence = slot.sequence;
  operation.kind = slot.is_get ? Operation::Kind::kGet : Operation::Kind::kAdd;
  operation.counter = slot.counter.view();
  operation.delta = slot.is_get ? 0 : slot.delta;
  operation.invoke_ns = done.first_sent_at.value_or(slot.due).time_since_epoch().count();
  operation.return_ns = now.time_since_epoch().count();
  switch (done.outcome) {
    case Outcome::kOk:
      operation.status = Operation::Status::kOk;
      operation.value = first_answer(done.reply).value;
      break;
    case Outcome::kNotApplied: operation.status = Operation::Status::kFailed; break;
    case Outcome::kUnknown:
      operation.status = Operation::Status::kUnknown;
      operation.return_ns.reset();
      break;
    case Outcome::kRejected:
      operation.status = Operation::Status::kRejected;
      operation.reject_reason = first_answer(done.reply).error == CounterAnswer::Error::kOverflow
                                    ? Operation::RejectReason::kOverflow
                                    : Operation::RejectReason::kBounds;
      break;
  }
  line_.clear();
  write_history_line(operation, line_);
  const bool written = std::fwrite(line_.data(), 1, line_.size(), history_) == line_.size();
  if (!written && history_error_.empty()) history_error_ = errno_text(options_.history);
}

// Flushes the history file several times per second. Otherwise, errors such as a full disk would be
// noticed only at the end.
void Bench::flush_history(Time now) {
  if (history_ == nullptr || now < history_flush_at_) return;
  history_flush_at_ = now + milliseconds(200);
  if (std::fflush(history_) != 0 && history_error_.empty()) {
    history_error_ = errno_text(options_.history);
  }
}

void Bench::show_progress(Time now) {
  if (now < progress_at_) return;
  progress_at_ = now + milliseconds(500);
  if (isatty(STDERR_FILENO) == 0) return;
  const double elapsed = std::chrono::duration<double>(now - began_at_).count();
  const double left = std::max(0.0, std::chrono::duration<double>(ends_at_ - now).count());
  fmt::print(stderr, "\r{} done, {:.0f} per second, {:.0f} s left   ", latencies_.total(),
             static_cast<double>(latencies_.total()) / elapsed, left);
}

int Bench::run() {
  // After the first Ctrl-C, the benchmark starts no new operations and waits for those in flight.
  // The handler also restores the default action of the signal, so that a second Ctrl-C ends the
  // process immediately.
  std::signal(SIGINT, [](int /*signal*/) {
    interrupted = 1;
    std::signal(SIGINT, SIG_DFL);
  });
  const NodeId leader = options_.spread ? kNoNode : find_leader();
  if (!options_.history.empty()) {
    if (!may_replace(options_.history, R"({"client":)", "a history")) return kExitUsage;
    history_ = std::fopen(options_.history.c_str(), "we");
    if (history_ == nullptr) {
      fmt::print(stderr, "tallyctl: {}\n", errno_text(options_.history));
      return kExitUsage;
    }
  }
  for (uint64_t i = 0; i < options_.clients; ++i) add_client(i, leader);
  began_at_ = monotonic_now();
  ends_at_ = began_at_ + seconds(static_cast<int64_t>(options_.seconds));
  for (BenchClient& bench_client : bench_clients_) {
    for (size_t slot = 0; slot < bench_client.slots.size(); ++slot) {
      if (options_.rate != 0) {
        free_slot_queue_.emplace_back(&bench_client, slot);
      } else if (may_begin(began_at_)) {
        begin(bench_client, slot, began_at_, began_at_);
      }
    }
  }
  for (;;) {
    const Time now = monotonic_now();
    begin_due(now);
    bool open = false;
    Time deadline = now + (options_.rate != 0 ? milliseconds(1) : milliseconds(100));
    for (BenchClient& bench_client : bench_clients_) {
      bench_client.client->process_pending();
      open = open || bench_client.client->open_count() > 0;
      deadline = std::min(deadline, bench_client.client->next_wake_at());
    }
    show_progress(now);
    flush_history(now);
    // If all nodes have refused the handshake, for example because they belong to another cluster,
    // no operation will ever be answered. So end the benchmark.
    const bool refused = bench_clients_.front().client->is_refused_by_all();
    const bool useless = refused || !peers_error().empty() || !history_error_.empty();
    if (useless || (!open && !may_begin(now))) break;
    cluster_.platform->poll(deadline, Poll::kAll);
  }
  if (isatty(STDERR_FILENO) != 0) fmt::print(stderr, "\n");
  const int exit = end(monotonic_now());
  for (BenchClient& bench_client : bench_clients_) bench_client.client->close_session();
  return exit;
}

// Closes the history file, and prints the results. Returns the exit code.
int Bench::end(Time now) {
  if (history_ != nullptr && std::fclose(history_) != 0 && history_error_.empty()) {
    history_error_ = errno_text(options_.history);
  }
  const int exit = report(now);
  if (history_error_.empty()) return exit;
  fmt::print(stderr, "tallyctl: --history: {}. The file does not contain all operations\n",
             history_error_);
  return kExitUsage;
}

int Bench::report(Time now) {
  if (const std::string error = peers_error(); !error.empty()) {
    fmt::print(stderr, "tallyctl: {}\n", error);
    return kExitUsage;
  }
  const double elapsed = std::chrono::duration<double>(std::min(now, ends_at_) - began_at_).count();
  const double rate = static_cast<double>(latencies_.total()) / elapsed;
  const double begun_rate = static_cast<double>(begun_) / elapsed;
  const auto count = [&](Outcome outcome) { return outcomes_[static_cast<size_t>(outcome)]; };
  if (flags_.json) {
    const auto rounded = [](double number, int digits = 1) {
      return Json::verbatim(fmt::format("{:.{}f}", number, digits));
    };
    flags_.console.print_json({{"clients", options_.clients},
                               {"pipeline", options_.pipeline},
                               {"rate", options_.rate},
                               {"seconds", rounded(elapsed, 3)},
                               {"ok", count(Outcome::kOk)},
                               {"unknown", count(Outcome::kUnknown)},
                               {"rejected", count(Outcome::kRejected)},
                               {"not_applied", count(Outcome::kNotApplied)},
                               {"not_begun", not_begun_},
                               {"wanted_per_second", options_.rate == 0 ? Json() : options_.rate},
                               {"begun_per_second", rounded(begun_rate, 0)},
                               {"ok_per_second", rounded(rate, 0)},
                               {"percentiles_are_lower_bound", not_begun_ > 0},
                               {"p50_us", rounded(latencies_.quantile_us(0.5))},
                               {"p90_us", rounded(latencies_.quantile_us(0.9))},
                               {"p99_us", rounded(latencies_.quantile_us(0.99))},
                               {"p999_us", rounded(latencies_.quantile_us(0.999))},
                               {"max_us", rounded(latencies_.max_us())},
                               {"sent_p50_us", rounded(since_sent_.quantile_us(0.5))},
                               {"sent_p99_us", rounded(since_sent_.quantile_us(0.99))}});
  } else {
    fmt::print("{} ok, {} unknown, {} rejected, {} not applied in {:.1f} s: {:.0f} per second\n",
               count(Outcome::kOk), count(Outcome::kUnknown), count(Outcome::kRejected),
               count(Outcome::kNotApplied), elapsed, rate);
    if (options_.rate != 0) {
      fmt::print("target {} per second, started {:.0f} per second, {} never started\n",
                 options_.rate, begun_rate, not_begun_);
    }
    fmt::print("latency (us): p50 {:.0f}, p90 {:.0f}, p99 {:.0f}, p99.9 {:.0f}, max {:.0f}\n",
               latencies_.quantile_us(0.5), latencies_.quantile_us(0.9),
               latencies_.quantile_us(0.99), latencies_.quantile_us(0.999), latencies_.max_us());
    if (not_begun_ > 0) {
      fmt::print(
          "the real latencies are higher, because these figures leave out the operations that were "
          "never started\n");
    }
  }
  if (count(Outcome::kOk) > 0) return kExitDone;
  const std::string node_errors = bench_clients_.front().client->node_errors();
  fmt::print(stderr, "tallyctl: no operation succeeded; {}\n",
             node_errors.empty() ? "no node reported an error" : node_errors);
  if (count(Outcome::kUnknown) > 0) return kExitUnknown;
  return bench_clients_.front().client->is_refused_by_most() ? kExitUsage : kExitNotApplied;
}

}  // namespace

int bench(const ClusterFlags& flags, const Cluster& cluster, const BenchOptions& options) {
  return Bench(flags, cluster, options).run();
}

}  // namespace tally::tools
