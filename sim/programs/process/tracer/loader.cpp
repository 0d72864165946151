#include "sim/programs/process/tracer/loader.h"

#include <sys/mman.h>
#include <sys/statvfs.h>

#include <bit>
#include <cerrno>
#include <climits>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

// With these, no sum overflows, and whatever may move finds room.
constexpr uint64_t kImageBytesMax = uint64_t{1} << 42;
constexpr uint64_t kImageAddressMax = 0x7000'0000'0000;

bool is_loadable(const RealFd& file, const Elf64_Phdr& segment) {
  if (std::max(segment.p_offset, segment.p_memsz) >= kImageBytesMax) return false;
  if (segment.p_vaddr >= kImageAddressMax || segment.p_filesz > segment.p_memsz) return false;
  return segment.p_filesz == 0 || ((segment.p_vaddr - segment.p_offset) % kPageBytes == 0 &&
                                   !file.read(segment.p_offset + segment.p_filesz - 1, 1).empty());
}

void map_fixed(Tracee& task, Range range, uint64_t protection, const Executable* from = nullptr,
               uint64_t offset = 0) {
  if (range.begin >= range.end) return;
  const uint64_t flags = MAP_PRIVATE | MAP_FIXED | (from != nullptr ? 0 : MAP_ANONYMOUS);
  must_succeed(task.space().map(task, {range.begin, range.size(), protection, flags, 0, offset},
                                from != nullptr ? from->file.get() : nullptr, false,
                                from != nullptr ? from->origin : nullptr),
               "load a program");
}

void map_segment(Tracee& task, const Executable& file, const Elf64_Phdr& segment, uint64_t bias) {
  const uint64_t protection = ((segment.p_flags & PF_R) != 0 ? PROT_READ : 0) |
                              ((segment.p_flags & PF_W) != 0 ? PROT_WRITE : 0) |
                              ((segment.p_flags & PF_X) != 0 ? PROT_EXEC : 0);
  const uint64_t begin = bias + segment.p_vaddr;
  const uint64_t filled = segment.p_filesz > 0 ? begin + segment.p_filesz : page_down(begin);
  map_fixed(task, {page_down(begin), filled}, protection, &file, page_down(segment.p_offset));
  if (segment.p_memsz == segment.p_filesz) return;
  if ((protection & PROT_WRITE) != 0) task.write(filled, std::string(-filled % kPageBytes, '\0'));
  map_fixed(task, {page_up(filled), begin + segment.p_memsz}, protection | PROT_READ | PROT_WRITE);
}

// Returns what is added to the addresses in the file.
uint64_t map_executable(Tracee& task, const Executable& one, bool has_loader) {
  uint64_t bias = 0;
  if (one.header.e_type == ET_DYN) {
    const uint64_t size = one.extent.size();
    const uint64_t address =
        has_loader ? kProgramAddress : task.space().place(size, size >= kHugePageBytes);
    bias = (address & -one.alignment) - one.extent.begin;
  }
  for (const Elf64_Phdr& segment : one.segments) map_segment(task, one, segment, bias);
  return bias;
}

}  // namespace

Executable::Executable(std::shared_ptr<RealFd> content, int error)
    : file(std::move(content)), header(number_at<Elf64_Ehdr>(file->read(0, sizeof header), 0)) {
  struct statvfs mount {};
  require(fstatvfs(file->get(), &mount) != 0 || (mount.f_flag & ST_NOEXEC) == 0, EACCES);
  require(bytes_of(header).starts_with(ELFMAG) && header.e_machine == EM_X86_64 &&
              (header.e_type == ET_EXEC || header.e_type == ET_DYN) &&
              header.e_phentsize == sizeof(Elf64_Phdr) && header.e_phoff < kImageBytesMax,
          error);
  const std::string table = file->read(header.e_phoff, header.e_phnum * sizeof(Elf64_Phdr));
  require(table.size() == header.e_phnum * sizeof(Elf64_Phdr) && table.size() <= 65536, error);
  for (size_t at = 0; at < table.size(); at += sizeof(Elf64_Phdr)) {
    const auto one = number_at<Elf64_Phdr>(table, at);
    if (one.p_type == PT_GNU_STACK) executes_stack = (one.p_flags & PF_X) != 0;
    if (one.p_type == PT_INTERP && loader_path.empty()) {
      require(one.p_offset < kImageBytesMax && one.p_filesz <= PATH_MAX, error);
      const std::string path = file->read(one.p_offset, one.p_filesz);
      require(path.ends_with('\0') && path[0] != '\0', error);
      loader_path = path.substr(0, path.find('\0'));
    }
    if (one.p_type != PT_LOAD || (one.p_memsz == 0 && one.p_filesz == 0)) continue;
    require(is_loadable(*file, one), error);
    segments.push_back(one);
    extent = {std::min(extent.begin, page_down(one.p_vaddr)),
              std::max(extent.end, page_up(one.p_vaddr + one.p_memsz))};
    if (std::has_single_bit(one.p_align)) alignment = std::max(alignment, one.p_align);
  }
  require(!segments.empty() && header.e_entry < kImageAddressMax, error);
  require(header.e_type == ET_EXEC ? extent.begin >= kLowestAddress
                                   : extent.size() + alignment < kImageBytesMax / 8,
          error);
}

std::map<uint64_t, uint64_t> load(Tracee& task, const Executable& program,
                                  const std::optional<Executable>& loader, uint64_t stack_bytes) {
  constexpr uint64_t kVdsoBytes = 8 * kPageBytes;  // of Linux, whose layout we keep
  AddressSpace& space = task.space();
  space.begin_stack(task, stack_bytes,
                    PROT_READ | PROT_WRITE | (program.executes_stack ? PROT_EXEC : 0));
  const uint64_t bias = map_executable(task, program, loader.has_value());
  const uint64_t loaders_bias = loader ? map_executable(task, *loader, false) : 0;
  const uint64_t vdso = space.place(kVdsoBytes, false);
  space.keep_empty({vdso, vdso + kVdsoBytes});
  const Elf64_Ehdr& header = program.header;
  const bool is_among_mappings = header.e_type == ET_DYN && !loader;
  space.begin_heap(is_among_mappings ? kProgramAddress + kPageBytes : bias + program.extent.end);
  task.registers.rip = loader ? loaders_bias + loader->header.e_entry : bias + header.e_entry;

  uint64_t table = 0;
  for (const Elf64_Phdr& one : program.segments) {
    const uint64_t offset = header.e_phoff - one.p_offset;
    if (offset < one.p_filesz) table = one.p_vaddr + offset;
  }
  return {{AT_PHDR, bias + table},
          {AT_PHENT, header.e_phentsize},
          {AT_PHNUM, header.e_phnum},
          {AT_BASE, loaders_bias},
          {AT_ENTRY, bias + header.e_entry}};
}

}  // namespace tally::sim::os
