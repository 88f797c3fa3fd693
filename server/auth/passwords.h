// The passwords with which clients may log in, from --requirepass_file and the settings file.
#pragma once

#include <expected>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::server {

class Passwords {
 public:
  // The file has one password in each line. With several lines, clients can change from one
  // password to the next while both are valid. The error is one line for the operator.
  static std::expected<Passwords, std::string> read(const std::string& file);

  // Adds one. The error is about the password, and does not show it.
  std::expected<void, std::string> add(std::string password);

  // False: clients need no password.
  bool required() const { return !accepted_.empty(); }
  bool accept(std::string_view given) const;

 private:
  std::vector<std::string> accepted_;
};

}  // namespace raftkv::server
