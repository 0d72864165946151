// The archive's bin/tallysim, which is linked statically. It starts the real program with the
// archive's own loader. Linux cannot do so, because an ELF file cannot name a loader relative to
// itself. archive.py explains where the files lie.

#include <sys/auxv.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

namespace {

constexpr int kExitEnvironment = 3;

int fail(const char* path) {
  std::fprintf(stderr,
               "tallysim: %s: %s. Keep the archive's folders together, and link to bin/tallysim "
               "instead of copying it\n",
               path, std::strerror(errno));
  return kExitEnvironment;
}

}  // namespace

int main(int argc, char** argv) {
  // This is the path that execve() got. Unlike /proc/self/exe, it needs no mount.
  const auto* started = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
  char own_path[PATH_MAX];
  if (realpath(started, own_path) == nullptr) return fail(started);
  const std::string folder(own_path, std::strrchr(own_path, '/'));
  const std::string top = folder.substr(0, folder.rfind('/'));
  const std::string loader = top + "/lib/loader/tallysim";
  std::string program = top + "/lib/tallysim";

  setenv("GCONV_PATH", (top + "/lib/gconv").c_str(), 1);  // iconv's modules must fit our glibc

  char keep_name[] = "--argv0";
  std::vector<char*> words{argv[0], keep_name, argv[0], program.data()};
  words.insert(words.end(), argv + 1, argv + argc + 1);
  execv(loader.c_str(), words.data());
  return fail(loader.c_str());
}
