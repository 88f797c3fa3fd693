#pragma once

#include <fmt/format.h>

#include <cerrno>
#include <expected>
#include <string>
#include <system_error>

#include "base/error.h"

namespace raftkv::storage {

// Like strerror(), but safe on any thread.
inline std::string errno_text(int error) {
  return std::generic_category().message(error);
}

// The error of a system call, such as "could not open PATH: Permission denied" for verb "open".
inline std::unexpected<Error> file_operation_error(const char* verb, const std::string& path,
                                                   int error = errno) {
  return make_error(code_of_errno(error),
                    fmt::format("could not {} {}: {}", verb, path, errno_text(error)));
}

}  // namespace raftkv::storage
