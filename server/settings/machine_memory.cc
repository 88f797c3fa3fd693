#include "server/settings/machine_memory.h"

#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string_view>
#include "base/parse_number.h"

namespace raftkv::server {

namespace {

// A number in a file, after `skipped` others; UINT64_MAX if it is not there, or is "max" or -1.
uint64_t read_cgroup_limit_file(const std::string& path, int skipped = 0) {
  std::ifstream file(path);
  std::string text;
  for (int word = 0; word <= skipped; ++word) file >> text;
  uint64_t limit = 0;
  return parse_number(text, limit) ? limit : UINT64_MAX;
}

// Reads a limit from the folder of a cgroup; UINT64_MAX: none.
using ReadLimit = uint64_t (*)(const std::string& folder, bool version_2);

uint64_t read_memory_limit(const std::string& folder, bool version_2) {
  return read_cgroup_limit_file(folder + (version_2 ? "/memory.max" : "/memory.limit_in_bytes"));
}

uint64_t read_cpu_quota_percent(const std::string& folder, bool version_2) {
  const uint64_t quota =
      read_cgroup_limit_file(folder + (version_2 ? "/cpu.max" : "/cpu.cfs_quota_us"));
  const uint64_t period = version_2 ? read_cgroup_limit_file(folder + "/cpu.max", 1)
                                    : read_cgroup_limit_file(folder + "/cpu.cfs_period_us");
  return quota == UINT64_MAX || period == 0 ? UINT64_MAX
                                            : std::max<uint64_t>(100 * quota / period, 1);
}

// Returns the smallest limit of the process's cgroup and its ancestors. In a container the path may
// be that of the host, and some of its folders don't exist: these are skipped.
uint64_t smallest_cgroup_limit(const std::string& root, const std::string& controller,
                               ReadLimit read_limit) {
  uint64_t smallest = UINT64_MAX;
  std::ifstream file(root + "/proc/self/cgroup");
  // Lines are "hierarchy:controllers:/path"; version 2 is the hierarchy 0 without controllers.
  for (std::string line; std::getline(file, line);) {
    const size_t controllers = line.find(':');
    const size_t path = line.find(":/", controllers + 1);
    if (controllers == std::string::npos || path == std::string::npos) continue;
    const std::string named = "," + line.substr(controllers + 1, path - controllers - 1) + ",";
    const bool version_2 = named == ",,";
    if (!version_2 && !named.contains("," + controller + ",")) continue;
    const std::string top = root + "/sys/fs/cgroup/" + (version_2 ? "" : controller);
    for (std::string group = line.substr(path + 1);; group.resize(group.rfind('/'))) {
      smallest = std::min(smallest, read_limit(top + group, version_2));
      if (group.empty()) break;
    }
  }
  return smallest;
}

}  // namespace

uint64_t control_group_limit(const std::string& root) {
  return smallest_cgroup_limit(root, "memory", read_memory_limit);
}

uint64_t cpu_quota_percent(const std::string& root) {
  return smallest_cgroup_limit(root, "cpu", read_cpu_quota_percent);
}

uint64_t usable_cores(const std::string& root) {
  cpu_set_t allowed;
  const bool known = sched_getaffinity(0, sizeof allowed, &allowed) == 0;
  const auto cores =
      static_cast<uint64_t>(known ? CPU_COUNT(&allowed) : sysconf(_SC_NPROCESSORS_ONLN));
  return std::min(cores, std::max<uint64_t>(cpu_quota_percent(root) / 100, 1));
}

uint64_t usable_memory() {
  const uint64_t machine =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  rlimit address_space{};
  const bool known = getrlimit(RLIMIT_AS, &address_space) == 0;
  return std::min({machine, control_group_limit(), known ? address_space.rlim_cur : UINT64_MAX});
}

}  // namespace raftkv::server
