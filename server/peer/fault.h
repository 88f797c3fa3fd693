// The error texts of connections between members. They need no code, because each of them closes
// its connection. Only the callers of the Dialer tell errors apart, so they get an Error.
#pragma once

#include <expected>
#include <string>
#include <system_error>
#include <utility>

namespace raftkv::server {

inline std::unexpected<std::string> fault(std::string text) {
  return std::unexpected(std::move(text));
}

// The system's text for an errno.
inline std::string reason(int error) {
  return std::generic_category().message(error);
}

}  // namespace raftkv::server
