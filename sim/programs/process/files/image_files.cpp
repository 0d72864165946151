// The part of FileTree that shows an image. Its inodes count as memory, and are made when they are
// first looked up. Each keeps its origin until its content changes.
#include <cstring>

#include "sim/programs/process/files/file_layer.h"

namespace tally::sim::os {

const Image* FileTree::image() const { return kernel_.options.image.get(); }

void FileTree::take_attributes(const ImageEntry& origin, Inode& inode) const {
  inode.mode = origin.mode;
  inode.size = origin.size;
  inode.target = origin.target;
  inode.modified_ns = std::clamp<int64_t>(origin.modified_s, 0, UINT32_MAX) * kSecondNs;
  if (!image()->is_folder()) inode.owner = origin.owner;
}

InodePtr FileTree::add_from_image(const InodePtr& directory, const std::string& name) {
  const ImageEntry* origin = directory->origin->find(name);
  if (origin == nullptr) return nullptr;
  InodePtr inode = add(directory, name, 0);
  take_attributes(*origin, *inode);
  inode->place = Inode::Place::kMemory;
  inode->origin = origin;
  inode->real_path = directory->real_path + "/" + name;
  return inode;
}

// A file that the computer has lost is not the program's fault, so it gets no error.
std::shared_ptr<RealFd> FileTree::image_content(const std::string& real_path, uint64_t size) {
  auto file = std::make_shared<RealFd>(
      open(real_path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  const std::string& folder = image()->folder;
  struct stat facts {};
  if (file->get() < 0 || fstat(file->get(), &facts) != 0 ||
      std::cmp_not_equal(facts.st_size, size)) {
    const std::string reason = file->get() < 0 ? std::strerror(errno) : "it has changed";
    throw Breakdown{fmt::format("the simulator cannot read {}: {}{}", real_path, reason,
                                image()->is_folder() ? ""
                                                     : "; to unpack it again, remove " +
                                                           folder.substr(0, folder.rfind('/')))};
  }
  if (image()->is_folder())
    real_files_read_[image()->name + real_path.substr(folder.size())] = real_path;
  return file;
}

void FileTree::make_changeable(const InodePtr& inode, bool keeps_bytes) {
  if ((inode->place != Inode::Place::kMemory && inode->place != Inode::Place::kShared) ||
      (inode->real_path.empty() && !inode->text))
    return;
  if (inode->is_directory()) {
    // A listing would make all names of a real directory, such as $HOME, inputs of the run.
    if (inode->origin == nullptr) return;
    list(inode);
  }
  if (inode->has_shared_real_mapping)
    kernel_.lack("changes to a large real file after it was mapped", ETXTBSY);
  if (inode->is_regular()) {
    inode->data = std::make_shared<RealFd>(
        keeps_bytes ? content(*inode)->copy_in_memory(inode->size) : RealFd::small_in_memory());
  }
  inode->origin = nullptr;
  inode->text = nullptr;
  inode->real_path.clear();
}

}  // namespace tally::sim::os
