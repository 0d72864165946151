// The fuzz target for recovery. It fills a data directory with a Wal, damages the directory in a
// way that the input decides, and starts recovery. For every input, recovery must end with a normal
// start, a clear refusal, or a repair. It must never crash, hang, or return an entry that was not
// written. If it does, a CHECK fails.
//
// Two programs use this target. tests/fuzz/recovery.cpp runs it under libFuzzer (`./dev fuzz`).
// recovery_fuzz_test.cpp runs it without libFuzzer, so that it also works without clang. Its inputs
// are the stored inputs and random changes of them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/check.h"
#include "core/draw.h"
#include "storage/wal.h"
#include "tests/storage/disk_world.h"

namespace tally {

// Reads the bytes of the input one by one. After the end of the input, it returns zeros.
class FuzzInput {
 public:
  explicit FuzzInput(std::string_view bytes) : bytes_(bytes) {}

  bool ended() const { return bytes_.empty(); }
  uint8_t byte() {
    if (bytes_.empty()) return 0;
    const auto value = static_cast<uint8_t>(bytes_.front());
    bytes_.remove_prefix(1);
    return value;
  }
  uint64_t word() {
    const uint64_t low = byte();
    return low | static_cast<uint64_t>(byte()) << 8;
  }
  std::string_view take(uint64_t count) {
    const std::string_view taken = bytes_.substr(0, count);
    bytes_.remove_prefix(taken.size());
    return taken;
  }

 private:
  std::string_view bytes_;
};

class RecoveryFuzz final : private StorageClient {
 public:
  // Runs the fuzz target for one input.
  // REQUIRES: run() was not called on this object before.
  void run(std::string_view bytes) {
    FuzzInput input(bytes);
    populate_directory(input.byte());
    // Damage the directory in at most 40 steps. Longer inputs would take more time, but would not
    // find more errors.
    for (int i = 0; i < 40 && !input.ended(); ++i) damage(input);
    check_recovery();
  }

 private:
  static constexpr Identity kIdentity{1, 2, NodeId(3), 0x0123456789abcdef};
  static constexpr WalConfig kConfig{1024, 4096};

  void on_storage_done(bool durable, const std::string&) override {
    answered_ = true;
    durable_ = durable;
  }
  void on_snapshot_written(bool ok, const std::string&) override {
    answered_ = true;
    durable_ = ok;
  }
  void on_snapshot_read(const SnapshotId&, uint64_t, std::string) override {}

  // Simulates a power loss, and starts the node again.
  Recovered start() {
    world_.disk.crash();
    wal_ = std::make_unique<Wal>(world_.disk, kConfig);
    return wal_->recover(kIdentity, this);
  }

  // Runs `call`, which starts an operation on the log, such as a write. Then waits until the
  // operation is complete. Returns true if it succeeded.
  template <class Call>
  bool run_and_wait(Call call) {
    answered_ = false;
    durable_ = false;
    call();
    world_.run();
    return answered_ && durable_;
  }
  bool write(const StorageWrite& write) {
    for (const Entry& entry : write.entries) written_.push_back(entry);
    return run_and_wait([&] { wal_->write(write); });
  }

  // Imitates the normal life of a node, to create the files that the fuzzer will then damage. The
  // number of log entries depends on `seed`. With some seeds, the node also replaces an entry,
  // takes a snapshot or compacts its log.
  void populate_directory(uint64_t seed) {
    CHECK(start().outcome == Recovered::Outcome::kEmpty);
    for (uint64_t i = 1; i <= 4 + seed % 12; ++i) {
      StorageWrite next;
      if (i % 3 == 1) next.hard_state = HardState{Term(i), NodeId(i % 4)};
      const uint64_t index = i == 5 ? next_ - 1 : next_;
      next_ = index + 1;
      next.entries.push_back(Entry{LogIndex(index), Term(i), LogTime(i), EntryType::kCommand,
                                   Bytes(std::string(20 + 30 * (i % 4), 'a'))});
      term_ = next.entries[0].term;
      CHECK(write(next));
      if (i != 3 + seed % 7 || seed % 3 == 0) continue;
      wal_->begin_snapshot({LogIndex(index), Term(i), LogTime(i)});
      for (const char* piece : {"first piece", "second piece"}) {
        CHECK(run_and_wait([&] { wal_->write_piece(piece); }));
      }
      CHECK(run_and_wait([&] { wal_->finish_snapshot(); }));
      if (seed % 3 == 1) wal_->compact(LogIndex(index));
      world_.run();
    }
  }

  std::string choose_existing_file(uint64_t choice) {
    const std::vector<std::string> files = world_.disk.list();
    return files.empty() ? std::string() : files[choice % files.size()];
  }
  std::string choose_file_name(uint64_t choice) {
    return choice % 2 == 0 ? segment_name(1 + choice / 2 % 16)
                           : snapshot_name(LogIndex(choice / 2));
  }

  // Performs one action chosen by the fuzzer's input: usually it damages a file, but sometimes it
  // starts the node.
  void damage(FuzzInput& input) {
    world_.disk.set_client(nullptr);
    const uint8_t kind = input.byte() % 9;
    const std::string name = choose_existing_file(input.byte());
    const uint64_t at = input.word() % 8192;
    switch (kind) {
      case 0: {
        std::string byte;
        world_.disk.read(name, at, 1, byte);
        if (byte.empty()) break;
        byte[0] = static_cast<char>(byte[0] ^ (1 << input.byte() % 8));
        world_.poke(name, at, byte);
        break;
      }
      case 1: world_.poke(name, at, input.take(input.byte())); break;
      case 2: world_.disk.truncate(name, at, 0); break;
      case 3: world_.disk.remove(name, 0); break;
      case 4: {
        const std::string target = choose_file_name(input.byte());
        if (target != name) world_.disk.rename(name, target, 0);
        break;
      }
      case 5: {
        std::string bytes;
        world_.disk.read(choose_existing_file(input.byte()), input.word() % 8192 / 8 * 8,
                         input.word() % 2048, bytes);
        world_.poke(name, at / 8 * 8, bytes);
        break;
      }
      case 6:
        world_.poke_new(choose_file_name(input.byte()), input.take(input.word() % 2048));
        break;
      case 7: world_.disk.make_unreadable(at, name); break;
      default: restart_and_write(); break;
    }
    world_.run();
  }

  // Starts the node on the damaged files. If recovery accepts them, checks that the log is still
  // usable, by writing a new term and a new entry.
  void restart_and_write() {
    const Recovered recovered = start();
    check_recovered(recovered);
    if (recovered.outcome == Recovered::Outcome::kRefused) return;
    CHECK(write({HardState{recovered.hard_state.term + 1, NodeId(1)}, {}}));
    const LogIndex last = recovered.base.index + recovered.entries.size();
    term_ = recovered.hard_state.term + 1;
    StorageWrite next{std::nullopt,
                      {Entry{last + 1, term_, LogTime(9), EntryType::kNoop, Bytes()}}};
    next.completes_repair = recovered.outcome == Recovered::Outcome::kDamaged;
    CHECK(write(next));
  }

  // Checks the result of recovery. It must contain only entries that were really written. If
  // recovery has found a problem, `recovered.message` must explain it.
  void check_recovered(const Recovered& recovered) {
    for (const Entry& entry : recovered.entries) {
      CHECK(std::find(written_.begin(), written_.end(), entry) != written_.end(),
            "entry {} of term {} was never written", entry.index.value(), entry.term.value());
    }
    for (const std::string& piece : recovered.pieces) {
      CHECK(piece == "first piece" || piece == "second piece", "a piece that was never written");
    }
    const bool is_undamaged = recovered.outcome == Recovered::Outcome::kIntact ||
                              recovered.outcome == Recovered::Outcome::kEmpty;
    CHECK(is_undamaged || !recovered.message.empty(), "a refusal without a reason");
    CHECK(!is_undamaged || recovered.hard_state.voted_for != kForgottenVote);
  }

  void check_recovery() {
    const Recovered recovered = start();
    check_recovered(recovered);
    if (recovered.outcome == Recovered::Outcome::kRefused) return;
    // After recovery, the node must be able to write. If it then restarts, recovery must find the
    // same data again.
    const bool has_found_damage = !wal_->damage().empty();
    const HardState hard_state{recovered.hard_state.term + 1000, NodeId(2)};
    CHECK(write({hard_state, {}}));
    const Recovered again = start();
    check_recovered(again);
    const bool damaged = recovered.outcome == Recovered::Outcome::kDamaged;
    const bool still_damaged = again.outcome == Recovered::Outcome::kDamaged;
    CHECK(still_damaged == damaged && again.hard_state == hard_state,
          "recovered once: {}; and again: {}", recovered.message, again.message);
    CHECK(again.base.index + again.entries.size() ==
          recovered.base.index + recovered.entries.size());
    // Behind harmless damage, recovery may keep more or fewer of the entries that a snapshot
    // covers.
    CHECK(again.base == recovered.base || (again.snapshot && !damaged && has_found_damage));
  }

  sim::DiskWorld world_{1};
  std::unique_ptr<Wal> wal_;
  std::vector<Entry> written_;
  uint64_t next_ = 1;
  Term term_;
  bool answered_ = false;
  bool durable_ = false;
};

}  // namespace tally
