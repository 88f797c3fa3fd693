// The conditions IFEQ, IFNE, IFDEQ and IFDNE (Redis 8.4) of SET and DELEX, which compare a key's
// current string or its digest with an operand. Clients use them for locks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/command/args/arg_reader.h"
#include "storage/data/keyspace.h"

namespace raftkv::server::strings {

enum class Match : uint8_t { kEqual, kDifferent, kDigestEqual, kDigestDifferent };

inline constexpr Keyword<Match> kMatches[] = {{"IFEQ", Match::kEqual},
                                              {"IFNE", Match::kDifferent},
                                              {"IFDEQ", Match::kDigestEqual},
                                              {"IFDNE", Match::kDigestDifferent}};

// Fails if IFDEQ or IFDNE has an operand that is not 16 characters long.
void check_operand(ArgReader& in, Match match, std::string_view operand);
// True if the entry's value, which must be a string, meets the condition `match` with `operand`.
bool matches(const data::Entry& entry, Match match, std::string_view operand);

// XXH3 of the string in 16 hexadecimal digits.
std::string digest_of(const data::Entry& entry);

}  // namespace raftkv::server::strings
