#include "server/process/log_output.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace raftkv::server {
namespace {

struct LevelNames {
  std::string_view word;
  std::string_view journal_prefix;  // the priority of syslog, see sd-daemon(3)
};
// By glog's severity.
constexpr std::array<LevelNames, google::NUM_SEVERITIES> kLevelNames = {
    {{"info", "<6>"}, {"warning", "<4>"}, {"error", "<3>"}, {"fatal", "<2>"}}};

// True if stderr is systemd's journal. Compares device and inode with $JOURNAL_STREAM, because
// processes whose stderr is redirected inherit that variable, too.
bool stderr_is_journal() {
  const char* const stream = std::getenv("JOURNAL_STREAM");
  struct stat file_stat = {};
  return stream != nullptr && fstat(STDERR_FILENO, &file_stat) == 0 &&
         stream == fmt::format("{}:{}", file_stat.st_dev, file_stat.st_ino);
}

class StderrSink final : public google::LogSink {
 public:
  StderrSink(LogFormat format, bool journal) : format_(format), journal_(journal) {}

  using google::LogSink::send;
  void send(google::LogSeverity severity, const char* /*path*/, const char* file, int line,
            const google::LogMessageTime& time, const char* message, size_t length) override {
    const LevelNames& level = kLevelNames.at(static_cast<size_t>(severity));
    std::string text(message, length);
    if (format_ == LogFormat::kJson) {
      // Scripts and clients can bring invalid UTF-8 into a message.
      const std::string quoted =
          nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
      text =
          fmt::format(R"({{"time":"{:%FT%T}.{:06}Z","level":"{}","source":"{}:{}","message":{}}})",
                      fmt::gmtime(time.timestamp()), time.usec(), level.word, file, line, quoted);
    } else {
      // Replaces newline and NUL. Both end a journal entry, so a Lua script could forge the next
      // entry and its priority.
      std::ranges::replace_if(
          text, [](char c) { return c == '\n' || c == '\0'; }, ' ');
    }
    text = fmt::format("{}{}\n", journal_ ? level.journal_prefix : "", text);
    (void)std::fwrite(text.data(), 1, text.size(), stderr);
  }

 private:
  const LogFormat format_;
  const bool journal_;
};

}  // namespace

bool start_log_output(LogFormat format) {
  const bool journal = stderr_is_journal();
  if (!FLAGS_logtostderr || (format == LogFormat::kText && !journal)) return false;
  // Never destroyed, because threads may log while the process exits.
  static auto* const sink = new StderrSink(format, journal);
  google::AddLogSink(sink);
  for (int severity = 0; severity < google::NUM_SEVERITIES; ++severity) {
    google::SetLogDestination(severity, "");
  }
  FLAGS_logtostderr = false;
  FLAGS_stderrthreshold = google::NUM_SEVERITIES;
  return true;
}

}  // namespace raftkv::server
