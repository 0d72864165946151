#include "core/cli/allowance.h"

#include <gtest/gtest.h>

#include <filesystem>

namespace tally::sim {
namespace {

class Allowance : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    put("proc/meminfo", "MemTotal: 90 kB\nMemAvailable: 10 kB");
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  void put(const std::filesystem::path& name, const std::string& text) const {
    std::filesystem::create_directories(root_ / name.parent_path());
    std::ofstream(root_ / name) << text << "\n";
  }

  std::string root_ = testing::TempDir() + "allowance-XXXXXX";
};

TEST_F(Allowance, TheTightestGroupAboveTheProcessCounts) {
  const unsigned all = allowed_processor_count(root_);
  put("proc/self/cgroup", "0::/pod/job");
  put("sys/fs/cgroup/pod/job/cpu.max", "max 100000");
  put("sys/fs/cgroup/pod/job/memory.max", "max");
  EXPECT_EQ(allowed_processor_count(root_), all);
  EXPECT_EQ(free_memory_bytes(root_), 10240U);

  put("sys/fs/cgroup/cpu.max", "150000 100000");
  EXPECT_EQ(allowed_processor_count(root_), std::min(all, 2U));
  put("sys/fs/cgroup/pod/cpu.max", "50000 100000");
  put("sys/fs/cgroup/pod/memory.max", "5000");
  put("sys/fs/cgroup/pod/memory.current", "4900");
  put("sys/fs/cgroup/pod/memory.stat", "anon 4877\ninactive_file 20\nactive_file 3");
  EXPECT_EQ(allowed_processor_count(root_), 1U);
  EXPECT_EQ(free_memory_bytes(root_), 123U);
}

TEST_F(Allowance, AContainerWithTheFirstVersionSeesItsGroupAtTheTop) {
  put("proc/self/cgroup", "4:memory:/docker/a\n1:cpu,cpuacct:/docker/a\n0::/");
  put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "100000");
  put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000");
  put("sys/fs/cgroup/memory/memory.limit_in_bytes", "5000");
  put("sys/fs/cgroup/memory/memory.usage_in_bytes", "5100");
  EXPECT_EQ(allowed_processor_count(root_), 1U);
  EXPECT_EQ(free_memory_bytes(root_), 0U);
}

}  // namespace
}  // namespace tally::sim
