// Conditions of later releases of Redis on the current value of a string, such as IFEQ.
// Clients use them for locks.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "storage/data/keyspace.h"

namespace raftkv::server::strings {

enum class Match : uint8_t { kEqual, kDifferent, kDigestEqual, kDigestDifferent };

// IFEQ, IFNE, IFDEQ, IFDNE.
std::optional<Match> match_named(std::string_view word);
// The error if the operand can't be right for any string, else null.
const char* validate_operand(Match match, std::string_view operand);
// The entry must hold a string.
bool matches(const data::Entry& entry, Match match, std::string_view operand);

// XXH3 of the string in 16 hexadecimal digits.
std::string digest_of(const data::Entry& entry);

}  // namespace raftkv::server::strings
