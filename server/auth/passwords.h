// The passwords with which clients may log in, from --requirepass_file and the settings file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::server {

class Passwords {
 public:
  // The file has one password in each line. With several lines, clients can change from one
  // password to the next while both are valid. The error is one line for the operator, which
  // begins with `prefix` and the file's name.
  static Result<Passwords> read(const std::string& file,
                                std::string_view prefix = "--requirepass_file=");

  // Adds a password. The error says which limit is exceeded, and never quotes the password.
  Result<> add(std::string_view password);

  // False: clients need no password.
  bool required() const { return !hashes_.empty(); }
  const std::vector<std::string>& hashes() const { return hashes_; }

 private:
  std::vector<std::string> hashes_;
};

}  // namespace raftkv::server
