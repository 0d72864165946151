// DiskWorld is the smallest environment in which tests can run a SimDisk, the simulated disk. It
// provides simulated time, deterministic random numbers, and a crash at a chosen disk call.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/draw.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

class DiskWorld final : public SimDiskHost {
 public:
  // A part of a file that was made durable by a sync.
  struct Synced {
    std::string file;
    uint64_t offset;
    std::string bytes;
  };

  explicit DiskWorld(uint64_t seed) : seed_(seed) {}

  void disk_schedule(uint64_t op_id, Duration delay) override {
    events_.push_back({now_ + delay, ++sequence_, op_id});
  }
  uint64_t disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect, uint64_t key) override {
    ++draw_count;
    if (choose) return choose(static_cast<DiskAspect>(aspect), key);
    return draw(seed_, 7, file_key, ordinal, aspect, key);
  }
  void disk_point(DiskPoint point, std::string_view file) override {
    points.push_back({point, std::string(file)});
    if (points.size() == freeze_at) disk.freeze();
  }
  void disk_synced(std::string_view file, uint64_t offset, std::string_view bytes) override {
    synced.push_back({std::string(file), offset, std::string(bytes)});
  }
  DiskStatus disk_fault(DiskCall call, uint64_t, uint64_t) override {
    return call == fault_call && --fault_after == 0 ? fault : DiskStatus::kOk;
  }

  // Completes the next pending disk call. Returns false if there is none.
  bool step() {
    if (events_.empty()) return false;
    const auto next = std::min_element(events_.begin(), events_.end());
    const Event event = *next;
    events_.erase(next);
    now_ = event.at;
    disk.complete(event.op_id);
    return true;
  }
  // Completes all pending disk calls, including the new calls that they cause.
  void run() {
    while (step()) {
    }
  }

  // Overwrites some bytes of a file and makes them durable, while no node is running. Tests use
  // this function to damage files.
  void poke(std::string_view file, uint64_t offset, std::string_view bytes) {
    disk.set_client(nullptr);
    disk.write(file, offset, std::as_bytes(std::span(bytes.data(), bytes.size())), 0);
    run();
    disk.sync(file, 0);
    run();
  }
  // Creates a durable file with these bytes, while no node is running.
  void poke_new(std::string_view file, std::string_view bytes) {
    disk.set_client(nullptr);
    disk.create(file, 0);
    run();
    poke(file, 0, bytes);
    disk.sync_directory(0);
    run();
  }
  // Flips some bits of one byte in a file: exactly the bits that are set in `mask`.
  void flip(std::string_view file, uint64_t offset, uint8_t mask) {
    std::string byte;
    disk.read(file, offset, 1, byte);
    byte[0] = static_cast<char>(static_cast<uint8_t>(byte[0]) ^ mask);
    poke(file, offset, byte);
  }

  SimDisk disk{*this};
  // Chooses when the disk freezes, as if the node had crashed. 1 means just before the first write
  // or sync, 2 just after it, 3 just before the second, and so on. 0 means never.
  uint64_t freeze_at = 0;
  // A list of all moments so far at which the node could have crashed, such as "just before a
  // sync". Each comes with the name of the file involved.
  std::vector<std::pair<DiskPoint, std::string>> points;
  std::vector<Synced> synced;
  uint64_t draw_count = 0;
  // If set, it replaces the random numbers.
  std::function<uint64_t(DiskAspect aspect, uint64_t key)> choose;
  // To make a disk call fail, set these fields and call disk.set_faults_enabled(true). For example,
  // with fault_call = kWrite and fault_after = 3, the third write fails and returns the error in
  // `fault`.
  DiskCall fault_call = DiskCall::kWrite;
  uint64_t fault_after = 0;
  DiskStatus fault = DiskStatus::kIoError;

 private:
  struct Event {
    Duration at;
    uint64_t sequence;
    uint64_t op_id;
    auto operator<=>(const Event&) const = default;
  };

  const uint64_t seed_;
  Duration now_{0};
  uint64_t sequence_ = 0;
  std::vector<Event> events_;
};

}  // namespace tally::sim
