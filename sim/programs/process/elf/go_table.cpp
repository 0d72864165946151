#include "sim/programs/process/elf/go_table.h"

#include <fmt/format.h>

#include <algorithm>

namespace tally::sim::os {
namespace {

// The positions of fields in a `_func`.
enum GoField : uint8_t { kName = 0, kFrameSizes = 3, kFiles, kLines, kTableCount, kUnit };

std::string_view text_at(std::string_view bytes, uint64_t offset) {
  bytes = bytes_from(bytes, offset);
  return bytes.substr(0, bytes.find('\0'));
}

uint64_t take_varint(std::string_view& bytes) {
  uint64_t value = 0;
  for (int shift = 0; shift < 35; shift += 7) {
    const uint64_t byte = number_at<uint8_t>(bytes, 0);
    bytes = bytes_from(bytes, 1);
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return value;
}

// The runtime's `moduledata` begins with the addresses of the table and of its names.
std::string_view module_data(const Binary& binary, uint64_t table, uint64_t names) {
  const uint64_t head[] = {table, names};
  for (const char* name : {".go.module", ".noptrdata"}) {
    const std::string_view bytes = binary.section(name).bytes;
    const size_t at = bytes.find({reinterpret_cast<const char*>(head), sizeof head});
    if (at != bytes.npos) return bytes.substr(at);
  }
  return {};
}

}  // namespace

bool is_of_go_itself(std::string_view function) {
  constexpr std::string_view kPackages[] = {
      "bufio", "bytes", "context", "crypto",  "encoding", "fmt",  "internal", "io",   "log",
      "math",  "net",   "os",      "reflect", "runtime",  "sync", "syscall",  "time", "vendor"};
  return std::ranges::count(kPackages, function.substr(0, function.find_first_of("./"))) > 0;
}

std::unique_ptr<GoTable> GoTable::find(const Binary& binary) {
  if (binary.section(".noptrdata").bytes.empty()) return nullptr;
  for (const char* name : {".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"}) {
    const Binary::Section section = binary.section(name);
    const size_t mark = section.bytes.find(std::string_view("\xff\xff\xff\0\0\1\x08", 7), 1);
    if (mark == std::string_view::npos) continue;
    const std::string_view all = section.bytes.substr(mark - 1);
    auto table = std::make_unique<GoTable>();
    table->version_ = all[0] == '\xfa' ? 16 : all[0] == '\xf0' ? 18 : all[0] == '\xf1' ? 20 : 0;
    table->count_ = number_at<uint64_t>(all, 8);
    uint64_t at = table->version_ == 16 ? 16 : 24;
    for (std::string_view* part :
         {&table->names_, &table->units_, &table->files_, &table->values_, &table->functions_}) {
      *part = bytes_from(all, number_at<uint64_t>(all, at += 8));
    }
    if (table->version_ == 0 || table->count_ > table->functions_.size() / 8) continue;
    if (table->version_ == 16) return table;
    const uint64_t address = section.address + mark - 1;
    const std::string_view data =
        module_data(binary, address, address + number_at<uint64_t>(all, 32));
    const auto word = [&](uint64_t index) { return number_at<uint64_t>(data, 8 * index); };
    table->text_ = data.empty() ? number_at<uint64_t>(all, 24) : word(22);
    if (!data.empty())
      table->function_data_ = binary.bytes_at(word(table->version_ == 18 ? 38 : 40));
    if (table->text_ != 0) return table;
  }
  return nullptr;
}

uint64_t GoTable::begin_of(uint64_t index) const {
  return version_ == 16 ? number_at<uint64_t>(functions_, 16 * index)
                        : text_ + number_at<uint32_t>(functions_, 8 * index);
}

std::map<uint64_t, uint64_t> GoTable::functions() const {
  std::map<uint64_t, uint64_t> all;
  for (uint64_t i = 0; i < count_; ++i) all[begin_of(i)] = begin_of(i + 1);
  return all;
}

GoTable::Function GoTable::function_at(uint64_t address) const {
  if (address < begin_of(0) || address >= begin_of(count_)) return {};
  uint64_t low = 0;
  for (uint64_t high = count_; high - low > 1;) {
    const uint64_t middle = (low + high) / 2;
    (begin_of(middle) <= address ? low : high) = middle;
  }
  const uint64_t width = version_ == 16 ? 8 : 4;
  return {begin_of(low),
          bytes_from(functions_, number_at<uint32_t>(functions_, (2 * low + 1) * width) + width)};
}

// A table has pairs: by how much the value changes, and for how many bytes it then holds.
int64_t GoTable::value_at(const Function& function, uint32_t table, uint64_t address) const {
  std::string_view rest = bytes_from(values_, table);
  int64_t value = -1;
  for (uint64_t end = function.begin; table != 0 && !rest.empty();) {
    const auto change = static_cast<int64_t>(take_varint(rest));
    if (change == 0 && end != function.begin) break;
    value += change % 2 == 0 ? change / 2 : ~(change / 2);
    if ((end += take_varint(rest)) > address) return value;
  }
  return -1;
}

std::string_view GoTable::name_at(uint64_t address) const {
  const Function function = function_at(address);
  return function.record.empty() ? "" : text_at(names_, function.field(kName));
}

std::vector<StackFrame> GoTable::frames_at(uint64_t address) const {
  constexpr size_t kInlinedMax = 20;
  const Function function = function_at(address);
  const size_t tables = version_ == 20 ? 10 : 9;
  const std::string_view tree =
      function.field(kTableCount) <= 2
          ? ""
          : bytes_from(function_data_, function.field(tables + function.field(kTableCount) + 3));
  std::vector<StackFrame> frames;
  while (!function.record.empty()) {
    const auto value = [&](size_t field) {
      return static_cast<uint64_t>(value_at(function, function.field(field), address));
    };
    const std::string_view file =
        text_at(files_, number_at<uint32_t>(units_, 4 * (function.field(kUnit) + value(kFiles))));
    const std::string_view call = bytes_from(tree, value(tables + 2) * (version_ == 20 ? 16 : 20));
    const size_t name = version_ == 20 ? 4 : 12;
    const bool is_inlined = !call.empty() && frames.size() < kInlinedMax;
    StackFrame& frame = frames.emplace_back();
    frame.function =
        text_at(names_, is_inlined ? number_at<uint32_t>(call, name) : function.field(kName));
    frame.is_library = is_of_go_itself(frame.function);
    if (value(kLines) != UINT64_MAX)
      frame.line = fmt::format("{}:{}", file.substr(file.rfind('/') + 1), value(kLines));
    if (!is_inlined) break;
    address = function.begin + number_at<uint32_t>(call, name + 4);
  }
  return frames;
}

std::optional<uint64_t> GoTable::frame_bytes(uint64_t address) const {
  constexpr uint32_t kIsTopOrSwitchesStacks = 3 << 8;
  const Function function = function_at(address);
  const int64_t bytes = value_at(function, function.field(kFrameSizes), address);
  if (bytes < 0 || (function.field(version_ == 20 ? 9 : 8) & kIsTopOrSwitchesStacks) != 0)
    return std::nullopt;
  return bytes;
}

}  // namespace tally::sim::os
