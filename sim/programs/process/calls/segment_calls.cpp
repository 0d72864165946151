// The shared memory of System V.
#include <sys/mman.h>
#include <sys/shm.h>
#include <unistd.h>

#include <cstring>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

// munmap() and the end of a process detach too, so this looks which segments have ended.
std::map<int, SharedSegment>& living_segments(const Call& call) {
  std::erase_if(call.kernel.shared_segments, [](const auto& entry) {
    return entry.second.is_removed && entry.second.attach_count() == 0;
  });
  return call.kernel.shared_segments;
}

SharedSegment& shared_segment(const Call& call, int id) {
  const auto found = living_segments(call).find(id);
  require(found != call.kernel.shared_segments.end(), EINVAL);
  return found->second;
}

int sys_shmget(const Call& call, int key, size_t size, int flags) {
  const auto mode = static_cast<mode_t>(flags & 0777);
  for (const auto& [id, segment] : living_segments(call)) {
    if (key == IPC_PRIVATE || segment.key != key) continue;
    require((flags & IPC_CREAT) == 0 || (flags & IPC_EXCL) == 0, EEXIST);
    require(size <= segment.file->size, EINVAL);
    const mode_t wanted = (mode >> 6 | mode >> 3 | mode) & (R_OK | W_OK);
    return call.process.user.may(*segment.file, wanted) ? id : -EACCES;
  }
  require(key == IPC_PRIVATE || (flags & IPC_CREAT) != 0, ENOENT);
  require(size > 0 && size <= INT64_MAX, EINVAL);
  require((flags & SHM_HUGETLB) == 0, ENOMEM);
  const InodePtr file = call.kernel.files.make(Inode::Place::kMemory, S_IFREG | mode);
  file->name = fmt::format("SYSV{:08x}", static_cast<uint32_t>(key));
  call.kernel.files.resize(file, size);
  const int id = static_cast<int>(file->number);
  call.kernel.shared_segments[id] = {key, file, MappingOrigin::of(file), call.process.user.owner(),
                                     call.process.pid};
  return id;
}

int64_t sys_shmat(const Call& call, int id, Address address, int flags) {
  SharedSegment& segment = shared_segment(call, id);
  const Inode& file = *segment.file;
  if (flags & SHM_RND) address = page_down(address);
  require(address % kPageBytes == 0 && (address != 0 || (flags & SHM_REMAP) == 0), EINVAL);
  const bool writes = (flags & SHM_RDONLY) == 0;
  require(call.process.user.may(file, writes ? R_OK | W_OK : R_OK), EACCES);
  AddressSpace& space = call.task.space();
  require(address == 0 || (flags & SHM_REMAP) != 0 || space.is_free({address, address + file.size}),
          EINVAL);
  call.process.has_shared_memory = true;
  const uint64_t protection =
      PROT_READ | (writes ? PROT_WRITE : 0) | (flags & SHM_EXEC ? PROT_EXEC : 0);
  const uint64_t how = MAP_SHARED | (address != 0 ? MAP_FIXED : 0);
  call.kernel.mapped_files.add(file.data);
  segment.last_pid = call.process.pid;
  segment.attached_s = call.kernel.wall_ns() / kSecondNs;
  return space.map(call.task, {address, file.size, protection, how}, file.data.get(), writes,
                   segment.origin);
}

// As in Linux, this takes what is left of the segment where it was attached at `address`.
int sys_shmdt(const Call& call, Address address) {
  AddressSpace& space = call.task.space();
  int result = -EINVAL;
  for (auto& [id, segment] : call.kernel.shared_segments) {
    for (const auto& [range, offset, origin] :
         space.origins().within({address, address + page_up(segment.file->size)})) {
      if (origin != segment.origin || range.begin - offset != address) continue;
      space.unmap(call.task, range.begin, range.size());
      segment.last_pid = call.process.pid;
      segment.detached_s = call.kernel.wall_ns() / kSecondNs;
      result = 0;
    }
    if (result == 0) break;
  }
  living_segments(call);
  return result;
}

shmid_ds facts_of(const Call& call, const SharedSegment& segment) {
  const Inode& file = *segment.file;
  const Owner owner = call.process.user.owner_of(file);
  shmid_ds facts;
  std::memset(&facts, 0, sizeof facts);
  facts.shm_perm.__key = segment.key;
  facts.shm_perm.uid = owner.user;
  facts.shm_perm.gid = owner.group;
  facts.shm_perm.cuid = segment.creator.user;
  facts.shm_perm.cgid = segment.creator.group;
  facts.shm_perm.mode = (file.mode & 0777) | (segment.is_removed ? SHM_DEST : 0);
  facts.shm_segsz = file.size;
  facts.shm_atime = segment.attached_s;
  facts.shm_dtime = segment.detached_s;
  facts.shm_ctime = file.modified_ns / kSecondNs;
  facts.shm_cpid = segment.creator_pid;
  facts.shm_lpid = segment.last_pid;
  facts.shm_nattch = segment.attach_count();
  return facts;
}

int64_t sys_shmctl(const Call& call, int id, int command, Address address) {
  if (command > IPC_STAT && command != SHM_LOCK && command != SHM_UNLOCK)
    call.kernel.lack(fmt::format("shmctl {}", command), EINVAL);
  SharedSegment& segment = shared_segment(call, id);
  Inode& file = *segment.file;
  const User& user = call.process.user;
  if (command == IPC_STAT)
    return user.may(file, R_OK) ? call.give(address, facts_of(call, segment)) : -EACCES;
  require(command >= 0, EINVAL);
  require(user.may_change(file) || user.uid.effective == segment.creator.user, EPERM);
  if (command == IPC_SET) {
    const ipc_perm given = call.task.get<shmid_ds>(address).shm_perm;
    file.owner = Owner{given.uid, given.gid};
    file.mode = S_IFREG | (given.mode & 0777);
    file.note_write(call.kernel.wall_ns());
  } else if (command == IPC_RMID) {
    segment.key = IPC_PRIVATE;
    segment.is_removed = true;
    living_segments(call);
  }
  return 0;  // nothing is swapped, so a lock has no effect
}

}  // namespace

void add_segment_calls(CallTable& table) {
  table.add("shmget", sys_shmget);
  table.add("shmat", sys_shmat);
  table.add("shmdt", sys_shmdt);
  table.add("shmctl", sys_shmctl);
}

}  // namespace tally::sim::os
