// Data of Redis and Valkey that RaftKV has no type for. It is read only to name it, and to find the
// record after it. Each function returns false if the input has failed.
#pragma once

#include <cstdint>
#include <string>

#include "storage/snapshot/format/rdb_input.h"

namespace raftkv::storage {

inline constexpr uint8_t kTypeModule = 7;
inline constexpr uint8_t kTypeArray = 28;

// Skips a module's value, or its auxiliary data, and sets `module_name`.
[[nodiscard]] bool skip_module_data(RdbInput& in, std::string& module_name);
// Skips the metadata that modules have attached to the next key.
[[nodiscard]] bool skip_key_metadata(RdbInput& in);
[[nodiscard]] bool skip_array(RdbInput& in);

// The text of ValueInput::unsupported for a key to which a module has attached metadata.
inline constexpr char kWithKeyMetadata[] = "with metadata of a module";

}  // namespace raftkv::storage
