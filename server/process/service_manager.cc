#include "server/process/service_manager.h"

#include <glog/logging.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <cstddef>
#include <cstdlib>
#include <mutex>
#include <utility>

#include "base/check.h"
#include "base/parse_number.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

// systemd drops a datagram of more than 4 KiB.
constexpr size_t kStatusBytesMax = 1024;
constexpr uint32_t kPingsPerTimeout = 4;

std::string environment_value(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

// Returns systemd's watchdog timeout; 0 if there is none, or it is meant for another process.
int64_t watchdog_timeout_us() {
  const std::string pid = environment_value("WATCHDOG_PID");
  if (!pid.empty() && pid != std::to_string(getpid())) return 0;
  int64_t timeout_us = 0;
  return parse_number(environment_value("WATCHDOG_USEC"), timeout_us) ? timeout_us : 0;
}

}  // namespace

ServiceManager::ServiceManager() : address_(environment_value("NOTIFY_SOCKET")) {
  if (address_.empty() || address_.size() > sizeof(sockaddr_un::sun_path)) return;
  if (address_.front() == '@') address_.front() = '\0';  // the abstract namespace
  socket_ = Descriptor(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const std::chrono::microseconds interval(watchdog_timeout_us() / kPingsPerTimeout);
  if (!present() || interval.count() <= 0) return;
  RAFTKV_CHECK(pthread_getcpuclockid(pthread_self(), &main_cpu_clock_) == 0,
               "could not get the main thread's CPU clock");
  watchdog_ = std::jthread(
      [this, interval](const std::stop_token& stop) { feed_watchdog(stop, interval); });
}

void ServiceManager::ready() {
  if (!ready_.exchange(true)) send("READY=1");
}

// A minute also covers the steps that report no progress, such as the sync of a large file.
void ServiceManager::extend_timeout(uint64_t progress) {
  if (progress != last_progress_sent_ && send("EXTEND_TIMEOUT_USEC=60000000", MSG_DONTWAIT))
    last_progress_sent_ = progress;
}

void ServiceManager::show(std::string status) {
  status.resize(std::min(status.size(), kStatusBytesMax));
  // A line break would begin another message, and systemd refuses invalid UTF-8.
  std::ranges::replace_if(status, [](char c) { return c < ' ' || c > '~'; }, ' ');
  if (status != last_status_sent_ && send("STATUS=" + status, MSG_DONTWAIT))
    last_status_sent_ = std::move(status);
}

void ServiceManager::reloaded(const std::string& error) const {
  const std::string directory = environment_value("RUNTIME_DIRECTORY");
  if (!present() || directory.empty()) return;
  const auto written =
      storage::replace_file(directory + "/reload-result", error.empty() ? "" : error + "\n", 0600);
  if (!written) LOG(WARNING) << written.error();
}

void ServiceManager::stopping() const {
  send("STOPPING=1");
}

bool ServiceManager::send(std::string_view message, int flags) const {
  if (!present()) return false;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  address_.copy(address.sun_path, sizeof address.sun_path);
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address_.size());
  while (sendto(socket_.get(), message.data(), message.size(), flags | MSG_NOSIGNAL,
                reinterpret_cast<const sockaddr*>(&address), length) < 0) {
    if (errno != EINTR) return false;
  }
  return true;
}

// Pings systemd's watchdog as long as the main thread's CPU time grows, as it does even when idle,
// by its timers. Requiring an event loop turn would be wrong: all nodes apply the same long
// command, so all would be killed together, and again at each start.
//
// Until ready() the ping is unconditional. After a restart in place systemd's watchdog is already
// running, and the main thread may wait long for the disk or a name server.
void ServiceManager::feed_watchdog(const std::stop_token& stop,
                                   std::chrono::microseconds interval) const {
  std::mutex mutex;
  std::condition_variable_any pause;
  std::unique_lock lock(mutex);
  timespec before{};
  while (!stop.stop_requested()) {
    timespec used{};
    clock_gettime(main_cpu_clock_, &used);
    if (!ready_ || used.tv_sec != before.tv_sec || used.tv_nsec != before.tv_nsec) {
      send("WATCHDOG=1", MSG_DONTWAIT);
    }
    before = used;
    pause.wait_for(lock, stop, interval, [] { return false; });
  }
}

}  // namespace raftkv::server
