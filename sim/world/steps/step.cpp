#include "sim/world/steps/step.h"

#include <algorithm>

namespace tally::sim {
namespace {

constexpr auto kIsDigit = [](char c) { return c >= '0' && c <= '9'; };
constexpr auto kIsSmall = [](char c) { return c >= 'a' && c <= 'z'; };
constexpr auto kIsCapital = [](char c) { return c >= 'A' && c <= 'Z'; };
constexpr auto kIsHexLetter = [](char c) { return (c | 0x20) >= 'a' && (c | 0x20) <= 'f'; };

// Returns the part of a word that is the same in all runs: "metadata" of "metadata1", and nothing
// of a hexadecimal number or of the six letters of mkstemp().
std::string_view steady_part(std::string_view word) {
  if (word.size() > 3 && word.starts_with("tmp")) return "tmp";
  const std::string_view letters(word.begin(), std::ranges::find_if(word, kIsDigit));
  const std::string_view rest = word.substr(letters.size());
  const bool is_hex = std::ranges::all_of(letters, kIsHexLetter);
  if (is_hex && (word.size() >= 4 || !rest.empty())) return {};
  if (word.size() >= 6) {
    const std::string_view head = word.substr(0, word.size() - 6);
    const std::string_view tail = word.substr(head.size());
    // One capital may begin a word, as in "currentEpoch".
    const auto odd_count = std::ranges::count_if(tail, kIsCapital) + (rest.empty() ? 0 : 1);
    const bool is_mixed = odd_count > (head.empty() && kIsSmall(tail[0]) && rest.empty() ? 0 : 1);
    if (is_mixed && std::ranges::any_of(tail, kIsSmall) && std::ranges::all_of(head, kIsSmall))
      return head;
  }
  return std::ranges::all_of(rest, kIsDigit) ? letters : std::string_view();
}

void append_path(std::string_view path, std::string& name) {
  if (path.starts_with("/data/") || path == "/data")
    path.remove_prefix(std::min<size_t>(6, path.size()));
  name += path.empty() ? " ." : " ";
  while (!path.empty()) {
    // Python's temporary names have underscores too.
    const auto is_in_word = [is_temporary = path.starts_with("tmp")](char c) {
      return kIsDigit(c) || kIsSmall(c) || kIsCapital(c) || (c == '_' && is_temporary);
    };
    const std::string_view word(path.begin(), std::ranges::find_if_not(path, is_in_word));
    const std::string_view kept = word.empty() ? path.substr(0, 1) : steady_part(word);
    name += kept;
    if (kept.size() < word.size()) name += '#';
    path.remove_prefix(std::max<size_t>(1, word.size()));
  }
}

}  // namespace

std::string disk_step_name(std::string_view verb, std::string_view path,
                           std::string_view new_path) {
  return std::string(DiskStepNames().of(verb, path, new_path));
}

std::string_view DiskStepNames::of(std::string_view verb, std::string_view path,
                                   std::string_view new_path) {
  if (steady_path_.empty() || path != path_) {
    path_ = path;
    steady_path_.clear();
    append_path(path, steady_path_);
  }
  name_.assign(verb).append(steady_path_);
  if (!new_path.empty()) append_path(new_path, name_);
  return name_;
}

}  // namespace tally::sim
