// Mappings of files, and anonymous shared memory. AddressSpace answers for private memory.
#include <sys/mman.h>
#include <sys/syscall.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

int64_t sys_mmap(const Call& call, Address address, size_t size, uint32_t protection,
                 uint32_t flags, int number, uint64_t offset) {
  require((flags & MAP_HUGETLB) == 0, ENOMEM);
  const bool is_shared = (flags & MAP_SHARED) != 0;
  Arguments arguments{address,      size,  protection, flags & ~uint32_t{MAP_LOCKED},
                      ~uint64_t{0}, offset};
  require((flags & MAP_ANONYMOUS) != 0 || !call.file(number)->is_stream(), ENODEV);
  if ((flags & MAP_ANONYMOUS) != 0 || call.file(number)->type() == S_IFCHR) {  // as /dev/zero
    if ((flags & MAP_POPULATE) != 0 && (protection & PROT_WRITE) != 0) {
      call.kernel.memory_limit.enforce(size);
      if (!call.thread.task) return 0;
    }
    arguments[3] |= MAP_ANONYMOUS;
    if (!is_shared) return call.task.space().map(call.task, arguments);
    // With a file behind it, a copy of the machine can get memory of its own.
    call.process.has_shared_memory = true;
    const auto memory = std::make_shared<RealFd>(RealFd::in_memory());
    require(memory->resize(size + -size % kPageBytes) == 0, ENOMEM);
    call.kernel.mapped_files.add(memory);
    arguments[5] = offset % kPageBytes;
    return call.task.space().map(call.task, arguments, memory.get(), true,
                                 MappingOrigin::named("/dev/zero (deleted)"));
  }
  const auto file = call.file<PlainFile>(number, ENODEV);
  require(file->content != nullptr, ENODEV);
  require(file->can_read(), EACCES);
  if (is_shared) call.kernel.files.prepare_shared_mapping(file->inode);
  // The file may have been copied since it was opened.
  if (file->inode->data) file->content = file->inode->data;
  // mprotect() can make the mapping writable later.
  const bool may_write = is_shared && file->can_write();
  MappedFile* mapped = call.kernel.mapped_files.add(file->content, file->inode->name);
  if ((protection & PROT_EXEC) != 0) call.process.code->listed_version = 0;
  if (may_write && mapped != nullptr) {
    call.process.has_shared_memory = true;
    mapped->written = file->inode;
    file->inode->stored.errors_seen_by_mappings = file->seen_error_count;
    call.kernel.volume.watch_mapping(file->inode);
  }
  return call.task.space().map(call.task, arguments, file->content.get(), may_write,
                               MappingOrigin::of(file->inode));
}

std::optional<Mapping> mapping_at(const Call& call, Address address) {
  require(address % kPageBytes == 0, EINVAL);
  for (const Mapping& mapping : call.task.mappings()) {
    if (address >= mapping.begin && address < mapping.end) return mapping;
  }
  return std::nullopt;
}

int64_t sys_msync(const Call& call, Address address, size_t size, int flags) {
  const int how = flags & ~MS_INVALIDATE;
  require(address % kPageBytes == 0 && (how == 0 || how == MS_SYNC || how == MS_ASYNC), EINVAL);
  size_t mapped_bytes = 0;
  std::vector<std::function<int64_t()>> syncs;
  for (const Mapping& one : call.task.mappings()) {
    const Address begin = std::max(address, one.begin);
    const Address end = std::min(address + size, one.end);
    if (begin >= end) continue;
    mapped_bytes += end - begin;
    if (how != MS_SYNC || !one.is_shared()) continue;
    const MappedFile* mapped = call.kernel.mapped_files.find(one);
    const InodePtr file = mapped != nullptr ? mapped->written.lock() : nullptr;
    if (!file) continue;
    const SyncScope scope{true, one.offset + begin - one.begin, one.offset + end - one.begin};
    syncs.push_back(call.begin_sync(file, scope, {file, &file->stored.errors_seen_by_mappings}, 0));
  }
  return call.wait_for_disk([syncs, is_whole = mapped_bytes == size]() mutable -> int64_t {
    for (; !syncs.empty(); syncs.pop_back()) {
      if (const int64_t result = syncs.back()()) return result;
    }
    return is_whole ? 0 : -ENOMEM;
  });
}

int64_t sys_madvise(const Call& call, Address address, size_t size, uint32_t advice) {
  switch (advice) {
    case MADV_FREE:  // would take effect when the real computer needs memory
    case MADV_DONTNEED: {
      const int64_t result = call.task.inject(SYS_madvise, {address, size, MADV_DONTNEED});
      call.task.space().breakpoints.patch_again(call.task, {address, page_up(address + size)});
      return result;
    }
    case MADV_DONTFORK:
    case MADV_DOFORK:
    case MADV_WIPEONFORK:
    case MADV_KEEPONFORK: return call.task.inject(SYS_madvise, {address, size, advice});
    case MADV_REMOVE: return -EOPNOTSUPP;
    case MADV_WILLNEED: return size == 0 || mapping_at(call, address) ? 0 : -ENOMEM;
    default: return advice <= 23 ? 0 : -EINVAL;  // mere hints
  }
}

int sys_mincore(const Call& call, Address address, size_t size, Address out) {
  require(mapping_at(call, address).has_value() && size >> 40 == 0, ENOMEM);
  call.kernel.make_up(kUseOfMemory);
  call.task.write(out, std::string((size + kPageBytes - 1) / kPageBytes, '\1'));
  return 0;
}

int sys_memfd_create(const Call& call, Text name, int flags) {
  const InodePtr file = call.kernel.files.make(Inode::Place::kMemory, S_IFREG | 0777);
  file->name = "memfd:" + name;
  return call.process.add(std::make_shared<PlainFile>(call.kernel, O_RDWR, file),
                          flags & int{MFD_CLOEXEC});
}

}  // namespace

void add_memory_calls(CallTable& table) {
  table.add("mmap", sys_mmap);
  table.add("msync", sys_msync);
  table.add("madvise", sys_madvise);
  table.add("mincore", sys_mincore);
  // Nothing is swapped.
  table.add("mlockall munlockall", [](const Call&) { return 0; });
  table.add("mlock mlock2 munlock", [](const Call& call, Address address, size_t size) {
    return size == 0 || mapping_at(call, address - address % kPageBytes) ? 0 : -ENOMEM;
  });
  table.add("memfd_create", sys_memfd_create);
}

}  // namespace tally::sim::os
