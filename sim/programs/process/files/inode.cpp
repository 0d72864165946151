#include "sim/programs/process/files/inode.h"

#include <algorithm>

#include "sim/programs/process/files/inotify.h"

namespace tally::sim::os {

void Blocks::add(uint64_t begin, uint64_t end) {
  const Range pages{page_down(begin), page_up(end)};
  for (const Range old : taken_.within(pages)) bytes_ -= old.size();
  taken_.add(pages);
  bytes_ += pages.size();
}

void Blocks::cut(uint64_t size) {
  const Range rest{page_up(size), UINT64_MAX};
  for (const Range old : taken_.within(rest)) bytes_ -= old.size();
  taken_.remove(rest);
}

uint64_t Blocks::reach(uint64_t offset, uint64_t free_bytes) const {
  uint64_t at = page_down(offset);
  uint64_t room = page_down(free_bytes);
  for (const Range next : taken_.within({at, UINT64_MAX})) {
    if (next.begin - at > room) break;
    room -= next.begin - at;
    at = next.end;
  }
  return at + room;
}

OpenFile::~OpenFile() {
  if (inode) std::erase_if(inode->locks, [&](const FileLock& lock) { return lock.owner == this; });
  notify(can_write() ? IN_CLOSE_WRITE : IN_CLOSE_NOWRITE);
  tell_watchers();
}

void OpenFile::notify(uint32_t event) const {
  if (opened_as && (flags & O_PATH) == 0) opened_as->notify_use(event);
}

bool OpenFile::watch(const std::shared_ptr<Watcher>& watcher) {
  std::erase_if(watchers_, [](const auto& one) { return one.expired(); });
  watchers_.push_back(watcher);
  return tells_watchers();
}

void OpenFile::tell_watchers() {
  for (const auto& one : watchers_) {
    if (const std::shared_ptr<Watcher> watcher = one.lock()) (*watcher)();
  }
}

}  // namespace tally::sim::os
