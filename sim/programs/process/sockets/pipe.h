// Bytes on their way within one machine: in a pipe, or between two of its sockets.
#pragma once

#include <deque>

#include "sim/programs/process/files/inode.h"
#include "sim/programs/process/sockets/socket_name.h"

namespace tally::sim::os {

struct Parcel {
  std::string bytes{};
  std::vector<FilePtr> files{};  // SCM_RIGHTS
  SocketName sender{};
  uint32_t to_ip = 0;    // of a datagram
  int64_t wall_ns = 0;   // when it has arrived
  int ttl = -1;          // if negative, the sender's option decides
  int tos = -1;          // the same
  int error = 0;         // of a datagram that has come back; `sender` is where it was sent
  bool is_late = false;  // Loopback has delayed it
};

struct Queue {
  size_t room() const { return capacity - std::min(capacity, byte_count + late_bytes); }
  // Returns true if the reader knows that nothing more will come.
  bool has_ended() const { return writer_count == 0 && late.empty(); }
  void push(Parcel parcel);
  // Takes bytes from as many parcels as needed, but not beyond one with files.
  Parcel take_bytes(size_t count_max, bool peeks);
  Parcel take_parcel(bool peeks);
  // Fails a CHECK if the counts do not fit the parcels.
  void check_invariants() const;

  size_t capacity = 65536;
  // With has_workstation_defaults: what SO_SNDBUF and SO_RCVBUF have set of `capacity`, or 0.
  size_t send_buffer_bytes = 0;
  size_t receive_buffer_bytes = 0;
  std::deque<Parcel> parcels{};
  size_t byte_count = 0;
  // What Loopback still delays, with the times of arrival. Nullopt is the FIN of TCP.
  std::deque<std::pair<int64_t, std::optional<Parcel>>> late{};
  size_t late_bytes = 0;
  int reader_count = 0;
  int writer_count = 0;
  bool had_writer = false;
  bool is_reset = false;  // the writer has closed its socket without reading everything
  Edges reader_edges{};
  Edges writer_edges{};
};

class PipeEnd final : public OpenFile {
 public:
  PipeEnd(std::shared_ptr<Queue> shared, int open_flags);
  ~PipeEnd() override;
  int64_t read(size_t count_max, std::string& out) override;
  int64_t write(std::string_view bytes) override;
  size_t readable_bytes() const override { return queue->byte_count; }
  uint32_t events() override;
  uint64_t edge_count(uint32_t) override {
    return can_read() ? queue->reader_edges.count : queue->writer_edges.count;
  }
  mode_t type() const override { return S_IFIFO; }

  const std::shared_ptr<Queue> queue;

 private:
  bool tells_watchers() const override { return true; }
};

}  // namespace tally::sim::os
