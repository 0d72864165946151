#include "sim/checker/counters/sort.h"

#include <algorithm>
#include <array>

#include "sim/checker/counters/states.h"

namespace tally::sim::checker {
namespace {

constexpr uint32_t kDigitBits = 11;
constexpr size_t kDigitCount = size_t{1} << kDigitBits;
// Lists with fewer elements than this are sorted with std::sort, which is faster for them than
// radix sort.
constexpr size_t kRadixCountMin = 4096;

// Orders operations by the counter value that they saw. If two saw the same value, reads come
// before increments. Remaining ties keep their original order.
bool key_before(const SortKey& a, const SortKey& b) {
  if (a.pre != b.pre) return a.pre < b.pre;
  if (a.is_increment != b.is_increment) return a.is_increment < b.is_increment;
  return a.slot < b.slot;
}

// Performs one pass of a radix sort: copies the keys from `from` to `to`, sorted by the digit that
// begins at bit `shift`. Keys with equal digits keep their order.
void radix_pass(const std::vector<SortKey>& from, std::vector<SortKey>& to, uint64_t low,
                uint32_t shift) {
  std::array<uint32_t, kDigitCount> cursors{};
  auto digit = [&](const SortKey& key) {
    // Subtract the smallest key, `low`, because radix sort is faster on numbers with fewer digits.
    // For example, the keys 1000001 to 1000009 become 0 to 8.
    return static_cast<size_t>((key.pre - low) >> shift) & (kDigitCount - 1);
  };
  for (const SortKey& key : from) ++cursors[digit(key)];
  uint32_t sum = 0;
  for (uint32_t& cursor : cursors) {
    const uint32_t count = cursor;
    cursor = sum;
    sum += count;
  }
  for (const SortKey& key : from) to[cursors[digit(key)]++] = key;
}

// Sorts `keys` by value in linear time. For equal values, reads come before increments.
// REQUIRES: every value (key.pre) is in the range [low, high].
void radix_sort(std::vector<SortKey>& keys, uint64_t low, uint64_t high) {
  // First move all reads in front of the increments. The sort by value below is stable, so a read
  // will stay ahead of any increment with the same value.
  std::vector<SortKey> other(keys.size());
  size_t get_count = 0;
  for (const SortKey& key : keys) get_count += key.is_increment == 0;
  size_t gets = 0;
  size_t increments = get_count;
  for (const SortKey& key : keys) other[key.is_increment == 0 ? gets++ : increments++] = key;
  keys.swap(other);
  // Sort the keys by value, one digit at a time, starting with the lowest digit. This works because
  // radix_pass() is stable: keys with the same digit keep their order.
  for (uint32_t shift = 0; shift < 64 && ((high - low) >> shift) != 0; shift += kDigitBits) {
    radix_pass(keys, other, low, shift);
    keys.swap(other);
  }
}

// Where several reads returned the same value, sorts them by their invocation time.
// REQUIRES: `keys` is already sorted by counter value, so that these reads are next to each other.
void order_gets(const std::vector<Completed>& completed, std::vector<SortKey>& keys) {
  auto invoked_before = [&](const SortKey& a, const SortKey& b) {
    const int64_t x = completed[a.slot].invoke;
    const int64_t y = completed[b.slot].invoke;
    return x != y ? x < y : a.slot < b.slot;
  };
  for (size_t begin = 0; begin < keys.size();) {
    size_t end = begin + 1;
    if (keys[begin].is_increment == 0) {
      while (end < keys.size() && keys[end].is_increment == 0 && keys[end].pre == keys[begin].pre) {
        ++end;
      }
      const auto first = keys.begin() + static_cast<ptrdiff_t>(begin);
      const auto last = keys.begin() + static_cast<ptrdiff_t>(end);
      if (!std::is_sorted(first, last, invoked_before)) std::sort(first, last, invoked_before);
    }
    begin = end;
  }
}

}  // namespace

void sort_completed(const std::vector<Completed>& completed, bool descending,
                    std::vector<SortKey>& keys) {
  keys.resize(completed.size());
  const uint64_t flip = descending ? ~(uint64_t{1} << 63) : uint64_t{1} << 63;
  uint64_t low = ~uint64_t{0};
  uint64_t high = 0;
  bool sorted = true;
  for (uint32_t slot = 0; slot < completed.size(); ++slot) {
    const Completed& op = completed[slot];
    const uint64_t pre = static_cast<uint64_t>(op.pre) ^ flip;
    low = std::min(low, pre);
    high = std::max(high, pre);
    keys[slot] = {.pre = pre, .is_increment = op.is_increment() ? 1U : 0U, .slot = slot};
    sorted = sorted && (slot == 0 || key_before(keys[slot - 1], keys[slot]));
  }
  if (!sorted && keys.size() < kRadixCountMin) {
    std::sort(keys.begin(), keys.end(), key_before);
  } else if (!sorted) {
    radix_sort(keys, low, high);
  }
  // Sort the reads that returned the same value by their start time. Unlike the radix sort above,
  // this can take O(n log n) time.
  order_gets(completed, keys);
}

void sort_by_invocation(std::vector<SearchOp>& ops) {
  auto before = [](const SearchOp& a, const SearchOp& b) {
    if (a.invoke != b.invoke) return a.invoke < b.invoke;
    return a.ret != b.ret ? a.ret < b.ret : a.index < b.index;
  };
  if (ops.size() < kRadixCountMin) {
    std::sort(ops.begin(), ops.end(), before);
    return;
  }
  std::vector<SortKey> keys(ops.size());
  uint64_t low = ~uint64_t{0};
  uint64_t high = 0;
  for (uint32_t slot = 0; slot < ops.size(); ++slot) {
    const uint64_t invoke = static_cast<uint64_t>(ops[slot].invoke) ^ uint64_t { 1 } << 63;
    low = std::min(low, invoke);
    high = std::max(high, invoke);
    keys[slot] = {.pre = invoke, .is_increment = 0, .slot = slot};
  }
  radix_sort(keys, low, high);
  std::vector<SearchOp> sorted;
  sorted.reserve(ops.size());
  for (const SortKey& key : keys) sorted.push_back(ops[key.slot]);
  ops.swap(sorted);
  // Where several operations were invoked at the same time, sort them by the time at which they
  // returned.
  for (auto begin = ops.begin(); begin != ops.end();) {
    auto end = begin + 1;
    while (end != ops.end() && end->invoke == begin->invoke) ++end;
    if (end - begin > 1) std::sort(begin, end, before);
    begin = end;
  }
}

}  // namespace tally::sim::checker
