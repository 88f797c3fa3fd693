// Explains known errors of a node that can't be asked, and says what to do.
#pragma once

#include <string_view>

namespace raftkv::client {

struct Refusal {
  std::string_view rule;    // a fixed name for programs: "no-place"
  std::string_view advice;  // for the operator
};

// `trouble`: the error of the node or of the connection. Null if it is not a known one, for example
// if the network fails or the process has ended.
const Refusal* refusal_in(std::string_view trouble);

// What to do if `error` is a node's reply to a missing or wrong password: "give the password ...".
// Empty for any other error.
std::string_view password_advice(std::string_view error);

}  // namespace raftkv::client
