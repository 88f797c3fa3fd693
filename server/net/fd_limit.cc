#include "server/net/fd_limit.h"

#include <glog/logging.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace raftkv::server {

void lift_soft_fd_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);  // raise_fd_limit() warns if the limit stays too low
}

size_t raise_fd_limit(size_t clients) {
  const rlim_t wanted = clients + kReservedDescriptors;
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
    LOG(WARNING) << "could not read the open file limit: " << std::strerror(errno);
    return clients;
  }
  if (limit.rlim_cur < wanted) {
    const rlimit before = limit;
    limit.rlim_cur = wanted;
    limit.rlim_max = std::max(before.rlim_max, wanted);
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
      // Without the privilege to raise the hard limit, the soft limit can still be raised to it.
      limit = {.rlim_cur = std::min(before.rlim_max, wanted), .rlim_max = before.rlim_max};
      if (setrlimit(RLIMIT_NOFILE, &limit) != 0) limit = before;
    }
  }
  if (limit.rlim_cur >= wanted) return clients;
  const size_t open_files = limit.rlim_cur;
  const size_t fit = clients_that_fit(open_files);
  LOG(WARNING) << "reducing maxclients from " << clients << " to " << fit
               << ": the open file limit is " << open_files
               << " and could not be increased. Increase it to " << wanted
               << " (ulimit -n, LimitNOFILE= in systemd, --ulimit nofile= in Docker), or reduce"
               << " --maxclients";
  return std::min(fit, clients);
}

}  // namespace raftkv::server
