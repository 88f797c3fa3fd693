// A single value in the format of Redis's DUMP and RESTORE: type and value as in an RDB file, then
// the version of the format (2 bytes) and the CRC-64 of everything before, little-endian.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <string>
#include <string_view>

#include "base/error.h"
#include "storage/data/value_ref.h"

namespace raftkv::storage {

// A payload in three parts. A long string is shared, not copied. Other values are in `head`.
struct ValueDump {
  std::string head;
  data::ValueRef shared;
  std::string tail;

  std::string str() const { return head + std::string(shared.string()) + tail; }
};

// Returns the DUMP payload of `value`, which is the same on every replica. `unix_epoch`, here and
// below, converts between the log's clock and the payload's Unix times (see data::Databases).
ValueDump dump_value(const data::ValueRef& value, int64_t unix_epoch = 0);

// The footer of such a payload: version and checksum.
Result<> validate_footer(std::string_view payload);
void append_footer(std::string& payload);
inline constexpr size_t kFooterBytes = 10;

struct PayloadError {
  enum class Kind : uint8_t {
    kFooter,  // too short or damaged: Redis has one error for all
    kFormat,
    kUnsupported,  // RaftKV can't hold the value. `text` completes "keys ...": "of type array"
  };
  Kind kind;
  std::string text;              // what is wrong, for the operator
  uint32_t cluster_version = 1;  // below this one, RESTORE must report kUnsupported as kFormat
};

// Decodes a DUMP payload, as RESTORE does, after checking its checksum.
[[nodiscard]] std::expected<data::ValueRef, PayloadError> restore_value(std::string_view payload,
                                                                        int64_t unix_epoch = 0);

}  // namespace raftkv::storage
