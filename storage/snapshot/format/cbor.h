// Reads the CBOR (RFC 8949) in which Redis 8.8 and later store a JSON document.
#pragma once

#include <expected>
#include <string_view>

#include "storage/data/json/parser.h"

namespace raftkv::storage {

// Knows what JSON has, and the little-endian typed arrays of RFC 8746. The numbers of such an array
// become those that Redis shows: the shortest decimals that identify them in their precision.
std::expected<data::json::Parsed, data::json::ParseError> parse_cbor(std::string_view bytes);

}  // namespace raftkv::storage
