#include "sim/process/kernel/thread_delays.h"

#include "sim/process/elf/binary.h"
#include "sim/process/kernel/kernel.h"
#include "sim/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

constexpr const char* kGeneratedFile = "[generated]";

bool can_race(const Thread& thread) {
  const Process& process = *thread.process;
  return process.command == 0 && (process.code->has_threads || process.has_shared_memory);
}

// One for each memory.
std::vector<const Tracee*> racing_tasks(const Kernel& kernel) {
  std::vector<const Tracee*> tasks;
  std::set<uint64_t> memories;
  for (const auto& thread : kernel.threads()) {
    if (thread->task && can_race(*thread) && memories.insert(thread->process->memory_id).second)
      tasks.push_back(thread->task.get());
  }
  return tasks;
}

}  // namespace

// ---- Orders

bool ThreadDelays::begin(const DelayOrder& order) {
  if (!order.place.file.empty()) {
    aims_.push_back({order, std::nullopt, 0});
    ++aim_version_;
    return true;
  }
  if (search_) return false;
  search_ = order;
  ++search_version_;
  return true;
}

bool ThreadDelays::end(int64_t id) {
  if (search_ && search_->id == id) {
    search_.reset();
    scouts_.clear();
  }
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
  std::erase_if(holds_, [&](const Hold& one) { return one.order.id == id; });
  std::erase_if(aims_, [&](const Aim& one) { return one.order.id == id; });
  return has_released;
}

void ThreadDelays::forget_holds() {
  holds_.clear();
  ends_ns_.clear();
  spin_passes_left_ = 0;
}

// ---- The search. Its numbers are policies.

uint64_t ThreadDelays::random_below(uint64_t count) {
  return scale(draw(search_->place.address, kernel_.options.number, ++draw_count_), count);
}

void ThreadDelays::set_time(int64_t ms) {
  if (ms == now_ms_) return;
  awake_from_ms_ = std::min(std::exchange(now_ms_, ms) + 1, ms);  // it begins anew after the boot
  if (!search_) return;
  for (Aim& one : aims_) {
    if (!one.pool || rests(one) || one.quiet_from_ms >= rests_until_ms_[*one.pool]) continue;
    one.quiet_from_ms = rests_until_ms_[*one.pool];
    ++aim_version_;
  }
  if (ms >= scans_at_ms_) find_generated_sites();
  if (ms >= scouts_at_ms_) send_scouts();
  if (ms >= std::max(aims_at_ms_, rests_until_ms_[kLikely])) aim_at_seen_site();
}

void ThreadDelays::aim(const Site& site, uint64_t ordinal) {
  const auto most_ms = static_cast<uint64_t>(search_->length_ms);
  const auto length_ms = static_cast<int64_t>(most_ms - random_below(most_ms - most_ms / 4));
  aims_.push_back({{search_->id, site.place, ordinal, length_ms}, site.pool, awake_from_ms_});
  ++aim_version_;
}

// All sites of a pool have their turn, however rare they are. An aim stays until it is hit.
void ThreadDelays::aim_at_seen_site() {
  constexpr uint64_t kOrdinalsMax[] = {1, 1, 2, 4, 8, 32};  // many callers can share a site
  aims_at_ms_ = now_ms_ + 1 + search_->length_ms / 16;
  for (int attempt = 0; attempt < 8; ++attempt) {
    const auto which = static_cast<Pool>(random_below(pools_.size()));
    std::vector<CodePlace>& pool = pools_[which];
    if (pool.empty()) pool.swap(used_[which]);
    if (pool.empty() || now_ms_ < rests_until_ms_[which]) continue;
    std::swap(pool.back(), pool[random_below(pool.size())]);
    const CodePlace& place = used_[which].emplace_back(std::move(pool.back()));
    pool.pop_back();
    if (std::ranges::any_of(aims_, [&](const Aim& one) { return one.order.place == place; }))
      continue;
    const auto has_register = [](const Aim& one) { return one.pool == kGenerated; };
    std::erase_if(aims_, [&](const Aim& one) {
      return has_register(one) &&
             std::max(one.quiet_from_ms, one.passed_ms) < now_ms_ - search_->length_ms;
    });
    if (which == kGenerated && std::ranges::count_if(aims_, has_register) > 1) {
      pool.push_back(place);
      return used_[which].pop_back();
    }
    uint64_t most = kOrdinalsMax[random_below(std::size(kOrdinalsMax))];
    if (depths_.contains(place)) most = seen_[place] <= 2 * depths_[place].size() ? 32 : 3;
    return aim({place, which}, 1 + random_below(most));
  }
}

void ThreadDelays::see(const Thread& thread, const Site& site) {
  if (!seen_.try_emplace(site.place).second) return;
  pools_[site.pool].push_back(site.place);
  if (site.pool == kGenerated) {
    const uint64_t address = site.place.address;
    std::erase(scouts_, address);
    const std::array code = {thread.task->peek(address).value_or(0),
                             thread.task->peek(address + 8).value_or(0)};
    see(thread, {{kGeneratedFile, address + atomic_update_length(bytes_of(code))}, kGenerated});
  } else if (site.pool == kLikely && random_below(search_->place.address % 2 == 0 ? 4 : 16) == 0) {
    aim(site, 1);  // it may never come again
  }
}

// Without functions to decode, any bytes count that look right. No thread reaches the false ones.
void ThreadDelays::find_generated_sites() {
  scans_at_ms_ = now_ms_ + 1000;
  candidates_.clear();
  for (const Tracee* task : racing_tasks(kernel_)) {
    uint64_t last_end = 0;
    for (const Mapping& mapping : task->mappings()) {
      if (!mapping.name.empty() || mapping.permissions != "rwxp") continue;
      // Linux merges neighbours or not, as it sees fit.
      if (std::exchange(last_end, mapping.end) != mapping.begin) candidates_.emplace_back();
      for (const uint64_t page : task->changed_pages(mapping)) {
        const std::string code = task->read(page, kPageBytes);
        for (size_t at = 0; (at = code.find('\xf0', at)) != code.npos; ++at) {
          if (atomic_update_length(bytes_from(code, at)) > 0)
            candidates_.back().push_back(page + at);
        }
      }
    }
  }
  std::erase(candidates_, std::vector<uint64_t>());
}

void ThreadDelays::send_scouts() {
  scouts_at_ms_ = now_ms_ + 1 + search_->length_ms / 8;
  scouts_.clear();
  for (size_t i = 0; i < kDebugRegisterCount && !candidates_.empty(); ++i) {
    const std::vector<uint64_t>& some = candidates_[random_below(candidates_.size())];
    const uint64_t address = some[random_below(some.size())];
    if (!seen_.contains({kGeneratedFile, address})) scouts_.push_back(address);
  }
}

// ---- Breakpoints

void ThreadDelays::read_ahead() const {
  if (!kernel_.options.on_delay) return;
  for (const Tracee* task : racing_tasks(kernel_)) {
    for (const Module& module : modules_of(kernel_, *task)) module.binary->sites();
  }
}

void ThreadDelays::begin_turn(const Thread& thread) {
  spin_counts_.clear();
  if ((!search_ && aims_.empty() && !watches_spins()) || !can_race(thread)) return;
  Code& code = *thread.process->code;
  const bool is_new = std::exchange(code.listed_version, search_version_) != search_version_;
  if (std::exchange(code.planted_version, aim_version_) == aim_version_ && !is_new) return;
  if (is_new) code.modules = modules_of(kernel_, *thread.task);
  for (const Module& module : code.modules) {
    const Binary& binary = *module.binary;
    std::vector<uint64_t> wanted;
    if (is_new && search_) {
      CodePlace place{binary.name()};
      for (const auto& [address, is_likely] : binary.sites().all) {
        place.address = address;
        if (!seen_.contains(place)) wanted.push_back(address);
      }
      thread.task->space().breakpoints.plant(*thread.task, module, std::exchange(wanted, {}));
    }
    const auto add = [&](uint64_t address) {
      if (is_new || !thread.task->space().breakpoints.has(module.bias + address))
        wanted.push_back(address);
    };
    for (const Aim& one : aims_) {
      const CodePlace& place = one.order.place;
      if (!rests(one) && place.file == binary.name() && binary.sites().all.contains(place.address))
        add(place.address);
    }
    if (watches_spins()) std::ranges::for_each(binary.sites().spins, add);
    std::ranges::sort(wanted);
    thread.task->space().breakpoints.plant(*thread.task, module, wanted);
  }
}

std::vector<uint64_t> ThreadDelays::generated_sites(const Thread& thread) const {
  std::vector<uint64_t> all;
  if (!can_race(thread)) return all;
  const auto add = [&](const CodePlace& place) {
    if (place.file == kGeneratedFile) all.push_back(place.address);
  };
  for (const Hold& hold : holds_) add(hold.order.place);
  for (const Aim& one : aims_) {
    if (!rests(one)) add(one.order.place);
  }
  all.insert(all.end(), scouts_.begin(), scouts_.end());
  all.resize(std::min(all.size(), kDebugRegisterCount - kernel_.options.yield_points.size()));
  return all;
}

std::optional<ThreadDelays::Site> ThreadDelays::site_at(const Thread& thread) const {
  if ((!search_ && aims_.empty() && holds_.empty()) || !can_race(thread)) return std::nullopt;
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

bool ThreadDelays::wants(const Thread& thread) const {
  const std::optional<Site> site = site_at(thread);
  const auto is_there = [&](const auto& one) { return site && one.order.place == site->place; };
  return may_spin(thread) || std::ranges::any_of(holds_, is_there) ||
         std::ranges::any_of(aims_, [&](const Aim& one) { return is_there(one) && !rests(one); });
}

// ---- Spin locks
//
// If the delayed thread has one, others spin. The scheduler finds that out slowly, and not at all
// if they count their rounds. So during a delay, we count them too.

bool ThreadDelays::watches_spins() const { return spin_passes_left_ > 0; }

bool ThreadDelays::may_spin(const Thread& thread) const {
  const uint64_t address = thread.task->registers.rip;
  const Code& code = *thread.process->code;
  if (!watches_spins() || !can_race(thread) || !thread.task->space().breakpoints.has(address))
    return false;
  const Module* module = module_at(code.modules, address);
  return module != nullptr && module->binary->sites().spins.contains(address - module->bias);
}

bool ThreadDelays::holds_spinner(Thread& thread) {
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

// ---- Delays

bool ThreadDelays::holds(Thread& thread) {
  if (holds_spinner(thread)) return true;
  const std::optional<Site> site = site_at(thread);
  if (!site) return false;
  const auto is_here = [&](const Hold& one) { return one.order.place == site->place; };
  const auto own = std::ranges::find_if(holds_, [&](const Hold& one) {
    return is_here(one) && one.pid == thread.process->pid &&
           one.stack == thread.task->registers.rsp;
  });
  if (own != holds_.end()) {
    thread.parked_until_ns = own->until_ns;
    if (kernel_.now_ns() < own->until_ns) return true;
    holds_.erase(own);
    if (kernel_.now_ns() >= held_until_ns()) spin_passes_left_ = 0;
    return false;
  }
  for (Hold& one : holds_) one.passes_left -= is_here(one) ? 1 : 0;
  std::erase_if(holds_, [](const Hold& one) { return one.passes_left == 0; });
  if (search_) see(thread, *site);
  bool is_held = false;
  for (Aim& one : aims_) {
    if (one.order.place != site->place || rests(one)) continue;
    if (one.passed_ms != now_ms_)
      one = {one.order, one.pool, std::max(one.quiet_from_ms, one.passed_ms + 1), now_ms_};
    ++one.pass_count;
    if (is_due(thread, *site, one) && !std::exchange(is_held, true)) delay(thread, one);
  }
  std::erase_if(aims_, [](const Aim& one) { return one.order.ordinal == 0; });
  return is_held;
}

// At a site that it has tried, a search prefers a new caller, and soon comes back for more.
bool ThreadDelays::is_due(const Thread& thread, const Site& site, Aim& aim) {
  uint64_t& left = aim.order.ordinal;
  if (!aim.pool) return --left == 0;
  const uint64_t depth = thread.task->registers.rsp % kPageBytes;
  const auto tried = depths_.find(site.place);
  const bool is_new = tried != depths_.end() && !tried->second.contains(depth);
  left = is_new && random_below(2) == 0 ? 0 : left - 1;
  if (left > 0) return false;
  if (is_new) pools_[site.pool].push_back(site.place);
  depths_[site.place].insert(depth);
  for (int64_t& until_ms : rests_until_ms_)
    until_ms = std::max(until_ms, now_ms_ + 2 * aim.order.length_ms);
  if (site.pool == kUnlikely) rests_until_ms_[kUnlikely] += 10 * search_->length_ms;
  return true;
}

void ThreadDelays::delay(Thread& thread, const Aim& aim) {
  DelayOrder order = aim.order;
  thread.parked_until_ns = kernel_.now_ns() + ms(order.length_ms).count();
  holds_.push_back(
      {order, thread.process->pid, thread.task->registers.rsp, thread.parked_until_ns});
  ends_ns_.emplace(thread.parked_until_ns, order.id);
  spin_passes_left_ = 200;  // each costs a step
  ++aim_version_;
  ++seen_[order.place];
  order.ordinal = aim.pass_count;
  // From the middle, the order still hits if shrinking moves the passes a little.
  kernel_.options.on_delay(order, (aim.quiet_from_ms + now_ms_) / 2, thread.tid);
}

}  // namespace tally::sim::os
