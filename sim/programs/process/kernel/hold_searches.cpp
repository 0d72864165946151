// The part of Holds that draws holds while the programs run. Its numbers are policies.
//
// A search at sites has a breakpoint on each site until a thread has been seen there. It keeps
// aiming at seen sites, and the first aim that is hit becomes a hold. It aims only between two
// milliseconds, as a fault does. So orders for its single holds give the same run.
//
// A hold after a call depends only on the thread, the call, and how often this thread has made this
// call. So most of them stay in place if others are removed.
#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

bool Holds::begin(const HoldSearch& search) {
  if (search.calls_per_hold > 0) {
    call_searches_.push_back(search);
    return true;
  }
  if (search_) return false;
  search_ = search;
  ++watch_version_;
  return true;
}

void Holds::search_after_call(Thread& thread, uint64_t ordinal) {
  // Each scale of time, down to a thousandth of the longest hold, is equally likely.
  constexpr uint64_t kScaleCount = 11;
  for (const HoldSearch& search : call_searches_) {
    const uint64_t bits = draw(search.choice, kernel_.options.number,
                               static_cast<uint64_t>(thread.tid), thread.call_number, ordinal);
    if (bits % search.calls_per_hold != 0) continue;
    hold_after_call(thread, {search.id, point_after_call(thread), ordinal,
                             std::max<int64_t>(1, search.length_us >> scale(bits, kScaleCount))});
  }
}

uint64_t Holds::random_below(uint64_t count) {
  return scale(draw(search_->choice, kernel_.options.number, ++draw_count_), count);
}

void Holds::set_time(int64_t ms) {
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

void Holds::aim(const Site& site, uint64_t ordinal) {
  const auto most_ms = static_cast<uint64_t>(search_ms());
  const auto length_ms = static_cast<int64_t>(most_ms - random_below(most_ms - most_ms / 4));
  aims_.push_back(
      {{search_->id, {site.place}, ordinal, 1000 * length_ms}, ordinal, site.pool, awake_from_ms_});
  ++aim_version_;
}

// All sites of a pool have their turn, however rare they are. An aim stays until it is hit.
void Holds::aim_at_seen_site() {
  constexpr uint64_t kOrdinalsMax[] = {1, 1, 2, 4, 8, 32};  // many callers can share a site
  aims_at_ms_ = now_ms_ + 1 + search_ms() / 16;
  for (int attempt = 0; attempt < 8; ++attempt) {
    const auto which = static_cast<Pool>(random_below(pools_.size()));
    std::vector<CodePlace>& pool = pools_[which];
    if (pool.empty()) pool.swap(used_[which]);
    if (pool.empty() || now_ms_ < rests_until_ms_[which]) continue;
    std::swap(pool.back(), pool[random_below(pool.size())]);
    const CodePlace& place = used_[which].emplace_back(std::move(pool.back()));
    pool.pop_back();
    if (std::ranges::any_of(aims_, [&](const Aim& one) { return one.order.point.site == place; }))
      continue;
    const auto has_register = [](const Aim& one) { return one.pool == kGenerated; };
    std::erase_if(aims_, [&](const Aim& one) {
      return has_register(one) &&
             std::max(one.quiet_from_ms, one.passed_ms) < now_ms_ - search_ms();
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

void Holds::see(const Thread& thread, const Site& site) {
  if (!seen_.try_emplace(site.place).second) return;
  pools_[site.pool].push_back(site.place);
  if (site.pool == kGenerated) {
    const uint64_t address = site.place.address;
    std::erase(scouts_, address);
    const std::array code = {thread.task->peek(address).value_or(0),
                             thread.task->peek(address + 8).value_or(0)};
    see(thread, {{kGeneratedFile, address + atomic_update_length(bytes_of(code))}, kGenerated});
  } else if (site.pool == kLikely && random_below(search_->choice % 2 == 0 ? 4 : 16) == 0) {
    aim(site, 1);  // it may never come again
  }
}

// Without functions to decode, any bytes count that look right. No thread reaches the false ones.
void Holds::find_generated_sites() {
  scans_at_ms_ = now_ms_ + 1000;
  candidates_.clear();
  for (const Tracee* task : racing_tasks()) {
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

void Holds::send_scouts() {
  scouts_at_ms_ = now_ms_ + 1 + search_ms() / 8;
  scouts_.clear();
  for (size_t i = 0; i < kDebugRegisterCount && !candidates_.empty(); ++i) {
    const std::vector<uint64_t>& some = candidates_[random_below(candidates_.size())];
    const uint64_t address = some[random_below(some.size())];
    if (!seen_.contains({kGeneratedFile, address})) scouts_.push_back(address);
  }
}

// A runtime takes thousands of turns to start, and meets most of its sites in many of them.
void Holds::scout_in_turn() {
  constexpr uint64_t kTurnsPerScan = 500;
  constexpr uint64_t kTurnsMax = 20'000;
  scouts_.clear();
  if (++scouted_turn_count_ > kTurnsMax) return;
  if (scouted_turn_count_ % kTurnsPerScan == 1) find_generated_sites();
  if (candidates_.empty()) return;
  for (uint64_t i = 0; i < kDebugRegisterCount; ++i) {
    const uint64_t bits = draw(scouted_turn_count_, i);
    // An interpreter comes first, and unlike compiled code has the same addresses in every run.
    const std::vector<uint64_t>& some = candidates_.front();
    const uint64_t address = some[scale(draw(bits, 1), some.size())];
    if (std::ranges::count(passes_.generated, address) == 0) scouts_.push_back(address);
  }
}

// At a site that it has tried, a search prefers a new caller, and soon comes back for more.
bool Holds::is_due_in_search(const Thread& thread, const Site& site, Aim& aim) {
  uint64_t& left = aim.passes_left;
  const uint64_t depth = thread.task->registers.rsp % kPageBytes;
  const auto tried = depths_.find(site.place);
  const bool is_new = tried != depths_.end() && !tried->second.contains(depth);
  left = is_new && random_below(2) == 0 ? 0 : left - 1;
  if (left > 0) return false;
  if (is_new) pools_[site.pool].push_back(site.place);
  depths_[site.place].insert(depth);
  for (int64_t& until_ms : rests_until_ms_)
    until_ms = std::max(until_ms, now_ms_ + 2 * (aim.order.length_us / 1000));
  if (site.pool == kUnlikely) rests_until_ms_[kUnlikely] += 10 * search_ms();
  return true;
}

}  // namespace tally::sim::os
