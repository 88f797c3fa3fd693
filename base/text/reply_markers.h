// Fixed parts of error replies that must be told apart from others with the same error code. The
// codes are a stable interface, so these replies cannot get their own. Do not reword a marker: the
// CLI also talks to servers of other releases.
#pragma once

#include <string_view>

namespace raftkv {

// Begins the reply to a write that a full change stream has refused.
inline constexpr std::string_view kChangeStreamFullMarker = "OOM the change stream";
// Occurs in each reply to a command that is too large for a log entry.
inline constexpr std::string_view kEntryTooLargeMarker = "--max_entry_bytes";

}  // namespace raftkv
