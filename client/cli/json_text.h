// JSON as the commands print it.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace raftkv::client {

// One line, or indented ones. Keys, values and names may be any bytes. JSON allows only UTF-8, so
// other bytes are replaced.
template <typename Json = nlohmann::json>
std::string dump(const Json& object, int indent = -1) {
  return object.dump(indent, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace raftkv::client
