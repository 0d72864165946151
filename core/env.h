// This file defines a node's only interfaces to the outside world: Clock, Network and Disk. net/
// implements them for real, and sim/ simulates them with faults.
//
// Both guarantee:
// - Only one thread at a time runs the node, so it needs no locks.
// - A callback never runs inside the call that requested it.
// - No callback runs after the node is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"

namespace tally {

struct Envelope;  // defined in core/wire/message.h

// The clock of one node. It can also wake the node at a certain time.
class Clock {
 public:
  virtual ~Clock() = default;
  // Returns the time of this node's clock. The clock never goes back. It may begin at any value,
  // run too fast or too slowly, and jump forward.
  virtual Time now() = 0;
  // Requests that the node is woken at `deadline` or soon after. This replaces the previous
  // deadline. If `deadline` has already passed, the node is woken as soon as possible. kNever: the
  // node needs no wake-up.
  virtual void set_deadline(Time deadline) = 0;
};

// The network as one node sees it.
// - A message between nodes can be lost, delayed, duplicated or reordered.
// - A message to a client can be delayed, or lost with the connection, but never arrives twice.
class Network {
 public:
  virtual ~Network() = default;
  // Sends `envelope` to its receiver, and returns at once.
  virtual void send(Envelope&& envelope) = 0;
};

// The result of an operation of Disk.
enum class DiskStatus : uint8_t {
  kOk,
  // The file does not exist.
  kNotFound,
  // create() returns this if a file with this name already exists.
  kExists,
  // The disk is full. Nothing was written, or only the first part of the data. Older data is
  // intact.
  kNoSpace,
  // Reading or writing has failed. The content of this part of the file is now undefined.
  kIoError,
};
std::string_view to_string(DiskStatus status);

inline constexpr uint64_t kUnknownFreeBytes = UINT64_MAX;

// Identifies one asynchronous call of Disk. The caller chooses this number, and gets it back in
// DiskClient::on_disk_done() when the call is complete.
using DiskToken = uint64_t;

// Receives the results of the asynchronous functions of Disk.
class DiskClient {
 public:
  virtual ~DiskClient() = default;
  virtual void on_disk_done(DiskToken token, DiskStatus status) = 0;
};

// One directory of files. The functions correspond to system calls, and promise no more than POSIX
// does:
// - A write becomes durable with a sync of the file that began after the write had completed. If
//   the computer crashes before this sync has completed, any part of the written sectors may
//   survive.
// - After a file was created, renamed or removed, this becomes durable only when sync_directory()
//   has completed.
// - After a sync has failed, the data may be lost, even if another sync succeeds later. So a caller
//   must not repeat a failed sync and rely on it.
//
// File names have no slashes.
//
// The functions for recovery wait for the disk. So a node uses them only when it starts, before it
// takes part in its group. The asynchronous functions return at once, and report later through
// DiskClient::on_disk_done(). Calls for the same file take effect in the order in which they were
// made. Calls for different files can complete in any order.
class Disk {
 public:
  virtual ~Disk() = default;

  // Sets the object that receives the results of the asynchronous functions. Must be called once,
  // before the first asynchronous function.
  virtual void set_client(DiskClient* client) = 0;

  // ---- For recovery. These functions wait for the disk.

  // Returns the names of all files, sorted by name.
  virtual std::vector<std::string> list() = 0;
  // Returns the size of a file in bytes, or nullopt if there is no such file.
  virtual std::optional<uint64_t> size(std::string_view file) = 0;
  // Says why list(), size() or free_bytes() has failed, or is empty if none has. After a failure, a
  // file that seems to be missing may exist. So the error stays, and the disk changes nothing more.
  virtual std::string lookup_error() const { return {}; }
  // Reads up to `length` bytes at `offset`. Afterwards, `out` contains exactly the bytes that were
  // read.
  virtual DiskStatus read(std::string_view file, uint64_t offset, size_t length,
                          std::string& out) = 0;
  // Takes over the directory from the previous process:
  // - Locks it for this process until this object is destroyed.
  // - Syncs it and its files, because that process may have left writes that would not survive a
  //   power failure.
  // Returns false if the directory is in use, or on an error.
  virtual bool lock() = 0;

  // ---- Asynchronous functions. They report to DiskClient::on_disk_done().

  // Reads up to `length` bytes at `offset`. `out` must stay valid until the result is reported. It
  // then contains exactly the bytes that were read.
  virtual void start_read(std::string_view file, uint64_t offset, size_t length, std::string* out,
                          DiskToken token) = 0;
  // Creates an empty file. The result is kExists if there is a file with this name.
  virtual void create(std::string_view file, DiskToken token) = 0;
  // Writes `data` at `offset`. If the file is too short, it grows. `data` must stay valid and
  // unchanged until the result is reported.
  virtual void write(std::string_view file, uint64_t offset, std::span<const std::byte> data,
                     DiskToken token) = 0;
  // Cuts the file off after `size` bytes.
  virtual void truncate(std::string_view file, uint64_t size, DiskToken token) = 0;
  // Makes everything durable that was written to the file.
  virtual void sync(std::string_view file, DiskToken token) = 0;
  // Renames a file. If there is already a file with the name `to`, it is replaced.
  virtual void rename(std::string_view from, std::string_view to, DiskToken token) = 0;
  virtual void remove(std::string_view file, DiskToken token) = 0;
  // Makes the names of all files durable, after files were created, renamed or removed.
  virtual void sync_directory(DiskToken token) = 0;
  // Returns how many bytes are free on the disk, or kUnknownFreeBytes if the file system reports no
  // size. Only kNoSpace then shows that the disk is full. This call is synchronous.
  virtual uint64_t free_bytes() = 0;
};

}  // namespace tally
