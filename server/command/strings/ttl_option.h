// The options by which string commands give a key its TTL.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/command/args/arg_reader.h"
#include "server/command/core/command.h"

namespace raftkv::server::strings {

// How the TTL is given.
enum class TtlOption : uint8_t {
  kNone,
  kSeconds,
  kMilliseconds,
  kUnixSeconds,
  kUnixMilliseconds,
  kKeep,     // SET ... KEEPTTL
  kPersist,  // GETEX ... PERSIST
};

inline bool takes_time(TtlOption kind) {
  return kind != TtlOption::kNone && kind != TtlOption::kKeep && kind != TtlOption::kPersist;
}

inline constexpr Keyword<TtlOption> kTtlOptions[] = {
    {"EX", TtlOption::kSeconds},       {"PX", TtlOption::kMilliseconds},
    {"EXAT", TtlOption::kUnixSeconds}, {"PXAT", TtlOption::kUnixMilliseconds},
    {"KEEPTTL", TtlOption::kKeep},     {"PERSIST", TtlOption::kPersist}};

// Converts `text`, the argument of EX, PX, EXAT or PXAT, to an absolute expire time on the clock of
// the Raft log. kNoExpiry for other options.
data::TimeMs expiry_from_option(ArgReader& in, const DataContext& context, TtlOption kind,
                                std::string_view text, std::string_view command);

}  // namespace raftkv::server::strings
