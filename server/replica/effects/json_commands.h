// The commands that make one change of a JSON document on a stock server. Their paths have only
// names and indexes, because the modules of Redis and Valkey differ in all the rest.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/replica/effects/recording.h"
#include "storage/data/type/json.h"

namespace raftkv::server {

// `document`: after the change. `patch`: null if the whole document is new. Returns true if the
// commands set the root.
bool add_json_commands(RecordingWriter& out, uint32_t database, std::string_view key,
                       const data::Json& document, const data::json::Patch* patch);

}  // namespace raftkv::server
