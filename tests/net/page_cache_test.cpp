// After a failed sync, Linux keeps pages in its cache that never reach the disk. So recovery must
// not find any page of the data directory there.

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "net/posix/posix_platform.h"

namespace tally {
namespace {

constexpr size_t kFileBytes = 256 << 10;

bool has_cached_page(int fd) {
  void* mapped = mmap(nullptr, kFileBytes, PROT_READ, MAP_SHARED, fd, 0);
  std::vector<unsigned char> pages(kFileBytes / static_cast<size_t>(getpagesize()));
  EXPECT_EQ(mincore(mapped, kFileBytes, pages.data()), 0);
  munmap(mapped, kFileBytes);
  return std::ranges::any_of(pages, [](unsigned char page) { return (page & 1) != 0; });
}

TEST(PageCache, LockingADirectoryDropsItsCachedPages) {
  std::string directory = testing::TempDir() + "tally-page-cache-XXXXXX";
  ASSERT_NE(mkdtemp(directory.data()), nullptr);
  const std::string path = directory + "/wal-0000000000000001";
  const auto write_file = [&] { std::ofstream(path) << std::string(kFileBytes, 'x'); };
  write_file();
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  fsync(fd);
  posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  const bool can_drop = !has_cached_page(fd);
  write_file();
  EXPECT_TRUE(has_cached_page(fd));
  {
    PosixPlatform platform;
    const OpenedDirectory opened = platform.open_directory(directory);
    EXPECT_TRUE(opened.directory != nullptr && opened.directory->lock()) << opened.error;
  }
  const bool is_cached = has_cached_page(fd);
  close(fd);
  std::filesystem::remove_all(directory);
  if (!can_drop) GTEST_SKIP() << "this file system lives in the page cache";
  EXPECT_FALSE(is_cached);
}

}  // namespace
}  // namespace tally
