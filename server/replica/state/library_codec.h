// The byte format for the functions of a library. It is stored in the log after the library's code,
// and in snapshots. So a node knows the functions without running the code.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/lua/library.h"

namespace raftkv::server {

std::string encode_functions(const lua::Functions& functions);
// Reads what encode_functions() has written, and removes it from the front of `bytes`. Nothing if
// the bytes are not valid.
std::optional<lua::Functions> decode_functions(std::string_view& bytes);

}  // namespace raftkv::server
