#include "storage/cli/dump_paths.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "core/text.h"
#include "storage/dump.h"
#include "storage/log_format.h"
#include "storage/marker.h"

namespace tally::tools {
namespace {

namespace fs = std::filesystem;

// Adds the log files and snapshots of `directory` to `files`. The bookmark follows the log.
// Returns false if the directory cannot be read.
bool add_files_of(const fs::path& directory, std::vector<fs::path>& files) {
  std::error_code code;
  std::vector<fs::path> found;
  for (fs::directory_iterator at(directory, code), end; !code && at != end; at.increment(code)) {
    const std::string name = at->path().filename().string();
    if (segment_number(name) || name.starts_with("snapshot-") || bookmarked_batch(name) != 0) {
      found.push_back(at->path());
    }
  }
  // Sort by name, but with log files first, because they are the most reliable source for the id of
  // the node that owns this directory.
  std::sort(found.begin(), found.end(), [](const fs::path& a, const fs::path& b) {
    const bool log = segment_number(a.filename().string()).has_value();
    const bool other = segment_number(b.filename().string()).has_value();
    return log != other ? log : a < b;
  });
  files.insert(files.end(), found.begin(), found.end());
  return !code;
}

// Reads a file from `offset` on into `bytes`. On failure, returns false and leaves the reason in
// errno.
bool read_file(const fs::path& path, std::string& bytes, uint64_t offset = 0) {
  std::FILE* file = std::fopen(path.c_str(), "rb");
  if (file == nullptr) return false;
  if (offset > 0) std::fseek(file, static_cast<long>(offset), SEEK_SET);
  char buffer[65536];
  size_t count = 0;
  while ((count = std::fread(buffer, 1, sizeof(buffer), file)) > 0) bytes.append(buffer, count);
  const int error = std::ferror(file) != 0 ? errno : 0;
  std::fclose(file);
  errno = error;
  return error == 0;
}

// Like read_file(), but reads the slots of a segment first. A running node could otherwise write a
// marker for a batch that came too late for this reading.
bool read_markers_first(const fs::path& path, std::string& bytes) {
  std::error_code code;
  const uint64_t size = fs::file_size(path, code);
  if (code || !segment_number(path.filename().string())) return read_file(path, bytes);
  const uint64_t slots_at = SegmentLayout(size).capacity();
  std::string slots;
  if (!read_file(path, slots, slots_at) || !read_file(path, bytes)) return false;
  if (bytes.size() == size && slots_at + slots.size() == size) bytes.replace(slots_at, size, slots);
  return true;
}

// Prints which log files are missing between the files `before` and `path`, judging by the numbers
// in their names. Returns 1 if any are missing, and 0 otherwise.
size_t print_missing(const fs::path& before, const fs::path& path) {
  const auto first = segment_number(before.filename().string());
  const auto next = segment_number(path.filename().string());
  if (path.parent_path() != before.parent_path() || !first || !next) return 0;
  if (*next <= *first + 1) return 0;
  const std::string last = *next == *first + 2 ? "" : " to " + segment_name(*next - 1);
  fmt::print("!! missing: {}{}\n", segment_name(*first + 1), last);
  return 1;
}

// Returns the number of the last batch before the first invalid record, or 0.
uint64_t last_batch_in(std::string_view bytes) {
  uint64_t number = 0;
  for_each_record(bytes, [&](size_t /*offset*/, const RecordView& record) {
    if (BatchHeader header; to_batch_header(record, header)) number = header.number;
    return true;
  });
  return number;
}

// Returns true for a large file that has neither the name nor the beginning of a node's file.
bool is_large_and_foreign(const fs::path& path) {
  const std::string name = path.filename().string();
  if (segment_number(name) || name.starts_with("snapshot-")) return false;
  std::string start(size_t{4} << 20, '\0');
  return std::ifstream(path, std::ios::binary).read(start.data(), std::ssize(start)) &&
         for_each_record(start, [](size_t, const RecordView&) { return true; }) == 0;
}

}  // namespace

std::string dump_paths(const std::vector<std::string>& paths, size_t& problem_count) {
  problem_count = 0;
  std::vector<fs::path> files;
  for (const std::string& path : paths) {
    std::error_code code;
    if (!fs::is_directory(path, code)) {
      if (fs::is_regular_file(path, code) && is_large_and_foreign(path))
        return fmt::format("{} is neither a log file nor a snapshot", path);
      files.emplace_back(path);
    } else {
      const size_t before = files.size();
      if (!add_files_of(path, files)) return fmt::format("{} cannot be read", path);
      if (files.size() == before) {
        return fmt::format(
            "{} contains no log files or snapshots. Give the data directory of a node (the --data "
            "of tallyd), or files in it",
            path);
      }
    }
  }
  Identity owner;
  fs::path before;
  uint64_t last_batch = 0;
  for (const fs::path& path : files) {
    if (path.parent_path() != before.parent_path()) {
      owner = Identity{};
      last_batch = 0;
    }
    problem_count += print_missing(before, path);
    before = path;
    if (const uint64_t batch = bookmarked_batch(path.filename().string())) {
      // Only in a whole directory does the bookmark come after all segments.
      if (batch <= last_batch || std::ranges::count(paths, path.string()) > 0) continue;
      fmt::print("!! missing or unreadable: batch {}, which {} names\n", batch, path.string());
      ++problem_count;
      continue;
    }
    std::string bytes;
    if (!read_markers_first(path, bytes)) {
      return fmt::format("{} cannot be read: {}", path.string(), std::strerror(errno));
    }
    last_batch = std::max(last_batch, last_batch_in(bytes));
    size_t marked = 0;
    const std::string text = dump_file(path.filename().string(), bytes, owner, marked);
    const std::string marks = fmt::format(", {} marked !!", counted(marked, "place"));
    fmt::print("{}: {} bytes{}\n{}", path.string(), bytes.size(), marked == 0 ? "" : marks, text);
    problem_count += marked;
  }
  return {};
}

}  // namespace tally::tools
