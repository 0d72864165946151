#include "sim/programs/process/sockets/pipe.h"

#include <climits>

#include "core/check.h"

namespace tally::sim::os {

void Queue::push(Parcel parcel) {
  byte_count += parcel.bytes.size();
  parcels.push_back(std::move(parcel));
  ++reader_edges;
}

Parcel Queue::take_parcel(bool peeks) {
  CHECK(!parcels.empty());
  if (peeks) return parcels.front();
  Parcel first = std::move(parcels.front());
  parcels.pop_front();
  CHECK(byte_count >= first.bytes.size());
  byte_count -= first.bytes.size();
  ++writer_edges;
  return first;
}

Parcel Queue::take_bytes(size_t count_max, bool peeks) {
  Parcel taken;
  for (Parcel& next : parcels) {
    if (taken.bytes.size() == count_max || !taken.files.empty()) break;
    const size_t count = std::min(next.bytes.size(), count_max - taken.bytes.size());
    taken.bytes.append(next.bytes, 0, count);
    taken.files = next.files;
    if (peeks) continue;
    next.bytes.erase(0, count);
    next.files.clear();
    if (room() < PIPE_BUF) ++writer_edges;
    CHECK(byte_count >= count);
    byte_count -= count;
  }
  while (!parcels.empty() && parcels.front().bytes.empty()) parcels.pop_front();
  return taken;
}

PipeEnd::PipeEnd(std::shared_ptr<Queue> shared, int open_flags)
    : OpenFile(open_flags), queue(std::move(shared)) {
  queue->reader_count += can_read();
  queue->writer_count += can_write();
  queue->had_writer |= can_write();
  if (can_read()) queue->reader_edges.files.push_back(this);
  if (can_write()) queue->writer_edges.files.push_back(this);
}

PipeEnd::~PipeEnd() {
  CHECK(queue->reader_count >= can_read() && queue->writer_count >= can_write());
  std::erase(queue->reader_edges.files, this);
  std::erase(queue->writer_edges.files, this);
  if (can_read() && --queue->reader_count == 0) ++queue->writer_edges;
  if (can_write() && --queue->writer_count == 0) ++queue->reader_edges;
}

int64_t PipeEnd::read(size_t count_max, std::string& out) {
  if (queue->byte_count == 0 && queue->writer_count > 0 && count_max > 0) return -EAGAIN;
  out = queue->take_bytes(count_max, false).bytes;
  return std::ssize(out);
}

int64_t PipeEnd::write(std::string_view bytes) {
  if (bytes.empty()) return 0;
  if (queue->reader_count == 0) return -EPIPE;
  if (queue->room() < std::min<size_t>(bytes.size(), PIPE_BUF)) return -EAGAIN;
  bytes = bytes.substr(0, queue->room());
  queue->push({std::string(bytes)});
  return std::ssize(bytes);
}

uint32_t PipeEnd::events() {
  uint32_t all = 0;
  if (can_read() && queue->byte_count > 0) all |= POLLIN;
  if (can_read() && queue->writer_count == 0 && queue->had_writer) all |= POLLHUP;
  if (can_write() && queue->room() >= PIPE_BUF) all |= POLLOUT;
  if (can_write() && queue->reader_count == 0) all |= POLLERR;
  return all;
}

}  // namespace tally::sim::os
