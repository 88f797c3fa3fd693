// Maps known connection and login errors to advice for the operator.
#pragma once

#include <string>
#include <string_view>

#include "base/finding_rule.h"
#include "client/connection.h"

namespace raftkv::client {

struct KnownError {
  Rule rule;
  std::string_view advice;  // for the operator
};

inline constexpr KnownError kNotRaftkv = {
    Rule::kPort,
    "The server at this address is not RaftKV. Check --nodes, and check which process is listening "
    "on that port."};

// Both return null if there is no advice, for example after a network failure or a crash.
const KnownError* known_error_of(Connection::Failure failure);
const KnownError* known_error_of_reply(std::string_view error);

// What to do if `error` is a node's reply to a missing or wrong password: "Specify the password".
// Empty for any other error.
std::string_view password_advice(std::string_view error);

// Appends `advice`, if there is any, as a new sentence. Some of Redis's errors end with a period.
std::string with_advice(std::string_view error, std::string_view advice);

}  // namespace raftkv::client
