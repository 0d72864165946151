// The part of FileTree that mounts the volumes of a Container.
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "sim/programs/process/files/file_layer.h"
#include "sim/programs/process/files/file_tree.h"

namespace tally::sim::os {

void SharedVolumes::leave() {
  for (Moved& one : std::exchange(moved, {})) {
    one.inode->parent = one.parent;
    one.inode->name = std::move(one.name);
    one.inode->is_mounted_read_only.reset();
  }
}

bool Inode::is_read_only() const {
  if (place != Place::kShared) return place == Place::kReadOnly;
  const InodePtr above = parent.lock();
  return is_mounted_read_only ? *is_mounted_read_only : above && above->is_read_only();
}

void FileTree::enter_shared() {
  if (mounted_.empty()) return;
  SharedVolumes& shared = *kernel_.options.shared;
  shared.leave();
  for (const auto& [at, is_read_only] : mounted_) {
    Inode& top = *at.inode;
    if (top.place != Inode::Place::kShared) continue;
    if (!top.is_mounted_read_only) {
      shared.moved.push_back(
          {at.inode, std::exchange(top.parent, at.directory), std::exchange(top.name, at.name)});
    }
    top.is_mounted_read_only = is_read_only && top.is_mounted_read_only.value_or(true);
  }
}

InodePtr FileTree::mounted_at(const InodePtr& directory, const std::string& name) const {
  for (const auto& [at, is_read_only] : mounted_) {
    if (at.directory == directory && at.name == name) return at.inode;
  }
  return nullptr;
}

// Its files are read when they are needed, and copied before they change.
InodePtr FileTree::real_tree(const std::string& real_path, const std::string& name) {
  const std::string resolved = resolved_real_path(real_path);
  return add_real(make(Inode::Place::kShared, S_IFDIR), name, resolved, resolved);
}

void FileTree::copy_tree(const InodePtr& source, const InodePtr& copy) {
  copy->target = source->target;
  if (source->is_regular()) write(copy, 0, content(*source)->read(0, source->size));
  if (!source->is_directory()) return;
  for (const auto& [name, below] : list(source))
    copy_tree(below, create({copy, name, nullptr}, below->mode));
}

void FileTree::fill_from_image(const std::string& path, const InodePtr& top) {
  const ImageEntry* origin = image() != nullptr ? image()->entry_at(path) : nullptr;
  if (origin != nullptr && origin->is_directory())
    copy_to_disk(*origin, image()->folder + image()->top.resolve(path), top);
}

void FileTree::make_container_volumes(const Container& container) {
  std::shared_ptr<SharedVolumes>& shared = kernel_.options.shared;
  if (!shared) shared = std::make_shared<SharedVolumes>();
  shared->leave();
  for (const auto& [path, mount] : container.mounts) {
    if (mount.kind == ContainerMount::Kind::kTemporary) continue;
    const bool is_shared = mount.kind == ContainerMount::Kind::kShared;
    InodePtr& top = is_shared ? shared->tops[mount.volume] : volumes_[path];
    const InodePtr real =
        top || mount.real_path.empty() ? nullptr : real_tree(mount.real_path, path.substr(1));
    if (is_shared && real) top = real;
    if (!top) top = make(is_shared ? Inode::Place::kShared : Inode::Place::kDisk, S_IFDIR | 0755);
    top->link_count = 1;
    if (!is_shared && real) copy_tree(real, top);
    if (mount.copies_image && top->entries.empty()) fill_from_image(path, top);
  }
}

InodePtr FileTree::top_of(const std::string& path, const ContainerMount& mount) {
  if (mount.kind == ContainerMount::Kind::kDisk) return volumes_.at(path);
  if (mount.kind == ContainerMount::Kind::kTemporary) {
    InodePtr top = make(Inode::Place::kMemory, S_IFDIR | 01777);
    top->link_count = 1;
    return top;
  }
  InodePtr top = kernel_.options.shared->tops.at(mount.volume);
  for (const std::string_view name : parts_of(mount.subpath, '/')) {
    if (name.empty()) continue;
    const Found at = find(top, name);
    top = at.inode ? at.inode : create(at, S_IFDIR | 0755);
  }
  return top;
}

// As in Linux, a mount hides an entry, and changes nothing that other machines can see.
void FileTree::mount_container_volumes(const Container& container) {
  kernel_.options.shared->leave();
  for (const auto& [path, mount] : container.mounts) {
    const InodePtr top = top_of(path, mount);
    const Found at = make_way(path);
    const mode_t mode = top->is_directory() ? S_IFDIR | 0755 : S_IFREG | 0644;
    if (!at.inode)
      at.directory->is_read_only() ? add(at.directory, at.name, mode) : create(at, mode);
    mounted_.push_back({{at.directory, at.name, top}, mount.is_read_only});
    if (top->place == Inode::Place::kShared) continue;
    top->parent = at.directory;
    top->name = at.name;
  }
}

bool FileTree::outlasts_programs(const Inode& file) const {
  if (file.place != Inode::Place::kMemory) return file.place != Inode::Place::kReadOnly;
  if (!kernel_.options.container || file.link_count == 0) return false;
  const std::string path = file.path();
  return !path.starts_with(kSdkDirectory) && !path.starts_with("/dev/");
}

}  // namespace tally::sim::os
