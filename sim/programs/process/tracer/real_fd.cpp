#include "sim/programs/process/tracer/real_fd.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace tally::sim::os {
namespace {

constexpr uint64_t kSmallBytesMax = 1 << 20;
constexpr uint64_t kSmallHoleBytesMax = 64 << 10;

uint64_t current_generation = 1;

}  // namespace

long must(long result, std::string_view what) {
  if (result >= 0) return result;
  const char* advice =
      errno == EMFILE ? "; each large or mapped file takes one, so raise ulimit -Hn" : "";
  throw Breakdown{fmt::format("the simulator cannot {}: {}{}", what, std::strerror(errno), advice)};
}

uint64_t must_succeed(int64_t result, std::string_view what) {
  if (result < 0) errno = static_cast<int>(-result);
  return static_cast<uint64_t>(must(result, what));
}

RealFd::~RealFd() {
  if (number_ >= 0) close(number_);
}

RealFd RealFd::in_memory(std::string_view bytes) {
  RealFd file(must(memfd_create("simulated", MFD_CLOEXEC), "make a file in memory"));
  file.generation_ = current_generation;
  file.write(0, bytes);
  return file;
}

RealFd RealFd::small_in_memory() {
  RealFd file;
  file.generation_ = current_generation;
  file.small_ = std::make_unique<Small>();
  return file;
}

int RealFd::get() const {
  if (!small_) return number_;
  RealFd file = in_memory(small_->bytes);
  must(file.resize(small_->size), "resize a file");
  small_.reset();
  generation_ = current_generation;
  return number_ = std::exchange(file.number_, -1);
}

std::string RealFd::read(uint64_t offset, uint64_t count) const {
  if (small_) {
    std::string part =
        small_->bytes.substr(std::min<uint64_t>(offset, small_->bytes.size()), count);
    part.resize(std::min(count, small_->size - std::min(offset, small_->size)));
    return part;
  }
  std::string bytes(count, '\0');
  const ssize_t got = pread(number_, bytes.data(), count, static_cast<off_t>(offset));
  bytes.resize(static_cast<size_t>(must(got, "read a file")));
  return bytes;
}

void RealFd::write(uint64_t offset, std::string_view bytes) const {
  if (small_ && bytes.empty()) return;
  const uint64_t end = offset + bytes.size();
  if (small_ && end <= kSmallBytesMax && offset <= small_->bytes.size() + kSmallHoleBytesMax) {
    if (end > small_->bytes.size()) small_->bytes.resize(end);
    small_->bytes.replace(offset, bytes.size(), bytes);
    small_->size = std::max(small_->size, end);
    return;
  }
  make_own();
  while (!bytes.empty()) {
    const auto count = static_cast<size_t>(must(
        pwrite(number_, bytes.data(), bytes.size(), static_cast<off_t>(offset)), "write a file"));
    bytes.remove_prefix(count);
    offset += count;
  }
}

int RealFd::resize(uint64_t size) const {
  if (small_ && size <= INT64_MAX) {
    if (size < small_->bytes.size()) small_->bytes.resize(size);
    small_->size = size;
    return 0;
  }
  make_own();
  return ftruncate(number_, static_cast<off_t>(size));
}

std::optional<uint64_t> RealFd::next_data(uint64_t offset) const {
  if (small_) return offset < small_->bytes.size() ? std::optional(offset) : std::nullopt;
  const off_t found = lseek(number_, static_cast<off_t>(offset), SEEK_DATA);
  return found >= 0 ? std::optional(static_cast<uint64_t>(found)) : std::nullopt;
}

uint64_t RealFd::inode_number() const {
  struct stat facts {};
  must(fstat(get(), &facts), "look at a file");
  return facts.st_ino;
}

RealFd RealFd::copy_in_memory(uint64_t count) const {
  RealFd copy = small_in_memory();
  if (count <= kSmallBytesMax) {
    copy.write(0, read(0, count));
    return copy;
  }
  for (off_t at = 0; must(sendfile(copy.get(), get(), &at, count - static_cast<uint64_t>(at)),
                          "copy a file") > 0;)
    continue;
  return copy;
}

void RealFd::borrow_all() { ++current_generation; }

void RealFd::make_own() const {
  constexpr off_t kPieceBytes = 64 << 10;
  get();
  if (!is_in_memory() || generation_ == current_generation) return;
  const RealFd copy = in_memory();
  must(ftruncate(copy.number_, lseek(number_, 0, SEEK_END)), "copy a file");
  for (off_t at = 0; (at = lseek(number_, at, SEEK_DATA)) >= 0;) {
    for (const off_t end = lseek(number_, at, SEEK_HOLE); at < end;) {
      const auto offset = static_cast<uint64_t>(at);
      const off_t count = std::min(kPieceBytes, end - at);
      copy.write(offset, read(offset, static_cast<uint64_t>(count)));
      at += count;
    }
  }
  must(dup3(copy.number_, number_, O_CLOEXEC), "copy a file");
  generation_ = current_generation;
}

}  // namespace tally::sim::os
