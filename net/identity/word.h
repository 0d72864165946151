// Identities as people see them. Each group has its own, of 16 hexadecimal digits. The word that
// `tallyctl identity` prints joins those of all groups with dots, so it stays true for the other
// groups when one is added or recovered.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tally {

std::string identity_text(uint64_t identity);
std::string identity_word(const std::set<uint64_t>& identities);
// Returns nullopt if `word` is no such word.
std::optional<std::set<uint64_t>> parse_identity_word(std::string_view word);

}  // namespace tally
