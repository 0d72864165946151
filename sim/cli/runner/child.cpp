#include "sim/cli/runner/child.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <utility>
#include <vector>

#include "core/packed.h"
#include "sim/cli/output/output.h"

namespace tally::tools {

GoesOn for_ns(uint64_t wall_ns) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::nanoseconds(wall_ns);
  return [until] { return std::chrono::steady_clock::now() < until; };
}

void Channel::write(std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t count = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EINTR) return;
    if (count > 0) bytes.remove_prefix(static_cast<size_t>(count));
  }
}

void Channel::send(std::string_view message) const {
  std::string bytes;
  put_text(message, bytes);
  write(bytes);
}

std::optional<std::string> Channel::take_message() {
  PackedReader reader(received);
  std::string message(reader.text());
  if (!reader.ok()) return std::nullopt;
  received.erase(0, received.size() - reader.rest().size());
  return message;
}

void Channel::read_any(std::span<Channel* const> channels) {
  std::vector<pollfd> polled;
  for (const Channel* channel : channels) polled.push_back({channel->socket_, POLLIN, 0});
  if (poll(polled.data(), polled.size(), 100) <= 0) return;
  for (size_t i = 0; i < polled.size(); ++i) {
    if (polled[i].revents == 0) continue;
    char buffer[65536];
    const ssize_t count = read(polled[i].fd, buffer, sizeof buffer);
    if (count > 0) channels[i]->received.append(buffer, static_cast<size_t>(count));
    channels[i]->is_closed_ = count == 0 || (count < 0 && errno != EINTR);
  }
}

std::optional<std::string> Channel::receive(const GoesOn& goes_on) {
  for (;; read_any(std::array{this})) {
    std::optional<std::string> message = take_message();
    if (message || is_closed_ || !goes_on()) return message;
  }
}

bool Channel::read_all(const GoesOn& goes_on) {
  while (!is_closed_ && goes_on()) read_any(std::array{this});
  return is_closed_;
}

pid_t fork_dependent() {
  std::fflush(nullptr);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
    _exit(kExitEnvironment);
  return pid;
}

Child::Child(const std::function<int(Channel&)>& work, const std::function<pid_t()>& fork) {
  int ends[2] = {-1, -1};
  if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0) pid_ = fork();
  if (pid_ < 0) error_ = std::string("cannot start a process: ") + std::strerror(errno);
  is_closed_ = pid_ < 0;
  socket_ = ends[pid_ == 0 ? 1 : 0];
  close(ends[pid_ == 0 ? 0 : 1]);
  // An exception must not reach the copy of the caller.
  if (pid_ == 0) _exit([&]() noexcept { return work(*this); }());
}

int Child::join() {
  if (socket_ < 0) return status_;
  shutdown(socket_, SHUT_RDWR);  // later children have copies of it
  close(std::exchange(socket_, -1));
  is_closed_ = true;
  while (pid_ > 0 && waitpid(pid_, &status_, 0) < 0 && errno == EINTR) {
  }
  pid_ = -1;
  return status_;
}

int Child::kill() {
  if (pid_ > 0) ::kill(pid_, SIGKILL);
  return join();
}

std::optional<std::string> output_of_child(const std::function<int(Channel&)>& work,
                                           uint64_t wall_ns_max) {
  Child child(work);
  if (!child.read_all(for_ns(wall_ns_max))) return std::nullopt;
  return std::move(child.received);
}

}  // namespace tally::tools
