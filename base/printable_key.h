// Keys, which may contain any bytes, as text.
#pragma once

#include <string>
#include <string_view>

namespace raftkv {

// Writes quotes, backslashes and all bytes but printable ASCII as \xNN.
std::string escaped_key(std::string_view key);
// For messages: escaped and in quotes. A long key is shortened.
std::string printable_key(std::string_view key);

}  // namespace raftkv
