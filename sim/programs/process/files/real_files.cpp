// The part of FileTree that shows the files of the real computer, and notes which ones a run has
// read. For a test, their inodes count as memory, and a file is copied before its content changes.
#include <dirent.h>
#include <unistd.h>

#include <climits>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "sim/programs/process/files/file_layer.h"
#include "sim/programs/process/tracer/processor.h"

namespace tally::sim::os {
namespace {

// Returns false if a link in a mounted folder would lead elsewhere in the simulated tree.
bool link_keeps_meaning(const std::string& target, const std::string& resolved,
                        const std::string& mount) {
  if (!target.starts_with('/')) return resolved.starts_with(mount + "/");
  for (const char* hidden : kMemoryDirectories) {
    if (target.starts_with(hidden)) return false;
  }
  return !target.starts_with("/data/");
}

int64_t modified_ns_of(const struct stat& facts) {
  constexpr int64_t kSecondsMax = INT64_MAX / kSecondNs - 1;
  return std::clamp<int64_t>(facts.st_mtim.tv_sec, -kSecondsMax, kSecondsMax) * kSecondNs +
         facts.st_mtim.tv_nsec;
}

// Returns 0 if there is no such file.
int64_t real_time_ns(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0) return 0;
  return modified_ns_of(facts);
}

bool lies_in(const std::string& path, std::string_view folder) {
  return path.starts_with(folder) && (path.size() == folder.size() || path[folder.size()] == '/');
}

// The order of these files differs between any two computers.
bool is_installed(const std::string& path) {
  const auto is_in = [&](std::initializer_list<std::string_view> folders) {
    return std::ranges::any_of(folders, [&](auto folder) { return lies_in(path, folder); });
  };
  return is_in({"/usr", "/etc", "/bin", "/sbin", "/lib", "/lib64"}) &&
         !is_in({"/usr/src", "/usr/local/src"});
}

// Such as ~/.pyenv and ~/.cargo, unless `start` lies in it too.
bool is_in_other_hidden_folder(const std::string& path, const std::string& start) {
  for (size_t at = 0; (at = path.find("/.", at)) != path.npos;) {
    at = path.find('/', at + 1);
    if (at != path.npos && !lies_in(start, path.substr(0, at))) return true;
  }
  return false;
}

bool is_make(std::string_view program) {
  program.remove_prefix(program.rfind('/') + 1);
  return program == "make" || program == "gmake" || program == "ninja";
}

uint64_t hash_real_file(const std::string& path) {
  const RealFd file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat facts {};
  if (fstat(file.get(), &facts) != 0) return 0;
  static std::map<std::string, uint64_t> known;
  const auto [place, is_new] = known.try_emplace(
      fmt::format("{} {} {} {}", path, facts.st_size, facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec));
  constexpr uint64_t kPieceBytes = 65536;
  for (uint64_t at = 0; is_new && at < static_cast<uint64_t>(facts.st_size); at += kPieceBytes) {
    place->second = hash_bytes(file.read(at, kPieceBytes), place->second);
  }
  return place->second;
}

std::string real_path_in(const Inode& directory, const std::string& name) {
  return (directory.real_path == "/" ? "" : directory.real_path) + "/" + name;
}

// Gives the simulated user the rights of the real one, and hides the real ids and times.
void show_as_copy(Inode& inode, const struct stat& facts) {
  inode.place = Inode::Place::kMemory;
  inode.mode = facts.st_mode & (S_IFMT | 01777);
  inode.modified_ns = kFixedTimeNs;
  // With equal times, bytecode would also fit another source of that size that takes the name.
  if (inode.name.ends_with(".py"))
    inode.modified_ns -= static_cast<int64_t>(inode.number % 10'000'000) * kSecondNs;
  if (geteuid() == 0 || facts.st_uid == geteuid()) return;
  inode.owner = Owner();
  for (const int right : {R_OK, W_OK, X_OK}) {
    const auto bit = static_cast<mode_t>(right);
    if ((inode.mode & bit) == 0 && access(inode.real_path.c_str(), right) == 0) inode.mode |= bit;
  }
}

}  // namespace

std::string resolved_real_path(const std::string& path) {
  char resolved[PATH_MAX];
  return realpath(path.c_str(), resolved) != nullptr ? resolved : "";
}

bool FileTree::copies_real_files() const {
  return kernel_.options.copies_real_files && image() == nullptr;
}

// Returns false if programs must see what the link at `path` leads to, in place of the link.
bool FileTree::keeps_link(const std::string& path, const std::string& target,
                          const std::string& mount) const {
  // As in Docker, a link leads to the container's files, and never to further real ones.
  if (kernel_.options.container || (mount.empty() && !copies_real_files())) return true;
  const std::string resolved = resolved_real_path(path);
  if (resolved.empty()) return true;
  if (image() != nullptr && target.starts_with('/')) return false;
  const auto& mounts = kernel_.options.mounts;
  if (!copies_real_files() || (!mount.empty() && !mounts.contains(mount)))
    return link_keeps_meaning(target, resolved, mount);
  const auto is_shown = [&](const std::string& real) {
    return (!real.starts_with("/tmp/") && !real.starts_with("/var/tmp/")) ||
           std::ranges::any_of(
               mounts, [&](const auto& one) { return (real + "/").starts_with(one.first + "/"); });
  };
  return is_shown(resolved) &&
         is_shown((std::filesystem::path(path).parent_path() / target).lexically_normal());
}

// Returns null for real devices, pipes and sockets, as for what does not exist.
InodePtr FileTree::add_real(const InodePtr& directory, const std::string& name,
                            const std::string& path, const std::string& mount) {
  struct stat facts {};
  if (lstat(path.c_str(), &facts) != 0) return nullptr;
  std::string target;
  if (S_ISLNK(facts.st_mode)) {
    char text[PATH_MAX] = {};
    if (readlink(path.c_str(), text, sizeof text - 1) < 0) return nullptr;
    target = text;
    if (!keeps_link(path, target, mount)) {
      const std::string resolved = resolved_real_path(path);
      return add_real(directory, name, resolved, resolved);
    }
  } else if (!S_ISREG(facts.st_mode) && !S_ISDIR(facts.st_mode)) {
    return nullptr;
  }
  InodePtr inode = add(directory, name, facts.st_mode & (S_IFMT | 0755));
  inode->real_path = path;
  inode->real_mount = mount;
  inode->target = target;
  if (!inode->is_directory()) inode->size = static_cast<uint64_t>(facts.st_size);
  // Python and Java compare the times of installed files with those in their caches.
  if (mount.empty() && inode->is_regular()) inode->modified_ns = facts.st_mtime * kSecondNs;
  if (!mount.empty() || copies_real_files()) inode->real_time_ns = modified_ns_of(facts);
  if (copies_real_files()) show_as_copy(*inode, facts);
  if (directory->place == Inode::Place::kShared) inode->place = Inode::Place::kShared;
  return inode;
}

bool FileTree::is_hidden(const Inode& directory, const std::string& name) const {
  // Names such as /.dockerenv describe the real computer.
  if (&directory == root_.get() && name.starts_with('.')) return true;
  const auto& hides = kernel_.options.hides;
  return (copies_real_files() || directory.place == Inode::Place::kShared) && hides &&
         hides(real_path_in(directory, name));
}

InodePtr FileTree::add_from_real(const InodePtr& directory, const std::string& name) {
  if (directory->changed_names.contains(name) || is_hidden(*directory, name)) return nullptr;
  return add_real(directory, name, real_path_in(*directory, name), directory->real_mount);
}

void FileTree::list_real(const InodePtr& directory) {
  DIR* real = opendir(directory->real_path.c_str());
  require(real != nullptr, errno);
  // What a test has made or removed is no input.
  std::set<std::string> names;
  while (const dirent* next = readdir(real)) {
    entry(directory, next->d_name);
    if (directory->changed_names.contains(next->d_name) && !is_hidden(*directory, next->d_name))
      names.insert(next->d_name);
  }
  closedir(real);
  for (const auto& each : directory->entries) {
    if (!directory->changed_names.contains(each.first)) names.insert(each.first);
  }
  uint64_t hash = 0;
  for (const std::string& name : names) hash = hash_bytes(name, hash);
  real_hashes_read_[directory == root_ ? "/" : directory->path() + "/"] = hash;
}

// A shared mapping must show later writes, so it needs the copy at once. Large files, such as the
// modules of Java, are not worth that.
void FileTree::prepare_shared_mapping(const InodePtr& file) {
  constexpr uint64_t kCopiedBytesMax = 4 << 20;
  if ((!copies_real_files() && file->place != Inode::Place::kShared) || file->real_path.empty())
    return;
  if (file->size <= kCopiedBytesMax) return make_changeable(file);
  file->has_shared_real_mapping = true;
}

bool FileTree::has_ordered_time(const Inode& file) const {
  if (!file.real_time_ns || !kernel_.policies().orders_file_times) return false;
  const std::string path = file.path();
  // The time of these folders changes when a sweep writes its results.
  if (file.is_directory() && lies_in(start_folder_, path)) return false;
  if (!file.real_mount.empty() || lies_in(path, start_folder_)) return true;
  return !is_installed(path) && !is_in_other_hidden_folder(path, start_folder_);
}

int64_t FileTree::modified_ns(const Inode& file) {
  if (!has_ordered_time(file)) return file.modified_ns;
  if (kernel_.has_caller() && is_make(kernel_.caller().program))
    make_files_.emplace(*file.real_time_ns, file.path());
  const int64_t shown_ns = times_.shown_ns(*file.real_time_ns);
  if (times_.is_exhausted()) kernel_.lacks.try_emplace("the order of so many times of files", 1);
  return shown_ns;
}

bool is_bytecode(const Inode& file) {
  const InodePtr folder = file.parent.lock();
  return folder && folder->name == "__pycache__";
}

// Python's bytecode records the time of its source, which mounts and copies hide. So this puts the
// shown time there if the real one fits, and 0 otherwise. No real time gets into the run.
std::string FileTree::bytecode(const Inode& file, std::string bytes) {
  struct {
    uint32_t magic, flags, source_seconds;
  } head{};
  if (bytes.size() >= sizeof head) std::memcpy(&head, bytes.data(), sizeof head);
  // With flags, it records a hash instead.
  if (bytes.size() < sizeof head || head.flags != 0) {
    real_hashes_read_[file.path()] = hash_bytes(bytes, 0);
    return bytes;
  }
  const std::string name = file.name.substr(0, file.name.find('.')) + ".py";
  const InodePtr source = find(file.parent.lock(), "../" + name).inode;
  const int64_t source_ns = source ? real_time_ns(source->real_path) : 0;
  // Python itself would miss a change within the same second.
  const bool is_fresh = source && !source->real_path.empty() &&
                        head.source_seconds == source_ns / kSecondNs &&
                        source_ns <= real_time_ns(file.real_path);
  const auto set_time = [&](int64_t ns) {
    head.source_seconds = static_cast<uint32_t>(ns / kSecondNs);
    bytes.replace(0, sizeof head, bytes_of(head));
  };
  // As an input, the file must not depend on the order of times.
  set_time(is_fresh ? source->modified_ns : 0);
  real_hashes_read_[file.path()] = hash_bytes(bytes, 0);
  if (is_fresh) set_time(modified_ns(*source));
  return bytes;
}

std::shared_ptr<RealFd> FileTree::real_content(const Inode& file) {
  const int number = open(file.real_path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
  require(number >= 0 || errno == EMFILE, errno);
  must(number, "open a file");
  const std::string path = file.path();
  if ((!file.real_mount.empty() || copies_real_files()) &&
      path.ends_with("/__pycache__/" + file.name) && path.ends_with(".pyc")) {
    const std::string bytes = bytecode(file, RealFd(number).read(0, file.size));
    return std::make_shared<RealFd>(RealFd::in_memory(bytes));
  }
  real_files_read_[path] = file.real_path;
  return std::make_shared<RealFd>(number);
}

std::map<std::string, uint64_t> FileTree::inputs() const {
  std::map<std::string, uint64_t> all = real_hashes_read_;
  for (const auto& [path, real_path] : real_files_read_) all[path] = hash_real_file(real_path);
  // Nearly every program asks for times, but few use them. So only for make is their order an
  // input.
  uint64_t hash = 0;
  std::optional<int64_t> last_ns;
  for (const auto& [real_ns, path] : make_files_)
    hash = hash_bytes(path + (std::exchange(last_ns, real_ns) == real_ns ? "=" : ">"), hash);
  if (last_ns) all["the list of make's files by age"] = hash;
  return all;
}

}  // namespace tally::sim::os
