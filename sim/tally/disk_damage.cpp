#include "sim/tally/disk_damage.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/draw.h"
#include "sim/tally/log_scan.h"

namespace tally::sim {
namespace {

struct Range {
  std::string file;
  uint64_t offset = 0;
  uint64_t bytes = 0;
};

// Returns the bytes at which `aim` points, in the files whose names begin with `prefix`.
std::vector<Range> aimed_ranges(const SimDisk& disk, Fault::Aim aim, std::string_view prefix) {
  std::vector<Range> ranges;
  if (aim == Fault::INTERRUPTED_WRITE) {
    for (const auto& [file, offset] : disk.interrupted_sectors()) {
      if (file.starts_with(prefix) && offset < disk.media(file).value_or("").size()) {
        ranges.push_back({file, offset, 1});
      }
    }
    return ranges;
  }
  for (const std::string& file : disk.durable_file_names()) {
    if (!file.starts_with(prefix)) continue;
    const std::string bytes = disk.undamaged(file);
    const std::optional<uint64_t> number = segment_number(file.substr(file.rfind('/') + 1));
    if (aim == Fault::ANYWHERE) {
      ranges.push_back({file, 0, bytes.size()});
    } else if (number) {
      const std::vector<ScannedBatch> batches = scan_segment(*number, bytes).batches;
      if (batches.empty()) continue;
      const ScannedBatch& last = batches.back();
      const uint64_t begin = aim == Fault::NEWEST_WRITE ? last.begin() : 0;
      if (aim == Fault::NEWEST_WRITE) ranges.clear();
      ranges.push_back({file, begin, last.end().offset - begin});
      if (aim == Fault::NEWEST_WRITE && last.copy_offset != 0) {
        ranges.push_back({file, last.copy_offset, ranges.back().bytes});
      }
    } else if (aim == Fault::DATA) {
      ranges.push_back({file, 0, bytes.find_last_not_of('\0') + 1});
    }
  }
  std::erase_if(ranges, [](const Range& range) { return range.bytes == 0; });
  return ranges;
}

// Treats `ranges` as one long array, and returns the block that contains the byte `place`.
Range block_at(const SimDisk& disk, const std::vector<Range>& ranges, uint64_t place,
               uint64_t block_bytes) {
  uint64_t total = 0;
  for (const Range& range : ranges) total += range.bytes;
  place %= total;
  auto range = ranges.begin();
  for (; place >= range->bytes; ++range) place -= range->bytes;
  const uint64_t begin = (range->offset + place) / block_bytes * block_bytes;
  return {range->file, begin, std::min(block_bytes, disk.media(range->file)->size() - begin)};
}

std::string rot(SimDisk& disk, const Range& block, Fault::Damage damage, uint64_t place) {
  std::string bytes(block.bytes, '\0');
  if (damage == Fault::BIT) {
    bytes[0] = static_cast<char>((*disk.media(block.file))[block.offset] ^ 1 << (place >> 40 & 7));
    disk.overwrite(block.file, block.offset, bytes);
    return fmt::format("a bit flips at offset {} of file {}", block.offset, block.file);
  }
  for (uint64_t i = 0; damage == Fault::GARBAGE && i < bytes.size(); ++i) {
    bytes[i] = static_cast<char>(draw(place, block.offset, i));
  }
  disk.overwrite(block.file, block.offset, bytes);
  return fmt::format("the {} bytes at offset {} of file {} turn into {}", block.bytes, block.offset,
                     block.file, damage == Fault::ZEROS ? "zeros" : "garbage");
}

std::string cut_short(SimDisk& disk, const Range& end) {
  disk.replace(end.file, std::string(disk.media(end.file)->substr(0, end.offset)));
  return fmt::format("file {} is cut short at offset {}", end.file, end.offset);
}

std::string misdirect(SimDisk& disk, const Range& source, const Range& target) {
  const std::string stray(
      disk.media(source.file)->substr(source.offset, std::min(source.bytes, target.bytes)));
  disk.overwrite(source.file, source.offset, std::string(source.bytes, '\0'));
  disk.overwrite(target.file, target.offset, stray);
  return fmt::format("the sector at offset {} of file {} ends up at offset {} of file {} instead",
                     source.offset, source.file, target.offset, target.file);
}

}  // namespace

std::string file_to_lose(SimDisk& disk, const Fault& fault) {
  disk.lock();
  std::vector<std::string> files;
  if (fault.aim() == Fault::ANYWHERE) {
    files = disk.durable_file_names();  // also the empty ones
  } else {
    for (const Range& range : aimed_ranges(disk, fault.aim(), fault.file())) {
      files.push_back(range.file);
    }
  }
  // The directories of other groups have faults of their own.
  std::erase_if(files, [&](const std::string& file) {
    return !file.starts_with(fault.file()) || file.starts_with('/');
  });
  return files.empty() ? "" : files[static_cast<uint64_t>(fault.place()) % files.size()];
}

std::string damage_files(SimDisk& disk, const Fault& fault) {
  const auto place = static_cast<uint64_t>(fault.place());
  if (fault.damage() == Fault::CUT) disk.lock();
  std::vector<Range> ranges = aimed_ranges(disk, fault.aim(), fault.file());
  if (ranges.empty()) return {};
  if (fault.damage() == Fault::CUT) return cut_short(disk, block_at(disk, ranges, place, 1));
  if (fault.kind() == BIT_ROT) {
    const auto block_bytes = static_cast<uint64_t>(fault.block_bytes());
    const Range block =
        block_at(disk, ranges, place, fault.damage() == Fault::BIT ? 1 : block_bytes);
    return rot(disk, block, fault.damage(), place);
  }
  const Range sector = block_at(disk, ranges, place, kSectorBytes);
  if (fault.kind() == READ_ERROR) {
    disk.spoil(sector.file, sector.offset);
    return fmt::format("the sector at offset {} of file {} becomes unreadable", sector.offset,
                       sector.file);
  }
  if (fault.aim() != Fault::DATA) ranges = aimed_ranges(disk, Fault::ANYWHERE, fault.file());
  return misdirect(disk, sector, block_at(disk, ranges, place >> 20, kSectorBytes));
}

}  // namespace tally::sim
