// snapshot_bench: measures how long taking a snapshot delays the state machine. `./dev bench parts`
// runs it.
//
// The state machine holds 1,000,000 counters. The benchmark has several turns. In each turn, it
// applies increments in batches of 16, like a busy node, first while snapshots are being taken, and
// then for the same time without snapshots. With --records, the state machine holds labelled
// records instead, and each increment is replaced by a command that changes a record.
//
// A snapshot is copied in small steps, and divided into pieces. When a piece has been written, the
// next steps fill the following piece. The thread that applies increments also computes the
// checksums and writes to the page cache, because SnapshotStore and PosixDisk do both on the node's
// thread. A second thread syncs the file after each MiB.
//
// For each turn, the program prints the longest time between two applied increments, with and
// without snapshots. At the end, it prints the medians over all turns. The times are measured both
// as wall time, which includes time that other programs took, and as the thread's CPU time. The
// program also prints how much memory a snapshot needs.
#include <fcntl.h>
#include <fmt/format.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/counter/counters.h"
#include "core/draw.h"
#include "core/node/node.h"
#include "core/records/records.h"
#include "core/session/snapshot.h"
#include "core/wire/record.h"

namespace tally::tools {
namespace {

constexpr uint64_t kCounterCount = 1'000'000;
constexpr int kTurns = 11;
constexpr int kIncrementsPerStep = 16;
constexpr int64_t kTurnNsMin = 1'000'000'000;
// The maximum number of snapshot bytes that are copied in one step. It is the same as in a real
// node (core/node/snapshots.cpp).
constexpr size_t kEncodeStepBytes = 2 << 10;
constexpr uint64_t kSyncBytes = uint64_t{1} << 20;

int64_t clock_ns(clockid_t clock) {
  timespec now{};
  clock_gettime(clock, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

// Returns the resident memory of this process in MiB.
double resident_mib() {
  std::ifstream statm("/proc/self/statm");
  uint64_t all_pages = 0;
  uint64_t resident_pages = 0;
  statm >> all_pages >> resident_pages;
  return static_cast<double>(resident_pages) * 4096 / (1 << 20);
}

// The file to which snapshots are written. The caller's thread writes the data, and a second thread
// syncs the file. The second thread also records the peak memory usage of the process.
class SnapshotFile {
 public:
  explicit SnapshotFile(const char* path)
      : file_(::open(path, O_CREAT | O_TRUNC | O_WRONLY, 0600)), worker_([this] { run(); }) {}
  ~SnapshotFile() {
    stop_ = true;
    worker_.join();
    ::close(file_);
  }
  SnapshotFile(const SnapshotFile&) = delete;
  SnapshotFile& operator=(const SnapshotFile&) = delete;

  // Returns true if no sync is in progress, so that the next piece of the snapshot can be written.
  bool idle() const { return !syncing_.load(std::memory_order_acquire); }
  double resident_mib_max() const { return resident_mib_max_; }

  // Appends a piece of the snapshot to the file. Piece 0 starts a new snapshot at the beginning of
  // the file.
  // REQUIRES: idle().
  void write_piece(uint64_t number, std::string_view piece) {
    if (number == 0) {
      hash_ = 0;
      offset_ = 0;
    }
    hash_ = snapshot_hash(hash_, piece);
    record_.clear();
    append_record({.type = RecordType::kPiece,
                   .index = number,
                   .term = hash_,
                   .log_time_ns = 0,
                   .payload = piece},
                  record_);
    const auto at = static_cast<off_t>(offset_);
    if (::pwrite(file_, record_.data(), record_.size(), at) < 0) std::perror("snapshot_bench");
    offset_ += record_.size();
    unsynced_bytes_ += record_.size();
    if (unsynced_bytes_ < kSyncBytes) return;
    unsynced_bytes_ = 0;
    syncing_.store(true, std::memory_order_release);
  }

 private:
  void run() {
    while (!stop_) {
      resident_mib_max_ = std::max(resident_mib_max_.load(), resident_mib());
      if (syncing_.load(std::memory_order_acquire)) {
        if (::fdatasync(file_) != 0) std::perror("snapshot_bench");
        syncing_.store(false, std::memory_order_release);
      }
      std::this_thread::sleep_for(std::chrono::microseconds(500));
    }
  }

  const int file_;
  std::string record_;
  uint64_t hash_ = 0;
  uint64_t offset_ = 0;
  uint64_t unsynced_bytes_ = 0;
  std::atomic<bool> syncing_{false};
  std::atomic<bool> stop_{false};
  std::atomic<double> resident_mib_max_{0};
  std::thread worker_;
};

// The timings that one benchmark run has measured.
struct TurnTimings {
  // The duration of the run, in nanoseconds.
  int64_t turn_ns = 0;
  // The longest pause between two increments, measured in both wall time and CPU time. Both values
  // are in microseconds.
  double wall_longest = 0;
  double cpu_longest = 0;
};

// Measures how long background work, such as taking a snapshot, delays increments. It applies
// increments to a state machine with 1,000,000 counters or records, and measures the pauses between
// them.
class Bench {
 public:
  explicit Bench(bool has_records)
      : has_records_(has_records),
        state_(has_records ? std::unique_ptr<StateMachine>(std::make_unique<Records>())
                           : std::make_unique<Counters>()) {
    LogCommand open{.kind = LogCommand::Kind::kOpenSession};
    open.timeout_ns = std::numeric_limits<uint64_t>::max();
    open.session_count_max = 10;
    apply(open);
    session_ = SessionId(index_);
    for (uint64_t i = 0; i < kCounterCount; ++i) increment(i);
  }

  // Increments counters for at least `turn_ns` nanoseconds, and returns the longest pause between
  // two increments.
  //
  // After every kIncrementsPerStep increments, this function calls `step(keep_going)` to do
  // background work, such as writing a snapshot. `keep_going` is true until `turn_ns` has passed.
  // `step` must return true once its work is finished.
  template <class Step>
  TurnTimings turn(int64_t turn_ns, Step step) {
    TurnTimings timings;
    int64_t wall = 0;
    int64_t cpu = 0;
    const int64_t begin = clock_ns(CLOCK_MONOTONIC);
    const int64_t end = begin + turn_ns;
    int64_t wall_before = begin;
    int64_t cpu_before = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    // Keep going until the time is up, but never stop in the middle of a snapshot.
    for (bool done = true; wall_before < end || !done; done = step(wall_before < end)) {
      for (int i = 0; i < kIncrementsPerStep; ++i) {
        increment(draw(7, index_) % kCounterCount);
        const int64_t wall_now = clock_ns(CLOCK_MONOTONIC);
        const int64_t cpu_now = clock_ns(CLOCK_THREAD_CPUTIME_ID);
        wall = std::max(wall, wall_now - wall_before);
        cpu = std::max(cpu, cpu_now - cpu_before);
        wall_before = wall_now;
        cpu_before = cpu_now;
      }
    }
    timings.turn_ns = wall_before - begin;
    timings.wall_longest = static_cast<double>(wall) / 1000;
    timings.cpu_longest = static_cast<double>(cpu) / 1000;
    return timings;
  }

  ReplicatedState& state() { return state_; }

 private:
  void apply(const LogCommand& command) {
    ++index_;
    data_.clear();
    append_log_command(command, data_);
    state_.apply(
        Entry{LogIndex(index_), Term(1), LogTime(index_), EntryType::kCommand, Bytes(data_)});
  }
  void increment(uint64_t number) {
    ++sequence_;
    const std::string name = fmt::format("counter-{:08}", number);
    const Bytes command =
        has_records_
            ? Bytes::short_lived(fmt::format("put t {} env=prod rack={}", name, index_ % 100))
            : increment_command({.name = name, .delta = 1});
    LogCommand execute{.kind = LogCommand::Kind::kExecute};
    execute.session = session_;
    execute.sequence = sequence_;
    execute.first_outstanding = sequence_;
    execute.command = command.view();
    apply(execute);
  }

  const bool has_records_;
  ReplicatedState state_;
  std::string data_;  // the data of the last log entry; kept here to reuse its memory
  uint64_t index_ = 0;
  uint64_t sequence_ = 0;
  SessionId session_;
};

// Keeps a snapshot in progress throughout a measurement, so that we can see how much snapshots
// delay increments.
class SnapshotWriter {
 public:
  SnapshotWriter(ReplicatedState& state, SnapshotFile& file, uint64_t piece_bytes)
      : state_(state), file_(file), piece_bytes_(piece_bytes) {}

  // Writes a little more of the current snapshot. After finishing one, starts another if
  // `keep_going` is true, and otherwise returns true to say that all work is done.
  bool step(bool keep_going) {
    if (!file_.idle()) return false;
    if (!encoder_) {
      if (!keep_going) return true;
      encoder_.emplace(state_, piece_bytes_);
      pieces_ = 0;
      bytes_ = 0;
    }
    if (!encoder_->encode_some(kEncodeStepBytes)) return false;
    if (encoder_->take_piece(piece_)) {
      ++count_;
      encoder_.reset();
    }
    bytes_ += piece_.size();
    file_.write_piece(pieces_++, piece_);
    return false;
  }

  int count() const { return count_; }
  uint64_t bytes() const { return bytes_; }  // the size of the last snapshot

 private:
  ReplicatedState& state_;
  std::optional<SnapshotEncoder> encoder_;  // reads the current snapshot
  SnapshotFile& file_;
  const uint64_t piece_bytes_;
  std::string piece_;
  uint64_t pieces_ = 0;
  uint64_t bytes_ = 0;
  int count_ = 0;
};

double median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

void print_medians(const char* clock, const std::vector<double>& without,
                   const std::vector<double>& with) {
  fmt::print("{}: median of the longest gaps {:.0f} us without, {:.0f} us with: {:.2f} times\n",
             clock, median(without), median(with), median(with) / median(without));
}

int main(int argc, char** argv) {
  const bool has_records = argc > 1 && std::strcmp(argv[1], "--records") == 0;
  if (has_records) --argc, ++argv;
  if (argc > 2 || (argc == 2 && argv[1][0] == '-')) {
    fmt::print(
        "usage: snapshot_bench [--records] [FILE]\n"
        "  --records  use labelled records instead of counters\n"
        "  FILE       where the snapshot is written [snapshot_bench.tmp]\n");
    return argc == 2 && std::strcmp(argv[1], "--help") == 0 ? 0 : 2;
  }
  const char* path = argc == 2 ? argv[1] : "snapshot_bench.tmp";
  Bench bench(has_records);
  const double resident = resident_mib();
  const uint64_t piece_bytes = NodeConfig().snapshot_piece_bytes;
  std::vector<double> wall_without, wall_with, cpu_without, cpu_with;
  SnapshotFile file(path);
  SnapshotWriter snapshots(bench.state(), file, piece_bytes);
  fmt::print("longest gap in us   without a snapshot       with snapshots\n");
  fmt::print("turn                wall       cpu         wall       cpu\n");
  for (int turn = 1; turn <= kTurns; ++turn) {
    const TurnTimings with =
        bench.turn(kTurnNsMin, [&](bool keep_going) { return snapshots.step(keep_going); });
    const TurnTimings without = bench.turn(with.turn_ns, [](bool) { return true; });
    wall_without.push_back(without.wall_longest);
    wall_with.push_back(with.wall_longest);
    cpu_without.push_back(without.cpu_longest);
    cpu_with.push_back(with.cpu_longest);
    fmt::print("{:<15} {:>8.0f}  {:>8.0f}     {:>8.0f}  {:>8.0f}\n", turn, without.wall_longest,
               without.cpu_longest, with.wall_longest, with.cpu_longest);
  }
  print_medians("wall time     ", wall_without, wall_with);
  print_medians("processor time", cpu_without, cpu_with);
  fmt::print(
      "{} snapshots of {:.1f} MiB in pieces of {} KiB; resident {:.0f} MiB before them, {:.0f} "
      "MiB at most\n",
      snapshots.count(), static_cast<double>(snapshots.bytes()) / (1 << 20), piece_bytes >> 10,
      resident, file.resident_mib_max());
  std::remove(path);
  return 0;
}

}  // namespace
}  // namespace tally::tools

int main(int argc, char** argv) { return tally::tools::main(argc, argv); }
