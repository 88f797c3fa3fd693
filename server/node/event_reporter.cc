#include "server/node/event_reporter.h"

#include <glog/logging.h>

#include <algorithm>

#include "server/node/system_clocks.h"

namespace raftkv::server {
namespace {

void write_log_line(Severity severity, const std::string& text) {
  if (severity == Severity::kError) {
    LOG(ERROR) << text;
  } else if (severity == Severity::kWarning) {
    LOG(WARNING) << text;
  } else {
    LOG(INFO) << text;
  }
}

}  // namespace

void EventReporter::report(Severity severity, std::string_view kind, const std::string& text) {
  write_log_line(severity, text);
  events_.add(wall_clock_us(), severity, kind, text);
}

void EventReporter::audit(Severity severity, const std::string& text) {
  const bool logs_notes = FLAGS_minloglevel <= google::GLOG_INFO;
  write_log_line(logs_notes ? severity : std::max(severity, Severity::kWarning), text);
  events_.add(wall_clock_us(), severity, "security", text);
}

}  // namespace raftkv::server
