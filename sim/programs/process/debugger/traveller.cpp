#include "sim/programs/process/debugger/traveller.h"

#include <sys/wait.h>
#include <unistd.h>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/machine.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

constexpr Trap kTurnsEnd{Trap::kEndOfTurn, 0, 0};

DebugRegister register_for(const Trap& watch) {
  return {watch.address,
          watch.kind == Trap::kWrite ? DebugRegister::kWrite : DebugRegister::kAccess,
          static_cast<uint8_t>(watch.detail)};
}

void give_up_journey(Journey& journey, const std::string& why) {
  journey.mode = Journey::kOver;
  journey.error.assign(why.substr(0, 1000));
}

}  // namespace

void wait_for_copy(pid_t child, Journey& journey) {
  int status = 0;
  for (pid_t ended = 0; ended != child && ended >= 0;) ended = waitpid(-1, &status, __WALL);
  if (status != 0)
    give_up_journey(journey, status == SIGINT ? "interrupted" : "a copy of the simulator has died");
}

void Traveller::travel() {
  turn_observer() = this;
  const std::string verdict = run_.run().verdict;
  if (journey_.mode != Journey::kForwards || tids_.size() <= journey_.last_turn) {
    give_up_journey(journey_, "the run does not repeat; this time, " + verdict);
    _exit(0);
  }
  gdb_.say(verdict);
  go_back(Journey::kSeek, {journey_.last_turn, {kTurnsEnd}}, {Halt::kEnd});
}

// ---- Copies

// They lie the closer together, the nearer the goal is.
bool Traveller::should_leave_copy() const {
  constexpr int kCopyCountMax = 8;
  constexpr size_t kDistances[] = {0, 100, 3000, 30'000};
  if (!journey_.may_copy || journey_.mode == Journey::kForwards ||
      journey_.mode == Journey::kSearch || copy_count_ == kCopyCountMax ||
      (copy_count_ > 0 && here_.turn < first_turn_ + 50)) {
    return false;
  }
  // Each copy counts towards the machines' limits.
  const auto has_room = [](const Kernel* one) {
    return one->memory_limit.inherited_bytes() < one->options.memory_bytes / 8;
  };
  return std::ranges::count(kDistances, journey_.goal_turn - here_.turn) > 0 &&
         std::ranges::all_of(all_kernels(), has_room);
}

// Returns in a child, and in another one for each later goal that lies ahead. Copies only save
// time.
void Traveller::leave_copy() {
  for (bool is_first = true;; is_first = false) {
    std::string problem;
    const pid_t child = fork_with_machines(problem);
    if (child == 0) break;
    if (child < 0 && is_first) return;
    if (child > 0) wait_for_copy(child, journey_);
    const bool needs_earlier = journey_.mode == Journey::kSearch && journey_.goal_way.all().empty();
    if (child < 0 || journey_.mode == Journey::kOver ||
        journey_.goal_turn < here_.turn + (needs_earlier ? 1 : 0))
      _exit(0);
  }
  ++copy_count_;
  first_turn_ = here_.turn;
}

void Traveller::go_back(Journey::Mode mode, const Position& goal, const Halt& halt) {
  journey_.head_for(mode, goal);
  journey_.halt = halt;
  _exit(0);
}

// ---- Following a turn

bool Traveller::begin_turn(Kernel& kernel, Thread& thread) {
  if (kernel.options.number != journey_.node || thread.process->pid != journey_.pid ||
      thread.process->memory_id != journey_.memory_id || !kernel.options.on_step) {
    return false;
  }
  kernel_ = &kernel;
  thread_ = &thread;
  here_ = {tids_.size()};
  tids_.push_back(thread.tid);
  legs_done_ = 0;
  has_moved_ = is_spinning_ = false;
  end_.reset();
  repeats_.clear();
  if (should_leave_copy()) leave_copy();
  return true;
}

const Trap* Traveller::next_leg() const {
  const bool is_near = journey_.mode != Journey::kForwards && here_.turn == journey_.goal_turn;
  return is_near && !is_at_goal() ? &journey_.goal_way.all()[legs_done_] : nullptr;
}

bool Traveller::is_at_goal() const {
  return here_.turn == journey_.goal_turn && legs_done_ == journey_.goal_way.all().size();
}

bool Traveller::is_stepping() const {
  if (journey_.mode == Journey::kForwards)
    return resumption_.kind == Resumption::kStep && resumption_.tid == thread_->tid;
  const Trap* leg = next_leg();
  return leg != nullptr && (leg->kind == Trap::kStep || (journey_.mode == Journey::kStepUp &&
                                                         leg == &journey_.goal_way.all().back()));
}

std::span<const Trap> Traveller::traps() const {
  if (is_spinning_ || (resumption_.is_alone && resumption_.tid != thread_->tid)) return {};
  if (journey_.mode == Journey::kForwards || journey_.mode == Journey::kSearch)
    return journey_.traps.all();
  if (journey_.mode != Journey::kNarrow || next_leg() != &journey_.goal_way.all().back()) return {};
  return journey_.hints.all();
}

Trap Traveller::code_trap(uint64_t address) const {
  return {Trap::kCode, address,
          thread_->task->space().breakpoints.code_at(*thread_->task, address)};
}

// This also sees what a system call or another process has written.
bool Traveller::has_changed(const Trap& watch) {
  const uint64_t word = thread_->task->peek(watch.address / 8 * 8).value_or(0);
  const uint64_t value = word >> 8 * (watch.address % 8) << 8 * (8 - watch.detail);
  uint64_t& known = values_.try_emplace({watch.address, watch.detail}, value).first->second;
  return std::exchange(known, value) != value;
}

// Adds what the thread has met to the way, and returns it if gdb waits for it.
std::optional<Halt> Traveller::note_traps(const std::vector<DebugRegister>& met) {
  const uint64_t address = thread_->task->registers.rip;
  const auto is_met = [&](const Trap& trap) {
    if (trap.is_watch()) return std::ranges::count(met, register_for(trap)) > 0;
    return trap.kind == Trap::kStep || (trap.kind == Trap::kCode && trap.address == address);
  };
  std::optional<Halt> hit;
  std::optional<Trap> leg;
  for (const Trap& trap : traps()) {
    if (is_met(trap)) leg = trap;
    if (trap.kind == Trap::kCode && is_met(trap) && !hit) hit = {Halt::kBreakpoint};
    if (trap.is_watch() && (is_met(trap) || !has_moved_) &&
        (has_changed(trap) || (trap.kind == Trap::kAccess && has_moved_))) {
      hit = {Halt::kWatch, SIGTRAP, trap.address};
    }
  }
  if (!std::exchange(has_moved_, true)) return hit;
  // A thread that spins through a trap would never end its turn.
  constexpr int kRepeatCountMax = 10'000;
  if (leg)
    is_spinning_ = ++repeats_[hash_bytes(bytes_of(thread_->task->registers))] > kRepeatCountMax;
  const bool has_stepped = is_stepping();
  if (const Trap* next = next_leg(); next != nullptr && is_met(*next)) {
    leg = *next;
    ++legs_done_;
  }
  if (has_stepped) leg = {Trap::kStep, address, code_trap(address).detail};
  if (leg) here_.way.push_back(*leg);
  return hit;
}

Leash Traveller::arrive(const std::vector<DebugRegister>& met) {
  const size_t leg_count = here_.way.size();
  const bool is_first = !has_moved_;
  std::optional<Halt> hit = note_traps(met);
  if (!hit && journey_.mode == Journey::kForwards && is_stepping()) hit = Halt();
  if (is_first || here_.way.size() > leg_count) act(hit);
  Leash leash{is_stepping()};
  const auto add = [&](const Trap& trap) {
    if (trap.kind == Trap::kCode) leash.breakpoints[trap.address] = trap.detail;
    if (trap.is_watch()) leash.watches.push_back(register_for(trap));
  };
  if (const Trap* leg = next_leg()) add(*leg);
  std::ranges::for_each(traps(), add);
  return leash;
}

void Traveller::end_turn(TurnEnd end) {
  end_ = end;
  here_.way.push_back(kTurnsEnd);
  if (const Trap* leg = next_leg(); leg != nullptr && *leg == kTurnsEnd) ++legs_done_;
  int signal = end == TurnEnd::kFault ? thread_->task->fault().si_signo : 0;
  if (here_.turn == journey_.last_turn && journey_.deadly_signal != 0)
    signal = journey_.deadly_signal;
  act(signal != 0 && journey_.mode == Journey::kForwards ? std::optional(Halt{.signal = signal})
                                                         : std::nullopt);
}

// ---- At a position

void Traveller::act(std::optional<Halt> hit) {
  if (gdb_.is_interrupted()) return halt_here({.signal = SIGINT});
  if (journey_.mode == Journey::kForwards) {
    if (hit) halt_here(*hit);
    return;
  }
  // A watch is met after the write, so one at the goal lies before it.
  if (hit && journey_.mode == Journey::kSearch && (!is_at_goal() || hit->kind == Halt::kWatch)) {
    if (!found_ || found_->position.turn != here_.turn) found_ = {{here_.turn}, *hit};
    std::vector<Trap>& way = found_->position.way;
    way.insert(way.end(), here_.way.begin() + std::ssize(way), here_.way.end());
    found_->halt = *hit;
  }
  if (!is_at_goal()) return;
  switch (journey_.mode) {
    case Journey::kSearch: finish_search();
    case Journey::kSeekBefore: step_back(journey_.halt, 0);
    case Journey::kNarrow: go_back(Journey::kStepUp, here_, journey_.halt);
    case Journey::kStepUp: finish_steps();
    default: halt_here(journey_.halt);
  }
}

void Traveller::halt_here(const Halt& halt) {
  journey_.halt = halt;
  resumption_ = gdb_.serve(*kernel_, *thread_, run_.now());
  if (resumption_.kind == Resumption::kQuit) go_back(Journey::kOver, {}, {});
  if (resumption_.kind == Resumption::kContinueBack) go_back(Journey::kSearch, here_, {});
  if (resumption_.kind == Resumption::kStepBack) step_back({}, resumption_.tid);
  journey_.mode = Journey::kForwards;
  values_.clear();
  for (const Trap& trap : journey_.traps.all()) {
    if (trap.is_watch()) has_changed(trap);
  }
}

void Traveller::finish_search() {
  if (!found_ && first_turn_ == 0) go_back(Journey::kSeek, {}, {Halt::kBeginning});
  if (!found_) go_back(Journey::kSearch, {first_turn_}, {});
  go_back(found_->halt.kind == Halt::kWatch ? Journey::kSeekBefore : Journey::kSeek,
          found_->position, found_->halt);
}

// What has probably been executed just before: the preceding instruction or the call, and the
// function's first.
std::vector<Trap> Traveller::hints_here() const {
  const Registers& registers = thread_->task->registers;
  if (end_ == TurnEnd::kFault || end_ == TurnEnd::kDelay) return {code_trap(registers.rip)};
  const std::vector<Module> modules = modules_of(*kernel_, *thread_->task);
  for (const uint64_t address :
       {uint64_t{registers.rip}, thread_->task->peek(registers.rsp).value_or(0)}) {
    const Module* module = module_at(modules, address);
    if (module == nullptr) continue;
    const std::vector<uint64_t> all = module->binary->instructions_around(address - module->bias);
    const auto own = std::ranges::lower_bound(all, address - module->bias);
    if (own != all.begin())
      return {code_trap(module->bias + own[-1]), code_trap(module->bias + all[0])};
  }
  return {};
}

// `tid` is 0 for any thread.
void Traveller::step_back(const Halt& halt, int tid) {
  const auto is_meant = [&](size_t turn) { return tid == 0 || tids_[turn] == tid; };
  if (here_.way.empty() || !is_meant(here_.turn)) {
    for (size_t turn = here_.turn; turn-- > 0;) {
      if (is_meant(turn)) go_back(Journey::kSeek, {turn, {kTurnsEnd}}, halt);
    }
    go_back(Journey::kSeek, {here_.turn}, {Halt::kBeginning});
  }
  if (here_.way.back().kind == Trap::kStep || end_ == TurnEnd::kSpin) {
    here_.way.pop_back();
    go_back(Journey::kSeek, here_, halt);
  }
  journey_.hints.assign(hints_here());
  go_back(Journey::kNarrow, here_, halt);
}

// Steps are slow, so breakpoints replace all but the last ones, which serve further steps back.
void Traveller::finish_steps() {
  constexpr ptrdiff_t kKeptStepCount = 200;
  std::vector<Trap>& way = here_.way;
  way.pop_back();
  const auto first = std::find_if(way.rbegin(), way.rend(), [](const Trap& one) {
                       return one.kind != Trap::kStep;
                     }).base();
  if (way.end() - first > kKeptStepCount) {
    const auto kept = way.end() - kKeptStepCount;
    const Trap last = kept[-1];
    const auto count = std::count(first, kept, last);
    way.erase(std::fill_n(first, count, Trap{Trap::kCode, last.address, last.detail}), kept);
  }
  go_back(Journey::kSeek, here_, journey_.halt);
}

}  // namespace tally::sim::os
