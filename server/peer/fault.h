// Makes the error of a peer connection. It is only a text, because every such error just closes the
// connection. The Dialer's callers need codes, and get a PeerError.
#pragma once

#include <string>
#include <system_error>
#include <utility>

#include "base/error.h"

namespace raftkv::server {

inline std::unexpected<Error> fault(std::string text) {
  return std::unexpected<Error>(std::move(text));
}

// The system's text for an errno.
inline std::string reason(int error) {
  return std::generic_category().message(error);
}

}  // namespace raftkv::server
