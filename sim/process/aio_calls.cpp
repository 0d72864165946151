// The asynchronous reads, writes and syncs of Linux AIO. Data moves when it is submitted, and its
// event comes once it is as durable as was asked.
#include <linux/aio_abi.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include <deque>

#include "sim/process/calls.h"

namespace tally::sim::os {

struct AioContext {
  struct Request {
    io_event event;
    std::function<int64_t()> attempt;
    FilePtr counter;  // an eventfd, or null
  };

  size_t capacity = 0;
  std::vector<Request> open{};
  std::deque<io_event> done{};
};

namespace {

std::shared_ptr<AioContext> aio_context(const Call& call, Address id) {
  const auto found = call.process.aio_contexts.find(id);
  require(found != call.process.aio_contexts.end(), EINVAL);
  return found->second;
}

// The id is the address of a ring that libraries may read. Without its magic number, they ask us.
int64_t sys_io_setup(const Call& call, uint32_t count, Address out) {
  constexpr uint32_t kEventsMax = 65536;  // Linux's default for aio-max-nr
  require(count > 0 && call.task.get<Address>(out) == 0, EINVAL);
  require(count <= kEventsMax, EAGAIN);
  const int64_t id = call.task.inject(
      SYS_mmap, {0, kPageBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS});
  require(id > 0, ENOMEM);
  // Linux doubles the number, and rounds it up to a page of events.
  call.process.aio_contexts[static_cast<Address>(id)] =
      std::make_shared<AioContext>(AioContext{.capacity = std::max(2 * count, 127U)});
  return call.give(out, id);
}

int64_t sys_io_destroy(const Call& call, Address id) {
  return call.wait_for_disk([call, id, context = aio_context(call, id)]() -> int64_t {
    if (!context->open.empty()) return kWaits;
    call.process.aio_contexts.erase(id);
    return call.task.inject(SYS_munmap, {id, kPageBytes});
  });
}

// Throws for what Linux refuses at once. All other errors are results of the event.
std::function<int64_t()> begin_request(const Call& call, const iocb& block) {
  const auto file = call.file<PlainFile>(static_cast<int>(block.aio_fildes), EINVAL);
  const int command = block.aio_lio_opcode;
  require(block.aio_reserved2 == 0, EINVAL);
  if (command == IOCB_CMD_FSYNC || command == IOCB_CMD_FDSYNC) {
    require(block.aio_buf == 0 && block.aio_nbytes == 0 && block.aio_offset == 0, EINVAL);
    return call.begin_sync(file->inode, {command == IOCB_CMD_FDSYNC},
                           {file, &file->seen_error_count}, 0);
  }
  if (command == IOCB_CMD_POLL) call.kernel.lack("IOCB_CMD_POLL", EINVAL);
  const bool reads = command == IOCB_CMD_PREAD || command == IOCB_CMD_PREADV;
  require(reads || command == IOCB_CMD_PWRITE || command == IOCB_CMD_PWRITEV, EINVAL);
  require(reads ? file->can_read() : file->can_write(), EBADF);
  require(block.aio_offset >= 0, EINVAL);
  // ext4 knows RWF_NOWAIT only for direct writes.
  const int known =
      RWF_HIPRI | RWF_DSYNC | RWF_SYNC | (reads || file->flags & O_DIRECT ? RWF_NOWAIT : 0);
  require((block.aio_rw_flags & ~known) == 0, EOPNOTSUPP);
  const auto offset = static_cast<uint64_t>(block.aio_offset);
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
      context->open.push_back(
          {{block.aio_data, address, 0, 0}, begin_request(call, block), std::move(counter)});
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
    std::string bytes;
    int64_t count = 0;
    for (; count < most && !context->done.empty(); ++count, context->done.pop_front()) {
      bytes += bytes_of(context->done.front());
    }
    call.task.write(out, bytes);
    return count > 0 ? count : otherwise;
  };
  const auto attempt = [=] { return std::ssize(context->done) < least ? kWaits : take(0); };
  return call.wait(
      {.attempt = attempt, .deadline_ns = call.deadline_ns(timeout), .on_give_up = take});
}

}  // namespace

void complete_requests(AioContext& context) {
  std::erase_if(context.open, [&](AioContext::Request& request) {
    request.event.res = request.attempt();
    if (request.event.res == kWaits) return false;
    context.done.push_back(request.event);
    if (request.counter) request.counter->write(bytes_of(uint64_t{1}));
    return true;
  });
}

void add_aio_calls(CallTable& table) {
  table.add("io_setup", sys_io_setup);
  table.add("io_destroy", sys_io_destroy);
  table.add("io_submit", sys_io_submit);
  table.add("io_getevents", sys_io_getevents);
  // As on Linux, requests for files cannot be cancelled.
  table.add("io_cancel", [](const Call&) { return -EINVAL; });
}

}  // namespace tally::sim::os
