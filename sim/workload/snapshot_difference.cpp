#include "sim/workload/snapshot_difference.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "core/text.h"

namespace tally::sim {
namespace {

// Returns the line of `item` that has the byte `at`, or the part of a long line around this byte.
std::string quoted_line(std::string_view item, size_t at) {
  constexpr size_t kShownBytesMax = 50;  // on each side
  const size_t begin = at == 0 ? 0 : item.rfind('\n', at - 1) + 1;
  const size_t end = std::min(item.find('\n', at), item.size());
  if (begin == item.size()) return "nothing";
  const size_t first = at - std::min(at - begin, kShownBytesMax);
  const size_t last = std::min(end, at + kShownBytesMax);
  return fmt::format("'{}{}{}'", first > begin ? "..." : "",
                     printable(item.substr(first, last - first)), last < end ? "..." : "");
}

std::string sorted_bytes(const SnapshotItems& items) {
  std::string bytes;
  for (const std::string& item : items) bytes += item;
  std::ranges::sort(bytes);
  return bytes;
}

}  // namespace

SnapshotItems items_of(StateMachine& machine) {
  SnapshotItems items;
  const std::unique_ptr<SnapshotSource> source = machine.begin_snapshot();
  for (std::string item; source->read(item);) {
    if (!item.empty()) items.push_back(std::exchange(item, {}));
  }
  return items;
}

std::string snapshot_difference_text(const NamedItems& one, const NamedItems& other) {
  if (one.items == other.items) return "The snapshots are equal";
  const auto [first, second] = std::ranges::mismatch(one.items, other.items);
  const std::string_view a = first == one.items.end() ? std::string_view() : *first;
  const std::string_view b = second == other.items.end() ? std::string_view() : *second;
  const auto at = static_cast<size_t>(std::ranges::mismatch(a, b).in1 - a.begin());
  std::string place = a.find('\n') == a.npos && b.find('\n') == b.npos
                          ? fmt::format("byte {}", at + 1)
                          : fmt::format("line {}", std::ranges::count(a.substr(0, at), '\n') + 1);
  if (one.items.size() > 1 || other.items.size() > 1)
    place += fmt::format(" of item {}", first - one.items.begin() + 1);
  return fmt::format("The snapshots {}first differ in {}: {} has {}, and {} has {}",
                     sorted_bytes(one.items) == sorted_bytes(other.items)
                         ? "have the same bytes in another order, and "
                         : "",
                     place, one.name, quoted_line(a, at), other.name, quoted_line(b, at));
}

}  // namespace tally::sim
