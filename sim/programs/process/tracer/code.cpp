#include "sim/programs/process/tracer/code.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "sim/programs/process/elf/binary.h"

namespace tally::sim::os {
namespace {

constexpr char kInt3 = '\xcc';

std::optional<Patches> read_patches(const RealFd& file) {
  if (file.read(0, SELFMAG) != ELFMAG) return std::nullopt;
  const auto binary = Binary::open(fmt::format("{}{}", kOwnDescriptors, file.get()), "");
  return binary ? std::optional(find_patches(*binary)) : std::nullopt;
}

}  // namespace

std::optional<Patches> patches_of(const RealFd& file) {
  static std::map<std::tuple<dev_t, ino_t, time_t, long>, std::optional<Patches>> known;
  if (file.is_in_memory()) return read_patches(file);
  struct stat facts {};
  must(fstat(file.get(), &facts), "look at a program");
  const auto [place, is_new] =
      known.try_emplace({facts.st_dev, facts.st_ino, facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec});
  if (is_new) place->second = read_patches(file);
  return place->second;
}

const Module* module_at(const std::vector<Module>& modules, uint64_t address) {
  const auto found = std::ranges::upper_bound(modules, address, {}, &Module::end);
  return found != modules.end() && found->begin <= address ? &*found : nullptr;
}

std::string real_path_of(const Binary& binary, const std::string& folder) {
  if (!binary.path().starts_with(kOwnDescriptors)) return binary.path();
  std::string path = folder + "/" + binary.name().substr(binary.name().rfind('/') + 1);
  std::error_code ignored;  // gdb says what it misses
  std::filesystem::copy_file(binary.path(), path, ignored);
  return path;
}

void Breakpoints::hide(uint64_t address, char* bytes, size_t count) const {
  for (auto one = covered_.lower_bound(address);
       one != covered_.end() && one->first - address < count; ++one) {
    if (char& byte = bytes[one->first - address]; byte == kInt3) byte = one->second;
  }
  for (auto one = patches_.lower_bound(address);
       one != patches_.end() && one->first - address < count; ++one) {
    if (char& byte = bytes[one->first - address]; byte == one->second.changed)
      byte = one->second.original;
  }
}

void Breakpoints::patch(const Tracee& task, uint64_t address, char byte) {
  uint64_t word = task.peek(address / 8 * 8).value_or(0);
  const char original = std::exchange(reinterpret_cast<char*>(&word)[address % 8], byte);
  if (original != byte && task.poke(address / 8 * 8, word)) patches_[address] = {original, byte};
}

void Breakpoints::patch_again(const Tracee& task, Range range) {
  for (auto one = patches_.lower_bound(range.begin);
       one != patches_.end() && one->first < range.end; ++one) {
    if (static_cast<char>(code_at(task, one->first)) == one->second.original)
      patch(task, one->first, one->second.changed);
  }
}

void Breakpoints::forget(Range range) {
  covered_.erase(covered_.lower_bound(range.begin), covered_.lower_bound(range.end));
  patches_.erase(patches_.lower_bound(range.begin), patches_.lower_bound(range.end));
}

std::string Breakpoints::read(const Tracee& task, uint64_t address, size_t count) const {
  std::string bytes = task.read(address, count);
  hide(address, bytes.data(), count);
  return bytes;
}

uint64_t Breakpoints::code_at(const Tracee& task, uint64_t address) const {
  const std::optional<uint64_t> whole = task.peek(address);
  uint64_t word = whole ? *whole : task.peek(address / 8 * 8).value_or(0) >> address % 8 * 8;
  hide(address, reinterpret_cast<char*>(&word), sizeof word);
  return word;
}

void Breakpoints::plant(const Tracee& task, uint64_t address, uint64_t code) {
  const uint64_t word = task.peek(address).value_or(0);
  uint64_t plain = word;
  hide(address, reinterpret_cast<char*>(&plain), sizeof plain);
  if (plain == 0 || plain != code || static_cast<char>(word) == kInt3) return;
  if (task.poke(address, word >> 8 << 8 | static_cast<uint8_t>(kInt3)))
    covered_[address] = static_cast<char>(word);
}

void Breakpoints::plant(const Tracee& task, const Module& module,
                        const std::vector<uint64_t>& addresses) {
  const RealFd memory = addresses.size() > 8 ? task.open_memory() : RealFd();
  for (auto first = addresses.begin(); first != addresses.end();) {
    const auto end = std::upper_bound(first, addresses.end(), *first | (kPageBytes - 1));
    const std::string_view original =
        module.binary->bytes_at(*first).substr(0, end[-1] - *first + 8);
    const uint64_t begin = *first;
    const auto offset = static_cast<off_t>(module.bias + begin);
    std::string bytes(original.size(), '\0');
    bool is_done = memory.get() >= 0 &&
                   pread(memory.get(), bytes.data(), bytes.size(), offset) > 0 && bytes == original;
    for (auto one = first; is_done && one != end; ++one) bytes[*one - begin] = kInt3;
    is_done = is_done && pwrite(memory.get(), bytes.data(), bytes.size(), offset) > 0;
    for (; first != end; ++first) {
      if (!is_done) {
        plant(task, module.bias + *first, number_at<uint64_t>(original, *first - begin));
      } else if (original[*first - begin] != kInt3) {
        covered_[module.bias + *first] = original[*first - begin];
      }
    }
  }
}

uint64_t Breakpoints::lift(const Tracee& task, uint64_t address) {
  uint64_t word = task.peek(address).value_or(0);
  hide(address, reinterpret_cast<char*>(&word), 1);
  task.poke(address, word);
  covered_.erase(address);
  hide(address, reinterpret_cast<char*>(&word), sizeof word);
  return word;
}

}  // namespace tally::sim::os
