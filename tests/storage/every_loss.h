// EveryLoss recovers copies of a disk: after a kill and after each kind of power loss, and then
// with each single loss of a file, of its end, or of a sector.
//
// It has two rules:
// - A node that calls itself whole has all that it has acknowledged, with its term and vote.
// - A node that has everything calls itself whole: without a loss, with a loss in a file or in
//   batches that it can do without, and beside files that it has removed earlier.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <unordered_set>
#include <vector>

#include "storage/wal.h"
#include "tests/storage/disk_world.h"

namespace tally::sim {

inline constexpr Identity kSmallWorldOwner{11, 12, NodeId(3), 0x1234567890abcdef};

// What a node has acknowledged.
struct Promises {
  enum class Repair : uint8_t { kNone, kGoesOn, kBeginsOrEnds };

  std::string terms;  // of the entries from 1 on, one byte each
  HardState vote;
  uint64_t batch = 0;  // what the newest possible NODE says
  Repair repair = Repair::kNone;
  bool has_loss = false;  // from a loss until the next write: a further one would be the second
};

// Which of the unsynced changes survive a power loss or a failed sync.
struct Survivors {
  enum Sectors : uint8_t { kNoSectors, kEvenSectors, kOddSectors, kAllSectors };
  static constexpr uint64_t kAllNames = 3;

  uint64_t operator()(DiskAspect aspect, uint64_t sector) const;

  Sectors sectors = kNoSectors;
  uint64_t names = 0;  // this many thirds of the changes of names, from the first on
};

class EveryLoss {
 public:
  explicit EveryLoss(const WalConfig& config) : config_(config) {}

  // `earlier` has older copies of the disk. A second pass of rsync leaves their removed files.
  void judge(DiskWorld& world, const Promises& promises, const std::string& story,
             const std::vector<SimDisk::Files>& earlier);

  const WalConfig& config() const { return config_; }
  // Each kind of broken rule, with its shortest story.
  const std::map<std::string, std::string>& findings() const { return findings_; }
  uint64_t recovery_count() const { return recovery_count_; }

 private:
  enum class Loss : uint8_t {
    kNone,
    kLeftovers,
    kMissing,
    kZeros,
    kCut,
    kBlankSector,
    kFlippedBit
  };

  void judge_losses(SimDisk::Files files);
  void judge_leftovers(SimDisk::Files files, const SimDisk::Files& earlier);
  bool is_new_case(const SimDisk::Files& files);
  bool is_whole_without(SimDisk::Files files, const std::string& file);
  Recovered recover(const SimDisk::Files& files, uint64_t known_batch);
  void judge_recovery(const SimDisk::Files& files, Loss loss, const std::string& file,
                      bool has_everything);
  const char* broken_rule(const Recovered& found, bool has_everything);

  const WalConfig config_;
  DiskWorld copy_{0};
  Promises promises_;
  std::string story_;
  std::unordered_set<uint64_t> judged_;  // hashes of files with their promises
  std::map<std::string, std::string> findings_;
  uint64_t recovery_count_ = 0;
};

}  // namespace tally::sim
