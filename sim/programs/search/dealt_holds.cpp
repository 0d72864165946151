#include "sim/programs/search/dealt_holds.h"

#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <set>

#include "core/draw.h"

// All numbers here are policies.
namespace tally::sim {
namespace {

// Python changes its thread after 5 ms, and Go after 10.
constexpr int64_t kShortMsMax = 16;

using Cards = std::vector<Passes::Pass>;

// In the order in which they deserve holds.
enum Suit : uint8_t { kOwnSite, kCall, kLibrarySite };
constexpr std::array<size_t, 3> kCardsBySuit = {512, 128, 64};

Suit suit_of(const Passes::Point& point) {
  return point.where.is_call() ? kCall : point.is_likely ? kOwnSite : kLibrarySite;
}

void shuffle(uint64_t bits, Cards& cards) {
  for (size_t left = cards.size(); left > 1; --left)
    std::swap(cards[left - 1], cards[scale(draw(bits, left), left)]);
}

// Each point gives one pass, then each a second, and so on. An interpreter has few sites and many
// passes, and a compiled program the opposite. Only libraries, with their start-up, are cut short.
Cards pack_for(const Passes& passes, uint64_t round) {
  Cards all = passes.all;
  shuffle(round, all);
  std::vector<uint32_t> counts(passes.points.size());
  std::vector<std::pair<uint32_t, Passes::Pass>> ranked;
  ranked.reserve(all.size());
  for (const Passes::Pass& pass : all) ranked.emplace_back(counts[pass.point]++, pass);
  std::ranges::stable_sort(ranked, {}, [](const auto& one) { return one.first; });
  Cards pack;
  std::array<size_t, 3> taken{};
  for (const auto& [rank, pass] : ranked) {
    const Suit suit = suit_of(passes.points[pass.point]);
    if (taken[suit]++ < kCardsBySuit[suit] || (rank == 0 && suit == kOwnSite)) pack.push_back(pass);
  }
  shuffle(round, pack);
  return pack;
}

// One pass each of a few threads. Runtimes start their own threads first, so later ones are
// likelier. A thread is late for the rest of its life, so its earlier passes are likelier too.
Cards passes_to_stall(const Passes& passes, uint64_t bits) {
  constexpr uint64_t kThreadCountMax = 4;
  std::map<int, Cards> by_thread;
  for (const Passes::Pass& pass : passes.all) by_thread[pass.tid].push_back(pass);
  Cards some;
  for (uint64_t i = 0; i < kThreadCountMax && !by_thread.empty(); ++i) {
    const auto any = [&](uint64_t key, size_t count) { return scale(draw(bits, i, key), count); };
    const auto thread = std::next(
        by_thread.begin(),
        static_cast<ptrdiff_t>(std::max(any(0, by_thread.size()), any(1, by_thread.size()))));
    const Cards& own = thread->second;
    some.push_back(own[std::min(any(2, own.size()), any(3, own.size()))]);
    by_thread.erase(thread);
    if (any(4, 4) == 0) break;
  }
  return some;
}

// Each doubling is equally likely.
int64_t length_ms_between(uint64_t bits, int64_t least, int64_t most) {
  const auto doublings = static_cast<uint64_t>(std::bit_width(static_cast<uint64_t>(most / least)));
  const int64_t top = most >> scale(bits, std::max<uint64_t>(1, doublings));
  return std::max<int64_t>(
      1, top - static_cast<int64_t>(scale(draw(bits, 1), static_cast<uint64_t>(top / 2 + 1))));
}

// All monitors of interpreted Java share a few sites. So each thread may wait at one of its own
// first passes there, counted from the start of one of the last threads.
std::vector<Hold> holds_in_generated_code(const Passes& passes, uint64_t place, int64_t most_ms) {
  constexpr uint64_t kSiteCount = 4;  // of the processor's debug registers
  std::set<uint64_t> sites;
  for (uint64_t i = 0; i < 2 * kSiteCount && sites.size() < kSiteCount; ++i)
    sites.insert(passes.generated[scale(draw(place, 4, i), passes.generated.size())]);
  std::set<int> tids;
  for (const Passes::Pass& pass : passes.all) tids.insert(pass.tid);
  const uint64_t age =
      scale(draw(place, 5), std::min(tids.size(), size_t{1} << draw(place, 6) % 4));
  const int after_tid = *std::next(tids.rbegin(), static_cast<ptrdiff_t>(age));
  std::vector<Hold> all;
  for (const uint64_t address : sites) {
    for (const int tid : tids) {
      const uint64_t bits = draw(place, address, static_cast<uint64_t>(tid));
      if (bits % 2 == 0) continue;
      const uint64_t ordinal = 1 + scale(bits, uint64_t{2} << draw(bits, 2) % 4);
      all.push_back({0,
                     {{kGeneratedFile, address}, "", tid},
                     ordinal,
                     1000 * length_ms_between(draw(bits, 3), 1, most_ms)});
      all.back().after_tid = after_tid;
    }
  }
  return all;
}

}  // namespace

// The list lacks whatever only a delay leads to.
bool is_dealt(const Passes& passes, uint64_t place) {
  constexpr uint64_t kPeriod = 21;
  return !passes.all.empty() && place % kPeriod != kPeriod - 1;
}

std::vector<Hold> deal_holds(const Passes& passes, uint64_t place, int64_t longest_us) {
  // Many holds in one run try more, but can cancel each other. So four games take turns.
  constexpr std::array<uint64_t, 4> kHandsByGame = {8, 4, 16, 48};
  constexpr size_t kHandSizeMax = 100;
  const int64_t longest_ms = std::max<int64_t>(1, longest_us / 1000);
  const int64_t short_ms = std::min(kShortMsMax, longest_ms);
  if (!passes.generated.empty() && place % 3 == 1)
    return holds_in_generated_code(passes, place, short_ms);
  const uint64_t game = place % kHandsByGame.size();
  const uint64_t turn = place / kHandsByGame.size();
  const size_t card_count = pack_for(passes, 0).size();
  const uint64_t hand_count =
      std::clamp<uint64_t>(kHandsByGame[game], 1 + card_count / kHandSizeMax, card_count);
  const Cards pack = pack_for(passes, draw(game, turn / hand_count));

  std::vector<Hold> hand;
  const auto add = [&](const Passes::Pass& pass, int64_t length_ms) {
    hand.push_back({0, passes.points[pass.point].where, pass.ordinal, 1000 * length_ms});
  };
  // Stalls come first, because the first order for a pass counts.
  if (draw(place, 0) % 2 == 0) {
    for (uint64_t i = 0; const Passes::Pass& pass : passes_to_stall(passes, draw(place, 1))) {
      const uint64_t bits = draw(place, 2, ++i);
      add(pass, length_ms_between(bits, bits % 2 == 0 ? 2 * short_ms : longest_ms, longest_ms));
    }
  }
  for (size_t i = turn % hand_count; i < pack.size(); i += hand_count)
    add(pack[i], length_ms_between(draw(place, 3, i), 1, short_ms));
  return hand;
}

}  // namespace tally::sim
