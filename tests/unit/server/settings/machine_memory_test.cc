// How much memory a process may use, according to files of the kernel.
#include "server/settings/machine_memory.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/unit/storage/snapshot/snapshot_kit.h"

namespace raftkv::server {
namespace {

class ControlGroups : public testing::Test {
 protected:
  void write(const std::string& path, const std::string& text) {
    const std::filesystem::path file = dir.path() + path;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text << "\n";
  }
  uint64_t limit() { return control_group_limit(dir.path()); }

  test::TempDir dir;
};

TEST_F(ControlGroups, WithoutThemThereIsNoLimit) {
  EXPECT_EQ(limit(), UINT64_MAX);
  write("/proc/self/cgroup", "0::/");
  EXPECT_EQ(limit(), UINT64_MAX);
  write("/sys/fs/cgroup/memory.max", "max");
  EXPECT_EQ(limit(), UINT64_MAX);
}

TEST_F(ControlGroups, OfVersionTwoTheSmallestOnTheWayCounts) {
  write("/proc/self/cgroup", "0::/system.slice/raftkv.service");
  write("/sys/fs/cgroup/system.slice/raftkv.service/memory.max", "max");
  write("/sys/fs/cgroup/system.slice/memory.max", "2000000");
  EXPECT_EQ(limit(), 2'000'000u);
  write("/sys/fs/cgroup/system.slice/raftkv.service/memory.max", "1000000");
  EXPECT_EQ(limit(), 1'000'000u);
}

TEST_F(ControlGroups, OfVersionOneThoseOfTheMemoryControllerCount) {
  write("/proc/self/cgroup", "9:cpu,cpuacct:/a\n4:memory:/docker/abc\n0::/");
  write("/sys/fs/cgroup/memory/docker/abc/memory.limit_in_bytes", "3000000");
  write("/sys/fs/cgroup/cpu/a/memory.limit_in_bytes", "1");
  EXPECT_EQ(limit(), 3'000'000u);
}

// A container sees its own limit at the top of the tree, but the path that it is told is that of
// the host.
TEST_F(ControlGroups, InAContainerTheLimitStandsAtTheTop) {
  write("/proc/self/cgroup", "4:memory:/docker/abc");
  write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "4000000");
  EXPECT_EQ(limit(), 4'000'000u);
}

TEST_F(ControlGroups, AQuotaOfProcessorTimeLimitsTheCores) {
  const uint64_t all = usable_cores(dir.path());
  write("/proc/self/cgroup", "9:cpu,cpuacct:/a\n0::/b");
  write("/sys/fs/cgroup/b/cpu.max", "max 100000");
  write("/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us", "-1");
  write("/sys/fs/cgroup/cpu/a/cpu.cfs_period_us", "100000");
  EXPECT_EQ(usable_cores(dir.path()), all);
  write("/sys/fs/cgroup/b/cpu.max", "150000 100000");
  EXPECT_EQ(usable_cores(dir.path()), 1u);
  write("/sys/fs/cgroup/b/cpu.max", "max 100000");
  write("/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us", "50000");
  EXPECT_EQ(usable_cores(dir.path()), 1u);
}

TEST(UsableMemory, IsSomeAndNotMoreThanTheControlGroupsAllow) {
  EXPECT_GT(usable_memory(), 1'000'000u);
  EXPECT_LE(usable_memory(), control_group_limit());
}

}  // namespace
}  // namespace raftkv::server
