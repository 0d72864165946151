#include "sim/programs/process/tracer/address_space.h"

#include <sys/mman.h>
#include <sys/syscall.h>

#include <cerrno>

#include "sim/programs/process/elf/patches.h"
#include "sim/programs/process/tracer/runtime.h"

namespace tally::sim::os {
namespace {

// Linux leaves at least the first for the stack, and the second empty below it.
constexpr uint64_t kStackRoomBytesMin = 128 << 20;
constexpr uint64_t kStackGuardBytes = 1 << 20;

bool fits(uint64_t address, uint64_t size) {
  return size <= kStackEnd && address <= kStackEnd - size;
}

// Only some processors can keep a program from reading its code.
uint64_t with_readable_code(uint64_t protection) {
  return (protection & PROT_EXEC) != 0 ? protection | PROT_READ : protection;
}

// We know that there is room, so ENOMEM would be the answer of this computer alone.
int64_t unless_exhausted(int64_t result) {
  if (result != -ENOMEM) return result;
  throw Breakdown{
      "this computer refuses memory to a program; see ulimit -v and -d, vm.overcommit_memory and "
      "vm.max_map_count"};
}

}  // namespace

AddressSpace::AddressSpace() : mappings_end_(kStackEnd - kStackRoomBytesMin) {
  free_.add({kLowestAddress, kRuntimeAddress});
  free_.add({kRuntimeEnd, kStackEnd});
}

bool AddressSpace::answer_call(Tracee& task) {
  // One call with MAP_POPULATE could take all memory there is.
  constexpr uint64_t kKind = MAP_TYPE | MAP_ANONYMOUS | MAP_HUGETLB | MAP_POPULATE | MAP_LOCKED;
  Registers& r = task.registers;
  int64_t result = 0;
  try {
    switch (r.orig_rax) {
      case SYS_brk: result = static_cast<int64_t>(move_break(task, r.rdi)); break;
      case SYS_munmap: result = unmap(task, r.rdi, r.rsi); break;
      case SYS_mprotect: result = protect(task, r.rdi, r.rsi, r.rdx); break;
      case SYS_mremap:
        result = remap(task, {r.rdi, r.rdi + page_up(r.rsi)}, page_up(r.rdx), r.r10, r.r8);
        break;
      case SYS_mmap:
        if ((r.r10 & kKind) != (MAP_PRIVATE | MAP_ANONYMOUS)) return false;
        result = map(task, {r.rdi, r.rsi, r.rdx, r.r10, r.r8, r.r9});
        break;
      default: return false;
    }
  } catch (const Errno& error) {
    result = -error.value;
  }
  r.rax = static_cast<uint64_t>(result);
  return true;
}

uint64_t AddressSpace::place(uint64_t size, bool is_aligned) const {
  const auto end = free_.highest_end(is_aligned ? size + kHugePageBytes : size, mappings_end_);
  require(end.has_value(), ENOMEM);
  return (*end - size) & -(is_aligned ? kHugePageBytes : kPageBytes);
}

uint64_t AddressSpace::choose_address(const Arguments& arguments, const RealFd* file) const {
  const auto [hint, count, protection, flags, number, offset] = arguments;
  require(count > 0 && (flags & MAP_TYPE) <= MAP_SHARED_VALIDATE, EINVAL);
  require(fits(0, count), ENOMEM);
  const uint64_t size = page_up(count);
  if ((flags & (MAP_FIXED | MAP_FIXED_NOREPLACE)) != 0) {
    require(fits(hint, size), ENOMEM);
    require(hint >= kLowestAddress, EPERM);
    return hint;
  }
  if (free_.has({page_down(hint), page_down(hint) + size})) return page_down(hint);
  if ((flags & MAP_32BIT) != 0) {
    const auto end = free_.highest_end(size, uint64_t{1} << 31);
    require(end.has_value(), ENOMEM);
    return *end - size;
  }
  return place(size, file == nullptr ? hint == 0 && size % kHugePageBytes == 0
                                     : size >= kHugePageBytes && !file->is_in_memory());
}

int64_t AddressSpace::map(Tracee& task, Arguments arguments, const RealFd* file, bool is_writable,
                          OriginPtr origin) {
  auto& [address, size, protection, flags, number, offset] = arguments;
  address = choose_address(arguments, file);
  protection = with_readable_code(protection);
  const Range range{address, address + page_up(size)};
  const bool is_of_file = (flags & MAP_ANONYMOUS) == 0;
  const bool shares_file = is_of_file && (flags & MAP_SHARED) != 0;
  const bool is_code = (protection & PROT_EXEC) != 0 && !shares_file;
  // How much a computer promises depends on how much it has.
  flags |= MAP_NORESERVE | MAP_FIXED;
  if (file != nullptr) flags &= ~uint64_t{MAP_ANONYMOUS};
  const int64_t result = unless_exhausted(file != nullptr ? task.map(*file, is_writable, arguments)
                                                          : task.inject(SYS_mmap, arguments));
  if (result < 0) return result;

  const std::optional<Patches> patches = is_code && is_of_file ? patches_of(*file) : std::nullopt;
  take(range, shares_file || patches);
  origins_.add({range, offset, std::move(origin)});
  if ((flags & MAP_GROWSDOWN) != 0) keep_empty({address - kUsualStackBytes, address});
  if (is_code && !patches) generated.guard(task, range, protection);
  for (const auto& [at, byte] : patches.value_or(Patches())) {
    if (at - offset < range.size()) breakpoints.patch(task, address + at - offset, byte);
  }
  return result;
}

int64_t AddressSpace::unmap(Tracee& task, uint64_t address, uint64_t size) {
  require(fits(address, size), EINVAL);
  const int64_t result = unless_exhausted(task.inject(SYS_munmap, {address, size}));
  if (result == 0) forget({address, address + page_up(size)});
  return result;
}

int64_t AddressSpace::protect(Tracee& task, uint64_t address, uint64_t size, uint64_t protection) {
  require(fits(address, size), ENOMEM);
  Range range{address, address + page_up(size)};
  if ((protection & PROT_GROWSDOWN) != 0 && address >= stack_.begin) {  // it has already grown
    range.begin = stack_.begin;
    stack_protection_ = protection &= ~uint64_t{PROT_GROWSDOWN};
  }
  protection = with_readable_code(protection);
  const int64_t result = task.inject(SYS_mprotect, {range.begin, range.size(), protection});
  if (result < 0) return free_.within(range).empty() ? unless_exhausted(result) : result;
  generated.forget(range);
  if ((protection & PROT_EXEC) != 0 && settled_.within(range).empty())
    generated.guard(task, range, protection);
  return 0;
}

int64_t AddressSpace::remap(Tracee& task, Range old, uint64_t size, uint64_t flags,
                            uint64_t target) {
  constexpr uint64_t kMustMove = MREMAP_FIXED | MREMAP_DONTUNMAP;
  require(old.begin % kPageBytes == 0 && size > 0 && fits(0, size), EINVAL);
  require(flags == 0 || (flags & ~kMustMove) == MREMAP_MAYMOVE, EINVAL);
  require(fits(old.begin, old.size()) && !free_.around(old.begin), EFAULT);
  if ((flags & MREMAP_FIXED) != 0) {
    require(fits(target, size) && target >= kLowestAddress, EINVAL);
  } else if ((flags & kMustMove) == 0 &&
             (size <= old.size() || free_.has({old.end, old.begin + size}))) {
    flags = 0;
    target = old.begin;
  } else {
    require(flags != 0, ENOMEM);
    flags |= MREMAP_FIXED;
    target = place(size, size % kHugePageBytes == 0);
  }
  const bool is_settled = settled_.around(old.begin).has_value();
  const std::optional<Origins::Part> shown = origins_.at(old.begin);
  const uint64_t guarded = generated.release(task, old);  // Linux wants one protection
  if (target != old.begin && size == old.size()) {        // only since 6.17, it would move several
    const auto holds = [&](const Mapping& one) {
      return one.begin <= old.begin && old.end <= one.end;
    };
    require(std::ranges::any_of(task.real_mappings(false), holds), EFAULT);
  }
  const int64_t result =
      unless_exhausted(task.inject(SYS_mremap, {old.begin, old.size(), size, flags, target}));
  if (result < 0) return result;
  if ((flags & MREMAP_DONTUNMAP) == 0) forget(old);
  take({target, target + size}, is_settled);
  if (shown) origins_.add({{target, target + size}, shown->offset, shown->origin});
  if (guarded != 0) generated.guard(task, {target, target + size}, guarded);
  return result;
}

uint64_t AddressSpace::move_break(Tracee& task, uint64_t address) {
  if (address < heap_.begin || !fits(address, 0)) return heap_.end;
  const uint64_t from = page_up(heap_.end);
  const uint64_t to = page_up(address);
  if (to > from && !free_.has({from, to + kPageBytes})) return heap_.end;
  if (to > from) map(task, {from, to - from, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS});
  if (to < from) unmap(task, to, from - to);
  return heap_.end = address;
}

void AddressSpace::begin_stack(Tracee& task, uint64_t size, uint64_t protection) {
  mappings_end_ = std::min(mappings_end_, kStackEnd - page_up(size) - kStackGuardBytes);
  stack_protection_ = protection;
  grow_stack(task, size);
}

void AddressSpace::grow_stack(Tracee& task, uint64_t size) {
  const uint64_t floor =
      std::max(mappings_end_, free_.around(stack_.begin - 1).value_or(stack_).begin);
  const uint64_t begin = std::max(kStackEnd - page_up(size), floor + kStackGuardBytes);
  if (begin >= stack_.begin) return;
  constexpr uint64_t kFlags = MAP_PRIVATE | MAP_FIXED | MAP_ANONYMOUS;
  must_succeed(map(task, {begin, stack_.begin - begin, stack_protection_, kFlags}), "map a stack");
  stack_.begin = begin;
}

void AddressSpace::take(Range range, bool is_settled) {
  forget(range);
  free_.remove(range);
  if (is_settled) settled_.add(range);
}

void AddressSpace::forget(Range range) {
  free_.add({std::max(range.begin, kLowestAddress), range.end});
  settled_.remove(range);
  origins_.remove(range);
  generated.forget(range);
  breakpoints.forget(range);
}

}  // namespace tally::sim::os
