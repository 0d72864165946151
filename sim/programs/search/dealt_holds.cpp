#include "sim/programs/search/dealt_holds.h"

#include <algorithm>
#include <array>
#include <bit>

#include "core/draw.h"

// All numbers here are policies.
namespace tally::sim {
namespace {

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

// Each doubling is equally likely.
int64_t length_ms_between(uint64_t bits, int64_t least, int64_t most) {
  const auto doublings = static_cast<uint64_t>(std::bit_width(static_cast<uint64_t>(most / least)));
  const int64_t top = most >> scale(bits, std::max<uint64_t>(1, doublings));
  return std::max<int64_t>(
      1, top - static_cast<int64_t>(scale(draw(bits, 1), static_cast<uint64_t>(top / 2 + 1))));
}

}  // namespace

// The list lacks generated code, and whatever only a delay leads to.
bool is_dealt(const Passes& passes, uint64_t place) {
  const auto is_of_jvm = [](const Passes::Point& one) {
    return one.where.site.file == "libjvm.so";
  };
  const uint64_t period = std::ranges::any_of(passes.points, is_of_jvm) ? 3 : 15;
  return !passes.all.empty() && place % period != period - 1;
}

std::vector<Hold> deal_holds(const Passes& passes, uint64_t place, int64_t longest_us) {
  // Many holds in one run try more, but can cancel each other. So four games take turns.
  constexpr std::array<uint64_t, 4> kHandsByGame = {8, 4, 16, 48};
  constexpr size_t kHandSizeMax = 100;
  // Python changes its thread after 5 ms, and Go after 10.
  constexpr int64_t kShortMsMax = 16;
  const uint64_t game = place % kHandsByGame.size();
  const uint64_t turn = place / kHandsByGame.size();
  const size_t card_count = pack_for(passes, 0).size();
  const uint64_t hand_count =
      std::clamp<uint64_t>(kHandsByGame[game], 1 + card_count / kHandSizeMax, card_count);
  const Cards pack = pack_for(passes, draw(game, turn / hand_count));

  const int64_t longest_ms = std::max<int64_t>(1, longest_us / 1000);
  const int64_t short_ms = std::min(kShortMsMax, longest_ms);
  const uint64_t hand_size = 1 + pack.size() / hand_count;
  std::vector<Hold> hand;
  for (size_t i = turn % hand_count; i < pack.size(); i += hand_count) {
    const uint64_t bits = draw(place, i);
    // In every second seed, about three holds are stalls.
    const bool is_stall = draw(place, UINT64_MAX) % 2 == 0 && scale(draw(bits, 2), hand_size) < 3;
    const int64_t length_ms = is_stall ? length_ms_between(bits, 2 * short_ms, longest_ms)
                                       : length_ms_between(bits, 1, short_ms);
    hand.push_back({.point = passes.points[pack[i].point].where,
                    .ordinal = pack[i].ordinal,
                    .length_us = 1000 * length_ms});
  }
  return hand;
}

}  // namespace tally::sim
