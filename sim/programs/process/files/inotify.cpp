#include "sim/programs/process/files/inotify.h"

#include <fmt/format.h>

namespace tally::sim::os {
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

}  // namespace tally::sim::os
