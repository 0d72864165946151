// tallyproxy: a TCP proxy between nodes, which can interrupt or delay their connections. The chaos
// tests and `./dev cluster` use it to simulate network failures without root privileges.
//
//   tallyproxy --control HOST:PORT NAME=LISTEN=TARGET...
//
// Each argument defines a link with a name. The link accepts connections at the address LISTEN and
// forwards their data to the address TARGET. While the target refuses connections, the link refuses
// them, too, so that other nodes notice when the process of a node has ended.
//
// The control port accepts the following commands, one per line. It answers each command with "ok"
// or an error message.
//
//   cut NAME       close all connections of the link, and immediately close new ones
//   hole NAME      keep all connections open and accept new ones, but forward no data
//   delay NAME MS  forward all data after a delay of MS milliseconds
//   heal [NAME]    forward data normally again; without NAME: on all links
//   bytes NAME     answer "ok N", where N is the number of bytes forwarded so far
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/cli/command_line.h"
#include "core/integers.h"
#include "net/posix/loop.h"
#include "net/posix/posix_socket.h"

namespace tally::tools {
namespace {

using std::chrono::milliseconds;

constexpr size_t kReadBytes = size_t{64} << 10;
constexpr size_t kQueueBytesMax = size_t{1} << 20;
// If a server behind the proxy refuses connections, the proxy keeps trying to connect to it at this
// interval, to notice when it is back.
constexpr Duration kProbeInterval = milliseconds(10);
// How long the proxy waits when it tests whether a target address refuses connections. If there is
// no answer by then, the proxy assumes that the target is up.
constexpr int kProbeMs = 5;

// What a link does with its connections: forward the data, close the connections, or keep them open
// without forwarding any data.
enum class Mode { kPass, kCut, kBlackHole };

// A port that passes on the descriptors of the connections that it accepts.
class Listener final : private Watcher {
 public:
  Listener(Loop& loop, std::function<void(int fd)> on_accept)
      : loop_(loop), on_accept_(std::move(on_accept)) {}
  ~Listener() override {
    if (fd_ < 0) return;
    loop_.unwatch(fd_, *this);
    close(fd_);
  }
  // Returns an empty string on success, and otherwise an error message.
  std::string start(const std::string& address) {
    std::string error;
    fd_ = listen_on(address, error);
    if (fd_ >= 0) loop_.watch(fd_, EPOLLIN, *this);
    return error;
  }

 private:
  void on_ready(uint32_t /*events*/) override {
    const int fd = accept4(fd_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) on_accept_(fd);
  }

  Loop& loop_;
  const std::function<void(int fd)> on_accept_;
  int fd_ = -1;
};

struct Link {
  std::string address;  // the address at which the link accepts connections
  std::string target;
  // Accepts connections at `address`. This pointer is null while the server at `target` is down, so
  // that the proxy refuses connections just as that server would.
  std::unique_ptr<Listener> listener;
  Mode mode = Mode::kPass;
  Duration delay{0};
  uint64_t passed_bytes = 0;
};

// Returns true if `target` refuses connections, because no program listens there. Returns false if
// it accepts a connection or does not answer.
bool refuses(const std::string& target) {
  std::string error;
  const int fd = connect_to(target, error);
  if (fd < 0) return false;
  pollfd connection{.fd = fd, .events = POLLOUT, .revents = 0};
  poll(&connection, 1, kProbeMs);
  int code = 0;
  socklen_t bytes = sizeof(code);
  getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &bytes);
  close(fd);
  return code == ECONNREFUSED;
}

// One direction of a connection: data that was received from one socket, and must still be written
// to the other socket.
struct Stream {
  struct Chunk {
    Time due;  // when to write the bytes, which may be delayed
    std::string bytes;
  };
  std::deque<Chunk> chunks;
  size_t queued_bytes = 0;
  size_t written = 0;  // how many bytes of the first chunk were already written
  bool ended = false;  // the sender has closed the connection
};

// One connection that the proxy forwards between two programs. It has two sockets, one to each
// program. The destructor closes them.
class Pipe {
 public:
  Pipe(Loop& loop, Link& link, int from, int to) : loop_(loop), link_(link) {
    for (const size_t end : {size_t{0}, size_t{1}}) {
      ends_[end].pipe = this;
      ends_[end].fd = end == 0 ? from : to;
      ends_[end].events = EPOLLIN;
      loop_.watch(ends_[end].fd, EPOLLIN, ends_[end]);
    }
  }
  ~Pipe() {
    for (End& end : ends_) {
      loop_.unwatch(end.fd, end);
      close(end.fd);
    }
  }
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;

  Link& link() const { return link_; }
  bool broken() const { return broken_; }
  // Returns true if the server behind the proxy has closed or refused this connection.
  bool lost_target() const { return streams_[1].ended; }
  void abort() { broken_ = true; }

  // The proxy holds data back to simulate a slow network. This function sends the data that is now
  // due. It then tells the event loop which sockets to watch for reading and writing.
  void flush_and_rewatch(Time now) {
    for (const size_t end : {size_t{0}, size_t{1}}) {
      write_due(end, now);
      // Keep reading from this socket only if its queue has room and its input has not ended.
      const bool room = streams_[end].queued_bytes < kQueueBytesMax && !streams_[end].ended;
      // Wait for this socket to become writable if the last write could not send everything.
      const bool stuck = blocked_[1 - end];
      const uint32_t events = (room ? EPOLLIN : 0U) | (stuck ? EPOLLOUT : 0U);
      if (events != ends_[end].events) {
        ends_[end].events = events;
        loop_.rewatch(ends_[end].fd, events, ends_[end]);
      }
    }
  }
  // Returns the time at which the event loop must wake up to forward delayed data. kNever means
  // that no wake-up is needed.
  Time deadline() const {
    Time deadline = kNever;
    if (link_.mode == Mode::kBlackHole) return deadline;
    for (const size_t end : {size_t{0}, size_t{1}}) {
      if (!streams_[end].chunks.empty() && !blocked_[end]) {
        deadline = std::min(deadline, streams_[end].chunks.front().due);
      }
    }
    return deadline;
  }

 private:
  // One of the two sockets of the connection.
  struct End final : Watcher {
    void on_ready(uint32_t ready) override { pipe->on_ready(*this, ready); }
    Pipe* pipe = nullptr;
    int fd = -1;
    uint32_t events = 0;
  };

  void on_ready(End& end, uint32_t ready) {
    const size_t index = &end == &ends_[0] ? 0 : 1;
    if ((ready & EPOLLOUT) != 0) blocked_[1 - index] = false;
    if ((ready & (EPOLLIN | EPOLLHUP | EPOLLERR)) == 0) return;
    Stream& stream = streams_[index];
    std::string bytes(kReadBytes, '\0');
    const ssize_t count = recv(end.fd, bytes.data(), bytes.size(), 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (count <= 0) {
      stream.ended = true;
      if (count < 0 || link_.mode == Mode::kBlackHole || stream.chunks.empty()) broken_ = true;
      return;
    }
    bytes.resize(static_cast<size_t>(count));
    stream.queued_bytes += bytes.size();
    stream.chunks.push_back({monotonic_now() + link_.delay, std::move(bytes)});
  }

  void write_due(size_t index, Time now) {
    Stream& stream = streams_[index];
    if (link_.mode == Mode::kBlackHole) return;
    const int fd = ends_[1 - index].fd;
    while (!stream.chunks.empty() && stream.chunks.front().due <= now && !blocked_[index]) {
      const std::string& bytes = stream.chunks.front().bytes;
      const ssize_t count =
          send(fd, bytes.data() + stream.written, bytes.size() - stream.written, MSG_NOSIGNAL);
      if (count < 0 && errno == EINTR) continue;
      if (count < 0 && errno == EAGAIN) {
        blocked_[index] = true;
        return;
      }
      if (count < 0) {
        broken_ = true;
        return;
      }
      stream.written += static_cast<size_t>(count);
      link_.passed_bytes += static_cast<uint64_t>(count);
      if (stream.written < bytes.size()) continue;
      stream.queued_bytes -= bytes.size();
      stream.written = 0;
      stream.chunks.pop_front();
    }
    if (stream.ended && stream.chunks.empty()) broken_ = true;
  }

  Loop& loop_;
  Link& link_;
  End ends_[2];
  Stream streams_[2];  // streams_[i] contains data from socket i for the other socket
  bool blocked_[2]{};  // the other socket does not accept more data of streams_[i] now
  bool broken_ = false;
};

// All links, and the control port.
class Proxy {
 public:
  // Adds a link, which forwards connections from the address LISTEN to the address TARGET. `text`
  // has the form NAME=LISTEN=TARGET. Returns an empty string on success, and otherwise an error
  // message.
  std::string add_link(const std::string& text) {
    const size_t first = text.find('=');
    const size_t second = text.find('=', first + 1);
    if (first == std::string::npos || second == std::string::npos) {
      return fmt::format(
          "'{}' is not a link. Give NAME=LISTEN=TARGET, where LISTEN and TARGET are "
          "HOST:PORT",
          text);
    }
    Link& link = links_[text.substr(0, first)];
    link.address = text.substr(first + 1, second - first - 1);
    link.target = text.substr(second + 1);
    std::string host;
    std::string port;
    const std::string error = parse_address(link.target, host, port);
    if (!error.empty()) return fmt::format("'{}': {}", text, error);
    return listen(link);
  }

  // Opens the control port. Returns an empty string on success, and otherwise an error message.
  std::string listen_for_control(const std::string& address) { return control_.start(address); }

  void run() {
    for (;;) {
      const Time now = monotonic_now();
      Time deadline = kNever;
      for (const auto& pipe : pipes_) {
        if (pipe->link().mode == Mode::kCut) pipe->abort();
        pipe->flush_and_rewatch(now);
        deadline = std::min(deadline, pipe->deadline());
        // If the real server has died, close the proxy's port before disconnecting the client.
        // Otherwise, the client could reconnect at once and think that the server is up.
        Link& link = pipe->link();
        const bool may_refuse = pipe->broken() && pipe->lost_target() && link.mode == Mode::kPass;
        if (may_refuse && link.listener != nullptr && refuses(link.target)) link.listener.reset();
      }
      for (auto& [name, link] : links_) {
        // Skip links that are already listening. This loop only reopens closed ports.
        if (link.listener != nullptr) continue;
        if (now >= probe_at_) {
          // Keep the port open during a simulated network failure. A closed port would make it look
          // as if the server had crashed instead.
          const bool simulates_failure = link.mode != Mode::kPass;
          // Reopen the port once the server behind it accepts connections again. If listen() fails,
          // we try again at the next check.
          if (simulates_failure || !refuses(link.target)) listen(link);
        }
        deadline = std::min(deadline, now + kProbeInterval);
      }
      if (now >= probe_at_) probe_at_ = now + kProbeInterval;
      std::erase_if(pipes_, [](const auto& pipe) { return pipe->broken(); });
      std::erase_if(controls_, [](const auto& control) { return control->ended(); });
      loop_.turn(deadline);
    }
  }

 private:
  // Starts listening for connections at `link.address`. Returns an empty string on success, and
  // otherwise an error message.
  std::string listen(Link& link) {
    auto listener =
        std::make_unique<Listener>(loop_, [this, &link](int from) { open(link, from); });
    std::string error = listener->start(link.address);
    if (error.empty()) link.listener = std::move(listener);
    return error;
  }

  // A connection to the control port. Reads commands, executes them, and sends the answers.
  class Control final : private Watcher {
   public:
    Control(Proxy& proxy, int fd) : proxy_(proxy), fd_(fd) {
      proxy_.loop_.watch(fd_, EPOLLIN, *this);
    }
    ~Control() override {
      proxy_.loop_.unwatch(fd_, *this);
      close(fd_);
    }
    bool ended() const { return ended_; }

   private:
    void on_ready(uint32_t /*events*/) override {
      char buffer[512];
      const ssize_t count = recv(fd_, buffer, sizeof(buffer), 0);
      if (count <= 0) {
        ended_ = count == 0 || (errno != EAGAIN && errno != EINTR);
        return;
      }
      line_.append(buffer, static_cast<size_t>(count));
      for (size_t end = line_.find('\n'); end != std::string::npos; end = line_.find('\n')) {
        const std::string answer = proxy_.execute_command(line_.substr(0, end)) + "\n";
        line_.erase(0, end + 1);
        if (send(fd_, answer.data(), answer.size(), MSG_NOSIGNAL) < 0) ended_ = true;
      }
      if (line_.size() > sizeof(buffer)) ended_ = true;
    }

    Proxy& proxy_;
    const int fd_;
    std::string line_;
    bool ended_ = false;
  };

  void open(Link& link, int from) {
    if (link.mode == Mode::kCut) {
      close(from);
      return;
    }
    std::string error;
    const int to = connect_to(link.target, error);
    if (to < 0) {
      close(from);
      return;
    }
    pipes_.push_back(std::make_unique<Pipe>(loop_, link, from, to));
  }

  // Executes one command, and returns the answer.
  std::string execute_command(const std::string& line) {
    std::vector<std::string> words;
    for (size_t begin = 0; begin < line.size();) {
      const size_t end = std::min(line.find(' ', begin), line.size());
      if (end > begin) words.push_back(line.substr(begin, end - begin));
      begin = end + 1;
    }
    if (words == std::vector<std::string>{"heal"}) {
      for (auto& [name, link] : links_) heal(link);
      return "ok";
    }
    if (words.size() < 2) {
      return fmt::format("'{}' is incomplete. Give a command and the name of a link", line);
    }
    const auto found = links_.find(words[1]);
    if (found == links_.end()) return fmt::format("there is no link '{}'", words[1]);
    Link& link = found->second;
    if (words[0] == "bytes") return fmt::format("ok {}", link.passed_bytes);
    if (words[0] == "heal") {
      heal(link);
    } else if (words[0] == "cut") {
      link.mode = Mode::kCut;
    } else if (words[0] == "hole") {
      link.mode = Mode::kBlackHole;
    } else if (words[0] == "delay" && words.size() == 3) {
      uint64_t ms = 0;
      const std::string& text = words[2];
      if (!read_integer(text, ms) || ms > 60'000) {
        return fmt::format("'{}' is not a number of milliseconds from 0 to 60000", text);
      }
      link.delay = milliseconds(static_cast<int64_t>(ms));
    } else {
      return fmt::format(
          "'{}' is not a valid command. The commands are cut, hole, delay, heal and bytes", line);
    }
    return "ok";
  }

  static void heal(Link& link) {
    link.mode = Mode::kPass;
    link.delay = Duration(0);
  }

  Loop loop_;
  std::map<std::string, Link> links_;
  Listener control_{
      loop_, [this](int from) { controls_.push_back(std::make_unique<Control>(*this, from)); }};
  Time probe_at_;  // when to try again to reach the targets that refuse connections
  std::vector<std::unique_ptr<Pipe>> pipes_;
  std::vector<std::unique_ptr<Control>> controls_;
};

int run(int argc, char** argv) {
  CLI::App app{"tallyproxy: a TCP proxy that can cut, stall or delay connections", "tallyproxy"};
  std::string control;
  std::vector<std::string> links;
  app.add_option("--control", control, "Accept commands at this address")
      ->type_name("HOST:PORT")
      ->required();
  app.add_option("links", links,
                 "NAME=LISTEN=TARGET: accept connections at LISTEN and forward them to TARGET")
      ->required();
  if (const auto exit = parse_command_line(app, argc, argv, 2)) return *exit;
  Proxy proxy;
  std::string error = proxy.listen_for_control(control);
  for (size_t i = 0; i < links.size() && error.empty(); ++i) error = proxy.add_link(links[i]);
  if (!error.empty()) {
    fmt::print(stderr, "tallyproxy: {}\n", error);
    return 3;
  }
  proxy.run();
  return 0;
}

}  // namespace
}  // namespace tally::tools

int main(int argc, char** argv) { return tally::tools::run(argc, argv); }
