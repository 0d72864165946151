// A library that is loaded into a program (with LD_PRELOAD) to make its operating system behave
// oddly. TALLY_ODD_SYSTEM names a directory. Each of these files in it turns one behaviour on:
//
//   old_kernel   there is no epoll_pwait2(), as before Linux 5.11
//   frozen       calls that change a file do not return, as during fsfreeze
//   full         writing the file NODE fails with ENOSPC if the data contains this file's text
//   no_inodes    no file can be created, and statvfs() says that no inode is free
//   no_size      statvfs() reports no blocks at all, as for a tmpfs without a limit
//   bad_read     pread() fails with EIO for the files whose names begin with this file's text
//   bad_stat     fstatat() fails with EIO for the name in line 1, after line 2's number of calls
//   bad_readdir  the same for readdir(), when it comes to that name
//   fails_CALL   the call CALL fails with the errno in this file; with EINTR, every second time
//   NAME.test    line N has the addresses that look-up N of this name finds, with spaces between
//                them. The last line also serves later look-ups. An empty line is a failure
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace {

template <class Function>
Function* next(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

std::string path_of(std::string_view name) {
  const char* directory = std::getenv("TALLY_ODD_SYSTEM");
  return directory == nullptr ? "" : std::string(directory) + "/" + std::string(name);
}

bool is_on(std::string_view name) { return access(path_of(name).c_str(), F_OK) == 0; }

std::vector<std::string> lines_of(std::string_view name) {
  std::ifstream file(path_of(name));
  std::vector<std::string> lines;
  for (std::string line; std::getline(file, line);) lines.push_back(line);
  return lines;
}

void wait_while_frozen(int fd) {
  struct stat status {};
  if (fstat(fd, &status) != 0 || !(S_ISREG(status.st_mode) || S_ISDIR(status.st_mode))) return;
  while (is_on("frozen")) usleep(5000);
}

std::string name_of(int fd) {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored).filename();
}

bool is_refused(int fd, std::string_view data) {
  const std::vector<std::string> text = lines_of("full");
  if (text.empty() || data.find(text.front()) == std::string_view::npos) return false;
  return name_of(fd) == "NODE.new";
}

bool fails_for(std::string_view behaviour, std::string_view name) {
  static std::atomic<int> count = 0;
  const int before = errno;
  const std::vector<std::string> lines = lines_of(behaviour);
  const bool fails = lines.size() == 2 && lines[0] == name && count++ >= std::stoi(lines[1]);
  errno = fails ? EIO : before;
  return fails;
}

// Returns true, and sets errno, if the call shall fail.
bool is_failing(const std::string& call) {
  thread_local std::string interrupted;
  const int before = errno;
  const std::vector<std::string> lines = lines_of("fails_" + call);
  errno = before;
  if (lines.empty()) return false;
  const int code = std::stoi(lines.front());
  if (code == EINTR && std::exchange(interrupted, interrupted == call ? "" : call) == call)
    return false;
  errno = code;
  return true;
}

template <class Result, class... Arguments>
Result unless_failing(const char* call, Arguments... arguments) {
  return is_failing(call) ? -1 : next<Result(Arguments...)>(call)(arguments...);
}

}  // namespace

// The C library declares these functions with reserved names for their parameters.
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
extern "C" {

int epoll_pwait2(int epoll, epoll_event* events, int count, const timespec* timeout,
                 const sigset_t* signals) {
  if (is_failing("epoll_pwait2")) return -1;
  if (!is_on("old_kernel")) {
    return next<decltype(epoll_pwait2)>("epoll_pwait2")(epoll, events, count, timeout, signals);
  }
  errno = ENOSYS;
  return -1;
}

int epoll_create1(int flags) { return unless_failing<int>("epoll_create1", flags); }

int epoll_ctl(int epoll, int operation, int fd, epoll_event* event) {
  if (operation != EPOLL_CTL_DEL && is_failing("epoll_ctl")) return -1;
  return next<int(int, int, int, epoll_event*)>("epoll_ctl")(epoll, operation, fd, event);
}

int eventfd(unsigned count, int flags) { return unless_failing<int>("eventfd", count, flags); }

int signalfd(int fd, const sigset_t* signals, int flags) {
  return unless_failing<int>("signalfd", fd, signals, flags);
}

int pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*run)(void*),
                   void* argument) {
  const int result = unless_failing<int>("pthread_create", thread, attributes, run, argument);
  return result < 0 ? errno : result;
}

int accept4(int fd, sockaddr* address, socklen_t* bytes, int flags) {
  return unless_failing<int>("accept4", fd, address, bytes, flags);
}

ssize_t recv(int fd, void* data, size_t length, int flags) {
  return unless_failing<ssize_t>("recv", fd, data, length, flags);
}

ssize_t send(int fd, const void* data, size_t length, int flags) {
  return unless_failing<ssize_t>("send", fd, data, length, flags);
}

ssize_t getrandom(void* data, size_t length, unsigned flags) {
  return unless_failing<ssize_t>("getrandom", data, length, flags);
}

ssize_t write(int fd, const void* data, size_t length) {
  wait_while_frozen(fd);
  return next<decltype(write)>("write")(fd, data, length);
}

ssize_t pwrite(int fd, const void* data, size_t length, off_t offset) {
  wait_while_frozen(fd);
  if (!is_refused(fd, {static_cast<const char*>(data), length})) {
    return next<decltype(pwrite)>("pwrite")(fd, data, length, offset);
  }
  errno = ENOSPC;
  return -1;
}

ssize_t pread(int fd, void* data, size_t length, off_t offset) {
  const std::vector<std::string> prefix = lines_of("bad_read");
  if (prefix.empty() || !name_of(fd).starts_with(prefix.front())) {
    return next<decltype(pread)>("pread")(fd, data, length, offset);
  }
  errno = EIO;
  return -1;
}

int fsync(int fd) {
  wait_while_frozen(fd);
  return next<int(int)>("fsync")(fd);
}

int fdatasync(int fd) {
  wait_while_frozen(fd);
  return next<int(int)>("fdatasync")(fd);
}

int unlinkat(int directory, const char* name, int flags) {
  wait_while_frozen(directory);
  return next<int(int, const char*, int)>("unlinkat")(directory, name, flags);
}

int openat(int directory, const char* name, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  if (is_failing("openat")) return -1;
  if ((flags & O_CREAT) == 0 || !is_on("no_inodes") || faccessat(directory, name, F_OK, 0) == 0) {
    return next<int(int, const char*, int, ...)>("openat")(directory, name, flags, mode);
  }
  errno = ENOSPC;
  return -1;
}

int fstatvfs(int fd, struct statvfs* status) {
  const int result = unless_failing<int>("fstatvfs", fd, status);
  if (result == 0 && is_on("no_inodes")) {
    status->f_files = 100;
    status->f_ffree = status->f_favail = 0;
  }
  if (result == 0 && is_on("no_size")) status->f_blocks = status->f_bfree = status->f_bavail = 0;
  return result;
}

int fstatat(int directory, const char* name, struct stat* status, int flags) {
  if (fails_for("bad_stat", name)) return -1;
  return next<int(int, const char*, struct stat*, int)>("fstatat")(directory, name, status, flags);
}

dirent* readdir(DIR* directory) {
  dirent* entry = next<dirent*(DIR*)>("readdir")(directory);
  return entry != nullptr && fails_for("bad_readdir", entry->d_name) ? nullptr : entry;
}

int getaddrinfo(const char* name, const char* port, const addrinfo* hints, addrinfo** list) {
  auto* real = next<decltype(getaddrinfo)>("getaddrinfo");
  const bool is_odd = name != nullptr && std::string_view(name).ends_with(".test") &&
                      (hints->ai_flags & AI_NUMERICHOST) == 0;
  if (!is_odd) return real(name, port, hints, list);
  static std::atomic<size_t> count = 0;
  const std::vector<std::string> lines = lines_of(name);
  std::istringstream words(lines.empty() ? "" : lines[std::min(count++, lines.size() - 1)]);
  *list = nullptr;
  addrinfo** end = list;
  for (std::string word; words >> word && real(word.c_str(), port, hints, end) == 0;) {
    while (*end != nullptr) end = &(*end)->ai_next;
  }
  return *list == nullptr ? EAI_AGAIN : 0;
}

}  // extern "C"
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
