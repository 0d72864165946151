#include "net/identity/word.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/integers.h"

namespace tally {

std::string identity_text(uint64_t identity) { return fmt::format("{:016x}", identity); }

std::string identity_word(const std::set<uint64_t>& identities) {
  return fmt::format("{:016x}", fmt::join(identities, "."));
}

std::optional<std::set<uint64_t>> parse_identity_word(std::string_view word) {
  constexpr size_t kDigits = 16;
  word = word.substr(0, word.find_last_not_of(" \t\r\n") + 1);  // it may come from a file
  for (std::set<uint64_t> identities; word.size() >= kDigits; word.remove_prefix(kDigits + 1)) {
    uint64_t identity = 0;
    if (!read_integer(word.substr(0, kDigits), identity, 16) || identity == 0) break;
    identities.insert(identity);
    if (word.size() == kDigits) return identities;
    if (word[kDigits] != '.') break;
  }
  return std::nullopt;
}

}  // namespace tally
