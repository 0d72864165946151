// Tells inotify(7) what happens to files. Events come in the order of Linux's fsnotify.h. Call
// these functions after a change has succeeded, because a call that stops at a step is repeated.
#pragma once

#include <sys/inotify.h>

#include "sim/process/files/file_tree.h"

namespace tally::sim::os {

inline constexpr size_t kInotifyEventsMax = 16384;  // in one queue; the default of Linux

// The name by which a file was reached, like a dentry of Linux. A directory hears only of what is
// done through its own names, so hard links must be told apart. It follows renames, and while it
// exists, a file without links does not count as deleted.
class UsedName {
 public:
  explicit UsedName(const Found& at);
  // For O_TMPFILE.
  UsedName(const InodePtr& directory, InodePtr nameless);
  ~UsedName();
  UsedName(const UsedName&) = delete;

  // Both tell the watches of the directory and of the file. IN_EXCL_UNLINK hides only the first
  // kind: opening, reading, writing and closing.
  void notify_use(uint32_t event) const { notify(event, is_unlinked_); }
  void notify_change(uint32_t event) const { notify(event, false); }

  const InodePtr inode;

 private:
  friend void notify_removal(const Found& at);
  friend void notify_rename(const Found& from, const Found& to, bool exchanges, uint32_t& cookie);

  // Updates all uses of `from`. Without `to`, the name is unlinked.
  static void move_all(const Found& from, const Found* to);
  void notify(uint32_t event, bool may_be_excluded) const;

  std::weak_ptr<Inode> directory_;
  std::string name_;
  bool is_unlinked_ = false;
};

// Each Found is as it was before the change. `cookie` is the last that the machine has used.
void notify_link(const Found& at, Inode& inode);
void notify_removal(const Found& at);
void notify_rename(const Found& from, const Found& to, bool exchanges, uint32_t& cookie);

}  // namespace tally::sim::os
