#include "server/process/loop/event_reporter.h"

#include <glog/logging.h>

#include <algorithm>

#include "server/process/loop/system_clocks.h"

namespace raftkv::server {
namespace {

// glog truncates a line at 30,000 bytes.
constexpr size_t kAuditLineBytesMax = 16'000;

google::LogSeverity log_severity(Severity severity) {
  if (severity == Severity::kError) return google::GLOG_ERROR;
  return severity == Severity::kWarning ? google::GLOG_WARNING : google::GLOG_INFO;
}

}  // namespace

void EventReporter::report(Severity severity, std::string_view kind, const std::string& text) {
  LOG_AT_LEVEL(log_severity(severity)) << text;
  events_.add(wall_clock_us(), severity, kind, text);
}

void EventReporter::audit(Severity severity, const std::string& text, const std::string& summary) {
  const auto level = static_cast<google::LogSeverity>(
      std::clamp<int>(FLAGS_minloglevel, log_severity(severity), google::GLOG_ERROR));
  for (size_t at = 0; at < text.size(); at += kAuditLineBytesMax) {
    google::LogMessage("audit", 1, level).stream()
        << (at == 0 ? "" : "... ") << std::string_view(text).substr(at, kAuditLineBytesMax);
  }
  events_.add(wall_clock_us(), severity, "security", summary);
}

}  // namespace raftkv::server
