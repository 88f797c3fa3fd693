// Maps known connection and login errors to advice for the operator.
#pragma once

#include <string_view>

namespace raftkv::client {

struct KnownError {
  std::string_view rule;    // a stable identifier for programs: "no-place"
  std::string_view advice;  // for the operator
};

// Looks up the error of a node or of its connection. Null if it is not a known one, for example
// after a network failure or a crash.
const KnownError* find_known_error(std::string_view error);

// What to do if `error` is a node's reply to a missing or wrong password: "give the password ...".
// Empty for any other error.
std::string_view password_advice(std::string_view error);

}  // namespace raftkv::client
