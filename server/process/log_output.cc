#include "server/process/log_output.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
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
constexpr std::array kSeverities = {google::GLOG_INFO, google::GLOG_WARNING, google::GLOG_ERROR,
                                    google::GLOG_FATAL};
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

// Makes one line of printable ASCII. Messages quote what clients and scripts have sent, and these
// could otherwise forge a line, or control the terminal of whoever reads the log.
std::string one_line(std::string_view text) {
  std::string line;
  for (const char c : text) {
    if (c >= ' ' && c <= '~') {
      line += c;
    } else {
      line += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  return line;
}

// The types of timestamps changed in glog 0.7, which defines this macro for its users.
#ifdef GLOG_USE_GLOG_EXPORT
using GlogTime = const std::chrono::system_clock::time_point&;
time_t unix_seconds(const google::LogMessageTime& time) {
  return std::chrono::system_clock::to_time_t(time.when());
}
#else
using GlogTime = time_t;
time_t unix_seconds(const google::LogMessageTime& time) {
  return time.timestamp();
}
#endif

// Escapes the lines that glog writes into a file (--log_dir).
class EscapingLogger final : public google::base::Logger {
 public:
  explicit EscapingLogger(google::base::Logger& file) : file_(file) {}

  void Write(bool flush, GlogTime time, const char* message, size_t length) override {
    const std::string line = length == 0 ? "" : one_line({message, length - 1}) + "\n";
    file_.Write(flush, time, line.data(), line.size());
  }
  void Flush() override { file_.Flush(); }
  google::uint32 LogSize() override { return file_.LogSize(); }

 private:
  google::base::Logger& file_;
};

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
                      fmt::gmtime(unix_seconds(time)), time.usec(), level.word, file, line, quoted);
    } else {
      text = one_line(journal_ ? text : ToString(severity, file, line, time, message, length));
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
  if (!FLAGS_logtostderr) {
    for (const google::LogSeverity severity : kSeverities) {
      google::base::SetLogger(severity, new EscapingLogger(*google::base::GetLogger(severity)));
    }
    return false;
  }
  // Never destroyed, because threads may log while the process exits.
  static auto* const sink = new StderrSink(format, journal);
  google::AddLogSink(sink);
  for (const google::LogSeverity severity : kSeverities) google::SetLogDestination(severity, "");
  FLAGS_logtostderr = false;
  FLAGS_stderrthreshold = google::NUM_SEVERITIES;
  return format != LogFormat::kText || journal;
}

}  // namespace raftkv::server
