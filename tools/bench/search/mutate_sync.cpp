// Preloaded into a server, this library breaks one of its syncs. MUTATION is "drop-SITE", or
// "ignore-SITE" to hide its errors. If it is empty, each site is reported as a reached assertion.
//
// A site is named by the call and the file, such as "fdatasync-file-wal". Unlike an address, that
// is the same in every build. A directory is named by the file that was last synced, as in
// "fsync-directory-after-wal". In MUTATION, `*` stands for any text.
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cctype>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace {

// std::string would make every start of a C program load the C++ library.
using Text = std::array<char, 512>;

// Leaves out the parts that begin with a digit: "wal-001f.new" becomes "wal.new".
Text name_of_file(int fd) {
  Text link{};
  Text path{};
  Text name{};
  std::snprintf(link.data(), link.size(), "/proc/self/fd/%d", fd);
  if (readlink(link.data(), path.data(), path.size() - 1) < 0) return name;
  char* out = name.data();
  for (const char* in = basename(path.data()); *in != '\0' && *in != ' ';) {
    if (std::ispunct(in[0]) != 0 && std::isdigit(in[1]) != 0) {
      in += 1 + std::strcspn(in + 1, ".- ");
    } else {
      *out++ = *in++;
    }
  }
  return name;
}

Text site_of(const char* call, int fd) {
  static thread_local Text last_file{"start"};
  struct stat status {};
  const bool is_directory = fstat(fd, &status) == 0 && S_ISDIR(status.st_mode);
  if (!is_directory) last_file = name_of_file(fd);
  Text site{};
  std::snprintf(site.data(), site.size(), "%s-%s%.255s", call,
                is_directory ? "directory-after-" : "file-", last_file.data());
  return site;
}

void report_site(const Text& site) {
  const char* path = std::getenv("ANTITHESIS_SDK_LOCAL_OUTPUT");
  const int fd = path == nullptr ? -1 : open(path, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (fd < 0) return;
  dprintf(fd, R"({"antithesis_assert": {"assert_type": "reachable", "message": "%s"}}%s)",
          site.data(), "\n");
  close(fd);
}

int mutated_sync(int number, const char* call, int fd) {
  const Text site = site_of(call, fd);
  const char* mutation = std::getenv("MUTATION");
  if (mutation == nullptr) mutation = "";
  if (*mutation == '\0') report_site(site);
  const auto is = [&](const char* kind) {
    const size_t length = std::strlen(kind);
    return std::strncmp(mutation, kind, length) == 0 &&
           fnmatch(mutation + length, site.data(), 0) == 0;
  };
  if (is("drop-")) return 0;
  return syscall(number, fd) == 0 || is("ignore-") ? 0 : -1;
}

}  // namespace

extern "C" int fsync(int fd) { return mutated_sync(SYS_fsync, "fsync", fd); }
extern "C" int fdatasync(int fildes) { return mutated_sync(SYS_fdatasync, "fdatasync", fildes); }
