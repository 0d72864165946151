// The text of /proc/PID/maps. The real Linux merges neighbours or not, as it sees fit, and knows
// the real files. So only the ranges and rights come from it, and all that can be merged is.
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

struct MapsLine {
  bool is_continued_by(const MapsLine& next) const {
    return next.range.begin == range.end && next.permissions == permissions && next.name == name &&
           next.origin == origin && (!origin || next.offset == offset + range.size());
  }

  Range range;
  std::string permissions;
  std::string name{};
  uint64_t offset = 0;
  OriginPtr origin{};
};

// Returns the line for the beginning of `range`, which may end before the range does.
MapsLine first_line_of(const AddressSpace& space, Range range, const std::string& permissions) {
  const std::vector<Origins::Part> parts = space.origins().within(range);
  if (!parts.empty()) {
    const auto& [shown, offset, origin] = parts.front();
    if (shown.begin == range.begin) return {shown, permissions, origin->name(), offset, origin};
    range.end = shown.begin;
  }
  const std::pair<Range, const char*> areas[] = {{space.heap(), "[heap]"},
                                                 {space.stack(), "[stack]"},
                                                 {{kRuntimeAddress, kClockAddress}, "[vdso]"}};
  for (const auto& [area, name] : areas) {
    if (area.begin > range.begin) range.end = std::min(range.end, area.begin);
    if (area.begin <= range.begin && range.begin < area.end)
      return {{range.begin, std::min(range.end, area.end)}, permissions, name};
  }
  return {range, permissions};
}

std::string text_of(const MapsLine& line) {
  constexpr size_t kNameColumn = 72;
  std::string text =
      fmt::format("{:08x}-{:08x} {} {:08x} 00:{:02x} {} ", line.range.begin, line.range.end,
                  line.permissions, line.offset, line.origin ? line.origin->device : 0,
                  line.origin ? line.origin->inode_number : 0);
  if (!line.name.empty()) text.resize(std::max(text.size(), kNameColumn) + 1, ' ');
  for (const char byte : line.name) text += byte == '\n' ? "\\012" : std::string(1, byte);
  return text + "\n";
}

// Names only the stack, which is what most programs look for.
std::string short_maps_text(const std::vector<Mapping>& all) {
  std::string text;
  for (size_t i = 0; i < all.size(); ++i) {
    const Mapping& first = all[i];
    while (i + 1 < all.size() && all[i + 1].begin == all[i].end &&
           all[i + 1].permissions == first.permissions)
      ++i;
    text += fmt::format("{:08x}-{:08x} {} 00000000 00:00 0 {}\n", first.begin, all[i].end,
                        first.permissions, first.name == "[stack]" ? first.name : "");
  }
  return text;
}

}  // namespace

std::string maps_text(const Kernel& kernel, const Tracee& task) {
  if (!kernel.policies().names_mapped_files) return short_maps_text(task.mappings());
  std::vector<MapsLine> lines;
  for (const Mapping& mapping : task.mappings()) {
    for (uint64_t at = mapping.begin; at < mapping.end; at = lines.back().range.end) {
      MapsLine next = first_line_of(task.space(), {at, mapping.end}, mapping.permissions);
      if (lines.empty() || !lines.back().is_continued_by(next)) {
        lines.push_back(std::move(next));
      } else {
        lines.back().range.end = next.range.end;
      }
    }
  }
  std::string text;
  for (const MapsLine& line : lines) text += text_of(line);
  return text;
}

}  // namespace tally::sim::os
