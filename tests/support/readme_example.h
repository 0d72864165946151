// Reads the examples of encoded data in core/wire/README.md, so that tests can check that the
// code produces the same bytes.
#pragma once

#include <fmt/format.h>

#include <fstream>
#include <iterator>
#include <string>
#include <string_view>

#include "tests/support/surroundings.h"

namespace tally {

// Returns the bytes as lower-case hexadecimal digits, two for each byte, without spaces.
inline std::string hex_of(std::string_view bytes) {
  std::string hex;
  for (const char byte : bytes) hex += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return hex;
}

// Returns the bytes of the example `name` in core/wire/README.md, as hexadecimal digits
// without spaces. Returns "" if there is no such example.
inline std::string readme_example(std::string_view name) {
  std::ifstream file(source_path("core/wire/README.md"));
  const std::string page((std::istreambuf_iterator<char>(file)), {});
  // The example is the code block after this marker.
  size_t at = page.find(fmt::format("<!-- example: {} -->", name));
  if (at == std::string::npos) return {};
  at = page.find("```\n", at) + 4;
  const size_t end = page.find("```", at);
  std::string hex;
  while (at < end) {
    const std::string_view line = std::string_view(page).substr(at, page.find('\n', at) - at);
    at += line.size() + 1;
    // Each line has three columns, separated by two spaces: an offset, the bytes and a remark. Take
    // only the bytes.
    const size_t bytes_at = line.find("  ", line.find_first_not_of(' ')) + 2;
    for (const char c : line.substr(bytes_at, line.find("  ", bytes_at) - bytes_at)) {
      if (c != ' ') hex += c;
    }
  }
  return hex;
}

}  // namespace tally
