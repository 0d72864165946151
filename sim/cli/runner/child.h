// Child is a process that works for this one, and the socket between the two. If the work crashes
// or never ends, only that process is lost.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tally::tools {

// For callers whose limit is on processor time, so that a busy computer changes no verdict.
inline constexpr uint64_t kNoWallLimitNs = uint64_t{1} << 60;

// Is asked at least ten times a second while a process waits for another. False ends the wait.
using GoesOn = std::function<bool()>;
GoesOn for_ns(uint64_t wall_ns);

// One end of the socket. It carries either plain bytes or messages.
class Channel {
 public:
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;

  int descriptor() const { return socket_; }
  bool is_closed() const { return is_closed_; }
  // If the other process is gone, these do nothing.
  void write(std::string_view bytes) const;
  void send(std::string_view message) const;

  // Waits for the next message. Returns nullopt if the socket is closed, or the wait is ended.
  std::optional<std::string> receive(const GoesOn& goes_on);
  // Reads into `received` until the socket is closed. Returns false if the wait is ended earlier.
  bool read_all(const GoesOn& goes_on);
  // Waits a tenth of a second at most, and reads from each channel that has something.
  static void read_any(std::span<Channel* const> channels);
  // Returns the next message that has been read, without waiting.
  std::optional<std::string> take_message();

  std::string received;

 private:
  friend class Child;
  Channel() = default;

  int socket_ = -1;
  bool is_closed_ = false;
};

// Like fork(), but the child is killed when this process ends.
pid_t fork_dependent();

class Child : public Channel {
 public:
  // The new process calls `work`, and exits with the code that this returns. If none can be made,
  // the channel is closed from the start.
  explicit Child(const std::function<int(Channel& parent)>& work,
                 const std::function<pid_t()>& fork = fork_dependent);
  ~Child() { kill(); }

  pid_t pid() const { return pid_; }
  // Why there is no process, or "".
  const std::string& error() const { return error_; }
  // These wait for the end of the process, and return its status from waitpid(). Only then does its
  // time count in RUSAGE_CHILDREN. The first lets it end by itself, when it finds the socket
  // closed.
  int join();
  int kill();

 private:
  pid_t pid_ = -1;
  int status_ = -1;
  std::string error_;
};

// Returns all that `work` writes in a Child, or nullopt if it takes more real time than allowed.
std::optional<std::string> output_of_child(const std::function<int(Channel& parent)>& work,
                                           uint64_t wall_ns_max);

}  // namespace tally::tools
