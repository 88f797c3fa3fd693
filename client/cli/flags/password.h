// Finds the password for raftkv-cli. There is no flag for the password itself, because other users
// can see the command line.
#pragma once

#include <initializer_list>
#include <string>

#include "base/error.h"

namespace raftkv::client {

// The first line of `file`. Without a file: the first of the environment `variables` that is set.
// Empty if there is no password. The error says what is wrong with the file.
[[nodiscard]] Result<std::string> find_password(const std::string& file,
                                                std::initializer_list<const char*> variables);

}  // namespace raftkv::client
