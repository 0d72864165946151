// Finds the files whose code a process has mapped.
#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

// All machines, and all forks of the simulator, share what is known of a file.
const Binary* binary_of(const Kernel& kernel, const Mapping& mapping) {
  struct Known {
    RealFd copy;
    std::unique_ptr<Binary> binary;
  };
  static std::map<std::pair<std::string, uint64_t>, Known> all;
  const MappedFile* file = kernel.mapped_files.find(mapping);
  struct stat facts {};
  if (file == nullptr) {
    if (!mapping.name.starts_with('/') || stat(mapping.name.c_str(), &facts) != 0) return nullptr;
    const auto [one, is_new] = all.try_emplace({mapping.name, hash_bytes(bytes_of(facts.st_ctim))});
    if (is_new)
      one->second.binary =
          Binary::open(mapping.name, mapping.name.substr(mapping.name.rfind('/') + 1));
    return one->second.binary.get();
  }
  if (file->data->read(0, SELFMAG) != ELFMAG || fstat(file->data->get(), &facts) != 0)
    return nullptr;
  const std::string bytes = file->data->read(0, static_cast<uint64_t>(facts.st_size));
  const auto [one, is_new] = all.try_emplace({file->name, hash_bytes(bytes)});
  auto& [copy, binary] = one->second;
  if (is_new) {
    (copy = RealFd::in_memory()).write(0, bytes);
    binary = Binary::open(fmt::format("{}{}", kOwnDescriptors, copy.get()), file->name);
  }
  return binary.get();
}

}  // namespace

std::vector<Module> modules_of(const Kernel& kernel, const Tracee& task) {
  std::vector<Module> all;
  for (const Mapping& mapping : task.mappings()) {
    const Binary* binary =
        mapping.permissions.ends_with("xp") ? binary_of(kernel, mapping) : nullptr;
    if (binary == nullptr) continue;
    for (const GElf_Phdr& one : binary->segments()) {
      if (one.p_type != PT_LOAD || (one.p_flags & PF_X) == 0 ||
          mapping.offset >= one.p_offset + one.p_filesz) {
        continue;
      }
      const uint64_t bias = mapping.begin - mapping.offset + one.p_offset - one.p_vaddr;
      if (all.empty() || all.back().binary != binary || all.back().bias != bias)
        all.push_back({binary, bias, mapping.begin, 0});
      all.back().end = mapping.end;
      break;
    }
  }
  return all;
}

}  // namespace tally::sim::os
