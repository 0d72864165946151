#include "sim/programs/process/files/file_tree.h"

#include <unistd.h>

#include <climits>

#include "core/check.h"
#include "sim/programs/process/files/file_layer.h"
#include "sim/programs/process/files/inotify.h"
#include "sim/programs/process/tracer/processor.h"

namespace tally::sim::os {
namespace {

std::string path_of(const Found& at) {
  return (at.directory->name.empty() ? "" : at.directory->path()) + "/" + at.name;
}

void add_contents(const Inode& directory, const std::string& path, std::vector<std::string>& all) {
  constexpr size_t kCountMax = 1000;
  for (const auto& [name, inode] : directory.entries) {
    if (all.size() == kCountMax) return;
    const std::string below = path + "/" + name;
    all.push_back(below);
    add_contents(*inode, below, all);
  }
}

}  // namespace

std::string Inode::path() const {
  std::string whole = "/" + name;
  for (InodePtr up = parent.lock(); up && !up->name.empty(); up = up->parent.lock()) {
    whole.insert(0, "/" + up->name);
  }
  return whole;
}

void check_missing_name(FileLayer& kernel, const Inode& directory, const std::string& name) {
  const std::string_view lacked = directory.lacked_names;
  if (!kernel.policies().reports_all_lacks || lacked.empty()) return;
  if (lacked != "*" && lacked.find(" " + name + " ") == lacked.npos) return;
  const bool is_of_process = directory.name.find_first_not_of("0123456789") == std::string::npos;
  kernel.lack(fmt::format("the file {}/{}", is_of_process ? "/proc/PID" : directory.path(), name),
              ENOENT);
}

void for_each_page(const RealFd& file, const std::function<void(uint64_t, std::string_view)>& use) {
  for (auto at = file.next_data(0); at; at = file.next_data(*at + kPageBytes))
    use(*at, file.read(*at, kPageBytes));
}

InodePtr FileTree::add(const InodePtr& directory, const std::string& name, mode_t mode) {
  auto inode = std::make_shared<Inode>();
  // This number does not depend on which other files exist, or were looked at before.
  inode->number = hash_bytes(name, directory->number) >> 16;
  inode->mode = mode;
  inode->link_count = 1;
  inode->modified_ns = kFixedTimeNs;
  inode->parent = directory;
  inode->name = name;
  return directory->entries[name] = inode;
}

// ---- Reading

InodePtr FileTree::entry(const InodePtr& directory, const std::string& name) {
  if (name == ".") return directory;
  if (name == "..") return directory->parent.expired() ? directory : directory->parent.lock();
  if (InodePtr top = mounted_at(directory, name)) return top;
  if (directory->refresh) directory->refresh(directory, name);
  const auto known = directory->entries.find(name);
  if (known != directory->entries.end()) return known->second;
  if (directory->origin != nullptr) return add_from_image(directory, name);
  return directory->real_path.empty() ? nullptr : add_from_real(directory, name);
}

Found FileTree::walk(InodePtr from, std::string_view path, bool follows, const User* user,
                     int& links_left) {
  require(!path.empty(), ENOENT);
  const InodePtr& top = user != nullptr && user->root ? user->root : root_;
  if (path.starts_with('/')) from = top;
  Found found{from, ".", from};
  for (size_t begin = 0; (begin = path.find_first_not_of('/', begin)) != path.npos;) {
    require(found.inode != nullptr, ENOENT);
    require(found.inode->is_directory(), ENOTDIR);
    // A container's root is open to all, whatever the image says.
    require(user == nullptr || found.inode == root_ || user->may(*found.inode, X_OK), EACCES);
    const size_t end = std::min(path.find('/', begin), path.size());
    require(end - begin <= NAME_MAX, ENAMETOOLONG);
    found.directory = found.inode;
    found.name = path.substr(begin, end - begin);
    if (found.name != ".." || found.directory != top)
      found.inode = entry(found.directory, found.name);
    if (!found.inode && user != nullptr) check_missing_name(kernel_, *found.directory, found.name);
    begin = end;
    if (!found.inode || !found.inode->is_link() || (!follows && end == path.size())) continue;
    require(--links_left >= 0, ELOOP);
    if (!found.inode->open) {
      found = walk(found.directory, std::string(found.inode->target), true, user, links_left);
    } else if (const InodePtr opened = found.inode->open(O_PATH)->inode) {
      found.inode = opened;  // a link in /proc/self/fd needs no name
    }
  }
  found.ends_with_slash = path.ends_with('/');
  require(!found.ends_with_slash || !found.inode || found.inode->is_directory(), ENOTDIR);
  return found;
}

Found FileTree::find(InodePtr from, std::string_view path, bool follows, const User* user) {
  int links_left = 40;
  return walk(std::move(from), path, follows, user, links_left);
}

InodePtr FileTree::existing(InodePtr from, std::string_view path, bool follows) {
  InodePtr inode = find(std::move(from), path, follows).inode;
  require(inode != nullptr, ENOENT);
  return inode;
}

const std::map<std::string, InodePtr>& FileTree::list(const InodePtr& directory) {
  if (directory->refresh) directory->refresh(directory, {});
  if (directory->real_path.empty()) return directory->entries;
  if (directory->origin != nullptr) {
    for (const auto& each : directory->origin->entries) entry(directory, each.first);
    return directory->entries;
  }
  list_real(directory);
  return directory->entries;
}

std::shared_ptr<RealFd> FileTree::content(const Inode& file) {
  if (file.data) return file.data;
  if (file.text) return std::make_shared<RealFd>(RealFd::in_memory(file.text()));
  if (file.origin != nullptr) return image_content(file.real_path, file.size);
  return real_content(file);
}

// ---- Changing

InodePtr FileTree::make(Inode::Place place, mode_t mode) {
  constexpr long kFileCountMax = 1'000'000;
  if (made_files_.use_count() > kFileCountMax)
    throw Breakdown{
        "the programs of a machine keep over 1,000,000 new files, and files are in memory"};
  auto inode = std::make_shared<Inode>();
  inode->counter = made_files_;
  inode->number =
      ++(place == Inode::Place::kShared ? kernel_.options.shared->inode_count : inode_count_);
  inode->mode = mode;
  if (kernel_.has_caller()) inode->owner = kernel_.caller().user.owner();
  inode->place = place;
  inode->note_write(kernel_.wall_ns());
  if (inode->is_regular()) inode->data = std::make_shared<RealFd>(RealFd::small_in_memory());
  return inode;
}

void FileTree::require_writable(const Inode& inode) const {
  if (inode.place == Inode::Place::kReadOnly || !kernel_.has_caller()) return;
  require(kernel_.caller().user.may(inode, W_OK), EACCES);
}

void FileTree::require_removable(const Found& at) const {
  require_writable(*at.directory);
  if (!at.inode || (at.directory->mode & S_ISVTX) == 0 || !kernel_.has_caller()) return;
  const User& user = kernel_.caller().user;
  require(user.may_change(*at.inode) || user.may_change(*at.directory), EPERM);
}

void FileTree::set_entry(const Found& at, const InodePtr& inode) {
  make_changeable(at.directory);
  kernel_.note_work();
  at.directory->note_write(kernel_.wall_ns());
  if (at.inode) {
    --at.inode->link_count;
    at.inode->changed_ns = kernel_.wall_ns();
  }
  at.directory->entries.erase(at.name);
  if (!at.directory->real_path.empty()) at.directory->changed_names.insert(at.name);
  if (!inode) return;
  at.directory->entries[at.name] = inode;
  ++inode->link_count;
  inode->changed_ns = kernel_.wall_ns();
  inode->parent = at.directory;
  inode->name = at.name;
}

InodePtr FileTree::create(const Found& at, mode_t mode) {
  InodePtr inode = make(at.directory->place, mode);
  const std::optional<Owner>& above = at.directory->owner;
  if (std::optional<Owner>& owner = inode->owner;
      owner && above && (at.directory->mode & S_ISGID) != 0) {
    owner->group = above->group;
    if (inode->is_directory()) inode->mode |= S_ISGID;
  }
  link(at, inode);
  return inode;
}

void FileTree::link(const Found& at, const InodePtr& inode) {
  require(!at.inode, EEXIST);
  require(at.directory->link_count > 0, ENOENT);
  require_writable(*at.directory);
  const char* verb = inode->is_directory() ? "mkdir" : inode->link_count > 0 ? "link" : "create";
  kernel_.before_change(StepType::kGrowth, verb, at);
  kernel_.volume.begin_change(*at.directory);
  require(inode->place == at.directory->place, EXDEV);
  if (kernel_.volume.copies_on_write(*inode) && kernel_.volume.free_bytes(*inode) == 0) {
    kernel_.note_disk_trouble();
    throw Errno{ENOSPC};
  }
  set_entry(at, inode);
  notify_link(at, *inode);
  tell_change(FileChange::kCreate, at);
  kernel_.volume.record_names({{at.directory, at.name, inode}}, "the creation of " + inode->path(),
                              nullptr);
}

void FileTree::tell_change(FileChange::Kind kind, const Found& at, const Found* to) const {
  if (!kernel_.has_caller()) return;
  const std::string& program = kernel_.caller().program;
  FileChange change{kind, program.substr(program.rfind('/') + 1), path_of(at)};
  change.is_shared = at.directory->place == Inode::Place::kShared;
  if (to != nullptr) {
    change.target = path_of(*to);
    add_contents(*at.inode, "", change.contents);
  }
  kernel_.observer().on_file_change(change);
}

void FileTree::remove(const Found& at) {
  kernel_.before_change(StepType::kChange, "remove", at);
  kernel_.volume.begin_change(*at.directory);
  require(at.inode->place == at.directory->place && !mounted_at(at.directory, at.name), EBUSY);
  require(!at.inode->is_directory() || list(at.inode).empty(), ENOTEMPTY);
  set_entry(at, nullptr);
  notify_removal(at);
  kernel_.volume.record_names({{at.directory, at.name, nullptr}},
                              fmt::format("the removal of {}/{}", at.directory->path(), at.name),
                              nullptr);
}

void FileTree::rename(const Found& from, const Found& to, bool exchanges) {
  require(from.directory->place == to.directory->place, EXDEV);
  require(from.inode && (to.inode || !exchanges) && to.directory->link_count > 0, ENOENT);
  for (const Found* at : {&from, &to}) {
    const bool is_mounted = (at->inode && at->inode->place != at->directory->place) ||
                            mounted_at(at->directory, at->name);
    require(at->name != "." && at->name != ".." && !is_mounted, EBUSY);
  }
  if (from.inode == to.inode) return;
  require_removable(from);
  require_removable(to);
  // Its entry ".." changes.
  if (from.inode->is_directory() && from.directory != to.directory) require_writable(*from.inode);
  for (InodePtr up = to.directory; up; up = up->parent.lock()) require(up != from.inode, EINVAL);
  for (InodePtr up = from.directory; up; up = up->parent.lock()) {
    require(up != to.inode, exchanges ? EINVAL : ENOTEMPTY);
  }
  const bool replaces = to.inode && !exchanges;
  if (replaces) {
    require(from.inode->is_directory() == to.inode->is_directory(),
            to.inode->is_directory() ? EISDIR : ENOTDIR);
    require(!to.inode->is_directory() || list(to.inode).empty(), ENOTEMPTY);
  }
  kernel_.before_change(StepType::kChange, "rename", from, &to);
  require(!to.directory->is_read_only(), EROFS);
  kernel_.volume.begin_change(*from.directory);
  const InodePtr left = exchanges ? to.inode : nullptr;
  set_entry(from, left);
  set_entry(to, from.inode);
  notify_rename(from, to, exchanges, rename_cookie_);
  const FileChange::Kind kind = replaces ? FileChange::kReplace : FileChange::kRename;
  tell_change(exchanges ? FileChange::kExchange : kind, from, &to);
  kernel_.volume.record_names(
      {{from.directory, from.name, left}, {to.directory, to.name, from.inode}},
      fmt::format("the renaming of {}/{} to {}", from.directory->path(), from.name,
                  from.inode->path()),
      replaces ? from.inode : nullptr);
  kernel_.after_rename(*from.inode, replaces);
}

uint64_t FileTree::reserve(const InodePtr& file, uint64_t begin, uint64_t end, bool wants_all) {
  constexpr uint64_t kFileBytesMax = uint64_t{16} << 40;  // of ext4
  require(end <= kFileBytesMax, EFBIG);
  const Blocks none;
  const Blocks& owned = !wants_all && kernel_.volume.copies_on_write(*file) ? none : file->blocks;
  if (owned.reach(begin, 0) >= end) return end;
  const uint64_t reached = std::min(end, owned.reach(begin, kernel_.volume.free_bytes(*file)));
  if (reached < end) kernel_.note_disk_trouble();
  require(wants_all ? reached == end : reached > begin, ENOSPC);
  file->blocks.add(begin, reached);
  kernel_.volume.record_blocks(file);
  return reached;
}

size_t FileTree::write(const InodePtr& file, uint64_t offset, std::string_view bytes) {
  if (bytes.empty()) return 0;
  kernel_.before_change(StepType::kGrowth, "write", *file);
  kernel_.volume.begin_change(*file);
  bytes = bytes.substr(0, reserve(file, offset, offset + bytes.size(), false) - offset);
  const size_t count = bytes.size();
  if (offset >= file->size && is_padding(bytes) && !file->stored.has_failed_sync) {
    must(file->data->resize(offset + count), "resize a file");
    bytes = {};
  }
  if ((written_bytes_ += bytes.size()) > uint64_t{2} << 30) {
    throw Breakdown{"the programs of a machine have written over 2 GiB, and files are in memory"};
  }
  file->data->write(offset, bytes);
  file->size = std::max(file->size, offset + count);
  file->note_write(kernel_.wall_ns());
  kernel_.volume.record_write(file, offset, bytes);
  return count;
}

void FileTree::resize(const InodePtr& file, uint64_t size) {
  kernel_.before_change(StepType::kChange, size == 0 ? "empty" : "truncate", *file);
  kernel_.volume.begin_change(*file);
  make_changeable(file, /*keeps_bytes=*/size > 0);
  file->note_write(kernel_.wall_ns());
  file->stored.was_emptied |= size == 0;
  if (size == file->size) return;
  require(file->data->resize(size) == 0, EFBIG);
  if (size < file->size) file->blocks.cut(size);
  file->size = size;
  kernel_.volume.record_resize(file);
}

// ---- PlainFile

PlainFile::PlainFile(FileLayer& kernel, int open_flags, const InodePtr& file)
    : OpenFile(open_flags, file),
      seen_error_count(file->stored.error_count - (file->stored.has_unseen_error ? 1 : 0)),
      kernel_(kernel) {
  if (can_write()) kernel.files.make_changeable(file);
  if (file->is_regular() && (flags & O_PATH) == 0) content = kernel.files.content(*file);
  ++file->open_count;
}

PlainFile::~PlainFile() {
  CHECK(inode->open_count > 0);
  --inode->open_count;
  flush_line();
  kernel_.volume.record_close(inode);
}

void PlainFile::flush_line() {
  if (sdk_line_.empty() || !kernel_.options.on_sdk_line) return;
  kernel_.options.on_sdk_line(std::exchange(sdk_line_, {}));
}

std::string PlainFile::read_at(uint64_t at, size_t count_max) const {
  require(content != nullptr, EISDIR);
  if (flags & O_DIRECT) kernel_.volume.drop_clean_pages(inode);
  // A generated file does not know its size, and a read may return less than it is asked for.
  constexpr size_t kGeneratedBytesMax = 1 << 20;
  count_max = std::min(count_max,
                       inode->text ? kGeneratedBytesMax : inode->size - std::min(at, inode->size));
  std::string bytes = (inode->data ? inode->data : content)->read(at, count_max);
  if (!bytes.empty()) notify(IN_ACCESS);
  return bytes;
}

size_t PlainFile::write_at(uint64_t at, std::string_view bytes) {
  if (flags & O_APPEND) at = inode->size;
  if (!bytes.empty()) bytes = bytes.substr(0, kernel_.file_size_max(at + 1) - at);
  if (flags & O_DIRECT) inode->stored.was_written_directly = true;
  const size_t count = kernel_.files.write(inode, at, bytes);
  if (count > 0) notify(IN_MODIFY);
  if (!is_sdk_output(kernel_, *inode)) return count;
  for (const char byte : bytes.substr(0, count)) {
    byte == '\n' ? kernel_.options.on_sdk_line(std::exchange(sdk_line_, {}))
                 : sdk_line_.push_back(byte);
  }
  return count;
}

int64_t PlainFile::read(size_t count_max, std::string& out) {
  const std::string bytes = read_at(offset, count_max);
  out += bytes;
  offset += bytes.size();
  return std::ssize(bytes);
}

int64_t PlainFile::write(std::string_view bytes) {
  const size_t count = write_at(offset, bytes);
  offset = (flags & O_APPEND) != 0 ? inode->size : offset + count;
  return static_cast<int64_t>(count);
}

}  // namespace tally::sim::os
