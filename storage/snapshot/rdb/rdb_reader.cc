#include "storage/snapshot/rdb/rdb_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/parse_number.h"
#include "base/printable_key.h"
#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/shift_expiry.h"
#include "storage/snapshot/rdb/unsupported.h"

namespace raftkv::storage {

RdbReader::RdbReader(ByteSource& source, RdbReaderOptions options)
    : input_(source), options_(options) {}

Result<RdbReader::Item> RdbReader::next() {
  if (ended_) return Item::kEnd;
  Item found = Item::kEnd;
  if ((version_ == 0 && !header()) || !item(found)) return std::unexpected(input_.error());
  return found;
}

void RdbReader::release_value() {
  constexpr size_t kKeptBytes = size_t{64} << 10;
  container_ = {};
  value_ = {};
  if (value_memory_.capacity() > kKeptBytes) std::string().swap(value_memory_);
}

bool RdbReader::header() {
  constexpr size_t kHeaderBytes = 9;
  std::string_view bytes;
  if (!input_.take(bytes, kHeaderBytes, "the header")) return false;
  if (bytes.starts_with("VCS")) {
    return input_.fail(0,
                       "Valkey has compressed the whole file, which is not supported; run CONFIG "
                       "SET rdbcompression yes on that server, and save the file again");
  }
  const bool of_valkey = bytes.starts_with("VALKEY");
  const std::string_view magic = of_valkey ? "VALKEY" : "REDIS";
  if (!bytes.starts_with(magic)) {
    return input_.fail(0, R"(not an RDB file: it does not start with "REDIS" or "VALKEY")");
  }
  const std::string_view digits = bytes.substr(magic.size());
  unsigned version = 0;
  if (!parse_number(digits, version) || version < (of_valkey ? rdb::kVersionOfValkey : 1)) {
    return input_.fail(magic.size(), printable_key(digits) + " is not a valid RDB version");
  }
  version_ = version;
  return true;
}

bool RdbReader::item(Item& item) {
  if (input_.failed()) return false;
  std::optional<Item> found;
  while (!found) {
    uint8_t opcode = 0;
    if (!input_.byte(opcode, "the next record (the EOF marker is missing)")) return false;
    if (!record(opcode, found)) return false;
  }
  item = *found;
  return true;
}

bool RdbReader::record(uint8_t opcode, std::optional<Item>& found) {
  uint64_t ignored = 0;
  uint64_t time = 0;
  switch (opcode) {
    case rdb::kAux:
      found = Item::kAux;
      return aux();
    case rdb::kSelectDb:
      return select_database();
    case rdb::kResizeDb:
      return resize(found);
    case rdb::kExpireTime:
      if (!input_.integer(time, 4, "an expiration time")) return false;
      next_expiry_ms_ = int64_t{static_cast<int32_t>(time)} * 1000;
      return true;
    case rdb::kExpireTimeMs:
      if (!input_.integer(time, 8, "an expiration time")) return false;
      next_expiry_ms_ = shift_expiry(static_cast<int64_t>(time), unix_epoch_);
      return true;
    case rdb::kIdle:
      return input_.length(ignored, "an idle time");
    case rdb::kFreq:
      return input_.integer(ignored, 1, "an LFU counter");
    case rdb::kFunction2:
      found = Item::kLibrary;
      return input_.string(value_, value_memory_, "a function library");
    case rdb::kFunctionPreGa:
      return read_old_format_library();
    case rdb::kSlotInfo:  // a slot's number, its keys, and those with a TTL
      return input_.length(ignored, "slot information") &&
             input_.length(ignored, "slot information") &&
             input_.length(ignored, "slot information");
    case rdb::kKeyMetadata:
      if (version_ < rdb::kVersionOfValkey) return key_with_metadata(found);
      return input_.fail(
          input_.offset() - 1,
          "the file was saved while slots were being imported and contains only some of "
          "their keys; save it again after the import has finished");
    case rdb::kNoEviction:
      if (rdb::dialect_of(version_) != rdb::Dialect::kRedis) break;
      warning_ =
          "keys that BLESS protects from eviction become ordinary keys, which can be evicted";
      return true;
    case rdb::kHashTemplate:
      if (rdb::dialect_of(version_) == rdb::Dialect::kValkey) {
        return input_.fail(
            input_.offset() - 1,
            "the file contains commands from a forkless full sync, which are not supported; use a "
            "file from SAVE, or disable forkless sync on the source");
      }
      if (rdb::dialect_of(version_) != rdb::Dialect::kRedis) break;
      return read_hash_template(input_, hash_templates_);
    case rdb::kDragonflyKeyFlags:
      if (rdb::dialect_of(version_) != rdb::Dialect::kEarly) break;
      return skip_key_flags();
    case rdb::kModuleAux:
      found = Item::kModuleData;
      return module_data();
    case rdb::kEof:
      found = Item::kEnd;
      return end();
    default:
      break;
  }
  return read_key_of_type(opcode, "", found);
}

bool RdbReader::aux() {
  std::string_view name;
  if (!input_.string(name, key_, "the name of an AUX field")) return false;
  if (name.data() != key_.data()) key_.assign(name);
  if (key_ == "shard-id" || key_ == "shard-count") {
    return input_.fail(
        input_.offset(),
        "this file is one part of a multi-file Dragonfly snapshot (.dfs) and contains only "
        "some of the keys; run SAVE RDB on Dragonfly and use the resulting file");
  }
  return input_.string(value_, value_memory_, "an AUX field");
}

bool RdbReader::select_database() {
  const uint64_t at = input_.offset() - 1;
  uint64_t number = 0;
  if (!input_.length(number, "a database number")) return false;
  if (number >= data::Databases::kMax) {
    return input_.fail(
        at, fmt::format(
                "the file contains database {}, but the highest supported database number is {}",
                number, data::Databases::kMax - 1));
  }
  database_ = static_cast<uint32_t>(number);
  return true;
}

bool RdbReader::resize(std::optional<Item>& found) {
  found = Item::kResize;
  return input_.length(keys_announced_, "the number of keys") &&
         input_.length(keys_with_expiry_announced_, "the number of keys with a TTL");
}

// The flags say that the key is never evicted, or that it has flags for memcached's clients.
bool RdbReader::skip_key_flags() {
  constexpr uint64_t kMemcachedFlagsFollow = 2;
  uint64_t flags = 0;
  return input_.integer(flags, 4, "key flags") &&
         input_.skip((flags & kMemcachedFlagsFollow) != 0 ? 4 : 0, "key flags");
}

bool RdbReader::key_with_metadata(std::optional<Item>& found) {
  uint8_t type = 0;
  return skip_key_metadata(input_) && input_.byte(type, "a type") &&
         read_key_of_type(type, kWithKeyMetadata, found);
}

// Reads a key and its value of RDB type `type`. `unsupported` is not empty if module metadata came
// before the type, so that RaftKV can't hold the key.
bool RdbReader::read_key_of_type(uint8_t type, std::string unsupported,
                                 std::optional<Item>& found) {
  constexpr uint8_t kTypeMax = 0x7f;  // types count up from 0, other records down from 0xff
  const uint64_t at = input_.offset() - 1;
  const auto unknown = [&](const std::string& what) {
    return input_.fail(at, fmt::format("{} {:#04x} in RDB version {}", what, type, version_));
  };
  if (type > kTypeMax) return unknown("unknown opcode");
  std::string_view key;
  if (!input_.string(key, key_, "a key")) return false;
  if (key.data() != key_.data()) key_.assign(key);
  const std::optional<uint8_t> code = known_type(type, version_);
  if (!code) return unknown("key " + printable_key(key_) + ": unknown value type");
  expiry_ms_ = std::exchange(next_expiry_ms_, kNoExpiry);
  container_ = {};
  value_ = {};
  // KeyDB writes version 9, and only decode_value() recognizes its member TTLs.
  constexpr unsigned kVersionOfKeyDb = 9;
  if (options_.skips_containers && unsupported.empty() && version_ > kVersionOfKeyDb) {
    if (const std::optional<bool> skipped = skip_or_copy_container(*code)) {
      found = Item::kKey;
      return *skipped || input_.fail_in("key " + printable_key(key_));
    }
  }
  ValueInput value{
      .code = *code,
      .bytes = input_,
      .exact = options_.own,
      .may_be_empty = !options_.own,
      .unix_epoch = unix_epoch_,
      .templates = &hash_templates_,
      .member_ttls_follow = !options_.own && rdb::dialect_of(version_) == rdb::Dialect::kEarly,
      .unsupported = std::move(unsupported)};
  const bool is_string = type == rdb::kTypeString;
  if (is_string && !input_.string(value_, value_memory_, "a value")) return false;
  if (!is_string && !decode_value(value, container_))
    return input_.fail_in("key " + printable_key(key_));
  if (!value.unsupported.empty()) {
    found = Item::kUnsupportedKey;
    value_ = value_memory_ = std::move(value.unsupported);
    return options_.report_unsupported ||
           input_.fail(
               at, fmt::format("key {}: RaftKV cannot store keys {}", printable_key(key_), value_));
  }
  const bool is_empty_container = !is_string && container_.type() == data::Type::kString;
  if (!is_empty_container) found = Item::kKey;
  return true;
}

void RdbReader::copy_containers_to(CopyPiece copy, RdbInput::Tap copy_stream_node) {
  options_.skips_containers = true;
  copy_ = std::move(copy);
  copy_stream_node_ = std::move(copy_stream_node);
}

std::optional<bool> RdbReader::skip_or_copy_container(uint8_t code) {
  if (!copy_ || code == rdb::kTypeString) return skip_container(code, input_);
  const auto tap = [this, code](std::string_view piece) { copy_(code, piece); };
  const auto copy_stream_node = [&] {
    input_.set_tap({});
    std::string_view listpack;
    if (!input_.string(listpack, value_memory_, "a stream node")) return false;
    copy_stream_node_(listpack);
    input_.set_tap(tap);
    return true;
  };
  input_.set_tap(tap);
  const std::optional<bool> skipped = skip_container(code, input_, copy_stream_node);
  input_.set_tap({});
  return skipped;
}

// Refuses a function library in the format of Redis 7.0's release candidates. Reads only its name,
// for the error.
bool RdbReader::read_old_format_library() {
  const uint64_t at = input_.offset() - 1;
  std::string_view name;
  if (!input_.string(name, value_memory_, "a function library")) return false;
  return input_.fail(at, fmt::format("function library {} was saved by a Redis 7.0 release "
                                     "candidate, whose format is not supported",
                                     printable_key(name)));
}

bool RdbReader::module_data() {
  const uint64_t at = input_.offset() - 1;
  if (!skip_module_data(input_, key_)) return false;
  return options_.report_unsupported ||
         input_.fail(at,
                     fmt::format("the file contains data from the unsupported module '{}'", key_));
}

bool RdbReader::end() {
  const uint64_t at = input_.offset();
  if (version_ >= rdb::kVersionWithChecksum) {
    const uint64_t computed = input_.checksum();
    uint64_t stored = 0;
    if (!input_.integer(stored, 8, "the checksum")) return false;
    checksum_missing_ = stored == 0 && computed != 0;
    if (stored != computed && !checksum_missing_) {
      return input_.fail(
          at,
          fmt::format("the file is damaged: checksum mismatch (stored {:016x}, computed {:016x})",
                      stored, computed));
    }
  } else {
    checksum_missing_ = true;
  }
  if (checksum_missing_ && options_.own) {
    return input_.fail(at, "the required checksum is missing");
  }
  const uint64_t end = input_.offset();
  if (!options_.is_preamble && !input_.at_end() && !skip_padding())
    return input_.fail(end, "unexpected data after the EOF marker");
  ended_ = true;
  return true;
}

// Dragonfly writes no checksum, and with direct I/O it fills the last page with arbitrary bytes.
// True if the rest of the file is such a padding.
bool RdbReader::skip_padding() {
  constexpr uint64_t kPageBytes = 4096;
  if (!checksum_missing_ || rdb::dialect_of(version_) != rdb::Dialect::kEarly) return false;
  while (input_.offset() % kPageBytes != 0) {
    if (input_.at_end() || !input_.skip(1, "the padding")) return false;
  }
  return input_.at_end();
}

void reserve_keys(const RdbReader& reader, data::Databases& databases, uint64_t& bytes_left) {
  constexpr uint64_t kEmptyTableBytesPerKey = 11;
  data::Keyspace& keyspace = databases.at(reader.database());
  if (keyspace.size() != 0) return;
  const uint64_t keys = std::min(reader.keys_announced(), bytes_left / kEmptyTableBytesPerKey);
  keyspace.reserve(keys);
  bytes_left -= keys * kEmptyTableBytesPerKey;
}

bool store_key(const RdbReader& reader, data::Databases& databases) {
  data::Keyspace& keyspace = databases.at(reader.database());
  return reader.type() == data::Type::kString
             ? keyspace.load_string(reader.key(), reader.value(), reader.expiry_ms())
             : keyspace.load_container(reader.key(), reader.container(), reader.expiry_ms());
}

}  // namespace raftkv::storage
