// Turns JSON text from outside (RFC 8259) into canonical text.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>

namespace raftkv::data::json {

struct Parsed {
  std::string text;
  uint32_t depth = 0;  // of its nested containers: 0 for a scalar
};

struct ParseError {
  enum class Kind : uint8_t { kSyntax, kTooDeep, kTooLarge };
  Kind kind = Kind::kSyntax;
  const char* problem = "";  // of the syntax
  size_t offset = 0;
};

// An integer of 64 bits, signed or not, stays exact; any other number becomes a double. If an
// object has a name twice, the member has the first position and the last value.
std::expected<Parsed, ParseError> parse(std::string_view text);

}  // namespace raftkv::data::json
