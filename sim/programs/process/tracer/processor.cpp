#include "sim/programs/process/tracer/processor.h"

#include <algorithm>
#include <map>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "sim/programs/process/elf/binary.h"

namespace tally::sim::os {
namespace {

constexpr int kLoopStepsMax = 50'000;

// Returns nullopt if there is too much memory to compare.
std::optional<uint64_t> memory_hash(const Tracee& task) {
  constexpr uint64_t kPieceBytes = 1 << 20;
  std::string vectors = task.vector_state();
  vectors.replace(512, 8, 8, '\0');  // says which parts the processor has happened to save
  uint64_t hash = hash_bytes(vectors, task.registers.eflags);
  for (const Mapping& mapping : task.mappings()) {
    if (!mapping.permissions.starts_with("rw")) continue;
    if (mapping.end - mapping.begin > uint64_t{4} << 30) return std::nullopt;
    for (uint64_t at = mapping.begin; at < mapping.end; at += kPieceBytes) {
      std::string piece(std::min(kPieceBytes, mapping.end - at), '\0');
      try {
        task.read(at, piece.data(), piece.size());
      } catch (const Errno&) {
        // The mapping reaches beyond its file. What lies before that has been read.
      }
      hash = hash_bytes(piece, hash);
    }
  }
  return hash;
}

}  // namespace

uint64_t hash_bytes(std::string_view bytes, uint64_t seed) {
  return XXH64(bytes.data(), bytes.size(), seed);
}

std::optional<Tracee::Stop> park_if_spinning(Tracee& task, size_t steps_max) {
  Tracee::Stop stop = Tracee::Stop::kStepped;
  std::vector<uint64_t> states;
  const auto advance = [&](size_t count) {
    for (; count > 0; --count) {
      stop = task.step();
      if (stop != Tracee::Stop::kStepped) return false;
      Registers state = task.registers;
      state.eflags &= ~kArithmeticFlags;
      states.push_back(hash_bytes(bytes_of(state)));
    }
    return true;
  };
  if (!advance(steps_max)) return stop;
  // The registers can repeat within a turn of the loop, so look for the period of all of them.
  size_t period = 1;
  while (2 * period <= steps_max && !std::equal(&states[period], &states.back(), &states[0]))
    ++period;
  if (2 * period > steps_max) return stop;

  const std::optional<uint64_t> memory = memory_hash(task);
  states = {states.back()};
  if (!memory || !advance(period)) return stop;
  if (states.front() != states.back() || memory_hash(task) != memory) return stop;
  // Go to where the least rotation of the cycle begins.
  size_t least = 0;
  for (size_t begin = 1; begin < period; ++begin) {
    size_t i = 0;
    while (i < period && states[(begin + i) % period] == states[(least + i) % period]) ++i;
    if (states[(begin + i) % period] < states[(least + i) % period]) least = begin;
  }
  if (!advance(least)) return stop;
  return std::nullopt;
}

uint64_t local_state_of(const Tracee& task) {
  Registers state = task.registers;
  state.eflags = 0;
  std::array<char, 512> stack{};
  try {
    task.read(state.rsp, stack.data(), stack.size());
  } catch (const Errno&) {
    // The stack ends there.
  }
  return hash_bytes(bytes_of(stack), hash_bytes(bytes_of(state)));
}

Loop atomics_in_loop(Tracee& task, bool only_idle) {
  struct Seen {
    bool is_atomic = false;
    bool repeats = false;
    std::optional<uint64_t> state = {};
  };
  std::map<uint64_t, Seen> seen;
  const int steps_max = only_idle ? kLoopStepsMax / 10 : kLoopStepsMax;
  Loop loop;
  for (int i = 0; i < steps_max && (loop.last_stop = task.step()) == Tracee::Stop::kStepped; ++i) {
    const uint64_t address = task.registers.rip;
    const auto [found, is_new] = seen.try_emplace(address);
    Seen& one = found->second;
    if (is_new) {
      const std::array code = {task.peek(address).value_or(0), task.peek(address + 8).value_or(0)};
      one.is_atomic = is_atomic_instruction(bytes_of(code));
    }
    if (!one.is_atomic) continue;
    const uint64_t state = only_idle ? local_state_of(task) : 0;
    one.repeats |= std::exchange(one.state, state) == state;
  }
  for (const auto& [address, one] : seen) {
    if (one.repeats && loop.atomics.size() < 2) loop.atomics.push_back(address);
  }
  return loop;
}

std::optional<uint64_t> address_in_loop(Tracee& task) {
  // By the depth of the stack, and then by the address.
  std::map<std::pair<uint64_t, uint64_t>, int> counts;
  for (int i = 0; i < kLoopStepsMax && task.step() == Tracee::Stop::kStepped; ++i) {
    ++counts[{~task.registers.rsp, task.registers.rip}];
  }
  for (const auto& [place, count] : counts) {
    if (count > 1) return place.second;
  }
  return std::nullopt;
}

}  // namespace tally::sim::os
