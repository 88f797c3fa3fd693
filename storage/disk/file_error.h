#pragma once

#include <fmt/format.h>

#include <cerrno>
#include <expected>
#include <string>
#include <system_error>

#include "base/error.h"

namespace raftkv::storage {

// The error of a system call, such as "could not open PATH: Permission denied" for verb "open".
inline std::unexpected<Error> file_operation_error(const char* verb, const std::string& path,
                                                   int error = errno) {
  return make_error(code_of_errno(error), fmt::format("could not {} {}: {}", verb, path,
                                                      std::generic_category().message(error)));
}

}  // namespace raftkv::storage
