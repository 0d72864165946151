// TCP sockets, as a Platform (net/system/platform.h) offers them. No call waits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "net/system/address.h"

namespace tally {

// A set of the bits below: what to watch a socket for, or what it is ready for.
using Events = uint32_t;
// receive() or accept() would not return kWouldBlock.
inline constexpr Events kReadable = 1 << 0;
// send() would not return kWouldBlock. A socket from Platform::connect() becomes writable when the
// attempt has ended, with or without success.
inline constexpr Events kWritable = 1 << 1;
// The connection has failed. Reported even if the watcher has not asked for it.
inline constexpr Events kBroken = 1 << 2;
// A short receive() does not prove that nothing more can be received, because the other side has
// closed its direction (or has sent TCP's urgent data).
inline constexpr Events kReadAgain = 1 << 3;
// Only for watch(). Without this bit, every poll reports a socket for as long as it is ready. With
// it, a poll reports the socket only if something has happened to it since the last report: bytes,
// room or the end have arrived, or watch() was called.
inline constexpr Events kEdgeTriggered = 1 << 4;
// Only for watch(): the socket belongs to a client, so Poll::kWithoutClients leaves it out.
inline constexpr Events kOfClient = 1 << 5;

class Watcher {
 public:
  virtual ~Watcher() = default;
  // Called from Platform::poll(). May destroy any socket, and the watcher itself.
  virtual void on_ready(Events events) = 0;
};

enum class SocketStatus : uint8_t {
  kOk,
  kWouldBlock,  // try again when the socket is ready
  kEnded,       // receive(): the other side has closed its direction, and all bytes were received
  kRefused,     // nobody listens at the address
  kReset,
  kBrokenPipe,  // send(): the connection has failed before
  kTimedOut,
  kUnreachable,
  kAddressInUse,
  kAddressUnavailable,  // this computer does not have the address, or no address of its kind
  kNoResources,         // no descriptor or no memory is left
  kDenied,
  kFailed,  // any other error
};

// Returns the words that Linux has for the error.
constexpr std::string_view to_string(SocketStatus status) {
  switch (status) {
    case SocketStatus::kOk: return "Success";
    case SocketStatus::kWouldBlock: return "Resource temporarily unavailable";
    case SocketStatus::kEnded: return "closed by the other end";
    case SocketStatus::kRefused: return "Connection refused";
    case SocketStatus::kReset: return "Connection reset by peer";
    case SocketStatus::kBrokenPipe: return "Broken pipe";
    case SocketStatus::kTimedOut: return "Connection timed out";
    case SocketStatus::kUnreachable: return "No route to host";
    case SocketStatus::kAddressInUse: return "Address already in use";
    case SocketStatus::kAddressUnavailable: return "Cannot assign requested address";
    case SocketStatus::kNoResources: return "Too many open files, or too little memory";
    case SocketStatus::kDenied: return "Permission denied";
    case SocketStatus::kFailed: break;
  }
  return "Network error";
}

struct Arrived {
  SocketStatus status = SocketStatus::kOk;
  // With kOk, at least one byte. Valid until the next receive() on any socket of the platform, even
  // if this socket is destroyed before.
  std::string_view bytes = {};
};

struct Sent {
  SocketStatus status = SocketStatus::kOk;
  size_t count = 0;  // with kOk, at least 1
};

// One end of a connection. The destructor closes it, and the watcher hears nothing more. If
// received bytes are unread at that moment, the other side gets a reset.
class Socket {
 public:
  virtual ~Socket() = default;

  // Starts watching, or replaces what is watched. If the socket is ready, the next poll reports it.
  virtual void watch(Events events, Watcher& watcher) = 0;
  // Returns up to `bytes_max` bytes. Returns fewer only if no more have arrived, or together with
  // the event kReadAgain.
  // REQUIRES: 0 < `bytes_max` <= kReceiveBytesMax.
  virtual Arrived receive(size_t bytes_max) = 0;
  // Takes the beginning of `bytes`.
  // REQUIRES: `bytes` is not empty.
  virtual Sent send(std::string_view bytes) = 0;
  // After the bytes that were sent, the other side receives kEnded.
  virtual void end_sending() = 0;
  // After the bytes that have arrived, this side receives kEnded.
  virtual void end_receiving() = 0;
  // Returns how the attempt of Platform::connect() has ended.
  // REQUIRES: the socket was reported as kWritable or kBroken.
  virtual SocketStatus connect_status() = 0;
  // Makes the connection fail if sent bytes stay unacknowledged for `time`, or if an attempt to
  // connect takes that long. Without this call, it takes many minutes.
  virtual void set_unacknowledged_timeout(Duration time) = 0;
  // Stays known after the connection has ended.
  virtual const SocketAddress& remote_address() const = 0;

  static constexpr size_t kReceiveBytesMax = size_t{128} << 10;
};

// A new socket, or the reason why there is none.
template <class T>
struct Opened {
  std::unique_ptr<T> socket;  // null unless `status` is kOk
  SocketStatus status = SocketStatus::kOk;
};

// A port that accepts connections. The destructor resets those that were not accepted yet.
class ListeningSocket {
 public:
  virtual ~ListeningSocket() = default;

  // `events` is kReadable or nothing, with or without kOfClient.
  virtual void watch(Events events, Watcher& watcher) = 0;
  // After kNoResources, the connection keeps waiting, so the socket stays readable.
  virtual Opened<Socket> accept() = 0;
  // If port 0 was asked for, this has the port that the system has chosen.
  virtual SocketAddress local_address() const = 0;
};

}  // namespace tally
