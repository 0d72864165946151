#include "tests/storage/every_loss.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "storage/recovery.h"

namespace tally::sim {
namespace {

// Returns the bytes of a segment that hold only batches, and that a later batch makes needless,
// because it begins with an entry that the snapshot covers. The first batch's header and the record
// that ends a repair are always needed, because they say whether a repair goes on.
std::pair<size_t, size_t> covered_bytes(std::string_view segment, LogIndex covered) {
  size_t begin = kSegmentRecordBytes + kBatchRecordBytes;
  size_t end = begin;
  size_t batch_begin = 0;  // 0 after the first entry of a batch
  for_each_record(segment, [&](size_t offset, const RecordView& record) {
    if (record.type == RecordType::kBatch) batch_begin = offset;
    if (is_repair_complete_record(record)) begin = offset + kRepairCompleteRecordBytes;
    Entry entry;
    if (!to_entry(record, entry)) return true;
    if (entry.index <= covered) end = std::max(end, batch_begin);
    batch_begin = 0;
    return true;
  });
  return {begin, end};
}

}  // namespace

uint64_t Survivors::operator()(DiskAspect aspect, uint64_t sector) const {
  if (aspect == DiskAspect::kCrashNames) return UINT64_MAX / kAllNames * names;
  return (sectors >> sector % 2 & 1) != 0 ? UINT64_MAX : 0;
}

void EveryLoss::judge(DiskWorld& world, const Promises& promises, const std::string& story,
                      const std::vector<SimDisk::Files>& earlier) {
  promises_ = promises;
  story_ = story;
  const auto usual = world.choose;
  // If everything survives, as in the first round, the process was only killed.
  for (const Survivors::Sectors sectors : {Survivors::kAllSectors, Survivors::kNoSectors,
                                           Survivors::kEvenSectors, Survivors::kOddSectors}) {
    for (uint64_t names = 0; names <= Survivors::kAllNames; ++names) {
      world.choose = Survivors{sectors, names};
      SimDisk disk = world.disk;
      disk.crash();
      const SimDisk::Files files = disk.copy();
      judge_losses(files);
      for (const SimDisk::Files& copy : earlier) judge_leftovers(files, copy);
      if (disk.losses().names_lost == world.disk.losses().names_lost) break;
    }
  }
  world.choose = usual;
}

bool EveryLoss::is_new_case(const SimDisk::Files& files) {
  const std::hash<std::string> hash_of;
  uint64_t hash = draw(hash_of(promises_.terms), promises_.batch, promises_.vote.term.value(),
                       static_cast<uint64_t>(promises_.repair), uint64_t{promises_.has_loss});
  for (const auto& [name, bytes] : files) {
    if (!name.ends_with(".new")) hash += draw(hash_of(name), hash_of(bytes));
  }
  return judged_.insert(hash).second;
}

void EveryLoss::judge_leftovers(SimDisk::Files files, const SimDisk::Files& earlier) {
  const size_t count = files.size();
  for (const auto& file : earlier) {
    const auto has_name = [&](const auto& each) { return each.first == file.first; };
    if (std::ranges::none_of(files, has_name)) files.push_back(file);
  }
  if (files.size() == count || promises_.has_loss) return;
  // The hash must differ from that of a real disk with these files, whose losses are judged too.
  files.emplace_back("leftovers", "");
  if (is_new_case(files)) judge_recovery(files, Loss::kLeftovers, "", /*has_everything=*/true);
}

// Compaction removes a segment only after all older segments.
bool EveryLoss::is_whole_without(SimDisk::Files files, const std::string& file) {
  std::erase_if(files, [&](const auto& each) {
    return each.first == file ||
           (segment_number(file) && segment_number(each.first) && each.first < file);
  });
  return recover(files, promises_.batch).outcome == Recovered::Outcome::kIntact;
}

void EveryLoss::judge_losses(SimDisk::Files files) {
  if (!is_new_case(files)) return;
  judge_recovery(files, Loss::kNone, "", /*has_everything=*/!promises_.has_loss);
  if (promises_.has_loss) return;
  const Recovered whole = recover(files, promises_.batch);
  const bool has_bookmark = find_bookmark(copy_.disk) != 0;
  const bool is_calm = whole.outcome == Recovered::Outcome::kIntact && whole.torn_bytes == 0;
  const LogIndex covered = is_calm && whole.snapshot ? whole.snapshot->last.index : LogIndex(0);
  for (auto& file : files) {
    const auto [name, bytes] = file;
    if (name.ends_with(".new")) continue;
    const bool is_spare =
        segment_number(name) && has_bookmark && bytes.find_first_not_of('\0') == std::string::npos;
    const bool is_needless = is_spare || is_whole_without(files, name);
    const std::pair<size_t, size_t> needless = covered_bytes(bytes, covered);
    const auto judge_with = [&, before = bytes](std::string left, Loss loss) {
      if (left == before) return;
      const auto [begin, end] = needless;
      const bool is_covered = begin < end && left.size() == before.size() &&
                              left.substr(0, begin) == before.substr(0, begin) &&
                              left.substr(end) == before.substr(end);
      file.second = std::move(left);
      judge_recovery(files, loss, file.first, is_needless || is_covered);
    };
    judge_with(std::string(bytes.size(), '\0'), Loss::kZeros);
    for (size_t at = 0; at < bytes.size(); at += kSectorBytes) {
      const size_t count = std::min(kSectorBytes, bytes.size() - at);
      judge_with(bytes.substr(0, at), Loss::kCut);
      judge_with(std::string(bytes).replace(at, count, count, '\0'), Loss::kBlankSector);
      std::string flipped = bytes;
      flipped[at + count / 3] ^= 4;  // in a slot, this hits the marker
      judge_with(flipped, Loss::kFlippedBit);
    }
    file = {"lost+found", bytes};
    judge_recovery(files, Loss::kMissing, name, is_needless);
    file.first = name;
  }
}

Recovered EveryLoss::recover(const SimDisk::Files& files, uint64_t known_batch) {
  ++recovery_count_;
  copy_.disk.restore(files);
  WalConfig config = config_;
  config.known_batch = known_batch;
  return Wal(copy_.disk, config).recover(kSmallWorldOwner, nullptr);
}

void EveryLoss::judge_recovery(const SimDisk::Files& files, Loss loss, const std::string& file,
                               bool has_everything) {
  // The newest NODE must raise no false alarm, and the oldest one must hide no loss.
  const bool is_loss = loss != Loss::kNone && loss != Loss::kLeftovers;
  const Recovered found = recover(files, promises_.has_loss ? 1 : is_loss ? 0 : promises_.batch);
  const char* rule = broken_rule(found, has_everything);
  if (rule == nullptr) return;
  constexpr const char* kLosses[] = {"no loss",          "leftovers", "missing ",
                                     "all zeros in ",    "a cut in ", "a blank sector in ",
                                     "a flipped bit in "};
  std::string& shortest = findings_[fmt::format("{}{}: {}", kLosses[static_cast<size_t>(loss)],
                                                file.substr(0, file.find('-')), rule)];
  const std::string story = fmt::format("{}; {} {}", story_, file, found.message);
  if (shortest.empty() || story.size() < shortest.size()) shortest = story;
}

const char* EveryLoss::broken_rule(const Recovered& found, bool has_everything) {
  using Repair = Promises::Repair;
  if (found.outcome == Recovered::Outcome::kRefused) return "the directory is refused";
  const bool is_whole = found.outcome != Recovered::Outcome::kDamaged;
  const bool admits_lost_vote = !is_whole && found.hard_state.voted_for == kForgottenVote;
  if (!admits_lost_vote && found.hard_state != promises_.vote &&
      !is_later_vote(found.hard_state, promises_.vote)) {
    return "the vote is lost";
  }
  if (is_whole && promises_.repair == Repair::kGoesOn) return "the repair is forgotten";
  if (!is_whole) {
    if (!has_everything) return nullptr;
    if (promises_.repair == Repair::kNone) return "a false alarm";
  }
  const uint64_t base = found.base.index.value();
  if (found.snapshot && found.snapshot->last.index.value() > base &&
      found.entries[found.snapshot->last.index.value() - base - 1].term !=
          found.snapshot->last.term) {
    return "the log contradicts the snapshot";
  }
  uint64_t count = base;
  for (const Entry& entry : found.entries) {
    if (count >= promises_.terms.size()) break;
    if (entry.term != Term(static_cast<uint8_t>(promises_.terms[count]))) break;
    ++count;
  }
  return count >= promises_.terms.size() ? nullptr : "entries are lost";
}

}  // namespace tally::sim
