// Data of other servers that RaftKV has no type for. It is read only to name it, and to find the
// record after it. Each function returns false if the input has failed.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "storage/snapshot/format/rdb_input.h"

namespace raftkv::storage {

inline constexpr uint8_t kTypePathHash = 23;  // in Valkey 9.2

// `code`: see known_type().
bool is_unsupported_type(uint8_t code);
// The first cluster version at which RESTORE recognizes the type.
uint32_t cluster_version_of_type(uint8_t code);
// Skips a value of such a type, and sets `what` (see ValueInput::unsupported).
[[nodiscard]] bool skip_unsupported_value(uint8_t code, RdbInput& in, std::string& what);

// Skips a hash, list, set, sorted set or stream in one of the common encodings, without validating
// its elements. Returns nothing, and reads nothing, for any other `code`. If `read_stream_node` is
// set, it must consume each listpack of a stream.
[[nodiscard]] std::optional<bool> skip_container(
    uint8_t code, RdbInput& in, const std::function<bool()>& read_stream_node = {});

// Skips the data of a module that belongs to no key, and sets `module_name`.
[[nodiscard]] bool skip_module_data(RdbInput& in, std::string& module_name);
// Skips the metadata that modules have attached to the next key.
[[nodiscard]] bool skip_key_metadata(RdbInput& in);

// The text of ValueInput::unsupported for a key to which a module has attached metadata.
inline constexpr char kWithKeyMetadata[] = "with module metadata";

}  // namespace raftkv::storage
