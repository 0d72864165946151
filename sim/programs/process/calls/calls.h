// How a system call reaches the function that answers it. Such a function takes a Call and the
// call's arguments. It returns a result or throws Errno, and never blocks: it returns Call::wait().
#pragma once

#include <sys/uio.h>

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

using Address = uint64_t;  // in the program's memory
// An argument of this type is read from the program's memory. A null pointer gives "".
using Text = const std::string&;

struct Call {
  // Finishes the call now if it can, and otherwise later.
  int64_t wait(Wait how) const;
  // The same for a `step` that returns -EAGAIN while it cannot go on.
  int64_t repeat(bool blocks, int64_t timeout_ns, std::function<int64_t()> step) const;
  // The same for a `step` that takes something from `file`. It is repeated only if that has news.
  int64_t repeat_read(OpenFile& file, bool blocks, std::function<int64_t()> step) const;
  // Begins a sync, and returns a Wait::attempt for it. `seen_error_count` is that of an open file.
  std::function<int64_t()> begin_sync(const InodePtr& inode, SyncScope scope,
                                      std::shared_ptr<uint64_t> seen_error_count,
                                      int64_t result) const;
  // Returns an attempt that gives `count` once these bytes, which were just written, are as durable
  // as the file's flags and the RWF_ flags `write_flags` ask.
  std::function<int64_t()> finish_write(const std::shared_ptr<PlainFile>& file, uint64_t offset,
                                        int64_t count, int write_flags) const;
  // No signal interrupts the disk.
  int64_t wait_for_disk(std::function<int64_t()> attempt) const {
    return wait({.attempt = std::move(attempt), .signal_result = kWaits});
  }
  // Obeys RLIMIT_FSIZE.
  void resize(const InodePtr& file, uint64_t size) const;
  // Replaces the signal mask until the call ends, unless `mask` is 0.
  void use_mask(Address mask) const;

  const FilePtr& file(int number) const { return process.descriptor(number).file; }
  template <class Kind>
  std::shared_ptr<Kind> file(int number, int error) const {
    auto found = std::dynamic_pointer_cast<Kind>(file(number));
    require(found != nullptr, error);
    return found;
  }
  // Resolves a path as the calls that end in "at" do, with their AT_ flags.
  Found find(int directory, Text path, int flags) const;
  InodePtr existing(int directory, Text path, int flags) const;

  // Writes a result unless `address` is 0. Returns 0.
  template <class T>
  int64_t give(Address address, const T& value) const {
    if (address != 0) task.put(address, value);
    return 0;
  }
  // Reads a timespec.
  int64_t duration_ns(Address address) const;
  int64_t after_ns(int64_t delay_ns) const { return kernel.now_ns() + delay_ns; }
  // The end of a timeout, which is none if `address` is 0.
  int64_t deadline_ns(Address address) const {
    return address == 0 ? kForeverNs : after_ns(duration_ns(address));
  }
  // Adds data to the trace of calls.
  void show(std::string_view bytes) const;

  Kernel& kernel;
  Thread& thread;
  Process& process;
  Tracee& task;
};

// The buffers of a call that reads or writes.
class Buffers {
 public:
  Buffers(Address address, size_t count) : parts_{{address, count}} {}
  Buffers(const Call& call, Address vector, size_t count);
  size_t size() const;
  // Throws EINVAL if the file has O_DIRECT, and something is no multiple of a sector.
  void check_alignment(const OpenFile& file, uint64_t offset) const;
  // Unless `is_hashed`, the bytes do not count for the digest.
  std::string gather(const Call& call, bool is_hashed = true) const;
  int64_t scatter(const Call& call, std::string_view bytes) const;

 private:
  struct Part {
    Address address;
    size_t count;
  };
  std::vector<Part> parts_;
};

// Passes `bytes` to `write` until all are taken, or only once if the call may not block.
int64_t write_all(const Call& call, const FilePtr& file, std::string bytes, int send_flags,
                  std::function<int64_t(std::string_view)> write);

// What poll() reports.
inline uint32_t wanted_events(OpenFile& file, uint32_t wanted) {
  uint32_t all = file.events();
  if (all & POLLIN) all |= POLLRDNORM;
  if (all & POLLOUT) all |= POLLWRNORM;
  return all & (wanted | POLLERR | POLLHUP);
}

class CallTable {
 public:
  static const CallTable& get();
  // Answers the call at which the thread has stopped.
  int64_t answer(const Call& call) const;
  // Those for which there is a function.
  std::vector<std::string> names() const;

  // `names` are separated by spaces. `function` is a function, or a lambda without captures.
  template <class Function>
  void add(std::string_view names, Function function) {
    add_pointer(names, +function);
  }

 private:
  using Erased = void (*)();
  struct Entry {
    Erased function = nullptr;
    int64_t (*invoke)(Erased, const Call&) = nullptr;
  };

  static uint64_t number_argument(const Call& call, size_t index, bool is_int);
  static std::string text_argument(const Call& call, size_t index);
  template <class T>
  static auto argument(const Call& call, size_t index) {
    if constexpr (std::is_same_v<T, Text>) {
      return text_argument(call, index);
    } else {
      return static_cast<T>(number_argument(call, index, sizeof(T) == 4));
    }
  }
  template <class Result, class... Types>
  struct Invocation {
    Invocation(Erased function, const Call& call, Types... values)
        : result(reinterpret_cast<Result (*)(const Call&, Types...)>(function)(call, values...)) {}
    template <size_t... kIndexes>
    static auto runner(std::index_sequence<kIndexes...>) {
      return +[](Erased function, const Call& call) -> int64_t {
        // Braces fix the order in which the arguments are read.
        return Invocation{function, call, argument<Types>(call, kIndexes)...}.result;
      };
    }
    Result result;
  };
  template <class Result, class... Types>
  void add_pointer(std::string_view names, Result (*function)(const Call&, Types...)) {
    add_entry(names, {reinterpret_cast<Erased>(function),
                      Invocation<Result, Types...>::runner(std::index_sequence_for<Types...>())});
  }
  void add_entry(std::string_view names, Entry entry);

  std::array<Entry, 512> entries_;
};

CallHandlers call_handlers();

template <int kError>
int refuse_call(const Call& call) {
  return call.kernel.refuse("the system call " + call_name(call.thread.call_number), kError);
}

// Each is in the file of its name.
void add_aio_calls(CallTable& table);
void add_attribute_calls(CallTable& table);
void add_descriptor_calls(CallTable& table);
void add_fact_calls(CallTable& table);
void add_futex_calls(CallTable& table);
void add_inotify_calls(CallTable& table);
void add_io_calls(CallTable& table);
void add_memory_calls(CallTable& table);
void add_path_calls(CallTable& table);
void add_poll_calls(CallTable& table);
void add_process_calls(CallTable& table);
void add_scheduling_calls(CallTable& table);
void add_segment_calls(CallTable& table);
void add_signal_calls(CallTable& table);
void add_socket_calls(CallTable& table);
void add_time_calls(CallTable& table);
void add_trace_calls(CallTable& table);
void add_user_calls(CallTable& table);

// ---- aio_calls.cpp
void complete_requests(Kernel& kernel);

// ---- terminal_calls.cpp
class TerminalEnd;
int64_t read_terminal(const Call& call, const std::shared_ptr<TerminalEnd>& end,
                      const Buffers& buffers);
int64_t terminal_ioctl(const Call& call, const std::shared_ptr<TerminalEnd>& end, uint32_t request,
                       Address argument);

// ---- futex_calls.cpp
// Wakes those who wait for the end of the thread, or for its robust mutexes.
void release_futexes(Kernel& kernel, Thread& thread);

}  // namespace tally::sim::os
