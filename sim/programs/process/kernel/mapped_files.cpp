#include "sim/programs/process/kernel/mapped_files.h"

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

OriginPtr MappingOrigin::of(const InodePtr& file) {
  return std::make_shared<MappingOrigin>(
      MappingOrigin{file->path(), file, static_cast<uint64_t>(file->place), file->number});
}

OriginPtr MappingOrigin::named(std::string path) {
  return std::make_shared<MappingOrigin>(MappingOrigin{std::move(path)});
}

std::string MappingOrigin::name() const {
  if (inode_number == 0) return first_path;
  const InodePtr now = file.lock();
  return (now ? now->path() : first_path) + (now && now->link_count > 0 ? "" : " (deleted)");
}

MappedFile* MappedFiles::add(const std::shared_ptr<RealFd>& data, const std::string& name) {
  if (!data->is_in_memory()) return nullptr;
  // munmap() does not reach the kernel, so we look from time to time which files are still mapped.
  if (files_.size() > 2 * count_after_cleaning_ + 16) {
    std::set<uint64_t> seen_memories;
    std::set<uint64_t> numbers;
    for (const auto& thread : kernel_.threads()) {
      if (!thread->task || !seen_memories.insert(thread->process->memory_id).second) continue;
      for (const Mapping& mapping : thread->task->mappings()) numbers.insert(mapping.inode);
    }
    std::erase_if(files_, [&](const auto& entry) {
      return !numbers.contains(entry.first) && entry.second.data.use_count() == 1;
    });
    count_after_cleaning_ = files_.size();
  }
  data->make_own();
  return &files_.try_emplace(data->inode_number(), MappedFile{data, name}).first->second;
}

const MappedFile* MappedFiles::find(const Mapping& mapping) const {
  const auto found = files_.find(mapping.inode);
  return found == files_.end() || !mapping.name.starts_with("/memfd:") ? nullptr : &found->second;
}

// A file that is still borrowed is mapped nowhere, and its number can stay.
void MappedFiles::renumber() {
  for (auto& [number, file] : std::exchange(files_, {})) {
    const uint64_t new_number = file.data->inode_number();
    files_[new_number] = std::move(file);
  }
}

}  // namespace tally::sim::os
