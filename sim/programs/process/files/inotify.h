// Tells inotify(7) what happens to files. Events come in the order of Linux's fsnotify.h. Call
// these functions after a change has succeeded, because a call that stops at a step is repeated.
#pragma once

#include <sys/inotify.h>

#include <deque>

#include "core/check.h"
#include "sim/programs/process/files/file_tree.h"

namespace tally::sim::os {

inline constexpr size_t kInotifyEventsMax = 16384;  // in one queue; the default of Linux

// An instance of inotify: its watches, and its queue of events.
class Inotify final : public OpenFile {
 public:
  struct Event {
    // A name ends with at least one zero, and is padded to the size of the header.
    size_t name_bytes() const {
      return name.empty() ? 0 : (name.size() / kHeaderBytes + 1) * kHeaderBytes;
    }
    size_t bytes() const { return kHeaderBytes + name_bytes(); }

    uint32_t mask;
    std::string name{};
    uint32_t cookie = 0;
    int watch = -1;
  };

  using OpenFile::OpenFile;
  ~Inotify() override {
    for (const auto& [number, file] : watched_) detach_from(*file);
  }

  int add_watch(const InodePtr& file, uint32_t mask) {
    for (InodeWatch& old : file->watches) {
      if (old.instance != this) continue;
      require((mask & IN_MASK_CREATE) == 0, EEXIST);
      old.mask = (mask & IN_MASK_ADD) != 0 ? old.mask | mask : mask;
      return old.number;
    }
    watched_[++last_watch_] = file;
    file->watches.push_back({this, last_watch_, mask});
    return last_watch_;
  }

  void remove_watch(int number) {
    require(watched_.contains(number), EINVAL);
    detach_from(*watched_[number]);
    watched_.erase(number);
    push({.mask = IN_IGNORED, .watch = number});
  }

  void push(Event event) {
    if (queue_.size() >= kInotifyEventsMax) {
      if (std::exchange(has_overflow_event_, true)) return;
      event = {IN_Q_OVERFLOW};
    } else if (!queue_.empty()) {
      // Unlike its manual, Linux merges events whatever their cookies are.
      const Event& last = queue_.back();
      if (last.watch == event.watch && last.mask == event.mask && last.name == event.name) return;
    }
    queued_bytes_ += event.bytes();
    queue_.push_back(std::move(event));
    ++edges_;
  }

  int64_t read(size_t count_max, std::string& out) override {
    if (queue_.empty()) return -EAGAIN;
    while (!queue_.empty() && out.size() + queue_.front().bytes() <= count_max) {
      const Event& event = queue_.front();
      out += bytes_of(std::array{static_cast<uint32_t>(event.watch), event.mask, event.cookie,
                                 static_cast<uint32_t>(event.name_bytes())});
      out.append(event.name).append(event.name_bytes() - event.name.size(), '\0');
      if (event.mask == IN_Q_OVERFLOW) has_overflow_event_ = false;
      queue_.pop_front();
    }
    queued_bytes_ -= out.size();
    CHECK(queue_.empty() == (queued_bytes_ == 0));
    return out.empty() ? -EINVAL : std::ssize(out);
  }
  size_t readable_bytes() const override { return queued_bytes_; }
  uint32_t events() override { return queue_.empty() ? 0 : POLLIN; }
  uint64_t edge_count(uint32_t) override { return edges_.count; }

 private:
  static constexpr size_t kHeaderBytes = sizeof(inotify_event);

  bool tells_watchers() const override { return true; }
  void detach_from(Inode& file) const {
    std::erase_if(file.watches, [this](const InodeWatch& one) { return one.instance == this; });
  }

  std::map<int, InodePtr> watched_;  // by the number of the watch
  int last_watch_ = 0;               // no number is used again
  std::deque<Event> queue_;
  size_t queued_bytes_ = 0;
  bool has_overflow_event_ = false;
  Edges edges_{.files = {this}};
};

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
