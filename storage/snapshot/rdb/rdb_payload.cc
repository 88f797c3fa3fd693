#include "storage/snapshot/rdb/rdb_payload.h"

#include <fmt/format.h>

#include <utility>

#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/format/rdb_input.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/rdb/unsupported.h"

namespace raftkv::storage {
namespace {

constexpr size_t kVersionBytes = 2;
constexpr size_t kChecksumBytes = 8;
static_assert(kFooterBytes == kVersionBytes + kChecksumBytes);

// Reads the type and the value of a DUMP payload. False if it is malformed. Sets `unsupported` if
// RaftKV can't hold the value (see ValueInput).
bool read_value(RdbInput& input, unsigned version, data::TimeMs unix_epoch, data::ValueRef& value,
                std::string& unsupported) {
  uint8_t type = 0;
  if (!input.byte(type, "the type")) return false;
  if (type == rdb::kKeyMetadata && version < rdb::kVersionOfValkey) {
    unsupported = kWithKeyMetadata;
    return true;
  }
  const std::optional<uint8_t> code = known_type(type, version);
  if (!code) {
    return input.fail(0,
                      fmt::format("unknown value type {:#04x} in RDB version {}", type, version));
  }
  if (type == rdb::kTypeString) {
    std::string memory;
    std::string_view text;
    if (!input.string(text, memory, "the value")) return false;
    value = data::ValueRef(text);
    return true;
  }
  ValueInput bytes{.code = *code, .bytes = input, .exact = false, .unix_epoch = unix_epoch};
  if (!decode_value(bytes, value)) return false;
  unsupported = std::move(bytes.unsupported);
  return true;
}

// KeyDB appends the time of the last write, for its active replication.
bool ends_after_value(RdbInput& input) {
  if (input.skip_if("\xfa\x0bmvcc-tstamp") && !input.skip_string("a timestamp")) return false;
  return input.at_end();
}

}  // namespace

Result<> validate_footer(std::string_view payload) {
  if (payload.size() < kFooterBytes)
    return std::unexpected("the payload is too short to contain a version and checksum");
  const size_t summed = payload.size() - kChecksumBytes;
  if (crc64(0, payload.substr(0, summed)) != load_little_endian(payload.substr(summed))) {
    return std::unexpected("payload checksum mismatch");
  }
  return {};
}

void append_footer(std::string& payload) {
  put_little_endian(payload, rdb::kVersionWritten, kVersionBytes);
  put_little_endian(payload, crc64(0, payload), kChecksumBytes);
}

ValueDump dump_value(const data::ValueRef& value, int64_t unix_epoch) {
  RdbBlock block;
  block.unix_epoch = unix_epoch;
  RdbEncoder encoder(block);
  ValueDump dump;
  if (value.string().size() >= data::kLargeStringBytes) {
    encoder.little_endian(rdb::kTypeString, 1);
    encoder.length(value.string().size());
    dump.shared = value;
  } else {
    encoder.type_and_value(value);
  }
  // Not compressed, because LZF may find other matches each time. A script may write a dumped value
  // again, and then it must be the same on every replica.
  dump.head = std::move(block.bytes);
  put_little_endian(dump.tail,
                    has_field_ttls(value) ? rdb::kVersionWithFieldTtls : rdb::kVersionWritten,
                    kVersionBytes);
  const uint64_t checksum = crc64(crc64(crc64(0, dump.head), dump.shared.string()), dump.tail);
  put_little_endian(dump.tail, checksum, kChecksumBytes);
  return dump;
}

std::expected<data::ValueRef, PayloadError> restore_value(std::string_view payload,
                                                          int64_t unix_epoch) {
  if (const auto valid = validate_footer(payload); !valid) {
    return std::unexpected(PayloadError{PayloadError::Kind::kFooter, valid.error().text});
  }
  ViewSource source(payload.substr(0, payload.size() - kFooterBytes));
  RdbInput input(source);
  const auto version = static_cast<unsigned>(
      load_little_endian(payload.substr(payload.size() - kFooterBytes, kVersionBytes)));
  data::ValueRef value;
  std::string unsupported;
  if (read_value(input, version, unix_epoch, value, unsupported) && unsupported.empty() &&
      !ends_after_value(input)) {
    input.fail(input.offset(), "unexpected data after the value");
  }
  if (input.failed())
    return std::unexpected(PayloadError{PayloadError::Kind::kFormat, input.error().text});
  if (unsupported.empty()) return value;
  const uint8_t code = known_type(static_cast<uint8_t>(payload.front()), version).value_or(0);
  return std::unexpected(PayloadError{PayloadError::Kind::kUnsupported, std::move(unsupported),
                                      cluster_version_of_type(code)});
}

}  // namespace raftkv::storage
