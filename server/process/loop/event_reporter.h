// Writes events into the log of the process, and keeps them for RAFT.EVENTS and the status page.
// Main thread only.
#pragma once

#include <string>
#include <string_view>

#include "server/stats/event_log.h"

namespace raftkv::server {

class EventReporter {
 public:
  // `events` must outlive this object.
  explicit EventReporter(EventLog& events) : events_(events) {}

  void report(Severity severity, std::string_view kind, const std::string& text);
  // Reports an event of the kind "security". Its log line has the source "audit", which no
  // other line has, and a severity that `loglevel` lets through. The log gets `text`, and the list
  // of events `summary`.
  void audit(Severity severity, const std::string& text, const std::string& summary);
  void audit(Severity severity, const std::string& text) { audit(severity, text, text); }

 private:
  EventLog& events_;
};

}  // namespace raftkv::server
