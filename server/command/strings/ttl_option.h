// The options by which string commands give a key its TTL.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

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

// kNone if the word is no such option.
TtlOption ttl_option_named(std::string_view word);

// Converts `text`, the argument of EX, PX, EXAT or PXAT, to an absolute expire time on the clock of
// the Raft log. Nothing after an error reply.
std::optional<data::TimeMs> expiry_or_reply(DataContext& context, TtlOption kind,
                                            std::string_view text, std::string_view command);

}  // namespace raftkv::server::strings
