// floor_server: the least that three nodes on this computer must do for an INCR. It answers the
// commands that have arrived after two files have been written and synced at the same time, as the
// logs of a majority are. It has no messages between nodes, and cannot read its files again.
//
//     floor_server PORT
#include <fcntl.h>
#include <semaphore.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <list>
#include <string>
#include <thread>

#include "core/check.h"
#include "net/posix/loop.h"
#include "net/posix/posix_socket.h"
#include "net/redis/resp.h"

namespace tally::tools {
namespace {

// It begins with zeros, as Tally's log does, so that a sync changes no metadata.
class FloorLog {
 public:
  explicit FloorLog(const char* name) : fd_(open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) {
    store(std::string(kBytes, '\0'));
  }

  void store(const std::string& bytes) {
    if (end_ + bytes.size() > kBytes) end_ = 0;
    CHECK(pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(end_)) == std::ssize(bytes) &&
              fdatasync(fd_) == 0,
          "{}", errno_text("a log"));
    end_ += bytes.size();
  }

 private:
  static constexpr size_t kBytes = size_t{16} << 20;
  const int fd_;
  size_t end_ = 0;
};

struct Batch {
  int64_t value = 0;
  std::string increments;
};

class FloorClient final : public Watcher {
 public:
  FloorClient(Loop& loop, int fd, Batch& batch) : loop_(loop), fd_(fd), batch_(batch) {
    loop_.watch(fd_, EPOLLIN, *this);
  }

  void on_ready(uint32_t /*events*/) override {
    static std::array<char, 65536> buffer;
    const ssize_t count = recv(fd_, buffer.data(), buffer.size(), 0);
    if (count <= 0) {
      loop_.unwatch(fd_, *this);
      close(std::exchange(fd_, -1));
      return;
    }
    input_.append(buffer.data(), static_cast<size_t>(count));
    std::string_view rest = input_;
    while (!rest.empty() && parse_command(rest, {}, command_, progress_) == RespStatus::kOk) {
      rest.remove_prefix(command_.consumed);
      if (!command_.arguments.empty()) execute(command_.arguments[0]);
    }
    input_.erase(0, input_.size() - rest.size());
  }

  void answer() {
    if (!replies_.empty()) send(fd_, replies_.data(), replies_.size(), MSG_NOSIGNAL);
    replies_.clear();
  }
  bool is_closed() const { return fd_ < 0; }

 private:
  void execute(std::string_view name) {
    if (name == "GET") return put_bulk_integer(replies_, batch_.value);
    if (name != "INCR") return put_error(replies_, "ERR there are only INCR and GET");
    batch_.increments += command_.arguments.back();
    put_integer(replies_, ++batch_.value);
  }

  Loop& loop_;
  int fd_;
  Batch& batch_;
  std::string input_;
  std::string replies_;
  RespCommand command_;
  RespProgress progress_;
};

class FloorServer final : public Watcher {
 public:
  explicit FloorServer(int listener) : listener_(listener) {
    sem_init(&has_batch_, 0, 0);
    sem_init(&has_stored_, 0, 0);
    loop_.watch(listener_, EPOLLIN, *this);
  }

  void on_ready(uint32_t /*events*/) override {
    const int fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
    if (fd >= 0) clients_.emplace_back(loop_, fd, batch_);
  }

  [[noreturn]] void run() {
    const std::jthread follower([this] {
      for (FloorLog log("second"); true; sem_post(&has_stored_)) {
        sem_wait(&has_batch_);
        log.store(batch_.increments);
      }
    });
    for (FloorLog log("first"); true; batch_.increments.clear()) {
      loop_.turn(kNever);
      if (!batch_.increments.empty()) {
        sem_post(&has_batch_);
        log.store(batch_.increments);
        sem_wait(&has_stored_);
      }
      clients_.remove_if([](const FloorClient& one) { return one.is_closed(); });
      for (FloorClient& client : clients_) client.answer();
    }
  }

 private:
  const int listener_;
  Loop loop_;
  Batch batch_;
  std::list<FloorClient> clients_;
  sem_t has_batch_{};
  sem_t has_stored_{};
};

}  // namespace
}  // namespace tally::tools

int main(int argc, char** argv) {
  std::string error = "usage: floor_server PORT";
  const int listener =
      argc == 2 ? tally::listen_on(std::string("127.0.0.1:") + argv[1], error) : -1;
  if (listener >= 0) tally::tools::FloorServer(listener).run();
  fmt::print(stderr, "{}\n", error);
  return 2;
}
