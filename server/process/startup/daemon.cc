#include "server/process/startup/daemon.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <jemalloc/jemalloc.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <thread>
#include <utility>

#include "server/net/sockets.h"

// Null in a build without jemalloc.
#pragma weak mallctl

namespace raftkv::server {
namespace {

bool redirect_stream(int stream, const std::string& path, int flags) {
  const Descriptor file(::open(path.c_str(), flags | O_CLOEXEC, 0600));
  return file.valid() && ::dup2(file.get(), stream) >= 0;
}

// A new file gets `mode`, regardless of the stricter umask that protects the data.
bool append_stderr_to(const std::string& path, unsigned mode = 0600) {
  const Descriptor created(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (created.valid()) ::fchmod(created.get(), mode);
  return redirect_stream(STDERR_FILENO, path, O_WRONLY | O_APPEND | O_CREAT);
}

// Redis opens its log for each line, so its logrotate rules rename the file and send no signal.
// This has its own thread, which is never joined, because the log's file system may hang.
[[noreturn]] void follow_log_rotation(const std::string& logfile, unsigned mode) {
  while (true) {
    std::this_thread::sleep_for(std::chrono::seconds(1));
    append_stderr_to(logfile, mode);
  }
}

// Otherwise a socket or a data file would get the number of a closed stream, and then receive log
// lines, or be replaced when that stream is redirected.
void open_closed_standard_streams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) < 0) ::open("/dev/null", O_RDWR);  // takes the lowest free number
  }
}

}  // namespace

Daemon::Daemon(const RedisOptions& redis, unsigned umask)
    : detaches_(redis.daemonize && !redis.supervised),
      logs_to_stdout_(redis.used && redis.logfile.empty()),
      logfile_(redis.in_dir(redis.logfile)),
      log_mode_(0666 & ~umask),
      pidfile_(redis.in_dir(redis.pidfile)) {}

Daemon::~Daemon() {
  if (wrote_pidfile_) ::unlink(pidfile_.c_str());
  if (!unix_socket_.empty()) ::unlink(unix_socket_.c_str());
  close_kept_sockets();
}

Result<> Daemon::start(bool restarted) {
  open_closed_standard_streams();
  if (detaches_ && !restarted) RAFTKV_TRY(detach());
  if (logs_to_stdout_) ::dup2(STDOUT_FILENO, STDERR_FILENO);
  if (logfile_.empty()) return {};
  if (!append_stderr_to(logfile_, log_mode_)) {
    return std::unexpected(
        fmt::format("could not open the logfile {}: {}", logfile_, std::strerror(errno)));
  }
  if (std::error_code unused; std::filesystem::is_regular_file(logfile_, unused)) {
    std::thread(follow_log_rotation, logfile_, log_mode_).detach();
  }
  return {};
}

Result<> Daemon::detach() {
  std::array<int, 2> ends{-1, -1};
  const pid_t child = ::pipe2(ends.data(), O_CLOEXEC) == 0 ? ::fork() : -1;
  const Descriptor from_child(ends[0]);
  parent_ = Descriptor(ends[1]);
  if (child < 0)
    return std::unexpected(fmt::format("could not daemonize: {}", std::strerror(errno)));
  if (child == 0) {
    ::setsid();
    // fork() has ended the allocator's background thread (server/allocator.cc).
    bool enabled = true;
    if (mallctl != nullptr)
      mallctl("background_thread", nullptr, nullptr, &enabled, sizeof enabled);
    return {};
  }
  parent_.close();
  if (char byte = 0; ::read(from_child.get(), &byte, 1) == 1) ::_exit(0);
  int status = 0;
  const bool exited = ::waitpid(child, &status, 0) == child && WIFEXITED(status);
  if (!logfile_.empty()) fmt::print(stderr, "raftkv-server: could not start; see {}\n", logfile_);
  ::_exit(exited ? WEXITSTATUS(status) : 1);
}

void Daemon::started(std::string unix_socket) {
  unix_socket_ = std::move(unix_socket);
  if (!pidfile_.empty()) {
    std::error_code unused;
    const bool written = (std::ofstream(pidfile_) << ::getpid() << '\n').flush().good();
    // As in Redis, this is not fatal. The path may also be /dev/null, which must stay as it is.
    PLOG_IF(WARNING, !written) << "could not write the pidfile " << pidfile_;
    wrote_pidfile_ = written && std::filesystem::is_regular_file(pidfile_, unused);
    if (wrote_pidfile_) ::chmod(pidfile_.c_str(), 0644);
  }
  if (!parent_.valid()) return;
  redirect_stream(STDIN_FILENO, "/dev/null", O_RDONLY);
  redirect_stream(STDOUT_FILENO, "/dev/null", O_WRONLY);
  if (logfile_.empty()) append_stderr_to("/dev/null");
  std::ignore = ::write(parent_.get(), "", 1);
  parent_.close();
}

}  // namespace raftkv::server
