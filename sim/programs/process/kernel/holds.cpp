#include "sim/programs/process/kernel/holds.h"

#include "core/check.h"
#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

bool can_race(const Thread& thread) {
  const Process& process = *thread.process;
  return process.command == 0 && (process.code->has_threads || process.has_shared_memory);
}

}  // namespace

// One for each memory.
std::vector<const Tracee*> Holds::racing_tasks() const {
  std::vector<const Tracee*> tasks;
  std::set<uint64_t> memories;
  for (const auto& thread : kernel_.threads()) {
    if (thread->task && can_race(*thread) && memories.insert(thread->process->memory_id).second)
      tasks.push_back(thread->task.get());
  }
  return tasks;
}

// ---- Orders

void Holds::begin(const Hold& order) {
  CHECK(order.ordinal > 0 && order.length_us > 0);
  if (order.point.is_call()) {
    call_orders_.emplace(std::pair(order.point, order.ordinal), order);
  } else {
    aims_.push_back({order, order.ordinal, std::nullopt, 0});
    ++aim_version_;
  }
}

bool Holds::end(int64_t id) {
  if (search_ && search_->id == id) {
    search_.reset();
    scouts_.clear();
  }
  std::erase_if(call_searches_, [&](const HoldSearch& one) { return one.id == id; });
  std::erase_if(call_orders_, [&](const auto& one) { return one.second.id == id; });
  bool has_released = false;
  for (const auto& thread : kernel_.threads()) {
    // Those that spin wait for as long.
    if (thread->parked_until_ns <= kernel_.now_ns() ||
        !ends_ns_.contains({thread->parked_until_ns, id}))
      continue;
    thread->parked_until_ns = 0;
    kernel_.queues.note_change(*thread);
    has_released = true;
  }
  std::erase_if(ends_ns_, [&](const auto& one) { return one.second == id; });
  std::erase_if(stays_, [&](const Stay& one) { return one.order.id == id; });
  std::erase_if(aims_, [&](const Aim& one) { return one.order.id == id; });
  return has_released;
}

void Holds::end_at_calls() {
  call_searches_.clear();
  call_orders_.clear();
}

void Holds::forget_holds() {
  stays_.clear();
  ends_ns_.clear();
  traced_ends_ns_.clear();
  spin_passes_left_ = 0;
}

// ---- Breakpoints

void Holds::read_ahead() const {
  if (!kernel_.options.on_hold) return;
  std::vector<const Tracee*> tasks = racing_tasks();
  // A test is copied just before it gets company.
  if (kernel_.options.has_plain_order && kernel_.threads().size() == 1)
    tasks = {kernel_.threads().front()->task.get()};
  for (const Tracee* task : tasks) {
    for (const Module& module : modules_of(kernel_, *task)) module.binary->sites();
  }
}

void Holds::begin_turn(const Thread& thread) {
  spin_counts_.clear();
  if (is_listing() && can_race(thread)) scout_in_turn();
  if ((!watches_sites() && aims_.empty() && !watches_spins()) || !can_race(thread)) return;
  Code& code = *thread.process->code;
  const bool is_new = std::exchange(code.listed_version, watch_version_) != watch_version_;
  if (std::exchange(code.planted_version, aim_version_) == aim_version_ && !is_new) return;
  if (is_new) code.modules = modules_of(kernel_, *thread.task);
  for (const Module& module : code.modules) {
    const Binary& binary = *module.binary;
    std::vector<uint64_t> wanted;
    if (is_new && watches_sites()) {
      CodePlace place{binary.name()};
      for (const auto& [address, is_likely] : binary.sites().all) {
        place.address = address;
        if ((search_ && !seen_.contains(place)) ||
            watches({place, is_likely ? kLikely : kUnlikely}))
          wanted.push_back(address);
      }
      thread.task->space().breakpoints.plant(*thread.task, module, std::exchange(wanted, {}));
    }
    const auto add = [&](uint64_t address) {
      if (is_new || !thread.task->space().breakpoints.has(module.bias + address))
        wanted.push_back(address);
    };
    for (const Aim& one : aims_) {
      const CodePlace& place = one.order.point.site;
      if (!rests(one) && place.file == binary.name() && binary.sites().all.contains(place.address))
        add(place.address);
    }
    if (watches_spins()) std::ranges::for_each(binary.sites().spins, add);
    std::ranges::sort(wanted);
    thread.task->space().breakpoints.plant(*thread.task, module, wanted);
  }
}

std::vector<uint64_t> Holds::generated_sites(const Thread& thread) const {
  std::vector<uint64_t> all;
  if (!can_race(thread)) return all;
  const auto add = [&](const CodePlace& place) {
    const bool is_there =
        kernel_.options.has_plain_order && std::ranges::count(all, place.address) > 0;
    if (place.file == kGeneratedFile && !is_there) all.push_back(place.address);
  };
  for (const Stay& hold : stays_) add(hold.order.point.site);
  for (const Aim& one : aims_) {
    if (!rests(one)) add(one.order.point.site);
  }
  all.insert(all.end(), scouts_.begin(), scouts_.end());
  const size_t taken_count = kernel_.options.yield_points.size() + kernel_.options.spins.size();
  CHECK(taken_count <= kDebugRegisterCount);
  all.resize(std::min(all.size(), kDebugRegisterCount - taken_count));
  return all;
}

std::optional<Holds::Site> Holds::site_at(const Thread& thread) const {
  if ((!watches_sites() && aims_.empty() && stays_.empty()) || !can_race(thread))
    return std::nullopt;
  const uint64_t address = thread.task->registers.rip;
  const Code& code = *thread.process->code;
  const Module* module = module_at(code.modules, address);
  if (module == nullptr && std::ranges::count(generated_sites(thread), address) > 0)
    return Site{{kGeneratedFile, address}, kGenerated};
  if (module == nullptr || !thread.task->space().breakpoints.has(address)) return std::nullopt;
  const auto found = module->binary->sites().all.find(address - module->bias);
  if (found == module->binary->sites().all.end()) return std::nullopt;
  return Site{{module->binary->name(), found->first}, found->second ? kLikely : kUnlikely};
}

bool Holds::wants(const Thread& thread) const {
  const std::optional<Site> site = site_at(thread);
  const auto is_there = [&](const auto& one) {
    return site && one.order.point.site == site->place;
  };
  return may_spin(thread) || (site && watches(*site)) || std::ranges::any_of(stays_, is_there) ||
         std::ranges::any_of(aims_, [&](const Aim& one) { return is_there(one) && !rests(one); });
}

// ---- Spin locks
//
// If the delayed thread has one, others spin. The scheduler finds that out slowly, and not at all
// if they count their rounds. So during a delay, we count them too.

bool Holds::watches_spins() const { return spin_passes_left_ > 0; }

bool Holds::may_spin(const Thread& thread) const {
  const uint64_t address = thread.task->registers.rip;
  const Code& code = *thread.process->code;
  if (!watches_spins() || !can_race(thread) || !thread.task->space().breakpoints.has(address))
    return false;
  const Module* module = module_at(code.modules, address);
  return module != nullptr && module->binary->sites().spins.contains(address - module->bias);
}

bool Holds::parks_spinner(Thread& thread) {
  constexpr int kRoundsMax = 12;
  if (!may_spin(thread)) return false;
  --spin_passes_left_;
  if (++spin_counts_[thread.task->registers.rip] < kRoundsMax) return false;
  if (kernel_.now_ns() < held_until_ns()) spin_passes_left_ += kRoundsMax;
  // When the delay is over, a spinner may still get its turn first.
  thread.parked_until_ns = std::max(held_until_ns(), kernel_.now_ns() + ms(1).count());
  // At first, it may be a loop that ends by itself, on the way to the race.
  if (thread.fruitless_count < 4)
    thread.parked_until_ns = kernel_.now_ns() + (20'000 << 2 * thread.fruitless_count++);
  return true;
}

// ---- At sites

bool Holds::ends_turn(Thread& thread) {
  if (parks_spinner(thread)) return true;
  const std::optional<Site> site = site_at(thread);
  if (!site) return false;
  const auto is_here = [&](const Stay& one) { return one.order.point.site == site->place; };
  const auto own = std::ranges::find_if(stays_, [&](const Stay& one) {
    return is_here(one) && one.pid == thread.process->pid &&
           one.stack == thread.task->registers.rsp;
  });
  if (own != stays_.end()) {
    thread.parked_until_ns = own->until_ns;
    if (kernel_.now_ns() < own->until_ns) {
      kernel_.queues.let_go_first(thread);
      return true;
    }
    stays_.erase(own);
    if (kernel_.now_ns() >= held_until_ns()) spin_passes_left_ = 0;
    return false;
  }
  for (Stay& one : stays_) one.passes_left -= is_here(one) ? 1 : 0;
  std::erase_if(stays_, [](const Stay& one) { return one.passes_left == 0; });
  if (search_) see(thread, *site);
  if (site->pool == kGenerated && is_listing() && std::erase(scouts_, site->place.address) > 0)
    passes_.generated.push_back(site->place.address);
  if (lists(*site))
    list_pass(thread, {{site->place}, site->pool == kLikely}, ++listed_counts_[site->place]);
  const bool is_traced = traces(*site);
  if (is_traced) ++traced_counts_[site->place];
  bool is_held = false;
  for (Aim& one : aims_) {
    CHECK(one.passes_left > 0, "an aim outlives its hold");
    if (one.order.point.site != site->place || rests(one)) continue;
    if (one.passed_ms != now_ms_) {
      one.quiet_from_ms = std::max(one.quiet_from_ms, std::exchange(one.passed_ms, now_ms_) + 1);
      one.pass_count = 0;
    }
    ++one.pass_count;
    ++one.total_count;
    if (kernel_.last_id() < one.order.after_tid) continue;
    if (one.order.point.tid != 0 && one.order.point.tid != thread.tid) continue;
    const bool is_due = one.pool ? is_due_in_search(thread, *site, one) : --one.passes_left == 0;
    if (is_due && !std::exchange(is_held, true)) hold_at_site(thread, one);
  }
  std::erase_if(aims_, [](const Aim& one) { return one.passes_left == 0; });
  if (is_held || !is_traced) return is_held;
  stays_.push_back({{.point = {site->place}}, thread.process->pid, thread.task->registers.rsp, 0});
  return true;
}

void Holds::hold_at_site(Thread& thread, const Aim& aim) {
  Hold order = aim.order;
  thread.parked_until_ns = kernel_.now_ns() + 1000 * order.length_us;
  stays_.push_back(
      {order, thread.process->pid, thread.task->registers.rsp, thread.parked_until_ns});
  ends_ns_.emplace(thread.parked_until_ns, order.id);
  spin_passes_left_ = 200;  // each costs a step
  ++aim_version_;
  ++seen_[order.point.site];
  order.ordinal = aim.pool ? aim.pass_count : aim.total_count;
  order.point.tid = 0;
  // From the middle, the order still hits if shrinking moves the passes a little.
  on_held(thread, order, thread.parked_until_ns, aim.pool ? (aim.quiet_from_ms + now_ms_) / 2 : 0);
}

void Holds::on_held(Thread& thread, const Hold& order, int64_t until_ns, int64_t ordered_ms) {
  CHECK(until_ns > kernel_.now_ns(), "a hold takes time");
  kernel_.queues.let_go_first(thread);
  if (order.is_traced) {
    traced_ends_ns_.insert(until_ns);
    traced_counts_.clear();
    ++watch_version_;
  }
  kernel_.options.on_hold(order, {thread.process->pid, thread.tid, own_time(), ordered_ms});
}

Time Holds::own_time() const { return Time(Duration(kernel_.now_ns() - kernel_.origin_ns())); }

// ---- After calls

HoldPoint Holds::point_after_call(const Thread& thread) {
  return {.call = call_name(thread.call_number), .tid = thread.tid};
}

void Holds::after_call(Thread& thread) {
  if (!kernel_.options.on_hold || !thread.task || thread.process->command != 0) return;
  const uint64_t ordinal = ++thread.call_counts[thread.call_number];
  if (kernel_.options.lists_passes && kernel_.threads().size() > 1 && ordinal <= kListedPassesMax)
    list_pass(thread, {point_after_call(thread)}, ordinal);
  search_after_call(thread, ordinal);
  if (call_orders_.empty()) return;
  const std::pair pass(point_after_call(thread), ordinal);
  while (const auto order = call_orders_.extract(pass)) hold_after_call(thread, order.mapped());
}

void Holds::hold_after_call(Thread& thread, const Hold& order) {
  thread.busy_until_ns = std::max(thread.busy_until_ns, kernel_.now_ns()) + order.length_us * 1000;
  held_after_calls_.insert(&thread);
  on_held(thread, order, thread.busy_until_ns,
          std::min(ids_from_ms_, std::max<int64_t>(0, now_ms_)));
}

int64_t Holds::next_end_after_call_ns() {
  std::erase_if(held_after_calls_,
                [&](const Thread* one) { return one->busy_until_ns <= kernel_.now_ns(); });
  int64_t next_ns = kForeverNs;
  for (const Thread* one : held_after_calls_) next_ns = std::min(next_ns, one->busy_until_ns);
  return next_ns;
}

// ---- Watching all sites. Each pass costs a step, so hot sites drop out.

bool Holds::is_tracing() const {
  return !traced_ends_ns_.empty() && kernel_.now_ns() < *traced_ends_ns_.rbegin();
}

bool Holds::is_listing() const {
  constexpr size_t kListedMax = 100'000;
  return kernel_.options.lists_passes && passes_.all.size() < kListedMax;
}

bool Holds::lists(const Site& site) const {
  constexpr uint64_t kUnlikelyPassesMax = 8;
  if (!is_listing() || site.pool == kGenerated) return false;
  const auto count = listed_counts_.find(site.place);
  return count == listed_counts_.end() ||
         count->second < (site.pool == kLikely ? kListedPassesMax : kUnlikelyPassesMax);
}

bool Holds::traces(const Site& site) const {
  constexpr uint64_t kTracedPassesMax = 100;
  if (!is_tracing() || site.pool != kLikely) return false;
  const auto count = traced_counts_.find(site.place);
  return count == traced_counts_.end() || count->second < kTracedPassesMax;
}

void Holds::list_pass(const Thread& thread, const Passes::Point& point, uint64_t ordinal) {
  if (!is_listing()) return;
  const auto [known, is_new] = point_numbers_.try_emplace(point.where, passes_.points.size());
  if (is_new) passes_.points.push_back(point);
  passes_.all.push_back({known->second, static_cast<uint32_t>(ordinal), thread.tid});
}

// ---- Experiments

std::optional<Time> Holds::tell_last_turn(const Thread& thread) const {
  // Two turns begin at least so far apart, and lengths are whole microseconds.
  constexpr int64_t kTurnNs = 1000;
  const auto end = traced_ends_ns_.upper_bound(kernel_.now_ns());
  if (end == traced_ends_ns_.end() || *end - kernel_.now_ns() > kTurnNs ||
      !kernel_.options.on_last_turn)
    return std::nullopt;
  kernel_.options.on_last_turn(thread.tid, own_time(), false);
  return own_time();
}

void Holds::hold_next_turn(int64_t at_ns, int64_t length_ns) {
  next_turn_at_ns_ = at_ns;
  next_turn_length_ns_ = length_ns;
}

bool Holds::keeps_from_turn(Thread& thread) {
  const uint64_t address = thread.task->registers.rip;
  const uint64_t depth = thread.task->registers.rsp % kPageBytes;
  if (kernel_.now_ns() >= next_turn_at_ns_) {
    next_turn_at_ns_ = kForeverNs;
    gate_ = {site_at(thread) ? address : 0, depth, kernel_.now_ns() + next_turn_length_ns_};
  } else if (kernel_.now_ns() >= gate_.until_ns || address != gate_.address ||
             depth != gate_.depth || !is_tracing()) {
    return false;
  }
  thread.busy_until_ns = gate_.until_ns;
  held_after_calls_.insert(&thread);
  kernel_.queues.note_change(thread);
  return true;
}

}  // namespace tally::sim::os
