// The part of FileTree that makes a new disk and a new root.
#include <unistd.h>

#include "sim/programs/process/files/file_layer.h"

namespace tally::sim::os {

void FileTree::format_disk() {
  kernel_.forget_caller();
  volumes_.clear();
  root_.reset();
  kernel_.volume.prepare([&] {
    if (const auto& container = kernel_.options.container) make_container_volumes(*container);
    for (const auto& [path, source] : kernel_.options.volumes) {
      if (is_on_disk(path) || volumes_.contains(path)) continue;
      const InodePtr top = volumes_[path] =
          make(Inode::Place::kDisk, S_IFDIR | (image() != nullptr ? 0755 : 0700));
      top->link_count = 1;
      const ImagePtr own = kernel_.options.image;
      if (source) kernel_.options.image = source;
      fill_from_image(path, top);
      kernel_.options.image = own;
    }
    boot();
    for (const auto& volume : kernel_.options.volumes) make_way(volume.first + "/.");
    if (image() != nullptr) make_way(image()->config.directory + "/.");
    add_given_files(true);
  });
}

void FileTree::copy_to_disk(const ImageEntry& origin, const std::string& real_path,
                            const InodePtr& copy) {
  for (const auto& [name, below] : origin.entries)
    copy_to_disk(below, fmt::format("{}/{}", real_path, name),
                 create({copy, name, nullptr}, below.mode));
  if (copy->is_regular()) {
    const std::shared_ptr<RealFd> source = image_content(real_path, origin.size);
    constexpr uint64_t kPieceBytes = 1 << 20;
    for (uint64_t at = 0; at < origin.size; at += kPieceBytes)
      write(copy, at, source->read(at, std::min(kPieceBytes, origin.size - at)));
  }
  take_attributes(origin, *copy);
}

void FileTree::boot() {
  kernel_.boot_id = random_uuid(kernel_);
  make_root();
}

void FileTree::begin_container(const ImagePtr& next, const std::string& directory) {
  if (!synced_in_root_.empty()) {
    kernel_.remark(fmt::format("its fresh root lacks {}, which it has synced outside its volumes",
                               std::exchange(synced_in_root_, {})));
  }
  kernel_.options.image = next;
  kernel_.forget_shared_segments();
  make_root();
  try {
    existing(root_, directory);
  } catch (const Errno&) {
    const auto make_it = [&] { make_way(directory + "/."); };
    is_on_disk(directory) ? kernel_.volume.prepare(make_it) : make_it();
  }
  enter_shared();
}

void FileTree::note_sync(const Inode& file) {
  if (image() != nullptr && !kernel_.options.container && file.is_regular() &&
      file.place == Inode::Place::kMemory)
    synced_in_root_ = file.path();
}

void FileTree::make_fresh_root() {
  const bool is_writable = image() != nullptr || copies_real_files();
  root_ = make(is_writable ? Inode::Place::kMemory : Inode::Place::kReadOnly, S_IFDIR | 0755);
  root_->real_path = image() != nullptr ? image()->folder : "/";
  if (copies_real_files() && geteuid() != 0) root_->owner = Owner();
  root_->link_count = 1;
  if (image() != nullptr) take_attributes(*(root_->origin = &image()->top), *root_);
}

void FileTree::make_root() {
  const std::optional<Container>& container = kernel_.options.container;
  kernel_.forget_caller();
  mounted_.clear();
  if (!root_ || !container) make_fresh_root();
  kernel_.add_system_files();
  for (const char* path : kMemoryDirectories) {
    const Found at = make_way(path);
    if (image() == nullptr || !at.inode)
      add(at.directory, at.name, S_IFDIR | 01777)->place = Inode::Place::kMemory;
  }
  if (container) mount_container_volumes(*container);
  for (const auto& [path, top] : volumes_) {
    if (container && container->mounts.contains(path)) continue;
    const Found at = make_way(path);
    at.directory->entries[top->name = at.name] = top;
    top->parent = at.directory;
  }
  for (const auto& [path, real_path] : kernel_.options.mounts) {
    const std::string first = path.substr(1, path.find('/', 1) - 1);
    if (!entry(root_, first)) add(root_, first, S_IFDIR | 0755);
    const Found at = make_way(path);
    const std::string resolved = resolved_real_path(real_path);
    add_real(at.directory, at.name, resolved, resolved);
  }
  add_sdk_files(kernel_);
  add_given_files(false);
}

bool FileTree::is_on_disk(const std::string& path) const {
  const std::string resolved = image() != nullptr ? image()->top.resolve(path) : path;
  return std::ranges::any_of(
      volumes_, [&](const auto& volume) { return resolved.starts_with(volume.first + "/"); });
}

void FileTree::add_given_files(bool is_for_disk) {
  for (const auto& [path, text] : kernel_.options.files) {
    if (is_on_disk(path) != is_for_disk) continue;
    Found at = make_way(path);
    mode_t mode = S_IFREG | (text.starts_with("#!") ? 0700 : 0600);
    if (const auto& container = kernel_.options.container;
        container && container->file_modes.contains(path))
      mode = S_IFREG | container->file_modes.at(path);
    if (at.directory->place != Inode::Place::kReadOnly) {
      require(!at.inode || !at.inode->is_directory(), EISDIR);
      set_entry(at, nullptr);
      at.inode = nullptr;
      write(create(at, mode), 0, text);
      continue;
    }
    const InodePtr file = add(at.directory, at.name, mode | (mode & 0500) >> 6);
    file->size = text.size();
    file->text = [copy = text] { return copy; };
  }
}

// Makes the directories on the way to `path`.
Found FileTree::make_way(const std::string& path) {
  for (size_t end = 0; (end = path.find('/', end + 1)) != std::string::npos;) {
    const Found at = find(root_, path.substr(0, end));
    if (at.inode) continue;
    at.directory->place == Inode::Place::kReadOnly ? add(at.directory, at.name, S_IFDIR | 0755)
                                                   : create(at, S_IFDIR | 0755);
  }
  return find(root_, path, false);
}

InodePtr FileTree::add(const std::string& path, mode_t mode) {
  const Found at = make_way(path);
  return add(at.directory, at.name, mode);
}

}  // namespace tally::sim::os
