#include "net/posix/loop.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <system_error>

#include "core/check.h"

// glibc has this function from 2.35 on. With an older one, its address is null.
extern "C" [[gnu::weak]] int epoll_pwait2(int, epoll_event*, int, const timespec*, const sigset_t*);

namespace tally {
namespace {

constexpr size_t kEventsPerTurn = 2048;
constexpr Duration kRetryDelay = std::chrono::milliseconds(20);

}  // namespace

Time monotonic_now() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  return Time(std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec));
}

std::string errno_text(std::string_view what) {
  return fmt::format("{}: {}", what, std::generic_category().message(errno));
}

Loop::Loop() : epoll_(epoll_create1(EPOLL_CLOEXEC)), events_(kEventsPerTurn) {
  if (epoll_ < 0) throw std::system_error(errno, std::generic_category(), "epoll_create1");
}

Loop::~Loop() { close(epoll_); }

// Returns false if Linux has no room for the watch.
bool Loop::try_control(int operation, int fd, epoll_event event) {
  if (epoll_ctl(epoll_, operation, fd, &event) == 0) return true;
  CHECK(errno == ENOSPC || errno == ENOMEM, "{}", errno_text("epoll_ctl"));
  return false;
}

void Loop::watch(int fd, uint32_t events, Watcher& watcher) {
  const epoll_event event{.events = events, .data = {.ptr = &watcher}};
  if (try_control(EPOLL_CTL_ADD, fd, event)) return;
  if (refused_.empty() && warn_) {
    warn_(fmt::format("new connections wait, because epoll has no room: {}",
                      errno == ENOSPC ? "raise fs.epoll.max_user_watches" : "memory is short"));
  }
  refused_[fd] = event;
}

void Loop::rewatch(int fd, uint32_t events, Watcher& watcher) {
  const epoll_event event{.events = events, .data = {.ptr = &watcher}};
  if (!refused_.contains(fd)) {
    if (try_control(EPOLL_CTL_MOD, fd, event)) return;
    unwatch(fd, watcher);
  }
  refused_[fd] = event;
}

// Returns true if all descriptors are watched now.
bool Loop::retry_refused() {
  if (inner_ != nullptr && !inner_->retry_refused()) return false;
  for (; !refused_.empty(); refused_.erase(refused_.begin())) {
    const auto& [fd, event] = *refused_.begin();
    if (!try_control(EPOLL_CTL_ADD, fd, event)) return false;
  }
  return true;
}

void Loop::unwatch(int fd, const Watcher& watcher) {
  if (refused_.erase(fd) > 0) return;
  CHECK(epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr) == 0, "{}", errno_text("epoll_ctl del"));
  for (size_t i = 0; i < ready_count_; ++i) {
    if (events_[i].data.ptr == &watcher) events_[i].data.ptr = nullptr;
  }
}

bool Loop::has_pending_events() const {
  // Use poll() to check for events without removing them. epoll_wait() would remove edge-triggered
  // events before the loop could handle them.
  pollfd asked{.fd = epoll_, .events = POLLIN, .revents = 0};
  return poll(&asked, 1, 0) > 0;
}

// Fills events_, and returns their number. Duration::max() means to wait for as long as it takes.
int Loop::wait(Duration time) {
  const timespec timeout{.tv_sec = time / std::chrono::seconds(1),
                         .tv_nsec = (time % std::chrono::seconds(1)).count()};
  const timespec* limit = time == Duration::max() ? nullptr : &timeout;
  const int size = static_cast<int>(events_.size());
  if (has_pwait2_ && epoll_pwait2 != nullptr) {
    const int count = epoll_pwait2(epoll_, events_.data(), size, limit, nullptr);
    // Linux has this call from 5.11 on. Containers may deny calls that they do not know.
    has_pwait2_ = count >= 0 || (errno != ENOSYS && errno != EPERM);
    if (has_pwait2_) return count;
  }
  // epoll_wait() counts in milliseconds, which is too coarse for batching. So wait with ppoll().
  pollfd asked{.fd = epoll_, .events = POLLIN, .revents = 0};
  const int ready = time == Duration(0) ? 1 : ppoll(&asked, 1, limit, nullptr);
  return ready <= 0 ? ready : epoll_wait(epoll_, events_.data(), size, 0);
}

bool Loop::turn(Time deadline) {
  Duration left = deadline == kNever ? Duration::max() : Duration(0);
  if (deadline != kNever && deadline != Time::min()) {
    const Time now = monotonic_now();
    if (deadline > now) left = deadline - now;
  }
  if (!retry_refused()) left = std::min(left, kRetryDelay);
  const int count = wait(left);
  CHECK(count >= 0 || errno == EINTR || errno == ENOMEM, "{}", errno_text("epoll"));
  ready_count_ = static_cast<size_t>(std::max(count, 0));
  for (size_t i = 0; i < ready_count_; ++i) {
    auto* watcher = static_cast<Watcher*>(events_[i].data.ptr);
    if (watcher != nullptr) watcher->on_ready(events_[i].events);
  }
  const bool any = ready_count_ > 0;
  ready_count_ = 0;
  return any;
}

}  // namespace tally
