// The part of Tracee that reads and writes memory and vector registers.
#include <elf.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ptrace.h>
#include <sys/uio.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>

#include "sim/programs/process/tracer/address_space.h"
#include "sim/programs/process/tracer/runtime.h"

namespace tally::sim::os {

void Tracee::read(uint64_t address, void* out, size_t count) const {
  if (count == 0) return;
  const iovec here{out, count};
  const iovec there{reinterpret_cast<void*>(address), count};
  const ssize_t got = process_vm_readv(pid_, &here, 1, &there, 1, 0);
  if (got < 0 && errno != EFAULT) must(got, "read a program's memory");
  require(got == static_cast<ssize_t>(count), EFAULT);
}

std::string Tracee::read(uint64_t address, size_t count) const {
  require(count <= INT32_MAX, EFAULT);
  std::string bytes(count, '\0');
  read(address, bytes.data(), count);
  return bytes;
}

std::string Tracee::read_text(uint64_t address, size_t count_max, int if_longer) const {
  std::string text;
  for (;;) {
    const uint64_t at = address + text.size();
    const std::string piece = read(at, 512 - at % 512);
    const size_t end = piece.find('\0');
    text.append(piece, 0, end);
    require(text.size() < count_max, if_longer);
    if (end != std::string::npos) return text;
  }
}

void Tracee::write(uint64_t address, std::string_view bytes) const {
  if (bytes.empty()) return;
  const iovec here{const_cast<char*>(bytes.data()), bytes.size()};
  const iovec there{reinterpret_cast<void*>(address), bytes.size()};
  const auto attempt = [&] {
    return process_vm_writev(pid_, &here, 1, &there, 1, 0) == std::ssize(bytes);
  };
  const Range range{address, address + bytes.size()};
  require(attempt() || (space_->generated.allow_write(*this, range) && attempt()), EFAULT);
}

std::optional<uint64_t> Tracee::peek(uint64_t address) const {
  errno = 0;
  const long word = ptrace(PTRACE_PEEKTEXT, pid_, address, 0);
  return errno == 0 ? std::optional(static_cast<uint64_t>(word)) : std::nullopt;
}

bool Tracee::poke(uint64_t address, uint64_t word) const {
  return ptrace(PTRACE_POKETEXT, pid_, address, word) == 0;
}

RealFd Tracee::open_memory() const {
  return RealFd(::open(fmt::format("/proc/{}/mem", pid_).c_str(), O_RDWR | O_CLOEXEC));
}

std::string Tracee::vector_state() const {
  std::string state(16384, '\0');
  iovec buffer{state.data(), state.size()};
  must(ptrace(PTRACE_GETREGSET, pid_, NT_X86_XSTATE, &buffer), "read vector registers");
  // AMD has a further bit in this mask, which handlers of signals would see.
  state.replace(offsetof(user_fpregs_struct, mxcr_mask), 4, bytes_of(uint32_t{0xffff}));
  return state.substr(0, buffer.iov_len);
}

void Tracee::set_vector_state(std::string state) const {
  iovec buffer{state.data(), state.size()};
  require(ptrace(PTRACE_SETREGSET, pid_, NT_X86_XSTATE, &buffer) == 0, EFAULT);
}

uint64_t Tracee::resident_bytes() const {
  uint64_t pages = 0;
  std::ifstream(fmt::format("/proc/{}/statm", pid_)) >> pages >> pages;
  return pages * kPageBytes;
}

uint64_t Tracee::own_bytes() const {
  uint64_t kib = 0;
  std::ifstream file(fmt::format("/proc/{}/smaps_rollup", pid_));
  for (std::string name; file >> name;) {
    uint64_t value = 0;
    if ((name == "Pss_Anon:" || name == "Pss_Shmem:") && file >> value) kib += value;
  }
  // Linux has these lines since 5.3.
  return kib > 0 ? kib << 10 : resident_bytes();
}

std::vector<Mapping> Tracee::mappings() const {
  std::vector<Mapping> all;
  for (Mapping& one : real_mappings(false)) {
    if (one.begin >= kStackEnd) break;  // only some kernels have [vsyscall]
    // Linux names what lies where its own heap and stack have been.
    if (one.inode == 0) one.name = one.end > space_->stack().begin ? "[stack]" : "";
    if (one.begin == kRuntimeAddress) one = {one.begin, one.end, 0, 0, one.permissions, "", ""};
    space_->generated.add_as_wanted(std::move(one), all);
  }
  return all;
}

std::vector<Mapping> Tracee::real_mappings(bool with_flags) const {
  std::vector<Mapping> all;
  std::ifstream file(fmt::format("/proc/{}/{}", pid_, with_flags ? "smaps" : "maps"));
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with("VmFlags:")) all.back().flags = line.substr(line.find(' ')) + " ";
    if (line[0] >= 'A' && line[0] <= 'Z') continue;
    std::istringstream fields(line);
    Mapping& one = all.emplace_back();
    char dash = 0;
    std::string device;
    fields >> std::hex >> one.begin >> dash >> one.end >> one.permissions >> one.offset >> device >>
        std::dec >> one.inode >> std::ws;
    std::getline(fields, one.name);
  }
  return all;
}

std::vector<uint64_t> Tracee::changed_pages(const Mapping& mapping) const {
  // The bits of pagemap in proc(5).
  constexpr uint64_t kPresentOrSwapped = uint64_t{3} << 62;
  constexpr uint64_t kOfFile = uint64_t{1} << 61;
  constexpr uint64_t kPieceBytes = 1 << 30;
  const RealFd file(must(::open(fmt::format("/proc/{}/pagemap", pid_).c_str(), O_RDONLY),
                         "list the pages of a program"));
  std::vector<uint64_t> pages;
  for (uint64_t begin = mapping.begin; begin < mapping.end; begin += kPieceBytes) {
    const uint64_t count = std::min(kPieceBytes, mapping.end - begin) / kPageBytes;
    const std::string entries = file.read(begin / kPageBytes * 8, count * 8);
    for (size_t i = 0; i < entries.size() / 8; ++i) {
      uint64_t entry = 0;
      std::memcpy(&entry, &entries[8 * i], 8);
      if ((entry & kPresentOrSwapped) == 0 || (entry & kOfFile) != 0) continue;
      pages.push_back(begin + i * kPageBytes);
    }
  }
  return pages;
}

}  // namespace tally::sim::os
