#include "sim/programs/story/file_mentions.h"

#include <cctype>

namespace tally::sim {

std::vector<FileMention> mentions_of(std::string_view path, std::string_view text) {
  const std::string_view name = last_name_in(path);
  const auto is_letter = [&](size_t at) {
    return at < text.size() && (std::isalnum(static_cast<unsigned char>(text[at])) != 0 ||
                                text[at] == '_' || text[at] == '-');
  };
  const auto has = [&](size_t at, char wanted) { return at < text.size() && text[at] == wanted; };
  std::vector<FileMention> mentions;
  for (size_t at = text.find(name); at != text.npos; at = text.find(name, at + 1)) {
    const size_t end = at + name.size();
    if (is_letter(at - 1) || (has(at - 1, '.') && is_letter(at - 2))) continue;
    if (is_letter(end) || (has(end, '.') && is_letter(end + 1))) continue;
    FileMention& mention = mentions.emplace_back();
    mention.has_slash = has(end, '/');
    mention.is_in_path = has(at - 1, '/');
    if (!mention.is_in_path) continue;
    size_t begin = at - 1;
    while (is_letter(begin - 1) || has(begin - 1, '.')) --begin;
    const std::string_view directory = text.substr(begin, at - 1 - begin);
    if (directory != "." && directory != "..") mention.directory = directory;
  }
  return mentions;
}

}  // namespace tally::sim
