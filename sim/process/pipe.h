// Bytes on their way within one machine: in a pipe, or between two of its sockets.
#pragma once

#include <deque>

#include "sim/process/inode.h"

namespace tally::sim::os {

// The name of a socket: `path` for AF_UNIX, and the numbers for AF_INET.
struct SocketName {
  uint32_t ip = 0;
  uint16_t port = 0;
  std::string path{};
};

struct Parcel {
  std::string bytes{};
  std::vector<FilePtr> files{};  // SCM_RIGHTS
  SocketName sender{};
};

struct Queue {
  size_t room() const { return capacity - std::min(capacity, byte_count); }
  void push(Parcel parcel);
  // Takes bytes from as many parcels as needed, but not beyond one with files.
  Parcel take_bytes(size_t count_max, bool peeks);
  Parcel take_parcel(bool peeks);

  size_t capacity = 65536;
  std::deque<Parcel> parcels{};
  size_t byte_count = 0;
  int reader_count = 0;
  int writer_count = 0;
  bool had_writer = false;
  bool is_reset = false;  // the writer has closed its socket without reading everything
  // How often Linux would have woken readers and writers.
  uint64_t reader_edges = 0;
  uint64_t writer_edges = 0;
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
    return can_read() ? queue->reader_edges : queue->writer_edges;
  }
  mode_t type() const override { return S_IFIFO; }

  const std::shared_ptr<Queue> queue;
};

}  // namespace tally::sim::os
