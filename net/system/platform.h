// Platform: all that a server or a client uses of the operating system. net/posix implements it
// with Linux, and the simulator implements it with faults.
//
// One Platform is one process with one event loop. It guarantees:
// - Callbacks and watchers run only inside poll(), never inside the call that requested them.
// - Destroying a socket, a directory or a Pending ends its callbacks, even within the same poll().
// It must outlive everything that it has returned.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"
#include "net/system/address.h"
#include "net/system/data_directory.h"
#include "net/system/socket.h"

namespace tally {

class TlsCredentials;

// A callback that was requested. The destructor cancels it. The callback may destroy this object.
class Pending {
 public:
  virtual ~Pending() = default;
};

// Which sockets a poll looks at. The events of the others keep waiting (see kOfClient).
enum class Poll : uint8_t { kAll, kWithoutClients };

struct Resolved {
  std::vector<SocketAddress> addresses;  // in the order in which to try them
  std::string error;                     // if there are none: why, such as "Name not known"
};

struct FileContent {
  enum class Status : uint8_t { kOk, kNotFound, kIsDirectory, kFailed };
  Status status = Status::kOk;
  std::string bytes = {};  // after an error: what was read before it
  std::string error = {};  // unless the status is kOk: the reason, such as "Permission denied"
};

struct Listing {
  std::vector<std::string> names;  // sorted
  std::string error = {};          // if not empty, names may be missing
};

struct OpenedDirectory {
  std::unique_ptr<DataDirectory> directory;  // null after an error
  std::string error = {};                    // a complete message for the operator
};

struct ProcessInfo {
  uint64_t id = 0;
  std::string system;  // such as "Linux 6.1.0 x86_64"
  // The memory that the process has in RAM now, and the most that it ever had. 0: not known.
  uint64_t resident_bytes = 0;
  uint64_t resident_bytes_max = 0;
};

class Platform {
 public:
  virtual ~Platform() = default;

  // ---- Time and randomness

  // Never goes back, and may begin at any value that is not negative.
  virtual Time now() = 0;
  // The time since 1970 in UTC. It can jump in both directions.
  virtual Duration wall_time() = 0;
  // Unpredictable, and so suitable for secrets.
  virtual uint64_t random_word() = 0;
  Bits128 random_bits() {
    const uint64_t high = random_word();
    return {high, random_word()};
  }

  // ---- The event loop

  // Waits until something has happened or `deadline` is reached, and then calls the watchers and
  // callbacks that are due. Returns true if it has called any. Time::min() means not to wait.
  virtual bool poll(Time deadline, Poll which) = 0;
  // Returns true if poll() would call something without waiting. Calls nothing.
  virtual bool has_pending_events(Poll which) = 0;
  // Returns true if this thread may wait for the disk now, because another one is ready to take
  // over the event loop (see DataDirectory::run_held()).
  virtual bool may_block() = 0;
  virtual std::unique_ptr<Pending> call_at(Time time, std::function<void()> callback) = 0;

  // ---- The network

  // Looks up a host name in the background.
  virtual std::unique_ptr<Pending> resolve(const HostAndPort& name,
                                           std::function<void(Resolved)> callback) = 0;
  virtual Opened<ListeningSocket> listen(const SocketAddress& address) = 0;
  // Starts to connect. Socket::connect_status() has the result later.
  virtual Opened<Socket> connect(const SocketAddress& address) = 0;
  // Returns credentials that are not loaded yet. net/tls/credentials.h explains the arguments.
  virtual std::unique_ptr<TlsCredentials> make_credentials(const std::string& directory,
                                                           const std::string& cluster,
                                                           NodeId self) = 0;

  // ---- Files. These calls wait for the disk, so they are for starting and for reloading.

  virtual FileContent read_file(const std::string& path) = 0;
  // For files of any size: reads up to `length` bytes at `offset`, and none at the end of the file.
  virtual FileContent read_file_part(const std::string& path, uint64_t offset, size_t length) {
    FileContent file = read_file(path);
    file.bytes = file.bytes.erase(0, offset).substr(0, length);
    return file;
  }
  // Returns the sorted names of the directories in `path`.
  virtual Listing list_directories(const std::string& path) = 0;
  // Opens a data directory, and creates it durably if its parent exists and it does not.
  virtual OpenedDirectory open_directory(const std::string& path) = 0;

  // ---- The process

  // Adds complete lines to the text log. Never waits. Returns false if they were dropped.
  virtual bool write_log(std::string_view lines) = 0;
  virtual ProcessInfo process_info() = 0;
};

}  // namespace tally
