// Damages a file below /data, as a failing disk or a careless hand would.
#include "sim/programs/process/files/file_layer.h"

namespace tally::sim::os {
namespace {

// A file with data, and the parts of it that are no padding.
struct Candidate {
  InodePtr file;
  std::vector<std::pair<uint64_t, uint64_t>> extents{};  // offset and length
  uint64_t byte_count = 0;
};

// Servers prepare logs with megabytes of zeros. Damage there would hardly ever matter.
Candidate candidate_of(const InodePtr& file) {
  Candidate found{file};
  for_each_page(*file->data, [&](uint64_t at, std::string_view page) {
    const uint64_t length = page.find_last_not_of('\0') + 1;
    if (length > 0) found.extents.emplace_back(at, length);
    found.byte_count += length;
  });
  return found;
}

void find_candidates(const FileLayer& kernel, const Inode& directory, const std::string& volume,
                     const std::string& path, const std::string& prefix,
                     std::vector<Candidate>& found) {
  for (const auto& [name, inode] : directory.entries) {
    const std::string whole = fmt::format("{}/{}", path, name);
    if (inode->place != Inode::Place::kDisk) continue;
    if (inode->is_directory()) find_candidates(kernel, *inode, volume, whole, prefix, found);
    // No server checks its own configuration.
    const bool is_meant =
        prefix.empty()
            ? !kernel.options.files.contains(whole)
            : whole.starts_with(prefix) || whole.starts_with(fmt::format("{}/{}", volume, prefix));
    if (!inode->is_regular() || !is_meant) continue;
    Candidate one = candidate_of(inode);
    if (one.byte_count > 0) found.push_back(std::move(one));
  }
}

uint64_t offset_in(const Candidate& candidate, uint64_t place) {
  uint64_t left = place % candidate.byte_count;
  for (const auto& [at, length] : candidate.extents) {
    if (left < length) return at + left;
    left -= length;
  }
  return 0;
}

}  // namespace

std::string damage_file(FileLayer& kernel, const FileDamage& damage) {
  std::vector<Candidate> candidates;
  for (const auto& [path, top] : kernel.files.volumes())
    find_candidates(kernel, *top, path, path, damage.prefix, candidates);
  if (candidates.empty()) return {};
  // Each file has the same chance, because the small ones often hold terms and votes.
  const Candidate& chosen = candidates[damage.place % candidates.size()];
  const InodePtr& file = chosen.file;
  const uint64_t offset = offset_in(chosen, damage.place / candidates.size());
  const std::string path = file->path();
  const uint64_t size = file->size;
  switch (damage.kind) {
    case FileDamage::Kind::kBit: {
      const uint64_t bit = draw(damage.place, 0) % 8;
      std::string byte = file->data->read(offset, 1);
      byte[0] = static_cast<char>(byte[0] ^ (1 << bit));
      kernel.volume.overwrite(file, offset, byte);
      return fmt::format("bit {} of byte {} of {} is flipped", bit, offset, path);
    }
    case FileDamage::Kind::kZeros:
    case FileDamage::Kind::kGarbage: {
      const bool is_garbage = damage.kind == FileDamage::Kind::kGarbage;
      const uint64_t begin = offset - offset % damage.block_bytes;
      const uint64_t length = std::min(damage.block_bytes, size - begin);
      kernel.volume.overwrite(file, begin,
                              is_garbage ? kernel.random_bytes(length) : std::string(length, '\0'));
      return fmt::format("{} bytes of {} from byte {} on read as {}", length, path, begin,
                         is_garbage ? "garbage" : "zeros");
    }
    case FileDamage::Kind::kCut:
      kernel.volume.cut(file, offset);
      return fmt::format("{} is cut from {} to {} bytes", path, size, offset);
    case FileDamage::Kind::kMissing:
      kernel.volume.prepare([&] { kernel.files.remove({file->parent.lock(), file->name, file}); });
      return path + " is deleted";
  }
  return {};
}

}  // namespace tally::sim::os
