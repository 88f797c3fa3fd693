// A reply as a plain value, so that other files do not need hiredis.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

struct Reply {
  enum class Type : uint8_t { kNil, kStatus, kString, kInteger, kArray, kError };

  Type type = Type::kNil;
  std::string text;             // of kStatus, kString, kError
  int64_t integer = 0;          // of kInteger
  std::vector<Reply> elements;  // of kArray; an element may be a kError (EXEC)

  bool is_nil() const { return type == Type::kNil; }
  bool is_error() const { return type == Type::kError; }
  // A value of a map, which RESP2 sends as a flat array of names and values. Nil if it is absent.
  const Reply& field(std::string_view name) const {
    for (size_t i = 0; i + 1 < elements.size(); i += 2) {
      if (elements[i].text == name) return elements[i + 1];
    }
    static const Reply nil;
    return nil;
  }

  friend bool operator==(const Reply&, const Reply&) = default;
};

}  // namespace raftkv::client
