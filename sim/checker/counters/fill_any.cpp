// Finds out which unanswered increments (increments with an unknown outcome) fill the gaps in the
// history of a counter. A gap is a jump in the value between two successful operations. This file
// handles arbitrary deltas, by searching. Finding out which increment fills which gap is strongly
// NP-complete. But in real histories, each gap needs only one or two unanswered increments, so the
// search hardly ever has to choose.
//
// The search fills the gaps from the lowest value to the highest, and backtracks when it cannot
// fill a gap. Two rules make it faster without changing the result:
// - If a single increment has exactly the size of the gap, the search tries nothing else. Suppose
//   that a solution fills this gap with several increments instead, and needs the single increment
//   for another gap. The two can then be exchanged, because they have the same sum.
// - The search remembers dead ends. If it could not fill a gap after it had used certain increments
//   for earlier gaps, it also cannot fill this gap when the earlier gaps have used the same
//   increments in a different way.
//
// The search runs in several passes, and each pass tries more possibilities than the previous one.
// The early passes use only a few increments for each gap. They prefer increments that were invoked
// shortly before the gap's time limit, because most increments take effect soon after they are
// invoked. An early pass gives up after a certain number of dead ends. This saves much time,
// because a search that backtracks often changes gaps that have nothing to do with the one that it
// cannot fill.
//
// A pass that finds no solution proves a violation only if it has tried all possibilities. The last
// pass does so, but it can take very long. After each earlier pass, a quick test therefore looks at
// the highest gap that this pass could not fill. Often, no subset of the available increments adds
// up to the size of this gap. This proves that the gap cannot be filled, and no further pass is
// needed.
#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <set>

#include "sim/checker/counters/fill.h"

namespace tally::sim::checker {
namespace {

// The most work that one call of may_subset_fill_gap() may do, measured in 64-bit words processed.
// This keeps the call to about a tenth of a second.
constexpr uint64_t kSubsetWorkMax = 200'000'000;
// The maximum number of dead ends that the search remembers. A dead end is a situation from which
// the search had to backtrack. Remembering it saves exploring it a second time, but costs memory.
constexpr size_t kDeadEndCountMax = 1'000'000;
// The checker limits its running time by counting the states that it visits. Scanning a long list
// takes time too, but visits no states. So we count one extra state per 1024 list entries.
constexpr uint64_t kGroupsPerState = 1024;

// A group of unanswered increments that all add the same amount, `delta`. They are interchangeable,
// so the checker simply uses them oldest first.
struct DeltaGroup {
  uint64_t delta;
  std::vector<uint32_t> indexes;  // positions in the history, sorted by invocation
  uint32_t released_count = 0;    // how many were invoked by the current gap's time limit
  uint32_t used_count = 0;

  uint32_t left() const { return released_count - used_count; }
};

constexpr size_t kNoLimit = ~size_t{0};

// The limits for one pass of the search. The first pass has low limits, so it ends quickly. If it
// finds no solution, the search starts over with higher limits.
struct Pass {
  // The maximum number of unanswered increments that the search may combine to explain one jump in
  // the counter's value. With a maximum of 2, a jump by 12 can be 10 + 2, but not 10 + 1 + 1.
  size_t size_max;
  // The search tries at most this many ways to split an amount into increments. For example, 3 + 1
  // and 2 + 2 are two ways for 4.
  size_t choice_max;
  // To save time, the search concentrates on this many of the most recent increments. Older ones
  // rarely matter, because most increments take effect quickly.
  size_t recent_max;
  // How many times the search may backtrack in this pass. If that is not enough, the search starts
  // over with the next pass, which has higher limits.
  size_t dead_end_max;

  bool tries_all() const { return size_max == kNoLimit; }
};
constexpr std::array<Pass, 4> kPasses = {{{2, 8, 64, 100},
                                          {3, 16, 128, 1000},
                                          {4, 64, 256, 10'000},
                                          {kNoLimit, kNoLimit, kNoLimit, kNoLimit}}};

// A part of a sum: `count` increments of the same size, such as "three times +10". The size is
// given as an index into delta_groups_. The same size may appear in several Parts.
struct Part {
  uint32_t group_index;
  uint32_t count;
};
// One way to split an amount into increments, largest first. For example, 12 can be split into 10 +
// 1 + 1.
using Choice = std::vector<Part>;

// When a counter jumps by 12, the checker must guess which unanswered increments caused the jump:
// perhaps 10 + 2, or 6 + 6. A Frame stores these guesses for backtracking.
struct Frame {
  // Several combinations of increments may have the right sum, such as 10 + 2 and 6 + 6 for 12. The
  // search tries the combinations in this list one after another.
  std::vector<Choice> choices;
  // Which element of `choices` to try next. 0 means that none has been tried yet.
  size_t next = 0;
  size_t released_before = 0;  // how many increments the previous gap could use (see released_)
  uint64_t held_bytes = 0;
  // Normally, the search tries only a few combinations of increments, and lists them in advance. If
  // this flag is set, it tries every combination, and generates them one at a time to save memory.
  bool tries_all = false;
};

// An increment size that the search can still use, and how many increments of that size are left.
struct AvailableDelta {
  uint32_t group_index;
  uint64_t left;  // the number of unused increments in this class
  uint64_t delta;
  // The greatest common divisor of `delta` and of all smaller increments that are still unused. Any
  // sum of these increments is a multiple of it: for example, 6 and 4 can never add up to 7.
  uint64_t divisor;
  // The sum of all unused increments that are at most as large as `delta`. If the search needs more
  // than this sum, it knows at once that these increments are not enough.
  unsigned __int128 total;
};

// An increment that timed out may or may not have been executed. This class deduces which ones
// were, from the values that clients saw. Call run() only once per object.
class AnyFiller {
 public:
  AnyFiller(const std::vector<Stage>& stages, const std::vector<UnansweredIncrement>& unanswered,
            Budget& budget)
      : stages_(stages), unanswered_(unanswered), budget_(budget) {
    std::map<uint64_t, std::vector<uint32_t>> by_delta;
    for (const UnansweredIncrement& op : unanswered) by_delta[op.delta].push_back(op.index);
    for (auto& [delta, indexes] : by_delta) {
      delta_groups_.push_back({.delta = delta, .indexes = std::move(indexes)});
    }
  }

  Answer run(Filling& filling, FillFailure& failure) {
    for (const Pass& pass : kPasses) {
      const Answer answer = run_pass(pass);
      if (answer == Answer::kOk) {
        collect(filling);
        return answer;
      }
      failure.stage = static_cast<uint32_t>(furthest_failed_stage_);
      if (answer == Answer::kUndecided) return answer;
      if (answer == Answer::kViolation || !may_subset_fill_gap(furthest_failed_stage_)) {
        return Answer::kViolation;
      }
    }
    // Unreachable: the last iteration of the loop tries all combinations of increments, and so
    // always returns an answer.
    return Answer::kUndecided;
  }

 private:
  // Returns the index of the first element of delta_groups_ whose delta is at least `delta`, or
  // delta_groups_.size() if there is none. delta_groups_ has one element per delta, smallest first.
  size_t first_group_at_or_above(uint64_t delta) const {
    const auto it = std::lower_bound(delta_groups_.begin(), delta_groups_.end(), delta,
                                     [](const DeltaGroup& c, uint64_t d) { return c.delta < d; });
    return static_cast<size_t>(it - delta_groups_.begin());
  }

  void reset() {
    for (DeltaGroup& group : delta_groups_) group.released_count = group.used_count = 0;
    released_ = 0;
    while (!frames_.empty()) pop_frame();
    dead_ends_.clear();
    dead_end_hashes_.clear();
    budget_.release_memory(dead_end_bytes_);
    dead_end_bytes_ = 0;
    used_hash_ = 0;
    has_skipped_choices_ = false;
    furthest_failed_stage_ = 0;
  }

  void pop_frame() {
    budget_.release_memory(frames_.back().held_bytes);
    frames_.pop_back();
  }

  // Searches for increments that explain every jump in the counter's value. Returns:
  // - kOk if it found them. They are then in frames_.
  // - kViolation if there are none.
  // - kNotApplicable if the limits in `pass` were too low to tell.
  // - kUndecided if the checker ran out of steps or memory.
  Answer run_pass(const Pass& pass) {
    reset();
    size_t dead_end_count = 0;
    while (frames_.size() < stages_.size()) {
      if (!push_frame(pass)) return Answer::kUndecided;
      for (;;) {
        const std::optional<bool> advanced = advance();
        if (!advanced) return Answer::kUndecided;
        if (*advanced || frames_.empty()) break;
        if (!budget_.spend(1 + delta_groups_.size() / kGroupsPerState)) return Answer::kUndecided;
        if (++dead_end_count > pass.dead_end_max) return Answer::kNotApplicable;
      }
      if (frames_.empty()) {
        return has_skipped_choices_ ? Answer::kNotApplicable : Answer::kViolation;
      }
    }
    return Answer::kOk;
  }

  // The backtracking search uses its own stack, frames_, instead of recursion. This function pushes
  // a new frame with the options to try next. It returns false if the checker runs out of steps or
  // memory.
  bool push_frame(const Pass& pass) {
    const size_t stage = frames_.size();
    if (!budget_.charge_memory(sizeof(Frame))) return false;
    frames_.emplace_back();
    frames_.back().held_bytes = sizeof(Frame);
    frames_.back().released_before = released_;
    while (released_ < unanswered_.size() &&
           unanswered_[released_].invoke <= stages_[stage].deadline) {
      ++delta_groups_[first_group_at_or_above(unanswered_[released_].delta)].released_count;
      ++released_;
    }
    // The search has been in exactly this state before, and found no solution from here. Leave the
    // list of options empty, so that the search backtracks at once.
    if (dead_end_hashes_.count({stage, used_hash_}) > 0 &&
        dead_ends_.count({stage, used_counts()}) > 0) {
      return true;
    }
    const bool within_budget = list_choices(pass, gap_size(stage));
    if (frames_.back().choices.empty() && stage > furthest_failed_stage_) {
      furthest_failed_stage_ = stage;
    }
    return within_budget;
  }

  uint64_t gap_size(size_t stage) const { return stages_[stage].low - stages_[stage].from; }

  void apply(const Choice& choice) {
    for (const Part& part : choice) {
      delta_groups_[part.group_index].used_count += part.count;
      used_hash_ += part.count * hash_of(part.group_index);
    }
  }
  void take_back(const Choice& choice) {
    for (const Part& part : choice) {
      delta_groups_[part.group_index].used_count -= part.count;
      used_hash_ -= part.count * hash_of(part.group_index);
    }
  }

  // Undoes the backtracking search's latest guess, and tries the next alternative. Returns false if
  // none is left, or nullopt if the checker ran out of steps or memory.
  std::optional<bool> advance() {
    Frame& frame = frames_.back();
    if (frame.next > 0) take_back(frame.choices[frame.next - 1]);
    if (frame.tries_all && frame.next == frame.choices.size() && !frame.choices.empty()) {
      const std::optional<bool> found = generate_next_choice(frame);
      if (!found) return std::nullopt;
      frame.next = 0;
      if (!*found) frame.choices.clear();
    }
    if (frame.next < frame.choices.size()) {
      apply(frame.choices[frame.next++]);
      return true;
    }
    // All alternatives at this level of the search have failed. Remember the dead end, and go back
    // to the previous level.
    remember_dead_end();
    while (released_ > frame.released_before) {
      --delta_groups_[first_group_at_or_above(unanswered_[--released_].delta)].released_count;
    }
    pop_frame();
    return false;
  }

  // Records the current state of the search as a dead end, so that the search need not explore it
  // again.
  void remember_dead_end() {
    constexpr uint64_t kOverheadBytes = 192;
    const uint64_t bytes = delta_groups_.size() * sizeof(uint32_t) + kOverheadBytes;
    // dead_ends_ is just a cache that keeps the search from repeating failed attempts. The search
    // is correct without it, so stop adding entries when the cache is full or memory is short.
    if (dead_ends_.size() >= kDeadEndCountMax ||
        dead_end_bytes_ + bytes > budget_.bytes_max() / 2 || !budget_.charge_memory(bytes)) {
      return;
    }
    dead_end_bytes_ += bytes;
    dead_ends_.insert({frames_.size() - 1, used_counts()});
    dead_end_hashes_.insert({frames_.size() - 1, used_hash_});
  }

  // Returns a well-mixed 64-bit hash of `c`, which is an index into delta_groups_.
  static uint64_t hash_of(uint32_t c) {
    const uint64_t bits = (uint64_t{c} + 1) * 0x9E3779B97F4A7C15U;
    return (bits ^ (bits >> 32)) * 0xD6E8FEB86659FD93U;
  }

  // Returns how many increments of each size are in use in the current partial solution, smallest
  // size first. For example, if the sizes are +1, +3 and +5, then {2, 0, 1} means that the solution
  // uses +1 twice and +5 once.
  std::vector<uint32_t> used_counts() const {
    std::vector<uint32_t> counts;
    counts.reserve(delta_groups_.size());
    for (const DeltaGroup& group : delta_groups_) counts.push_back(group.used_count);
    return counts;
  }

  // Saves `choice`, a combination of increments, for the search to try later. Returns false if the
  // checker has reached its memory limit.
  bool add_choice(const Choice& choice) {
    Frame& frame = frames_.back();
    const uint64_t bytes = 2 * sizeof(Choice) + choice.size() * sizeof(Part);
    if (!budget_.charge_memory(bytes)) return false;
    frame.held_bytes += bytes;
    frame.choices.push_back(choice);
    return true;
  }

  // Lists ways to write `amount` as a sum of unused increments, such as 12 = 10 + 2. Returns false
  // if the work or memory limit is reached.
  bool list_choices(const Pass& pass, uint64_t amount) {
    const size_t single = first_group_at_or_above(amount);
    if (single < delta_groups_.size() && delta_groups_[single].delta == amount &&
        delta_groups_[single].left() > 0) {
      return add_choice({{static_cast<uint32_t>(single), 1}});
    }
    if (pass.tries_all()) {
      Frame& frame = frames_.back();
      frame.tries_all = true;
      if (!add_choice({})) return false;
      const std::optional<bool> found = generate_next_choice(frame);
      if (!found.value_or(false)) frame.choices.clear();
      return found.has_value();
    }
    const uint64_t left_count = list_candidates(pass, amount);
    for (size_t size = 2; size <= left_count; ++size) {
      const size_t choice_count = frames_.back().choices.size();
      if (size > pass.size_max || choice_count > 0) {
        has_skipped_choices_ = true;
        return true;
      }
      choice_.clear();
      if (!extend(pass, size, amount, 0)) return false;
    }
    return true;
  }

  // Finds the next way to fill the current gap (jump in the counter's value): a combination of
  // increments that add up to the size of the gap. The new combination replaces the previous one,
  // which is the only element of frame.choices. If the previous combination is empty, the function
  // finds the first one. Combinations that use more increments with the largest delta come first.
  // Returns false if there is no further combination, and nullopt if the budget ran out.
  // REQUIRES: the increments of the previous combination are no longer marked as used.
  std::optional<bool> generate_next_choice(Frame& frame) {
    Choice& choice = frame.choices[0];
    const uint64_t amount = gap_size(frames_.size() - 1);
    if (!budget_.spend(1 + list_available_deltas(amount) / kGroupsPerState)) return std::nullopt;
    // The part of `amount` that is still missing.
    uint64_t rest = choice.empty() ? amount : 0;
    // An index into available_deltas_. The loop below walks through that list, from the largest
    // increment to the smallest.
    size_t at = 0;
    bool back = !choice.empty();
    // Collect increments, largest first, until they add up to `amount`.
    while (back || rest > 0) {
      if (!budget_.spend()) return std::nullopt;
      if (back) {
        if (choice.empty()) return false;
        at = remove_smallest_increment(choice, &rest);
      }
      while (at < available_deltas_.size() && available_deltas_[at].delta > rest) ++at;
      const bool too_few = at == available_deltas_.size() || available_deltas_[at].total < rest;
      back = too_few || rest % available_deltas_[at].divisor != 0;
      if (back) continue;
      const AvailableDelta& available = available_deltas_[at++];
      const uint64_t count = std::min<uint64_t>(available.left, rest / available.delta);
      choice.push_back({available.group_index, static_cast<uint32_t>(count)});
      rest -= count * available.delta;
    }
    // The loop above may have made the vector `choice` larger. Its memory counts towards the
    // checker's memory limit.
    const uint64_t bytes = choice.capacity() * sizeof(Part);
    // If we need more bytes than we have reserved, reserve the difference. Give up if that would
    // exceed the memory limit.
    if (bytes > frame.held_bytes) {
      if (!budget_.charge_memory(bytes - frame.held_bytes)) return std::nullopt;
      // Record only the vector's memory, and ignore the size of `frame` itself. The vector is the
      // larger part, so this is accurate enough.
      frame.held_bytes = bytes;
    }
    return true;
  }

  // Changes `choice`, which is one way to fill a gap, so that the caller can look for the next way.
  // Removes the increment with the smallest delta from `choice`, and adds this delta to `rest`, the
  // part of the gap that must now be filled with smaller deltas. Returns the position in
  // available_deltas_ of the next smaller delta.
  //
  // If all smaller increments together are not enough to fill `rest`, the function also removes all
  // other increments with the same delta as the removed one. Removing only some of them would be
  // pointless, because each removal makes `rest` even larger.
  size_t remove_smallest_increment(Choice& choice, uint64_t* rest) const {
    Part& last = choice.back();
    const size_t at = available_index_of(last.group_index);
    *rest += available_deltas_[at].delta;
    --last.count;
    const bool too_few =
        at + 1 == available_deltas_.size() || available_deltas_[at + 1].total < *rest;
    if (too_few) {
      *rest += last.count * available_deltas_[at].delta;
      last.count = 0;
    }
    if (last.count == 0) choice.pop_back();
    return at + 1;
  }

  // The search keeps two lists of deltas: all deltas in ascending order (delta_groups_), and the
  // currently usable ones in descending order (available_deltas_). Given a delta's index
  // `group_index` in the first list, this function returns its index in the second.
  size_t available_index_of(uint32_t group_index) const {
    const auto it = std::lower_bound(
        available_deltas_.begin(), available_deltas_.end(), delta_groups_[group_index].delta,
        [](const AvailableDelta& available, uint64_t delta) { return available.delta > delta; });
    return static_cast<size_t>(it - available_deltas_.begin());
  }

  // Rebuilds the list of increments that are smaller than `amount` and not yet used. Returns the
  // number of loop iterations, which count towards the checker's work limit.
  uint64_t list_available_deltas(uint64_t amount) {
    available_deltas_.clear();
    const size_t end = first_group_at_or_above(amount);
    unsigned __int128 total = 0;
    uint64_t divisor = 0;
    for (uint32_t c = 0; c < end; ++c) {
      const uint64_t left = delta_groups_[c].left();
      if (left == 0) continue;
      total += static_cast<unsigned __int128>(left) * delta_groups_[c].delta;
      divisor = std::gcd(divisor, delta_groups_[c].delta);
      available_deltas_.push_back({c, left, delta_groups_[c].delta, divisor, total});
    }
    std::reverse(available_deltas_.begin(), available_deltas_.end());
    return end;
  }

  // The search needs increments that add up to `amount`. This function fills candidates_ with the
  // increment sizes that are worth trying, largest first. It returns an upper limit on how many
  // increments the search can combine to reach `amount`. It returns 0 if there are no candidates.
  uint64_t list_candidates(const Pass& pass, uint64_t amount) {
    candidates_.clear();
    // Trying all increments would take too long if there are many, so consider only the latest
    // `recent_max` of them.
    if (released_ > pass.recent_max) {
      has_skipped_choices_ = true;
      for (size_t i = released_ - pass.recent_max; i < released_; ++i) {
        candidates_.push_back(static_cast<uint32_t>(first_group_at_or_above(unanswered_[i].delta)));
      }
      std::sort(candidates_.begin(), candidates_.end(), std::greater<>());
      candidates_.erase(std::unique(candidates_.begin(), candidates_.end()), candidates_.end());
    } else {
      for (size_t c = first_group_at_or_above(amount); c-- > 0;) {
        candidates_.push_back(static_cast<uint32_t>(c));
      }
    }
    uint64_t candidate_count = 0;
    size_t kept = 0;
    for (uint32_t c : candidates_) {
      if (delta_groups_[c].delta >= amount || delta_groups_[c].left() == 0) continue;
      candidate_count += delta_groups_[c].left();
      candidates_[kept++] = c;
    }
    candidates_.resize(kept);
    if (kept == 0) return 0;
    // Add 1, because extend() may complete a sum with one increment that is not a candidate.
    return candidate_count + 1;
  }

  // Lists the ways to fill the current gap (jump in the counter's value) that begin with the
  // increments in choice_. Each of these ways has `size` more increments, which add up to `amount`.
  // Their deltas never increase from one increment to the next. All of them except the last must
  // belong to a class in candidates_, at the position `begin` or later. (A class contains all
  // increments with the same delta.) Returns false if the budget ran out.
  //
  // The function calls itself once for each further increment, so the depth of the recursion is
  // limited by Pass::size_max.
  bool extend(const Pass& pass, size_t size, uint64_t amount, size_t begin) {
    if (!budget_.spend()) return false;
    if (size == 1) {
      // Only one increment is missing, so it must add exactly `amount`. Looking it up is cheap, so
      // consider all unused increments here. The slower loop below considers only recent ones.
      const size_t c = first_group_at_or_above(amount);
      if (c < delta_groups_.size() && c <= choice_.back().group_index &&
          delta_groups_[c].delta == amount && delta_groups_[c].left() > count_in_choice(c)) {
        if (frames_.back().choices.size() >= pass.choice_max) {
          has_skipped_choices_ = true;
          return true;
        }
        choice_.push_back({static_cast<uint32_t>(c), 1});
        const bool within_budget = add_choice(choice_);
        choice_.pop_back();
        return within_budget;
      }
      return true;
    }
    for (size_t i = begin; i < candidates_.size(); ++i) {
      const uint32_t c = candidates_[i];
      const DeltaGroup& group = delta_groups_[c];
      if (group.delta >= amount || group.left() <= count_in_choice(c)) continue;
      // This is `group.delta * size < amount`, written so that it cannot overflow. If it holds,
      // even `size` increments this large cannot add up to `amount`.
      const bool too_small = group.delta <= (amount - 1) / size;
      // The loop tries the largest increments first. So once an increment is too small, all
      // remaining ones are too small as well.
      if (too_small) break;
      choice_.push_back({c, 1});
      const bool within_budget = extend(pass, size - 1, amount - group.delta, i);
      choice_.pop_back();
      if (!within_budget) return false;
      if (frames_.back().choices.size() >= pass.choice_max) {
        has_skipped_choices_ = true;
        break;
      }
    }
    return true;
  }

  // Counts how often the delta with index `c` occurs in choice_. For example, the delta 5 occurs
  // twice in 5 + 5 + 2.
  uint32_t count_in_choice(size_t c) const {
    return static_cast<uint32_t>(std::count_if(
        choice_.begin(), choice_.end(), [&](const Part& part) { return part.group_index == c; }));
  }

  // A quick test of whether unanswered increments could add up to the rise of the counter at
  // `stage`. True means "maybe". False means "certainly not", which proves a violation.
  bool may_subset_fill_gap(size_t stage) const {
    const uint64_t amount = gap_size(stage);
    // counts[c] will be the number of increments that add delta_groups_[c].delta.
    std::vector<uint64_t> counts(delta_groups_.size(), 0);
    for (const UnansweredIncrement& op : unanswered_) {
      // An increment that was sent after the counter had already risen cannot have caused that
      // rise.
      if (op.invoke > stages_[stage].deadline) break;
      // Count this increment even if it may already be needed elsewhere in the history. Counting
      // too many increments can hide a violation from this quick test, but can never cause a false
      // alarm.
      if (op.delta <= amount) ++counts[first_group_at_or_above(op.delta)];
    }
    std::vector<uint64_t> summands;
    uint64_t divisor = 0;
    for (size_t c = 0; c < delta_groups_.size(); ++c) {
      uint64_t left = std::min(counts[c], amount / delta_groups_[c].delta);
      if (left > 0) divisor = std::gcd(divisor, delta_groups_[c].delta);
      // Bundle equal increments into groups of 1, 2, 4 and so on, so that the code below has fewer
      // numbers to combine. For example, 10 increments become groups of 1, 2, 4 and 3. Any count
      // from 1 to 10 can still be made from these groups.
      for (uint64_t part = 1; left > 0; part *= 2) {
        part = std::min(part, left);
        left -= part;
        summands.push_back(part * delta_groups_[c].delta);
      }
    }
    if (divisor == 0 || amount % divisor != 0) return false;
    if (amount / divisor >= kSubsetWorkMax) return true;
    const uint64_t bit_count = amount / divisor + 1;
    const uint64_t word_count = bit_count / 64 + 1;
    if (word_count > kSubsetWorkMax / summands.size()) return true;
    // A bit set that records which totals we can get by adding up some of the increments. At first,
    // only the total 0 is possible.
    std::vector<uint64_t> sums(word_count, 0);
    sums[0] = 1;
    for (const uint64_t summand : summands) {
      // Every possible sum is a multiple of `divisor`. So to save memory, bit i of `sums` stands
      // for the sum i * divisor.
      const uint64_t shift = summand / divisor;
      const size_t words = static_cast<size_t>(shift / 64);
      const uint32_t bits = static_cast<uint32_t>(shift % 64);
      for (size_t w = sums.size(); w-- > words;) {
        uint64_t moved = sums[w - words] << bits;
        if (bits != 0 && w > words) moved |= sums[w - words - 1] >> (64 - bits);
        sums[w] |= moved;
      }
    }
    return (sums[(bit_count - 1) / 64] >> ((bit_count - 1) % 64) & 1) != 0;
  }

  // Copies the solution that the search has found into `filling`. The solution says which of the
  // increments with an unknown outcome took effect, and in which order.
  void collect(Filling& filling) const {
    std::vector<uint32_t> used(delta_groups_.size(), 0);
    filling.ops.clear();
    filling.ends.clear();
    for (const Frame& frame : frames_) {
      for (const Part& part : frame.choices[frame.next - 1]) {
        for (uint32_t i = 0; i < part.count; ++i) {
          filling.ops.push_back(delta_groups_[part.group_index].indexes[used[part.group_index]++]);
        }
      }
      filling.ends.push_back(static_cast<uint32_t>(filling.ops.size()));
    }
  }

  const std::vector<Stage>& stages_;
  const std::vector<UnansweredIncrement>& unanswered_;
  Budget& budget_;
  std::vector<DeltaGroup> delta_groups_;  // sorted by delta
  // How many increments the clients had sent by the point in the history that is being checked.
  // Only these can have taken effect by then.
  size_t released_ = 0;
  // The stack of the backtracking search. Each frame holds one guess, so that the search can go
  // back and try another if the guess was wrong.
  std::vector<Frame> frames_;
  // Remembers where the backtracking search has failed, because it may get there again by another
  // path. Each entry holds the search depth and how many increments of each size were used.
  std::set<std::pair<size_t, std::vector<uint32_t>>> dead_ends_;
  // Hashes of the states in which the search has already failed. Comparing full states is slow, so
  // the search checks this set first, and compares the full state only if the hash matches.
  std::set<std::pair<size_t, uint64_t>> dead_end_hashes_;
  // The memory that dead_ends_ and dead_end_hashes_ take, in bytes.
  uint64_t dead_end_bytes_ = 0;
  // A hash of the increments picked so far, for looking up dead ends quickly. Picking 2 and then 5
  // gives the same hash as picking 5 and then 2.
  uint64_t used_hash_ = 0;
  // A shortlist of increment amounts for the search to try, because trying every amount is slow.
  // Each element is an index into delta_groups_, which holds all amounts. The final, exhaustive
  // search ignores this shortlist.
  std::vector<uint32_t> candidates_;
  // The unused increments that the search can still pick, grouped by size, largest first. The
  // checker needs this list only when it tries every possible combination.
  std::vector<AvailableDelta> available_deltas_;
  // The combination of increments that extend() is building.
  Choice choice_;
  // The furthest point at which the search got stuck in its current attempt, as an index into
  // stages_. If the search fails, the error message describes this point.
  size_t furthest_failed_stage_ = 0;
  // True if the current pass has skipped some possibilities to save time. If so, finding no
  // solution does not prove that none exists.
  bool has_skipped_choices_ = false;
};

}  // namespace

Answer fill_any(const std::vector<Stage>& stages,
                const std::vector<UnansweredIncrement>& unanswered, Budget& budget,
                Filling& filling, FillFailure& failure) {
  return AnyFiller(stages, unanswered, budget).run(filling, failure);
}

}  // namespace tally::sim::checker
