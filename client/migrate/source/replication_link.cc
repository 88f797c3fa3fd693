#include "client/migrate/source/replication_link.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "base/printable_key.h"

namespace raftkv::client {
namespace {

constexpr std::chrono::milliseconds kLinkTick{100};
// How long a broken link tries to reconnect. Then it ends, so that the caller can look for a new
// primary.
constexpr std::chrono::seconds kReconnectTime{5};
constexpr size_t kLinkLineBytesMax = 4096;
// How long the link stays away from a server that shuts down, which looks for replicas each 100 ms.
constexpr std::chrono::seconds kShutdownTime{1};

bool is_shutting_down(const RedisSource::Options& options) {
  const auto server = RedisSource::open(options);
  return server && server->info().number("shutdown_in_milliseconds");
}

}  // namespace

ReplicationLink::ReplicationLink(RedisSource::Options source, Position from, std::string spool_dir)
    : options_(std::move(source)),
      spool_dir_(std::move(spool_dir)),
      received_(from.offset),
      position_(std::move(from)),
      thread_([this](std::stop_token stop) {
        stop_ = std::move(stop);
        run();
      }) {}

ReplicationLink::Start ReplicationLink::start() {
  std::unique_lock lock(mutex_);
  started_.wait(lock, [this] { return start_.has_value(); });
  return *start_;
}

ReplicationLink::Position ReplicationLink::position() const {
  const std::lock_guard lock(mutex_);
  return position_;
}

std::optional<ReplicationLink::End> ReplicationLink::end() const {
  const std::lock_guard lock(mutex_);
  return end_;
}

void ReplicationLink::set_start(Start start) {
  const std::lock_guard lock(mutex_);
  if (!start_) start_ = start;
  started_.notify_one();
}

void ReplicationLink::run() {
  Result<> done = rdb_.open(spool_dir_);
  if (done) done = stream_.open(spool_dir_);
  spool_failed_ = !done;
  const Result<Start> start = done ? request_psync() : std::unexpected(done.error());
  if (!start || *start == Start::kForbidden) {
    done = std::unexpected(start ? refusal_ : start.error());
  } else {
    set_start(*start);
    if (*start == Start::kCopy) done = receive_rdb();
  }
  if (done) {
    rdb_.close();
    do {
      done = receive_stream();
    } while (reconnect());
  }
  server_.reset();
  {
    const std::lock_guard lock(mutex_);
    end_ = {.reason = done.error().text, .fatal = spool_failed_};
  }
  rdb_.close();
  set_start(start.value_or(Start::kFailed));
}

// Connects, and asks for the stream after received_.
Result<ReplicationLink::Start> ReplicationLink::request_psync() {
  auto opened = RAFTKV_TRY(RedisSource::open(options_));
  server_ = std::move(opened);
  // Errors of REPLCONF are ignored: the reply to PSYNC shows whether replication is allowed.
  static_cast<void>(server_->call({"REPLCONF", "capa", "eof", "capa", "psync2"}));
  // Claim to be Valkey 9.2, which sends a replica only data that its version can load. Redis
  // refuses this option, which is harmless.
  static_cast<void>(server_->call({"REPLCONF", "version", "9.2.0"}));
  const std::string id = position().id;
  server_->connection().bypass_parser();
  server_->connection().append(std::vector<std::string>{
      "PSYNC", id.empty() ? "?" : id, id.empty() ? "-1" : std::to_string(received_ + 1)});
  input_.clear();
  last_received_ = Clock::now();
  const auto line = RAFTKV_TRY(receive_line());
  std::string word;
  Position offered;
  std::istringstream(line) >> word >> offered.id >> offered.offset;
  const std::lock_guard lock(mutex_);
  if (word == "+CONTINUE" && !id.empty()) {
    if (!offered.id.empty()) position_.id = offered.id;
    return Start::kContinue;
  }
  if (word == "+FULLRESYNC" && !offered.id.empty()) {
    if (start_) return Start::kCopy;  // the spool still belongs to the old position
    position_ = offered;
    received_ = offered.offset;
    return Start::kCopy;
  }
  refusal_ = server_->error("rejected PSYNC: " + line.substr(1)).error().text;
  if (word == "-NOPERM" || word == "-ERR") return Start::kForbidden;
  return std::unexpected(refusal_);
}

// Spools the RDB file of a full resync. It follows its length or, if diskless, lies between two
// copies of a random mark; the server then sends nothing more before the first REPLCONF ACK.
Result<> ReplicationLink::receive_rdb() {
  constexpr std::string_view kMarked = "$EOF:";
  const auto line = RAFTKV_TRY(receive_line());
  const std::string mark = line.starts_with(kMarked) ? line.substr(kMarked.size()) : "";
  std::optional<uint64_t> left = info_number(line.substr(1));
  if (mark.empty() && !left) {
    return server_->error("sent an unexpected reply instead of an RDB file: " +
                          printable_key(line));
  }
  for (;;) {
    const size_t bytes = left ? std::min<uint64_t>(*left, input_.size())
                              : input_.size() - std::min(input_.size(), mark.size());
    RAFTKV_TRY(store(rdb_, bytes));
    if (left ? (*left -= bytes) == 0 : input_ == mark) break;
    RAFTKV_TRY(receive_some());
  }
  input_.erase(0, mark.size());
  has_whole_rdb_ = true;
  return {};
}

// Spools the replication stream, and sends REPLCONF ACK each kLinkTick. Returns only with an error.
// The ACK keeps the link alive, and always names offset 0: WAIT counts a replica that has caught
// up, and FAILOVER makes such a replica the primary.
Result<> ReplicationLink::receive_stream() {
  bool asked = false;
  for (Clock::time_point acknowledged_at;;) {
    const size_t bytes = input_.size();
    // A server that shuts down sends GETACK, pauses its writes, and waits for all its replicas.
    const bool silent_after_getack =
        std::exchange(asked, input_.ends_with("GETACK\r\n$1\r\n*\r\n")) && bytes == 0;
    if (silent_after_getack && is_shutting_down(options_)) {
      const auto error = server_->error("is shutting down");
      server_.reset();
      // To reconnect at once would make the source wait for this replica again.
      std::this_thread::sleep_for(kShutdownTime);
      return error;
    }
    RAFTKV_TRY(store(stream_, bytes));
    received_ += bytes;
    if (Clock::now() - acknowledged_at >= kLinkTick) {
      acknowledged_at = Clock::now();
      server_->connection().append(std::vector<std::string>{"REPLCONF", "ACK", "0"});
    }
    RAFTKV_TRY(receive_some());
  }
}

bool ReplicationLink::reconnect() {
  const Deadline deadline = Clock::now() + kReconnectTime;
  while (!spool_failed_ && !stop_.stop_requested() && Clock::now() < deadline) {
    if (const auto start = request_psync()) return *start == Start::kContinue;
    // Backoff between attempts, until the deadline.
    std::this_thread::sleep_for(kLinkTick);
  }
  return false;
}

Result<> ReplicationLink::receive_some() {
  if (stop_.stop_requested()) return std::unexpected("the replication link is closed");
  Connection& connection = server_->connection();
  const auto waited = connection.wait(Clock::now() + kLinkTick);
  const std::string bytes = connection.take_bytes();
  input_ += bytes;
  if (!bytes.empty()) {
    last_received_ = Clock::now();
  } else if (!waited) {
    return server_->error("closed the replication link: " + waited.error().text);
  } else if (Clock::now() - last_received_ > options_.timeout) {
    return server_->error("stopped responding on the replication link");
  }
  return {};
}

// Skips the newlines by which a busy server keeps the link alive.
Result<std::string> ReplicationLink::receive_line() {
  for (;;) {
    input_.erase(0, input_.find_first_not_of("\r\n"));
    if (const size_t end = input_.find("\r\n"); end != std::string::npos) {
      std::string line = input_.substr(0, end);
      input_.erase(0, end + 2);
      return line;
    }
    if (input_.size() > kLinkLineBytesMax)
      return server_->error("does not speak the Redis protocol");
    RAFTKV_TRY(receive_some());
  }
}

// Moves the first `bytes` of input_ to `spool`.
Result<> ReplicationLink::store(Spool& spool, size_t bytes) {
  auto written = spool.write(std::string_view(input_).substr(0, bytes));
  spool_failed_ = !written;
  input_.erase(0, bytes);
  return written;
}

}  // namespace raftkv::client
