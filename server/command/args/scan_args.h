// The arguments of SCAN, HSCAN, SSCAN and ZSCAN.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "base/pattern/glob.h"
#include "server/command/args/arg_reader.h"
#include "server/command/core/command.h"

namespace raftkv::server {

enum class ScanTarget : uint8_t { kKeys, kHash, kSet, kSortedSet };

struct ScanOptions {
  // Unset: everything matches. It is unset for "*", too, which here matches even the empty string,
  // unlike in a Glob.
  std::optional<Glob> pattern;
  std::optional<std::string_view> type;
  uint64_t count = 10;
  bool only_names = false;  // NOVALUES or NOSCORES

  bool matches(std::string_view text) const;
};

// Returns a value for ScanOptions::pattern.
std::optional<Glob> read_pattern(ArgReader& in);

// Parses a SCAN cursor. If it is invalid, replies with the error and returns nothing.
std::optional<uint64_t> cursor_or_reply(DataContext& context, std::string_view text);
// Reads the arguments after the cursor.
ScanOptions read_scan_options(ArgReader& in, ScanTarget scanned);

// Replies with the cursor for the next call, and with the keys or elements that were found.
void reply_scanned(DataContext& context, uint64_t next, std::span<const std::string_view> found);

}  // namespace raftkv::server
