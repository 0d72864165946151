// The asynchronous reads, writes, syncs and polls of Linux AIO. Data moves when it is submitted,
// and its event comes once it is as durable as was asked.
#include <linux/aio_abi.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include <deque>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {

struct AioContext {
  struct Request {
    io_event event;
    std::function<int64_t()> attempt;
    FilePtr counter;  // an eventfd, or null
    bool is_poll;     // only these can be cancelled

    void cancel() {
      if (is_poll) attempt = [] { return 0; };
    }
  };

  size_t capacity = 0;
  std::vector<Request> open{};
  std::deque<io_event> done{};
  bool is_destroyed = false;  // it only waits for its open requests
};

namespace {

std::shared_ptr<AioContext> aio_context(const Call& call, Address id) {
  const auto found = call.process.aio_contexts.find(id);
  require(found != call.process.aio_contexts.end() && !found->second->is_destroyed, EINVAL);
  return found->second;
}

// The id is the address of a ring that libraries may read. Without its magic number, they ask us.
int64_t sys_io_setup(const Call& call, uint32_t count, Address out) {
  constexpr uint32_t kEventsMax = 65536;  // Linux's default for aio-max-nr
  require(count > 0 && call.task.get<Address>(out) == 0, EINVAL);
  require(count <= kEventsMax, EAGAIN);
  const int64_t id = call.task.space().map(
      call.task, {0, kPageBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS});
  require(id > 0, ENOMEM);
  // Linux doubles the number, and rounds it up to a page of events.
  call.process.aio_contexts[static_cast<Address>(id)] =
      std::make_shared<AioContext>(AioContext{.capacity = std::max(2 * count, 127U)});
  return call.give(out, id);
}

int64_t sys_io_destroy(const Call& call, Address id) {
  const std::shared_ptr<AioContext> context = aio_context(call, id);
  context->is_destroyed = true;
  for (AioContext::Request& request : context->open) request.cancel();
  return call.wait_for_disk([call, id, context]() -> int64_t {
    if (!context->open.empty()) return kWaits;
    call.process.aio_contexts.erase(id);
    return call.task.space().unmap(call.task, id, kPageBytes);
  });
}

// Priorities have no effect. The upper bits are the class: none, real time, best effort or idle.
void check_priority(uint16_t priority) {
  const int kind = priority >> 13;
  require(kind != 1, EPERM);
  require(kind <= 3 && (kind != 0 || priority % 8 == 0), EINVAL);
}

std::function<int64_t()> begin_poll(const FilePtr& file, const iocb& block) {
  require(block.aio_buf <= UINT16_MAX, EINVAL);
  const auto attempt = [file, wanted = static_cast<uint32_t>(block.aio_buf)] {
    const uint32_t ready = wanted_events(*file, wanted);
    return ready != 0 ? int64_t{ready} : kWaits;
  };
  // Nothing would ever wake those who wait for a file on a disk.
  require(!file->inode || file->type() == S_IFIFO || attempt() != kWaits, EINVAL);
  return attempt;
}

// Throws for what Linux refuses at once. All other errors are results of the event.
std::function<int64_t()> begin_request(const Call& call, const iocb& block) {
  const FilePtr& any = call.file(static_cast<int>(block.aio_fildes));
  const auto file = std::dynamic_pointer_cast<PlainFile>(any);
  const int command = block.aio_lio_opcode;
  require(block.aio_reserved2 == 0, EINVAL);
  require((any->flags & O_PATH) == 0, EBADF);
  if (command == IOCB_CMD_POLL || command == IOCB_CMD_FSYNC || command == IOCB_CMD_FDSYNC) {
    require(block.aio_nbytes == 0 && block.aio_offset == 0 && block.aio_rw_flags == 0, EINVAL);
    if (command == IOCB_CMD_POLL) return begin_poll(any, block);
    require(file && block.aio_buf == 0, EINVAL);
    return call.begin_sync(file->inode, {command == IOCB_CMD_FDSYNC},
                           {file, &file->seen_error_count}, 0);
  }
  const bool reads = command == IOCB_CMD_PREAD || command == IOCB_CMD_PREADV;
  require(reads || command == IOCB_CMD_PWRITE || command == IOCB_CMD_PWRITEV, EINVAL);
  if (block.aio_flags & IOCB_FLAG_IOPRIO) check_priority(static_cast<uint16_t>(block.aio_reqprio));
  require(reads ? any->can_read() : any->can_write(), EBADF);
  if (!file) call.kernel.lack("AIO that reads or writes a pipe, a socket or a device", EINVAL);
  require(file->inode->is_regular() && block.aio_offset >= 0 && block.aio_nbytes <= INT64_MAX,
          EINVAL);
  // ext4 knows RWF_NOWAIT only for direct writes.
  const int known = RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_APPEND |
                    (reads || file->flags & O_DIRECT ? RWF_NOWAIT : 0);
  require((block.aio_rw_flags & ~known) == 0, EOPNOTSUPP);
  const bool appends = !reads && (block.aio_rw_flags & RWF_APPEND || file->flags & O_APPEND);
  const auto offset = appends ? file->inode->size : static_cast<uint64_t>(block.aio_offset);
  const Buffers buffers = command == IOCB_CMD_PREAD || command == IOCB_CMD_PWRITE
                              ? Buffers(block.aio_buf, block.aio_nbytes)
                              : Buffers(call, block.aio_buf, block.aio_nbytes);
  int64_t result = 0;
  try {
    buffers.check_alignment(*file, offset);
    if (!reads) {
      // ext4 would have to wait for new blocks, and for a new length.
      const uint64_t ready_end = std::min(file->inode->size, file->inode->blocks.reach(offset, 0));
      require((block.aio_rw_flags & RWF_NOWAIT) == 0 || offset + buffers.size() <= ready_end,
              EAGAIN);
      const auto count = static_cast<int64_t>(file->write_at(offset, buffers.gather(call)));
      return call.finish_write(file, offset, count, block.aio_rw_flags);
    }
    result = buffers.scatter(call, file->read_at(offset, buffers.size()));
  } catch (const Errno& error) {
    result = -error.value;
  }
  return [result] { return result; };
}

int64_t sys_io_submit(const Call& call, Address id, int64_t count, Address list) {
  const std::shared_ptr<AioContext> context = aio_context(call, id);
  require(count >= 0, EINVAL);
  for (int64_t done = 0; done < count; ++done, list += sizeof(Address)) {
    try {
      require(context->open.size() + context->done.size() < context->capacity, EAGAIN);
      const auto address = call.task.get<Address>(list);
      const auto block = call.task.get<iocb>(address);
      const bool counts = (block.aio_flags & IOCB_FLAG_RESFD) != 0;
      FilePtr counter = counts ? call.file(static_cast<int>(block.aio_resfd)) : nullptr;
      require(!counter || counter->type() == 0, EINVAL);
      call.task.put(address + offsetof(iocb, aio_key), uint32_t{0});
      context->open.push_back({{block.aio_data, address, 0, 0},
                               begin_request(call, block),
                               std::move(counter),
                               block.aio_lio_opcode == IOCB_CMD_POLL});
      call.kernel.scheduler.forbid_step();  // the call has had an effect
    } catch (const Errno& error) {
      return done > 0 ? done : -error.value;
    }
  }
  return count;
}

int64_t sys_io_getevents(const Call& call, Address id, int64_t least, int64_t most, Address out,
                         Address timeout) {
  const std::shared_ptr<AioContext> context = aio_context(call, id);
  require(least >= 0 && least <= most, EINVAL);
  const auto take = [=](int64_t otherwise) {
    const int64_t count = std::min(most, std::ssize(context->done));
    const auto end = context->done.begin() + count;
    std::string bytes;
    for (auto event = context->done.begin(); event != end; ++event) bytes += bytes_of(*event);
    call.task.write(out, bytes);
    context->done.erase(context->done.begin(), end);
    return count > 0 ? count : otherwise;
  };
  const auto attempt = [=] {
    if (context->is_destroyed) return take(-EINVAL);
    return std::ssize(context->done) < least ? kWaits : take(0);
  };
  return call.wait(
      {.attempt = attempt, .deadline_ns = call.deadline_ns(timeout), .on_give_up = take});
}

// `mask` leads to the address of a set of signals.
int64_t sys_io_pgetevents(const Call& call, Address id, int64_t least, int64_t most, Address out,
                          Address timeout, Address mask) {
  if (mask != 0) call.use_mask(call.task.get<Address>(mask));
  return sys_io_getevents(call, id, least, most, out, timeout);
}

// Unlike its manual, Linux puts the event of a cancelled request into the queue.
int64_t sys_io_cancel(const Call& call, Address id, Address block) {
  require(call.task.get<iocb>(block).aio_key == 0, EINVAL);
  for (AioContext::Request& request : aio_context(call, id)->open) {
    if (request.event.obj != block || !request.is_poll) continue;
    request.cancel();
    return -EINPROGRESS;
  }
  return -EINVAL;
}

}  // namespace

void complete_requests(Kernel& kernel) {
  for (const auto& [pid, process] : kernel.processes()) {
    if (process->aio_contexts.empty()) continue;
    // A signalfd answers for the current thread.
    const auto thread = std::ranges::find(kernel.threads(), process, &Thread::process);
    if (thread == kernel.threads().end()) continue;
    kernel.current = thread->get();
    for (const auto& entry : process->aio_contexts) {
      AioContext& context = *entry.second;
      std::erase_if(context.open, [&](AioContext::Request& request) {
        request.event.res = request.attempt();
        if (request.event.res == kWaits) return false;
        context.done.push_back(request.event);
        if (request.counter) request.counter->write(bytes_of(uint64_t{1}));
        kernel.scheduler.note_movement();
        return true;
      });
    }
  }
}

void add_aio_calls(CallTable& table) {
  table.add("io_setup", sys_io_setup);
  table.add("io_destroy", sys_io_destroy);
  table.add("io_submit", sys_io_submit);
  table.add("io_getevents", sys_io_getevents);
  table.add("io_pgetevents", sys_io_pgetevents);
  table.add("io_cancel", sys_io_cancel);
}

}  // namespace tally::sim::os
