// FileTree is what the programs of a machine see below "/". It resolves all paths by itself. Real
// files are only ever opened for reading, and writable ones exist only in memory.
#pragma once

#include "sim/programs/process/base/container.h"
#include "sim/programs/process/files/file_times.h"
#include "sim/programs/process/files/inode.h"
#include "sim/programs/process/files/shared_volumes.h"
#include "sim/world/program_record.h"

namespace tally::sim::os {

struct FileLayer;
struct User;

// Where a path leads.
struct Found {
  InodePtr directory;
  std::string name;
  InodePtr inode;  // null if `directory` has no such name
  bool ends_with_slash = false;
};

class FileTree {
 public:
  explicit FileTree(FileLayer& kernel) : kernel_(kernel) {}
  // Makes the volumes as new, and boots.
  void format_disk();
  // Makes everything but the volumes as new.
  void boot();
  // The same from an image, on a machine that stays up. REQUIRES: there are no processes.
  void begin_container(const ImagePtr& next, const std::string& directory);
  // Call this before the machine uses files, if another one may have run. See SharedVolumes.
  void enter_shared();
  bool outlasts_programs(const Inode& file) const;
  void note_sync(const Inode& file);
  bool has_synced_in_root() const { return !synced_in_root_.empty(); }

  const InodePtr& root() const { return root_; }
  const std::map<std::string, InodePtr>& volumes() const { return volumes_; }
  const Image* image() const;
  bool copies_real_files() const;
  // `follows` says what happens if the last part is a link. existing() throws ENOENT.
  // A `user` needs the right to search each directory on the way.
  Found find(InodePtr from, std::string_view path, bool follows = true, const User* user = nullptr);
  InodePtr existing(InodePtr from, std::string_view path, bool follows = true);
  const std::map<std::string, InodePtr>& list(const InodePtr& directory);
  // REQUIRES: the file is regular.
  std::shared_ptr<RealFd> content(const Inode& file);
  // The mtime that programs see. Use this in place of Inode::modified_ns.
  int64_t modified_ns(const Inode& file);
  // Where the program begins. Its files are the user's, wherever that is.
  void set_start_folder(const std::string& path) { start_folder_ = path; }
  std::map<std::string, uint64_t> inputs() const;

  // These make changes for programs, and tell the volume.
  InodePtr make(Inode::Place place, mode_t mode);  // without a name
  // Gives what comes from an image or from the real computer a content of its own.
  void make_changeable(const InodePtr& inode, bool keeps_bytes = true);
  void prepare_shared_mapping(const InodePtr& file);
  void require_writable(const Inode& inode) const;
  void require_removable(const Found& at) const;
  InodePtr create(const Found& at, mode_t mode);
  void link(const Found& at, const InodePtr& inode);
  void remove(const Found& at);
  void rename(const Found& from, const Found& to, bool exchanges);
  // Tells the observer that the calling process has changed the name `at`. link() and rename() do
  // so by themselves. remove() does not, because faults remove files too.
  void tell_change(FileChange::Kind kind, const Found& at, const Found* to = nullptr) const;
  // Writes as much as there is room for, or throws ENOSPC.
  size_t write(const InodePtr& file, uint64_t offset, std::string_view bytes);
  void resize(const InodePtr& file, uint64_t size);
  // Takes blocks for as much of the range as there is room for, and returns where that ends.
  uint64_t reserve(const InodePtr& file, uint64_t begin, uint64_t end, bool wants_all);

  // These add a read-only entry, in place of any other. The second makes missing directories.
  InodePtr add(const InodePtr& directory, const std::string& name, mode_t mode);
  InodePtr add(const std::string& path, mode_t mode);

 private:
  Found walk(InodePtr from, std::string_view path, bool follows, const User* user, int& links_left);
  InodePtr entry(const InodePtr& directory, const std::string& name);
  void set_entry(const Found& at, const InodePtr& inode);

  // ---- real_files.cpp
  bool keeps_link(const std::string& path, const std::string& target,
                  const std::string& mount) const;
  InodePtr add_real(const InodePtr& directory, const std::string& name, const std::string& path,
                    const std::string& mount);
  InodePtr add_from_real(const InodePtr& directory, const std::string& name);
  bool is_hidden(const Inode& directory, const std::string& name) const;
  void list_real(const InodePtr& directory);
  bool has_ordered_time(const Inode& file) const;
  std::string bytecode(const Inode& file, std::string bytes);
  std::shared_ptr<RealFd> real_content(const Inode& file);

  // ---- file_setup.cpp
  void copy_to_disk(const ImageEntry& origin, const std::string& real_path, const InodePtr& copy);
  void make_fresh_root();
  void make_root();
  bool is_on_disk(const std::string& path) const;
  void add_given_files(bool is_for_disk);
  Found make_way(const std::string& path);

  // ---- container_files.cpp
  InodePtr mounted_at(const InodePtr& directory, const std::string& name) const;
  InodePtr real_tree(const std::string& real_path, const std::string& name);
  void copy_tree(const InodePtr& source, const InodePtr& copy);
  void fill_from_image(const std::string& path, const InodePtr& top);
  void make_container_volumes(const Container& container);
  InodePtr top_of(const std::string& path, const ContainerMount& mount);
  void mount_container_volumes(const Container& container);

  // ---- image_files.cpp
  void take_attributes(const ImageEntry& origin, Inode& inode) const;
  InodePtr add_from_image(const InodePtr& directory, const std::string& name);
  std::shared_ptr<RealFd> image_content(const std::string& real_path, uint64_t size);

  FileLayer& kernel_;
  InodePtr root_;
  std::map<std::string, InodePtr> volumes_;
  std::vector<std::pair<Found, bool>> mounted_;  // of a container, and whether it is read-only
  std::string synced_in_root_;
  uint64_t inode_count_ = 1;
  const std::shared_ptr<char> made_files_ = std::make_shared<char>();  // see Inode::counter
  uint64_t written_bytes_ = 0;
  uint32_t rename_cookie_ = 0;                          // see notify_rename()
  std::map<std::string, std::string> real_files_read_;  // the real path for each simulated one
  std::map<std::string, uint64_t>
      real_hashes_read_;  // of listings and bytecode, as they were shown
  std::string start_folder_;
  FileTimes times_;
  std::set<std::pair<int64_t, std::string>>
      make_files_;  // real times and paths that make has asked
};

inline constexpr const char* kMemoryDirectories[] = {"/tmp", "/var/tmp", "/run", "/dev/shm"};

// True for what Python writes when it has compiled a module. That has the time of the source.
bool is_bytecode(const Inode& file);

// Returns "" if there is no such file.
std::string resolved_real_path(const std::string& path);

// Call this if `directory` has no such name. May throw a lack if Linux has it.
void check_missing_name(FileLayer& kernel, const Inode& directory, const std::string& name);

// Calls `use(offset, bytes)` for each page that is no hole.
void for_each_page(const RealFd& file, const std::function<void(uint64_t, std::string_view)>& use);

// An open regular file or directory.
class PlainFile final : public OpenFile {
 public:
  PlainFile(FileLayer& kernel, int open_flags, const InodePtr& file);
  ~PlainFile() override;
  int64_t read(size_t count_max, std::string& out) override;
  int64_t write(std::string_view bytes) override;
  void flush_line() override;
  size_t readable_bytes() const override { return inode->size - std::min(offset, inode->size); }
  std::string read_at(uint64_t at, size_t count_max) const;
  size_t write_at(uint64_t at, std::string_view bytes);

  std::shared_ptr<RealFd> content;
  uint64_t offset = 0;
  uint64_t seen_error_count;                              // see Stored::error_count
  std::vector<std::pair<std::string, InodePtr>> listing;  // as it was when `offset` was last 0

 private:
  FileLayer& kernel_;
  std::string sdk_line_;  // what has been written to kSdkOutput since the last end of a line
};

}  // namespace tally::sim::os
