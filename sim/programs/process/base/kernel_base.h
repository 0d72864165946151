// The part of a kernel that all its layers use: the options, the clock and random numbers.
#pragma once

#include <fmt/format.h>

#include <algorithm>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/programs/process/base/machine_observer.h"
#include "sim/programs/process/base/machine_options.h"
#include "sim/programs/process/base/times.h"
#include "sim/programs/process/tracer/runtime.h"
#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

// What several calls make up.
inline constexpr const char* kUseOfMemory = "the use of memory";
inline constexpr const char* kProcessorTimes = "CPU times";
inline constexpr const char* kLoad = "the load";
inline constexpr const char* kCapabilities = "capabilities";
inline constexpr const char* kNetworkStatistics = "statistics of the network";

// FileLayer, SocketLayer and Kernel extend this in turn. Only Kernel implements their virtual
// functions, so the members of a layer must not call these while they are made or destroyed.
struct KernelBase {
  explicit KernelBase(MachineOptions given) : options(std::move(given)) {
    options.addresses.own = options.number;
  }
  virtual ~KernelBase() = default;
  KernelBase(const KernelBase&) = delete;

  const MachinePolicies& policies() const { return options.policies; }
  int64_t now_ns() const { return clock->monotonic_ns; }
  int64_t wall_ns() const { return clock->monotonic_ns + clock->wall_offset_ns; }
  uint64_t draw(Stream stream, uint64_t key) const {
    return tally::draw(options.seed, static_cast<uint64_t>(stream), options.number, key);
  }
  std::string random_bytes(size_t count);
  void remark(const std::string& text) const;
  MachineObserver& observer() const;
  // Notes that we lack `what`, and fails the call.
  [[noreturn]] void lack(const std::string& what, int error);
  // Notes that a call has got an answer that is not measured.
  void make_up(const char* what) { made_up[what] = true; }
  // The same for a call that libraries make whether or not their program needs it.
  void make_up_routinely(const char* what) { made_up.try_emplace(what, false); }

  MachineOptions options;
  ClockPage* clock = nullptr;             // Kernel maps it, and programs advance it as they read it
  uint64_t call_count = 0;                // of all turns; only Scheduler counts them
  std::map<std::string, uint64_t> lacks;  // see Machine::lacks(); only grows
  std::map<std::string, bool> made_up;    // see Machine::made_up()

 private:
  uint64_t random_count_ = 0;
};

std::string random_uuid(KernelBase& kernel);
// The beginning of `bytes`, as a string of C.
std::string excerpt(std::string_view bytes);
// Servers prepare logs with many megabytes of zeros, which we neither store nor hash.
inline bool is_padding(std::string_view bytes) {
  return bytes.size() >= kPageBytes && bytes[0] == '\0' && bytes.starts_with(bytes.substr(1));
}

}  // namespace tally::sim::os
