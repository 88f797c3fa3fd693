// Maps known connection and login errors to advice for the operator.
#pragma once

#include <string_view>

#include "base/finding_rule.h"
#include "client/connection.h"

namespace raftkv::client {

struct KnownError {
  Rule rule;
  std::string_view advice;  // for the operator
};

inline constexpr KnownError kNotRaftkv = {
    Rule::kPort, "Another Redis answers there: look at --nodes, and at who has that port."};

// Both return null if there is no advice, for example after a network failure or a crash.
const KnownError* known_error_of(Connection::Failure failure);
const KnownError* known_error_of_reply(std::string_view error);

// What to do if `error` is a node's reply to a missing or wrong password: "give the password ...".
// Empty for any other error.
std::string_view password_advice(std::string_view error);

}  // namespace raftkv::client
