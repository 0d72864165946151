#include "sim/programs/process/calls/calls.h"

#include <sys/syscall.h>

#include "core/check.h"

namespace tally::sim::os {
namespace {

uint64_t raw_argument(const Call& call, size_t index) {
  const Registers& state = call.task.registers;
  return Arguments{state.rdi, state.rsi, state.rdx, state.r10, state.r8, state.r9}[index];
}

void trace_argument(const Call& call, const std::string& text) {
  std::string& line = call.thread.call_text;
  line += (line.empty() ? "" : ", ") + text;
}

// Returns `result`. These errors mostly say that the machine cannot do what a real one might.
int64_t noting_refusal(const Call& call, int64_t result) {
  constexpr std::pair<int, std::string_view> kRefusals[] = {{ENOSYS, "ENOSYS"},
                                                            {EPERM, "EPERM"},
                                                            {EOPNOTSUPP, "EOPNOTSUPP"},
                                                            {EAFNOSUPPORT, "EAFNOSUPPORT"},
                                                            {EPROTONOSUPPORT, "EPROTONOSUPPORT"},
                                                            {ESOCKTNOSUPPORT, "ESOCKTNOSUPPORT"}};
  // rt_sigreturn() gives any number. The C library of every program tries the other two.
  const uint64_t number = call.thread.call_number;
  if (number == SYS_rt_sigreturn || number == SYS_rseq || number == SYS_clone3) return result;
  for (const auto& [error, name] : kRefusals) {
    if (result != -error) continue;
    call.kernel.observer().on_refused(fmt::format("{} ({})", call_name(number), name));
  }
  return result;
}

}  // namespace

CallHandlers call_handlers() {
  const auto answer = [](Kernel& kernel, Thread& thread) {
    return CallTable::get().answer({kernel, thread, *thread.process, *thread.task});
  };
  return {answer, complete_requests, release_futexes};
}

// ---- CallTable

const CallTable& CallTable::get() {
  static const CallTable table = [] {
    CallTable all;
    for (const auto add :
         {add_aio_calls, add_attribute_calls, add_descriptor_calls, add_fact_calls, add_futex_calls,
          add_inotify_calls, add_io_calls, add_memory_calls, add_path_calls, add_poll_calls,
          add_process_calls, add_scheduling_calls, add_segment_calls, add_signal_calls,
          add_socket_calls, add_time_calls, add_trace_calls, add_user_calls}) {
      add(all);
    }
    return all;
  }();
  return table;
}

void CallTable::add_entry(std::string_view names, Entry entry) {
  static const std::map<std::string, size_t> numbers = [&] {
    std::map<std::string, size_t> all;
    for (size_t number = 0; number < entries_.size(); ++number) all[call_name(number)] = number;
    return all;
  }();
  const size_t end = names.find(' ');
  Entry& place = entries_[numbers.at(std::string(names.substr(0, end)))];
  CHECK(place.function == nullptr, "{} is answered twice", names);
  place = entry;
  if (end != names.npos) add_entry(names.substr(end + 1), entry);
}

std::vector<std::string> CallTable::names() const {
  std::vector<std::string> all;
  for (size_t number = 0; number < entries_.size(); ++number) {
    if (entries_[number].function != nullptr) all.push_back(call_name(number));
  }
  return all;
}

int64_t CallTable::answer(const Call& call) const {
  const uint64_t number = call.thread.call_number;
  try {
    if (number >= entries_.size() || entries_[number].function == nullptr) {
      call.kernel.lack("the system call " + call_name(number), ENOSYS);
    }
    return noting_refusal(call, entries_[number].invoke(entries_[number].function, call));
  } catch (const Errno& error) {
    return noting_refusal(call, -error.value);
  }
}

uint64_t CallTable::number_argument(const Call& call, size_t index, bool is_int) {
  const uint64_t value = raw_argument(call, index);
  if (call.kernel.options.on_call) {
    const int64_t shown = is_int ? static_cast<int32_t>(value) : static_cast<int64_t>(value);
    trace_argument(call, shown > 0xffff ? fmt::format("{:#x}", shown) : std::to_string(shown));
  }
  return value;
}

std::string CallTable::text_argument(const Call& call, size_t index) {
  const Address address = raw_argument(call, index);
  std::string text = address == 0 ? "" : call.task.read_text(address);
  call.kernel.digest = hash_bytes(text, call.kernel.digest);
  call.thread.call_key = hash_bytes(text, call.thread.call_key);
  call.show(text);
  return text;
}

// ---- Call

void Call::show(std::string_view bytes) const {
  if (kernel.options.on_call) trace_argument(*this, excerpt(bytes));
}

int64_t Call::wait(Wait how) const {
  const int64_t result = how.attempt ? how.attempt() : kWaits;
  if (result != kWaits) return result;
  kernel.queues.begin_wait(thread, std::move(how));
  return result;
}

int64_t Call::repeat(bool blocks, int64_t timeout_ns, std::function<int64_t()> step) const {
  if (!blocks) return step();
  auto attempt = [next = std::move(step)] {
    const int64_t result = next();
    return result == -EAGAIN ? kWaits : result;
  };
  return wait({.attempt = std::move(attempt),
               .deadline_ns = timeout_ns == 0 ? kForeverNs : after_ns(timeout_ns),
               .timeout_result = -EAGAIN,
               .signal_result = timeout_ns == 0 ? kRestarts : -EINTR});
}

int64_t Call::repeat_read(OpenFile& file, bool blocks, std::function<int64_t()> step) const {
  const int64_t result = repeat(blocks, file.read_timeout_ns, std::move(step));
  if (result != kWaits) return result;
  Wait& own = *thread.wait;
  own.watcher =
      std::make_shared<Watcher>([call = *this] { call.kernel.queues.note_change(call.thread); });
  own.is_told = file.watch(own.watcher);
  return result;
}

std::function<int64_t()> Call::begin_sync(const InodePtr& inode, SyncScope scope,
                                          std::shared_ptr<uint64_t> seen_error_count,
                                          int64_t result) const {
  kernel.tell_use(TextUse::Kind::kSync, process, inode);
  return [=, seen = std::move(seen_error_count), is_of_program = process.command == 0,
          &own_kernel = kernel, sync = kernel.volume.begin_sync(inode, scope)]() -> int64_t {
    if (!sync->has_value()) return kWaits;
    const bool has_unseen = inode && *seen != inode->stored.error_count;
    if (is_of_program && (has_unseen || **sync != 0)) own_kernel.after_failed_sync();
    if (!has_unseen) return **sync == 0 ? result : **sync;
    *seen = inode->stored.error_count;
    inode->stored.has_unseen_error = false;
    return -EIO;
  };
}

std::function<int64_t()> Call::finish_write(const std::shared_ptr<PlainFile>& file, uint64_t offset,
                                            int64_t count, int write_flags) const {
  const bool saves_all = (file->flags & O_SYNC) == O_SYNC || (write_flags & RWF_SYNC) != 0;
  const bool saves_data = (file->flags & O_DSYNC) != 0 || (write_flags & RWF_DSYNC) != 0;
  if (count <= 0 || !(saves_all || saves_data)) return [count] { return count; };
  const auto size = static_cast<uint64_t>(count);
  if (file->flags & O_APPEND) offset = file->inode->size - size;
  return begin_sync(file->inode, {!saves_all, offset, offset + size},
                    {file, &file->seen_error_count}, count);
}

void Call::resize(const InodePtr& file, uint64_t size) const {
  if (size > file->size) kernel.file_size_max(size);
  kernel.files.resize(file, size);
}

void Call::use_mask(Address mask) const {
  if (mask != 0) thread.mask_after_call = std::exchange(thread.mask, task.get<SignalSet>(mask));
}

Found Call::find(int directory, Text path, int flags) const {
  const bool uses_descriptor = directory != AT_FDCWD && !path.starts_with('/');
  const InodePtr from = uses_descriptor ? file(directory)->inode : process.directory;
  require(from != nullptr, ENOTDIR);
  if (path.empty() && (flags & AT_EMPTY_PATH) != 0) return {from, ".", from};
  return kernel.files.find(from, path, (flags & AT_SYMLINK_NOFOLLOW) == 0, &process.user);
}

InodePtr Call::existing(int directory, Text path, int flags) const {
  InodePtr inode = find(directory, path, flags).inode;
  require(inode != nullptr, ENOENT);
  return inode;
}

int64_t Call::duration_ns(Address address) const { return to_ns(task.get<timespec>(address)); }

// ---- Buffers

Buffers::Buffers(const Call& call, Address vector, size_t count) {
  require(count <= UIO_MAXIOV, EINVAL);
  parts_.resize(count);
  call.task.read(vector, parts_.data(), count * sizeof(Part));
}

size_t Buffers::size() const {
  size_t sum = 0;
  for (const Part& part : parts_) sum += std::min<size_t>(part.count, INT32_MAX);
  return sum;
}

void Buffers::check_alignment(const OpenFile& file, uint64_t offset) const {
  if ((file.flags & O_DIRECT) == 0 || !file.inode || file.inode->place != Inode::Place::kDisk)
    return;
  for (const Part& part : parts_) {
    require(part.count == 0 || (offset | part.address | part.count) % kSectorBytes == 0, EINVAL);
  }
}

std::string Buffers::gather(const Call& call, bool is_hashed) const {
  require(size() < INT32_MAX, EFAULT);
  std::string bytes(size(), '\0');
  char* next = bytes.data();
  for (const Part& part : parts_) {
    call.task.read(part.address, next, part.count);
    next += part.count;
  }
  ++call.process.writes.count;
  call.process.writes.bytes += bytes.size();
  if (is_hashed && !is_padding(bytes)) call.kernel.digest = hash_bytes(bytes, call.kernel.digest);
  call.show(bytes);
  call.kernel.scheduler.note_progress();
  return bytes;
}

int64_t Buffers::scatter(const Call& call, std::string_view bytes) const {
  call.show(bytes);
  call.kernel.scheduler.note_progress();
  size_t done = 0;
  for (const Part& part : parts_) {
    const std::string_view piece = bytes.substr(done, part.count);
    call.task.write(part.address, piece);
    done += piece.size();
  }
  ++call.process.reads.count;
  call.process.reads.bytes += done;
  return static_cast<int64_t>(done);
}

}  // namespace tally::sim::os
