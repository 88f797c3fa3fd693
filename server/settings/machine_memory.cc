#include "server/settings/machine_memory.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string_view>
#include "base/parse_number.h"

namespace raftkv::server {

namespace {

// A file with one number; UINT64_MAX if it is not there, or says "max".
uint64_t read_cgroup_limit_file(const std::string& path) {
  std::ifstream file(path);
  std::string text;
  file >> text;
  uint64_t limit = 0;
  return parse_number(text, limit) ? limit : UINT64_MAX;
}

// Returns the smallest limit of the cgroup `group` and its ancestors. In a container the path may
// be that of the host, and some of its folders don't exist: these are skipped. The folder `root`
// always exists.
uint64_t smallest_limit_up_to_root(const std::string& root, std::string group, const char* file) {
  uint64_t smallest = read_cgroup_limit_file(root + "/" + file);
  while (group.size() > 1) {
    smallest = std::min(smallest, read_cgroup_limit_file(root + group + "/" + file));
    group.resize(group.rfind('/'));
  }
  return smallest;
}

}  // namespace

// Lines are "hierarchy:controllers:/path"; version 2 is the hierarchy 0 without controllers.
uint64_t control_group_limit(const std::string& root) {
  const std::string groups = root + "/sys/fs/cgroup";
  uint64_t smallest = UINT64_MAX;
  std::ifstream file(root + "/proc/self/cgroup");
  for (std::string line; std::getline(file, line);) {
    const size_t controllers = line.find(':');
    const size_t path = line.find(":/", controllers + 1);
    if (controllers == std::string::npos || path == std::string::npos) continue;
    const std::string named = "," + line.substr(controllers + 1, path - controllers - 1) + ",";
    if (named == ",,") {
      smallest = std::min(smallest,
                          smallest_limit_up_to_root(groups, line.substr(path + 1), "memory.max"));
    } else if (named.find(",memory,") != std::string::npos) {
      smallest =
          std::min(smallest, smallest_limit_up_to_root(groups + "/memory", line.substr(path + 1),
                                                       "memory.limit_in_bytes"));
    }
  }
  return smallest;
}

uint64_t usable_memory() {
  const uint64_t machine =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  rlimit address_space{};
  const bool known = getrlimit(RLIMIT_AS, &address_space) == 0;
  return std::min({machine, control_group_limit(), known ? address_space.rlim_cur : UINT64_MAX});
}

}  // namespace raftkv::server
