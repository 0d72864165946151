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
  constexpr int kLineCount = 100;
  for (int i = 0; i < kLineCount; ++i) logger.line("info", std::string(2000, 'x'));
  const std::string written = pipe.read_all();
  const auto written_count = std::count(written.begin(), written.end(), '\n');
  ASSERT_LT(written_count, kLineCount);
  logger.line("info", "hello");
  const std::string after = pipe.read_all();
  EXPECT_THAT(after, HasSubstr(" warning node=3 " + std::to_string(kLineCount - written_count) +
                               " earlier lines could not be written\n"));
  EXPECT_THAT(after, EndsWith(" info node=3 hello\n"));
  logger.line("info", "again");
  EXPECT_THAT(pipe.read_all(), testing::Not(HasSubstr("warning")));
}

}  // namespace
}  // namespace tally
