// The commands that make one change of a JSON document on an external replica. Their paths have
// only names and indexes, because the modules of Redis and Valkey differ in all the rest.
#pragma once

#include <string>
#include <vector>

#include "storage/data/type/json.h"

namespace raftkv::server {

struct JsonCommand {
  const char* name;
  std::vector<std::string> arguments;  // after the key
};

// `document`: after the change. `patch`: null if the whole document is new.
void append_json_commands(std::vector<JsonCommand>& commands, const data::Json& document,
                          const data::json::Patch* patch);

}  // namespace raftkv::server
