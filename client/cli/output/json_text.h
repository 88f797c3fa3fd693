// JSON as the commands print it.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace raftkv::client {

// Serializes `object`, on one line unless `indent` is given. Bytes that are not valid UTF-8, as in
// binary keys and values, are replaced by U+FFFD.
template <typename Json = nlohmann::json>
std::string dump(const Json& object, int indent = -1) {
  return object.dump(indent, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace raftkv::client
