// Finds the names of files in the errors that programs print.
#pragma once

#include <string_view>
#include <vector>

namespace tally::sim {

// One occurrence of a file's name in a text.
struct FileMention {
  std::string_view directory;  // the name before it in a path, such as "db" in "/data/db/x"; or ""
  bool is_in_path = false;     // a slash comes before it
  bool has_slash = false;      // a slash follows, so the text names it as a directory
};

// Finds the last part of `path` in `text`, but not within longer names.
std::vector<FileMention> mentions_of(std::string_view path, std::string_view text);

// Returns the part of a path after its last slash.
inline std::string_view last_name_in(std::string_view path) {
  return path.substr(path.rfind('/') + 1);
}

}  // namespace tally::sim
