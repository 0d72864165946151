#include "sim/programs/process/image/image.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

void scan_folder(const fs::path& folder, ImageEntry& directory, bool is_top, uint64_t& count) {
  for (const fs::path& path :
       fs::directory_iterator(folder, fs::directory_options::skip_permission_denied)) {
    const std::string name = path.filename();
    struct stat facts {};
    if (is_top && (name == "dev" || name == "proc" || name == "sys")) continue;
    if (lstat(path.c_str(), &facts) != 0) continue;
    if (++count > kImageEntriesMax)
      throw ImageError{fmt::format("it has more than {} entries", with_commas(kImageEntriesMax))};
    if (S_ISDIR(facts.st_mode)) {
      scan_folder(path, directory.entries[name] = {.mode = facts.st_mode}, false, count);
    } else if (S_ISLNK(facts.st_mode)) {
      directory.entries[name] = {.mode = facts.st_mode, .target = fs::read_symlink(path)};
    } else if (S_ISREG(facts.st_mode)) {
      directory.entries[name] = {.mode = facts.st_mode,
                                 .modified_s = facts.st_mtime,
                                 .size = static_cast<uint64_t>(facts.st_size)};
    }
  }
}

// The lines of /etc/passwd or /etc/group, with seven fields each.
std::vector<std::vector<std::string>> rows_of(const Image& image, std::string_view path) {
  const ImageEntry* entry = image.entry_at(path);
  if (entry == nullptr || !S_ISREG(entry->mode) || entry->size > 4 << 20) return {};
  std::vector<std::vector<std::string>> rows;
  std::ifstream file(image.folder + image.top.resolve(path));
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string_view> fields = parts_of(line, ':');
    if (fields.size() >= 3) rows.emplace_back(fields.begin(), fields.end()).resize(7);
  }
  return rows;
}

uint32_t id_in(std::string_view text, std::string_view list) {
  if (const auto id = whole_integer<uint32_t>(text)) return *id;
  throw ImageError{
      fmt::format("its user needs {}, which is neither a number nor in {}", excerpt(text), list)};
}

}  // namespace

std::vector<std::string_view> parts_of(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t begin = 0; begin <= text.size(); begin += parts.back().size() + 1)
    parts.push_back(text.substr(begin, text.find(separator, begin) - begin));
  return parts;
}

bool ImageEntry::is_directory() const { return S_ISDIR(mode); }
bool ImageEntry::is_program() const { return S_ISREG(mode) && (mode & 0111) != 0; }

const ImageEntry* ImageEntry::find(std::string_view path) const {
  const ImageEntry* at = this;
  for (const std::string_view name : parts_of(path, '/')) {
    if (name.empty()) continue;
    const auto next = at->entries.find(name);
    if (next == at->entries.end()) return nullptr;
    at = &next->second;
  }
  return at;
}

// After too many links, the next one stays in the path, so that nothing is found below it.
std::string ImageEntry::resolve(std::string_view path) const {
  std::string done;
  std::vector<std::string_view> left = parts_of(path, '/');
  std::ranges::reverse(left);
  for (int link_count = 0; !left.empty();) {
    const std::string_view name = left.back();
    left.pop_back();
    if (name == ".." && !done.empty()) done.resize(done.rfind('/'));
    if (name.empty() || name == "." || name == "..") continue;
    const ImageEntry* entry = find(done.append("/").append(name));
    if (entry == nullptr || !S_ISLNK(entry->mode) || ++link_count > 40) continue;
    done.resize(entry->target.starts_with('/') ? 0 : done.rfind('/'));
    const std::vector<std::string_view> more = parts_of(entry->target, '/');
    left.insert(left.end(), more.rbegin(), more.rend());
  }
  return done;
}

Account account_of(const Image& image, const std::string& name) {
  std::vector<std::string_view> given = parts_of(name, ':');
  given.resize(2);
  std::string user(given[0].empty() ? "0" : given[0]);
  std::string group(given[1].empty() ? "0" : given[1]);
  std::string member;
  Account account;
  for (const std::vector<std::string>& row : rows_of(image, "/etc/passwd")) {
    if (row[0] != user && row[2] != user) continue;
    user = row[2];
    account.home = row[5];
    if (given[1].empty()) std::tie(member, group) = std::tie(row[0], row[3]);
    break;
  }
  for (const std::vector<std::string>& row : rows_of(image, "/etc/group")) {
    if (row[0] == group) group = row[2];
    if (!member.empty() && std::ranges::count(parts_of(row[3], ','), member) > 0)
      account.groups.push_back(id_in(row[2], "/etc/group"));
  }
  account.ids = {id_in(user, "/etc/passwd"), id_in(group, "/etc/group")};
  return account;
}

ImagePtr open_root(const std::string& folder) try {
  if (!fs::is_directory(folder)) throw ImageError{"it is no folder; a saved image needs `image`"};
  if (fs::exists(fs::path(folder) / "oci-layout"))
    throw ImageError{"it is an OCI layout, which needs `image`"};
  const auto image = std::make_shared<Image>();
  image->name = (fs::path(folder) / "").parent_path().filename();
  image->folder = fs::canonical(folder);
  uint64_t count = 0;
  scan_folder(image->folder, image->top, true, count);
  image->account = account_of(*image, "");
  return image;
} catch (const fs::filesystem_error& error) {
  throw ImageError{
      fmt::format("{}: {}", printable(error.path1().string()), error.code().message())};
}

}  // namespace tally::sim
