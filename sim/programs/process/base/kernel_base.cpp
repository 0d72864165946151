#include "sim/programs/process/base/kernel_base.h"

namespace tally::sim::os {

std::string KernelBase::random_bytes(size_t count) {
  std::string bytes;
  while (bytes.size() < count) bytes += bytes_of(draw(Stream::kRandomBytes, ++random_count_));
  bytes.resize(count);
  return bytes;
}

void KernelBase::remark(const std::string& text) const {
  if (options.on_remark) options.on_remark(text);
}

MachineObserver& KernelBase::observer() const {
  static MachineObserver nobody;
  return options.observer != nullptr ? *options.observer : nobody;
}

void KernelBase::lack(const std::string& what, int error) {
  if (++lacks[what] == 1) remark("the simulator lacks " + what);
  throw Errno{error};
}

std::string random_uuid(KernelBase& kernel) {
  std::string text;
  for (const char byte : kernel.random_bytes(16))
    text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  for (const size_t at : {8U, 13U, 18U, 23U}) text.insert(at, 1, '-');
  return text + "\n";
}

std::string excerpt(std::string_view bytes) {
  std::string text = "\"";
  for (const char byte : bytes) {
    if (text.size() > 120) return text + "\"...";
    const size_t special = std::string_view("\n\r\t\"\\\0", 6).find(byte);
    if (special != std::string_view::npos) {
      text += {'\\', "nrt\"\\0"[special]};
    } else if (byte >= ' ' && byte <= '~') {
      text += byte;
    } else {
      text += fmt::format("\\x{:02x}", static_cast<uint8_t>(byte));
    }
  }
  return text + '"';
}

}  // namespace tally::sim::os
