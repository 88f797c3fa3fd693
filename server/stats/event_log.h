// A ring buffer of a node's recent events, for operators who want to know why it did something. The
// process also logs the same lines (LOG).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>

namespace raftkv::server {

enum class Severity : uint8_t { kGood, kNote, kWarning, kError };

inline const char* severity_name(Severity severity) {
  switch (severity) {
    case Severity::kGood:
      return "good";
    case Severity::kNote:
      return "note";
    case Severity::kWarning:
      return "warning";
    case Severity::kError:
      return "error";
  }
  return "?";
}

struct Event {
  // When it happened, in microseconds of Unix time; no two events have the same.
  uint64_t time_us = 0;
  Severity severity = Severity::kNote;
  std::string kind;  // "leadership"
  std::string text;
};

class EventLog {
 public:
  static constexpr size_t kEventsMax = 1000;
  // An event's text is truncated to this size, because it may quote what a client has sent.
  static constexpr size_t kTextBytesMax = 2048;

  void add(uint64_t time_us, Severity severity, std::string_view kind, std::string text) {
    if (text.size() > kTextBytesMax) text = text.substr(0, kTextBytesMax - 3) + "...";
    if (!events_.empty()) time_us = std::max(time_us, events_.back().time_us + 1);
    events_.push_back({time_us, severity, std::string(kind), std::move(text)});
    if (events_.size() > kEventsMax) events_.pop_front();
  }
  // The oldest first.
  const std::deque<Event>& all() const { return events_; }
  // Returns the first event later than `time_us`, or all().end().
  std::deque<Event>::const_iterator after(uint64_t time_us) const {
    return std::ranges::upper_bound(events_, time_us, {}, &Event::time_us);
  }

 private:
  std::deque<Event> events_;
};

}  // namespace raftkv::server
