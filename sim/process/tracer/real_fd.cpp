#include "sim/process/tracer/real_fd.h"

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

uint64_t current_generation = 1;

}  // namespace

long must(long result, std::string_view what) {
  if (result >= 0) return result;
  throw Breakdown{fmt::format("the simulator cannot {}: {}", what, std::strerror(errno))};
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

std::string RealFd::read(uint64_t offset, uint64_t count) const {
  std::string bytes(count, '\0');
  const ssize_t got = pread(number_, bytes.data(), count, static_cast<off_t>(offset));
  bytes.resize(static_cast<size_t>(must(got, "read a file")));
  return bytes;
}

void RealFd::write(uint64_t offset, std::string_view bytes) const {
  make_own();
  while (!bytes.empty()) {
    const auto count = static_cast<size_t>(must(
        pwrite(number_, bytes.data(), bytes.size(), static_cast<off_t>(offset)), "write a file"));
    bytes.remove_prefix(count);
    offset += count;
  }
}

int RealFd::resize(uint64_t size) const {
  make_own();
  return ftruncate(number_, static_cast<off_t>(size));
}

uint64_t RealFd::inode_number() const {
  struct stat facts {};
  must(fstat(number_, &facts), "look at a file");
  return facts.st_ino;
}

RealFd RealFd::copy_in_memory(uint64_t count) const {
  RealFd copy = in_memory();
  for (off_t at = 0; must(sendfile(copy.number_, number_, &at, count - static_cast<uint64_t>(at)),
                          "copy a file") > 0;)
    continue;
  return copy;
}

void RealFd::borrow_all() { ++current_generation; }

void RealFd::make_own() const {
  constexpr off_t kPieceBytes = 64 << 10;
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
