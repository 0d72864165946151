// The cache has a folder for each image, named after its digest, with the contents in `root` and
// the tree in `index`. One process at a time fills DIGEST.part, and renames it when it is durable.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <fstream>

#include "core/text.h"
#include "sim/programs/process/image/layers.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

// An index with another first word is made anew.
constexpr std::string_view kIndexFormat = "tree-2";

void need(bool has_worked) {
  if (!has_worked) throw std::system_error(errno, std::generic_category());
}

fs::path cache_folder() {
  const std::string chosen = text_or_empty(std::getenv("XDG_CACHE_HOME"));
  if (chosen.starts_with('/')) return chosen + "/tally/images";
  if (const std::string home = text_or_empty(std::getenv("HOME")); home.starts_with('/')) {
    std::error_code error;
    fs::path folder = home + "/.cache/tally/images";
    if (fs::is_directory(home, error)) fs::create_directories(folder, error);
    if (access(folder.c_str(), W_OK) == 0) return folder;
  }
  const fs::path own = fmt::format("/tmp/tally-{}", geteuid());
  struct stat facts {};
  mkdir(own.c_str(), 0700);
  if (lstat(own.c_str(), &facts) != 0 || facts.st_uid != geteuid() || (facts.st_mode & 022) != 0)
    throw ImageError{"neither HOME nor " + own.string() + " can hold the cache; set XDG_CACHE_HOME",
                     true};
  return own / "images";
}

void write_tree(std::ostream& out, const ImageEntry& entry) {
  out << fmt::format("{} {} {} {} {} {} ", entry.mode, entry.owner.user, entry.owner.group,
                     entry.modified_s, entry.size, entry.entries.size())
      << entry.target << '\0';
  for (const auto& [name, below] : entry.entries) write_tree(out << name << '\0', below);
}

bool read_tree(std::istream& in, ImageEntry& entry) {
  size_t count = 0;
  in >> entry.mode >> entry.owner.user >> entry.owner.group >> entry.modified_s >> entry.size >>
      count;
  std::getline(in.ignore(), entry.target, '\0');
  for (std::string name; count > 0 && std::getline(in, name, '\0'); --count)
    read_tree(in, entry.entries[name]);
  return in.good();
}

bool read_index(const std::string& folder, ImageEntry& top) {
  std::ifstream file(folder + "/index", std::ios::binary);
  std::string format;
  return file >> format && format == kIndexFormat && read_tree(file, top = {});
}

// It ends with its process.
struct CacheLock {
  explicit CacheLock(const std::string& path)
      : file(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666)) {
    need(file >= 0);
    if (flock(file, LOCK_EX | LOCK_NB) == 0) return;
    if (isatty(STDERR_FILENO) != 0)
      std::fputs("waiting for a job that unpacks the image\n", stderr);
    need(flock(file, LOCK_EX) == 0);
  }
  ~CacheLock() { close(file); }

  const int file;
};

ImageEntry cached_tree(const std::string& path, const SavedImage& saved,
                       const std::string& folder) {
  ImageEntry top;
  if (read_index(folder, top)) return top;
  fs::create_directories(fs::path(folder).parent_path());
  const CacheLock lock(folder + ".lock");
  if (read_index(folder, top)) return top;
  const fs::path work = folder + ".part";
  fs::remove_all(work);
  fs::remove_all(folder);
  need(mkdir(work.c_str(), 0700) == 0);  // an image may have secrets
  try {
    top = unpack_layers(path, saved.layers, work);
    std::ofstream index(work / "index", std::ios::binary);
    write_tree(index << kIndexFormat << '\n', top);
    need(index.flush() && syncfs(lock.file) == 0);
    fs::rename(work, folder);
  } catch (...) {
    std::error_code ignored;
    fs::remove_all(work, ignored);
    throw;
  }
  return top;
}

ImagePtr unpacked_image(const std::string& path, const SavedImage& saved, const std::string& name) {
  const auto image = std::make_shared<Image>();
  image->name = name;
  image->digest = saved.digest;
  image->config = saved.config;
  const fs::path folder = cache_folder() / saved.digest.substr(saved.digest.find(':') + 1);
  try {
    image->top = cached_tree(path, saved, folder);
    image->folder = fs::canonical(folder) / "root";
  } catch (const std::system_error& error) {
    throw ImageError{
        fmt::format("it cannot be unpacked into {}: {}; XDG_CACHE_HOME moves the cache",
                    printable(folder.parent_path().string()), error.code().message()),
        true};
  }
  image->account = account_of(*image, image->config.user);
  return image;
}

}  // namespace

ImagePtr open_image(const std::string& path) {
  return unpacked_image(path, read_saved_image(path),
                        (fs::path(path) / "").parent_path().filename());
}

std::map<std::string, ImagePtr> open_tagged_images(const std::string& path,
                                                   const std::set<std::string>& tags) {
  std::map<std::string, ImagePtr> images;
  for (const auto& [tag, saved] : read_tagged_images(path, tags))
    images[tag] = unpacked_image(path, saved, tag);
  return images;
}

}  // namespace tally::sim
