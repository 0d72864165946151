// A server that prints what differs between real computers. Its output is part of a run's digest.

#include <unistd.h>

#include <cstdio>
#include <random>
#include <thread>
#include <vector>

namespace {

void print_surroundings() {
  std::random_device device;
  std::vector<char> small(16);
  std::vector<char> large(256 << 10);  // malloc() takes this size from mmap()
  std::fprintf(stderr, "random %u, stack %p, heap %p, mapping %p, libc %p, code %p\n", device(),
               static_cast<void*>(&device), static_cast<void*>(small.data()),
               static_cast<void*>(large.data()), static_cast<void*>(stderr),
               reinterpret_cast<void*>(&print_surroundings));
}

}  // namespace

int main() {
  for (;;) {
    print_surroundings();
    std::thread(print_surroundings).join();
    usleep(500'000);
  }
}
