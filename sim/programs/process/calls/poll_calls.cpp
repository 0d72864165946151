// The calls that wait for one of several descriptors: poll, select and epoll.
#include <sys/epoll.h>

#include <deque>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

int64_t deadline_of_ms(const Call& call, int timeout_ms) {
  return timeout_ms < 0 ? kForeverNs : call.after_ns(int64_t{timeout_ms} * 1'000'000);
}

class Epoll final : public OpenFile {
 public:
  Epoll() : OpenFile(O_RDWR) {}

  void control(int operation, int number, const FilePtr& file, epoll_event event) {
    require(file->is_stream(), EPERM);
    require(file.get() != this, EINVAL);
    require(!leads_here(*file), ELOOP);
    require(operation >= EPOLL_CTL_ADD && operation <= EPOLL_CTL_MOD, EINVAL);
    require((event.events & EPOLLEXCLUSIVE) == 0 || (event.events & EPOLLONESHOT) == 0, EINVAL);
    const Key key{number, file.get()};
    const auto old = interests_.find(key);
    const bool is_new = old == interests_.end() || old->second.life.expired();
    require(is_new == (operation == EPOLL_CTL_ADD), is_new ? ENOENT : EEXIST);
    ++change_count_;
    if (old != interests_.end()) {
      if (old->second.is_listed) std::erase(listed_, &old->second);
      interests_.erase(old);
    }
    if (operation == EPOLL_CTL_DEL) return;
    Interest& one = interests_[key] = {number, file.get(), file, event};
    one.watcher = std::make_shared<Watcher>([this, &one] {
      if (!std::exchange(one.is_listed, true)) listed_.push_back(&one);
    });
    one.is_told = file->watch(one.watcher);
    (*one.watcher)();
  }

  // Returns the bytes of at most `count_max` events. As in Linux, what is reported goes to the end.
  std::string take(size_t count_max) {
    std::string bytes;
    for (size_t left = listed_.size(); left > 0 && count_max > 0; --left) {
      Interest& one = *listed_.front();
      listed_.pop_front();
      if (one.life.expired()) {
        interests_.erase({one.number, one.file});
        ++change_count_;
        continue;
      }
      const uint32_t ready = news(&one);
      one.is_listed = ready != 0 || !one.is_told;
      if (one.is_listed) listed_.push_back(&one);
      if (ready == 0) continue;
      bytes += bytes_of(epoll_event{ready, one.event.data});
      one.is_armed = (one.event.events & EPOLLONESHOT) == 0;
      if (one.event.events & EPOLLET) one.reported_edges = one.file->edge_count(one.event.events);
      --count_max;
    }
    return bytes;
  }

  uint32_t events() override { return std::ranges::any_of(listed_, news) ? POLLIN : 0; }
  uint64_t edge_count(uint32_t) override {
    uint64_t sum = change_count_ << 32;
    for (const auto& [key, one] : interests_) {
      sum += one.life.expired() ? uint64_t{1} << 48 : one.file->edge_count(one.event.events);
    }
    return sum;
  }

 private:
  using Key = std::pair<int, const OpenFile*>;  // the order of these must never show
  struct Interest {
    int number = 0;
    OpenFile* file = nullptr;
    std::weak_ptr<OpenFile> life{};  // an interest ends with the last descriptor of its file
    epoll_event event{};
    bool is_armed = true;
    std::optional<uint64_t> reported_edges{};
    std::shared_ptr<Watcher> watcher{};
    bool is_told = false;  // see OpenFile::watch()
    bool is_listed = false;
  };

  static uint32_t news(const Interest* one) {
    if (!one->is_armed || one->life.expired()) return 0;
    if (one->reported_edges && one->reported_edges == one->file->edge_count(one->event.events)) {
      return 0;
    }
    return wanted_events(*one->file, one->event.events);
  }
  bool leads_here(const OpenFile& file) const {
    const auto* inner = dynamic_cast<const Epoll*>(&file);
    if (inner == nullptr || inner == this) return inner == this;
    return std::ranges::any_of(inner->interests_, [&](const auto& one) {
      return !one.second.life.expired() && leads_here(*one.second.file);
    });
  }

  std::map<Key, Interest> interests_;
  std::deque<Interest*> listed_;  // those that may have news, so that idle ones cost nothing
  uint64_t change_count_ = 0;
};

int64_t wait_in_epoll(const Call& call, int number, Address out, int count_max, int64_t deadline_ns,
                      Address mask) {
  const auto epoll = call.file<Epoll>(number, EINVAL);
  require(count_max > 0, EINVAL);
  call.use_mask(mask);
  const auto attempt = [=] {
    const std::string bytes = epoll->take(static_cast<size_t>(count_max));
    call.task.write(out, bytes);
    return bytes.empty() ? kWaits : static_cast<int64_t>(bytes.size() / sizeof(epoll_event));
  };
  return call.wait({attempt, deadline_ns});
}

// Knows whether the files of one poll() may have changed, without asking those that tell.
class PollWatch {
 public:
  bool has_news() {
    const auto is_ready = [](const auto& one) {
      const FilePtr file = one.first.lock();
      return !file || wanted_events(*file, one.second) != 0;
    };
    return !watcher_ || std::exchange(was_told_, false) || std::ranges::any_of(silent_, is_ready);
  }
  bool is_told() const { return watcher_ && silent_.empty(); }
  void begin(const Call& call, const std::vector<pollfd>& list) {
    if (watcher_) return;
    watcher_ = std::make_shared<Watcher>([this, call] {
      if (!std::exchange(was_told_, true)) call.kernel.queues.note_change(call.thread);
    });
    const Process& process = call.process;
    for (const pollfd& one : list) {
      const auto found = process.descriptors.find(one.fd);
      if (found == process.descriptors.end() || found->second.file->watch(watcher_)) continue;
      silent_.emplace_back(found->second.file, static_cast<uint16_t>(one.events));
    }
  }

 private:
  std::shared_ptr<Watcher> watcher_;
  bool was_told_ = false;
  std::vector<std::pair<std::weak_ptr<OpenFile>, uint32_t>> silent_;
};

// Waits until an entry has events, or until the deadline. `report` then gives the call's result.
int64_t wait_in_poll(const Call& call, std::vector<pollfd> list, int64_t deadline_ns, int always,
                     const std::function<int64_t(const std::vector<pollfd>&)>& report) {
  const auto watch = std::make_shared<PollWatch>();
  const auto attempt = [=]() mutable {
    bool is_over = call.kernel.now_ns() >= deadline_ns;
    if (!is_over && !watch->has_news()) return kWaits;
    for (pollfd& one : list) {
      const auto found = call.process.descriptors.find(one.fd);
      one.revents = one.fd < 0 ? 0 : POLLNVAL;
      if (found != call.process.descriptors.end()) {
        one.revents = static_cast<short>(
            wanted_events(*found->second.file, static_cast<uint16_t>(one.events)));
      }
      is_over |= (one.revents & (one.events | always)) != 0;
    }
    if (is_over) return report(list);
    watch->begin(call, list);
    return kWaits;
  };
  const int64_t result = call.wait({attempt, deadline_ns});
  if (result == kWaits) call.thread.wait->is_told = watch->is_told();
  return result;
}

int64_t poll_until(const Call& call, Address address, size_t count, int64_t deadline_ns) {
  require(count <= call.process.limit(RLIMIT_NOFILE).rlim_cur, EINVAL);
  std::vector<pollfd> list(count);
  call.task.read(address, list.data(), count * sizeof(pollfd));
  return wait_in_poll(call, std::move(list), deadline_ns, ~0, [=](const auto& done) {
    call.task.write(address, {reinterpret_cast<const char*>(done.data()), count * sizeof(pollfd)});
    return std::ranges::count_if(done, &pollfd::revents);
  });
}

// `timeout` points to a `Clock`, which gets the time that is left.
template <class Clock>
int64_t select_sets(const Call& call, int count, std::array<Address, 3> sets, Address timeout,
                    Clock (*from_ns)(int64_t)) {
  static constexpr short kEvents[] = {POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI};
  require(count >= 0, EINVAL);
  const size_t set_bytes = (static_cast<size_t>(count) + 63) / 64 * 8;
  std::vector<pollfd> list;
  for (size_t i = 0; i < sets.size(); ++i) {
    if (sets[i] == 0) continue;
    const std::string bits = call.task.read(sets[i], set_bytes);
    for (int number = 0; number < count; ++number) {
      const bool is_set = bits[static_cast<size_t>(number / 8)] >> number % 8 & 1;
      if (is_set && call.file(number)) list.push_back({number, kEvents[i], 0});
    }
  }
  const int64_t end_ns =
      timeout == 0 ? kForeverNs : call.after_ns(to_ns(call.task.get<Clock>(timeout)));
  const auto give_time = [=](int64_t result) {
    call.give(timeout, from_ns(std::max<int64_t>(end_ns - call.kernel.now_ns(), 0)));
    return result;
  };
  const int64_t result = wait_in_poll(call, std::move(list), end_ns, 0, [=](const auto& done) {
    int64_t ready_count = 0;
    for (size_t i = 0; i < sets.size(); ++i) {
      std::string bits(sets[i] == 0 ? 0 : set_bytes, '\0');
      for (const pollfd& one : done) {
        if (one.events != kEvents[i] || (one.revents & one.events) == 0) continue;
        bits[static_cast<size_t>(one.fd / 8)] |= static_cast<char>(1 << one.fd % 8);
        ++ready_count;
      }
      call.task.write(sets[i], bits);
    }
    return give_time(ready_count);
  });
  if (result == kWaits) call.thread.wait->on_give_up = give_time;
  return result;
}

}  // namespace

void add_poll_calls(CallTable& table) {
  table.add("poll", [](const Call& call, Address list, uint32_t count, int timeout_ms) {
    return poll_until(call, list, count, deadline_of_ms(call, timeout_ms));
  });
  table.add("ppoll",
            [](const Call& call, Address list, uint32_t count, Address timeout, Address mask) {
              call.use_mask(mask);
              return poll_until(call, list, count, call.deadline_ns(timeout));
            });
  table.add("select", [](const Call& call, int count, Address in, Address out, Address urgent,
                         Address timeout) {
    return select_sets(call, count, {in, out, urgent}, timeout, to_timeval);
  });
  table.add("pselect6", [](const Call& call, int count, Address in, Address out, Address urgent,
                           Address timeout, Address mask) {
    if (mask != 0) call.use_mask(call.task.get<Address>(mask));
    return select_sets(call, count, {in, out, urgent}, timeout, to_timespec);
  });
  table.add("epoll_create", [](const Call& call, int size) {
    return size > 0 ? call.process.add(std::make_shared<Epoll>(), false) : -EINVAL;
  });
  table.add("epoll_create1", [](const Call& call, int flags) {
    return call.process.add(std::make_shared<Epoll>(), flags & EPOLL_CLOEXEC);
  });
  table.add("epoll_ctl", [](const Call& call, int epoll, int operation, int number, Address event) {
    const auto given =
        operation == EPOLL_CTL_DEL ? epoll_event{} : call.task.get<epoll_event>(event);
    call.file<Epoll>(epoll, EINVAL)->control(operation, number, call.file(number), given);
    return 0;
  });
  table.add("epoll_wait", [](const Call& call, int epoll, Address out, int count, int timeout_ms) {
    return wait_in_epoll(call, epoll, out, count, deadline_of_ms(call, timeout_ms), 0);
  });
  table.add("epoll_pwait",
            [](const Call& call, int epoll, Address out, int count, int timeout_ms, Address mask) {
              return wait_in_epoll(call, epoll, out, count, deadline_of_ms(call, timeout_ms), mask);
            });
  table.add("epoll_pwait2",
            [](const Call& call, int epoll, Address out, int count, Address timeout, Address mask) {
              return wait_in_epoll(call, epoll, out, count, call.deadline_ns(timeout), mask);
            });
}

}  // namespace tally::sim::os
