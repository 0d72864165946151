#include "sim/process/files/inotify.h"

#include <unistd.h>

#include <deque>

#include "core/check.h"
#include "sim/process/calls/calls.h"

namespace tally::sim::os {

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

namespace {

uint32_t event_about(const Inode& file, uint32_t event) {
  return file.is_directory() ? event | IN_ISDIR : event;
}

void notify_watches(Inode& watched, Inotify::Event event, bool may_be_excluded = false) {
  // The loop needs a copy, because it removes watches.
  for (const InodeWatch& watch : std::vector(watched.watches)) {
    if (may_be_excluded && (watch.mask & IN_EXCL_UNLINK) != 0) continue;
    const bool is_wanted = (watch.mask & event.mask & IN_ALL_EVENTS) != 0;
    event.watch = watch.number;
    if (is_wanted) watch.instance->push(event);
    if (event.mask == IN_DELETE_SELF || (is_wanted && (watch.mask & IN_ONESHOT) != 0))
      watch.instance->remove_watch(watch.number);
  }
}

// Neither this event nor IN_MOVE_SELF ever has IN_ISDIR.
void maybe_notify_deletion(Inode& file) {
  if (file.link_count == 0 && file.used_names.empty()) notify_watches(file, {IN_DELETE_SELF});
}

bool has_entry_for(const InodePtr& directory, const std::string& name, const InodePtr& inode) {
  if (!directory) return false;
  const auto entry = directory->entries.find(name);
  return entry != directory->entries.end() && entry->second == inode;
}

int sys_inotify_init1(const Call& call, int flags) {
  require((flags & ~(O_NONBLOCK | O_CLOEXEC)) == 0, EINVAL);
  return call.process.add(std::make_shared<Inotify>(flags & O_NONBLOCK), flags & O_CLOEXEC);
}

int sys_inotify_add_watch(const Call& call, int number, Text path, uint32_t mask) {
  constexpr uint32_t kKnownBits = IN_ALL_EVENTS | IN_UNMOUNT | IN_Q_OVERFLOW | IN_IGNORED |
                                  IN_ONLYDIR | IN_DONT_FOLLOW | IN_EXCL_UNLINK | IN_MASK_CREATE |
                                  IN_MASK_ADD | IN_ISDIR | IN_ONESHOT;
  require(mask != 0 && (mask & ~kKnownBits) == 0, EINVAL);
  const auto instance = call.file<Inotify>(number, EINVAL);
  require((mask & IN_MASK_ADD) == 0 || (mask & IN_MASK_CREATE) == 0, EINVAL);
  const InodePtr file =
      call.existing(AT_FDCWD, path, (mask & IN_DONT_FOLLOW) != 0 ? AT_SYMLINK_NOFOLLOW : 0);
  require(file->is_directory() || (mask & IN_ONLYDIR) == 0, ENOTDIR);
  require(call.process.user.may(*file, R_OK), EACCES);
  call.kernel.watches_shared_files |= file->place == Inode::Place::kShared;
  return instance->add_watch(file, mask);
}

}  // namespace

UsedName::UsedName(const Found& at) : inode(at.inode), directory_(at.directory), name_(at.name) {
  // ".", ".." and the links in /proc/self/fd are not the file's own names.
  if (!has_entry_for(at.directory, at.name, inode)) {
    directory_ = inode->parent;
    name_ = inode->name;
    is_unlinked_ = inode->link_count == 0;
  }
  inode->used_names.push_back(this);
}

UsedName::UsedName(const InodePtr& directory, InodePtr nameless)
    : inode(std::move(nameless)),
      directory_(directory),
      name_(fmt::format("#{}", inode->number)),
      is_unlinked_(true) {
  inode->used_names.push_back(this);
}

UsedName::~UsedName() {
  std::erase(inode->used_names, this);
  maybe_notify_deletion(*inode);
}

void UsedName::notify(uint32_t event, bool may_be_excluded) const {
  const uint32_t mask = event_about(*inode, event);
  // A directory hears nothing of what is mounted in it.
  const InodePtr directory = directory_.lock();
  if (directory && !directory->watches.empty() && directory->place == inode->place)
    notify_watches(*directory, {mask, name_}, may_be_excluded);
  notify_watches(*inode, {mask}, may_be_excluded);
}

void UsedName::move_all(const Found& from, const Found* to) {
  for (UsedName* one : from.inode->used_names) {
    if (one->is_unlinked_ || one->name_ != from.name || one->directory_.lock() != from.directory)
      continue;
    one->is_unlinked_ = to == nullptr;
    if (to == nullptr) continue;
    one->directory_ = to->directory;
    one->name_ = to->name;
  }
}

// Only the file itself hears that its count of links has changed.
void notify_link(const Found& at, Inode& inode) {
  notify_watches(inode, {IN_ATTRIB});
  notify_watches(*at.directory, {event_about(inode, IN_CREATE), at.name});
}

void notify_removal(const Found& at) {
  UsedName::move_all(at, nullptr);
  if (!at.inode->is_directory()) notify_watches(*at.inode, {IN_ATTRIB});
  maybe_notify_deletion(*at.inode);
  notify_watches(*at.directory, {event_about(*at.inode, IN_DELETE), at.name});
}

void notify_rename(const Found& from, const Found& to, bool exchanges, uint32_t& cookie) {
  const bool replaces = to.inode && !exchanges;
  const auto notify_move = [&](const Found& source, const Found& target) {
    Inode& moved = *source.inode;
    UsedName::move_all(source, &target);
    notify_watches(*source.directory, {event_about(moved, IN_MOVED_FROM), source.name, ++cookie});
    notify_watches(*target.directory, {event_about(moved, IN_MOVED_TO), target.name, cookie});
    if (replaces) notify_watches(*target.inode, {event_about(*target.inode, IN_ATTRIB)});
    notify_watches(moved, {IN_MOVE_SELF});
  };
  notify_move(from, to);
  if (exchanges) notify_move(to, from);
  if (!replaces) return;
  UsedName::move_all(to, nullptr);
  maybe_notify_deletion(*to.inode);
}

void add_inotify_calls(CallTable& table) {
  table.add("inotify_init1", sys_inotify_init1);
  table.add("inotify_init", [](const Call& call) { return sys_inotify_init1(call, 0); });
  table.add("inotify_add_watch", sys_inotify_add_watch);
  table.add("inotify_rm_watch", [](const Call& call, int number, int watch) {
    call.file<Inotify>(number, EINVAL)->remove_watch(watch);
    return 0;
  });
}

}  // namespace tally::sim::os
