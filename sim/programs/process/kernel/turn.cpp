#include "sim/programs/process/kernel/turn.h"

#include <bit>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

void trace_cpuid(const Kernel& kernel, const Tracee& task) {
  const Registers& state = task.registers;
  if (kernel.options.on_call && static_cast<uint16_t>(task.peek(state.rip).value_or(0)) == 0xa20f) {
    kernel.options.on_call(fmt::format("[{}] executes a CPUID at {:#x} that needs cpuid_fault",
                                       kernel.current->tid, state.rip));
  }
}

InstructionContext instruction_context(Kernel& kernel, const Tracee& task) {
  return {.now_ns = kernel.now_ns(),
          .random_bytes = [&kernel](size_t count) { return kernel.random_bytes(count); },
          .before_cpuid = [&kernel, &task] { trace_cpuid(kernel, task); }};
}

class Turn {
 public:
  Turn(Kernel& kernel, Thread& thread, TurnObserver* observer)
      : kernel_(kernel), thread_(thread), observer_(observer) {}

  TurnEnd run() {
    kernel_.holds.begin_turn(thread_);
    // A patched instruction takes no turn, unless a loop repeats it.
    for (int patched_count = 0; patched_count < 10'000;) {
      if (observer_ != nullptr) leash_ = observer_->arrive(task_.take_met_watches());
      if (kernel_.holds.ends_turn(thread_)) return TurnEnd::kDelay;
      const std::optional<Stop> stop = advance();
      if (!stop) return thread_.task ? TurnEnd::kSpin : TurnEnd::kKilled;
      if (stop == Stop::kCall) return TurnEnd::kCall;
      if (stop == Stop::kBreakpoint && is_at_yield_point()) return TurnEnd::kYield;
      if (stop == Stop::kBreakpoint && has_spun()) return TurnEnd::kLoop;
      if (stop != Stop::kFault) continue;
      switch (emulate_instruction(instruction_context(kernel_, task_), task_)) {
        case Instruction::kPatched: ++patched_count; break;
        case Instruction::kTimeStamp: return TurnEnd::kInstruction;
        case Instruction::kOther: return TurnEnd::kFault;
      }
    }
    return TurnEnd::kInstruction;
  }

 private:
  using Stop = Tracee::Stop;

  uint64_t rip() const { return task_.registers.rip; }
  bool is_at_yield_point() const {
    return std::ranges::count(kernel_.options.yield_points, rip()) > 0;
  }

  // A loop that only waits must yield soon, or a JVM would compile it to other addresses. The
  // counts vary, so that a loop does not always yield while it has its lock.
  bool has_spun() {
    constexpr uint64_t kPassCountMin = 1000;
    if (std::ranges::count(kernel_.options.spins, rip()) == 0) return false;
    const uint64_t state = local_state_of(task_);
    if (std::exchange(spin_states_[rip()], state) == state) ++idle_pass_count_;
    const uint64_t more = thread_.spin_yield_count % 4;
    return idle_pass_count_ > 1 + more || ++spin_pass_count_ > kPassCountMin + more;
  }

  // Returns true if the next start of the machine can do better.
  bool learns_spin(const Loop& loop) {
    std::vector<uint64_t>& spins = kernel_.options.spins;
    const size_t known_count = spins.size();
    for (const uint64_t address : loop.atomics) {
      const size_t used_count = spins.size() + kernel_.options.yield_points.size();
      if (used_count < kDebugRegisterCount && std::ranges::count(spins, address) == 0)
        spins.push_back(address);
    }
    return spins.size() > known_count;
  }

  void set_traps() {
    std::vector<DebugRegister> all;
    for (const uint64_t address : kernel_.options.yield_points) all.push_back({address});
    for (const uint64_t address : kernel_.options.spins) all.push_back({address});
    for (const uint64_t address : kernel_.holds.generated_sites(thread_)) {
      all.push_back({address});
      if (address == rip()) task_.pass_breakpoint();
    }
    all.insert(all.end(), leash_.watches.begin(), leash_.watches.end());
    all.resize(std::min(all.size(), kDebugRegisterCount));
    task_.set_debug_registers(all);
    for (const auto& [address, code] : leash_.breakpoints) breakpoints_.plant(task_, address, code);
  }

  // Executes at least one instruction, unless that faults.
  std::optional<Stop> advance() {
    set_traps();
    const bool is_wanted = breakpoints_.has(rip()) &&
                           (leash_.breakpoints.contains(rip()) || kernel_.holds.wants(thread_));
    if (leash_.is_step || is_wanted) return step();
    if (breakpoints_.has(rip())) breakpoints_.lift(task_, rip());
    const std::optional<Stop> stop = resume();
    return stop == Stop::kWatch && repeated_bytes() > 0 ? step() : stop;
  }

  size_t repeated_bytes() const {
    return repeated_length(bytes_of(breakpoints_.code_at(task_, rip())));
  }

  // Processors stop within `rep movs` as they see fit, so all of it is one step.
  std::optional<Stop> step() {
    const uint64_t address = rip();
    const uint64_t behind = address + repeated_bytes();
    const uint64_t code = breakpoints_.has(address) ? breakpoints_.lift(task_, address) : 0;
    std::optional<Stop> stop;
    if (behind == address) {
      stop = task_.step();
    } else {
      breakpoints_.plant(task_, behind, breakpoints_.code_at(task_, behind));
      while ((stop = resume()) == Stop::kWatch && rip() == address) {
      }
    }
    if (thread_.task && code != 0) breakpoints_.plant(task_, address, code);
    return stop;
  }

  // Returns kStepped at one of our breakpoints.
  std::optional<Stop> resume() {
    const std::optional<Stop> stop = run_to_stop();
    if (stop != Stop::kFault || task_.fault().si_signo != SIGTRAP || !breakpoints_.has(rip() - 1))
      return stop;
    --task_.registers.rip;
    return Stop::kStepped;
  }

  // Returns nullopt if the thread spins, or was killed.
  std::optional<Stop> run_to_stop() {
    constexpr unsigned kSilentSecondsMax = 10;
    constexpr unsigned kIdleTicks = 64;  // a loop that only waits is known sooner
    for (unsigned ticks = 1; ticks * Tracee::kTickMs < kSilentSecondsMax * 1000; ++ticks) {
      std::optional<Stop> stop = task_.resume();
      kernel_.memory_limit.enforce_if_due();
      if (!thread_.task) return std::nullopt;
      if (stop == Stop::kTick && ticks > 1 && std::has_single_bit(ticks)) {
        stop = park_if_spinning(task_, size_t{32} * ticks);
      }
      if (stop == Stop::kStepped && ticks == kIdleTicks && kernel_.policies().learns_spins) {
        const Loop loop = atomics_in_loop(task_, /*only_idle=*/true);
        stop = loop.last_stop;
        if (stop == Stop::kStepped && learns_spin(loop)) give_up("waits in a loop");
      }
      if (stop != Stop::kTick && stop != Stop::kStepped) return stop;
    }
    // Only the processor's counters could end this turn at a place that repeats, so the user must.
    const std::optional<uint64_t> address = address_in_loop(task_);
    if (kernel_.policies().learns_spins) learns_spin(atomics_in_loop(task_, /*only_idle=*/false));
    give_up(fmt::format(
        "has computed for {} seconds without a system call{}", kSilentSecondsMax,
        address ? fmt::format(". If it waits for another thread, give its nodes yields_at: {:#x}",
                              *address)
                : ""));
  }

  [[noreturn]] void give_up(const std::string& what) {
    if (observer_ != nullptr) observer_->end_turn(TurnEnd::kSpin);
    kernel_.scheduler.give_up_at(thread_, what);
  }

  Kernel& kernel_;
  Thread& thread_;
  TurnObserver* const observer_;
  Tracee& task_ = *thread_.task;
  Breakpoints& breakpoints_ = thread_.task->space().breakpoints;
  Leash leash_;
  // At MachineOptions::spins. An idle pass finds the state of the last one there.
  std::map<uint64_t, uint64_t> spin_states_;
  uint64_t spin_pass_count_ = 0;
  uint64_t idle_pass_count_ = 0;
};

}  // namespace

TurnObserver*& turn_observer() {
  static TurnObserver* observer = nullptr;
  return observer;
}

TurnEnd run_turn(Kernel& kernel, Thread& thread) {
  TurnObserver* observer = turn_observer();
  if (observer != nullptr && !observer->begin_turn(kernel, thread)) observer = nullptr;
  const TurnEnd end = Turn(kernel, thread, observer).run();
  if (observer != nullptr && end != TurnEnd::kKilled) observer->end_turn(end);
  return end;
}

}  // namespace tally::sim::os
