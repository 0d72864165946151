#include "net/system/address.h"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>

#include "core/check.h"
#include "core/integers.h"
#include "core/text.h"

namespace tally {
namespace {

constexpr size_t kV4Offset = 12;
constexpr size_t kGroupCount = 8;

std::optional<uint32_t> parse_v4(std::string_view text) {
  uint32_t ip = 0;
  for (int i = 0; i < 4; ++i) {
    const size_t end = i < 3 ? text.find('.') : text.size();
    if (end == std::string_view::npos) return std::nullopt;
    const std::optional<uint32_t> number = whole_integer<uint32_t>(text.substr(0, end));
    // The system's resolver reads a number with a leading zero as octal. Leave those to it.
    if (!number || *number > 255 || (end > 1 && text.front() == '0')) return std::nullopt;
    ip = ip << 8 | *number;
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return ip;
}

// Parses 16-bit groups with colons between them. If `ends_address`, the last two groups may have
// the form of an IPv4 address.
std::optional<std::vector<uint32_t>> parse_groups(std::string_view text, bool ends_address) {
  std::vector<uint32_t> groups;
  for (bool more = !text.empty(); more;) {
    const std::string_view part = text.substr(0, text.find(':'));
    more = part.size() < text.size();
    text.remove_prefix(part.size() + (more ? 1 : 0));
    if (const auto ip = parse_v4(part); ip && !more && ends_address) {
      groups.insert(groups.end(), {*ip >> 16, *ip & 0xffff});
      break;
    }
    const std::optional<uint32_t> group = whole_integer<uint32_t>(part, 16);
    if (!group || part.size() > 4) return std::nullopt;
    groups.push_back(*group);
  }
  return groups;
}

uint64_t big_endian(const std::array<uint8_t, 16>& ip, size_t begin, size_t end) {
  uint64_t value = 0;
  for (size_t i = begin; i < end; ++i) value = value << 8 | ip[i];
  return value;
}

}  // namespace

SocketAddress SocketAddress::v4(uint32_t ip, uint16_t port) {
  SocketAddress address;
  address.port = port;
  address.ip[kV4Offset - 2] = address.ip[kV4Offset - 1] = 0xff;
  for (size_t i = 0; i < 4; ++i) {
    address.ip[kV4Offset + i] = static_cast<uint8_t>(ip >> (24 - 8 * i));
  }
  return address;
}

std::optional<SocketAddress> SocketAddress::parse(std::string_view host, uint16_t port) {
  if (const std::optional<uint32_t> number = parse_v4(host)) return v4(*number, port);
  const size_t gap = host.find("::");
  const bool has_gap = gap != std::string_view::npos;
  auto groups = parse_groups(host.substr(0, gap), /*ends_address=*/!has_gap);
  const auto tail = parse_groups(has_gap ? host.substr(gap + 2) : "", /*ends_address=*/true);
  if (!groups || !tail) return std::nullopt;
  const size_t count = groups->size() + tail->size();
  if (has_gap ? count >= kGroupCount : count != kGroupCount) return std::nullopt;
  groups->resize(kGroupCount - tail->size());
  groups->insert(groups->end(), tail->begin(), tail->end());
  SocketAddress address;
  address.port = port;
  for (size_t i = 0; i < kGroupCount; ++i) {
    address.ip[2 * i] = static_cast<uint8_t>((*groups)[i] >> 8);
    address.ip[2 * i + 1] = static_cast<uint8_t>((*groups)[i]);
  }
  return address;
}

bool SocketAddress::is_v4() const {
  return big_endian(ip, 0, 8) == 0 && big_endian(ip, 8, kV4Offset) == 0xffff;
}

bool SocketAddress::is_loopback() const {
  return is_v4() ? ip[kV4Offset] == 127 : big_endian(ip, 0, 8) == 0 && big_endian(ip, 8, 16) == 1;
}

bool SocketAddress::is_wildcard() const {
  return big_endian(ip, 0, 8) == 0 && big_endian(ip, is_v4() ? kV4Offset : 8, 16) == 0;
}

Origin SocketAddress::origin() const {
  return Origin(is_v4() ? big_endian(ip, kV4Offset, 16) : big_endian(ip, 0, 8));
}

std::string SocketAddress::host() const {
  if (is_v4()) return fmt::format("{}.{}.{}.{}", ip[12], ip[13], ip[14], ip[15]);
  const auto group = [&](size_t i) { return big_endian(ip, 2 * i, 2 * i + 2); };
  // "::" stands for the first of the longest runs of two or more zeros.
  size_t gap = kGroupCount;
  size_t gap_size = 1;
  for (size_t begin = 0; begin < kGroupCount; ++begin) {
    size_t end = begin;
    while (end < kGroupCount && group(end) == 0) ++end;
    if (end - begin <= gap_size) continue;
    gap = begin;
    gap_size = end - begin;
  }
  std::string out;
  for (size_t i = 0; i < kGroupCount; ++i) {
    if (i == gap) {
      out += "::";
      i += gap_size - 1;
    } else {
      out += fmt::format("{}{:x}", out.empty() || out.back() == ':' ? "" : ":", group(i));
    }
  }
  return zone == 0 ? out : fmt::format("{}%{}", out, zone);
}

std::string SocketAddress::text() const { return HostAndPort{host(), port}.text(); }

std::string parse_address(const std::string& address, std::string& host, std::string& port) {
  const size_t colon = address.rfind(':');
  const auto make_error = [&](std::string_view what, std::string_view example = "127.0.0.1:8081") {
    return fmt::format("'{}' {}. Give HOST:PORT, such as {}", address, what, example);
  };
  if (colon == std::string::npos) return make_error("has no port");
  if (address.front() == '[' && address.back() == ']') {
    return make_error("has no port", "[::1]:8081");
  }
  if (address.find("://") != std::string::npos) return make_error("is a URL");
  host = address.substr(0, colon);
  port = address.substr(colon + 1);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string::npos) {
    return make_error("has an IPv6 address without brackets", "[::1]:8081");
  }
  if (host.empty()) return make_error("has no host");
  const std::optional<uint32_t> number = whole_integer<uint32_t>(port);
  if (!number || *number > 65535) return make_error("has no valid port (a number up to 65535)");
  return {};
}

std::optional<HostAndPort> HostAndPort::parse(const std::string& address) {
  HostAndPort parts;
  std::string digits;
  if (!parse_address(address, parts.host, digits).empty()) return std::nullopt;
  parts.port = static_cast<uint16_t>(whole_integer<uint32_t>(digits).value_or(0));
  return parts;
}

std::string HostAndPort::text() const {
  const bool is_v6 = host.find(':') != std::string::npos;
  return is_v6 ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

bool is_same_address(const std::string& a, const std::string& b) {
  const auto normal = [](const std::string& address) {
    const std::optional<HostAndPort> parts = HostAndPort::parse(address);
    if (!parts) return address;
    if (const std::optional<SocketAddress> number = parts->numeric()) return number->text();
    return lower_case(parts->text());
  };
  return normal(a) == normal(b);
}

ListenAddress ListenAddress::numeric(const std::string& address) {
  const std::optional<HostAndPort> parts = HostAndPort::parse(address);
  const std::optional<SocketAddress> number = parts ? parts->numeric() : std::nullopt;
  CHECK(number.has_value(), "{}", address);
  return {address, {*number}};
}

}  // namespace tally
