// Tests that the log reports how many of its lines were lost because stderr was blocked.
#include "net/system/logger.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "net/posix/posix_platform.h"

namespace tally {
namespace {

using testing::EndsWith;
using testing::HasSubstr;

// Redirects stderr to a pipe for as long as this object exists.
class StderrCapture {
 public:
  StderrCapture() : stderr_(dup(STDERR_FILENO)) {
    int ends[2];
    EXPECT_EQ(pipe2(ends, O_CLOEXEC | O_NONBLOCK), 0);
    dup2(ends[1], STDERR_FILENO);
    close(ends[1]);
    reader_ = ends[0];
  }
  ~StderrCapture() {
    dup2(stderr_, STDERR_FILENO);
    close(stderr_);
    close(reader_);
  }

  // Returns everything that was written to the pipe since the last call.
  std::string read_all() const {
    std::string all;
    char part[4096];
    for (ssize_t bytes = 0; (bytes = read(reader_, part, sizeof(part))) > 0;) {
      all.append(part, static_cast<size_t>(bytes));
    }
    return all;
  }

 private:
  const int stderr_;
  int reader_ = -1;
};

TEST(Logger, ReportsHowManyLinesWereLost) {
  const StderrCapture pipe;
  PosixPlatform platform;
  Logger logger(platform, NodeId(3));
  constexpr int kLineCount = 200;
  for (int i = 0; i < kLineCount; ++i) logger.line("info", std::string(2000, 'x'));
  std::string written;
  const auto read_until = [&](const auto& is_done) {
    for (int i = 0; i < 20'000 && !is_done(); ++i, usleep(1000)) written += pipe.read_all();
  };
  read_until([&] { return written.size() > 150'000; });
  logger.line("info", "hello");
  read_until([&] { return written.ends_with("hello\n"); });
  const auto written_count = std::count(written.begin(), written.end(), '\n') - 2;
  ASSERT_LT(written_count, kLineCount);
  EXPECT_THAT(written, HasSubstr(" warning node=3 " + std::to_string(kLineCount - written_count) +
                                 " earlier lines could not be written\n"));
  EXPECT_THAT(written, EndsWith(" info node=3 hello\n"));
  written.clear();
  logger.line("info", "again");
  read_until([&] { return written.ends_with("again\n"); });
  EXPECT_THAT(written, testing::Not(HasSubstr("warning")));
}

}  // namespace
}  // namespace tally
