// Writes the records of a Redis RDB file into blocks, which another thread writes to the file.
//
// The work has two steps, because their costs differ. Copying bytes is done on the dataset's
// thread. Compressing is left to the thread that writes the file (rdb_packer.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/data/keyspace.h"
#include "storage/snapshot/format/rdb_format.h"

namespace raftkv::storage {

// A piece of a file, with complete records. Strings of more than a few bytes are not compressed
// yet, and large values are shared, not encoded.
struct RdbBlock {
  // A long string in `bytes`: its length field is at `offset`, its own bytes begin `header` bytes
  // later.
  struct LongString {
    size_t offset = 0;
    uint32_t header = 0;
    uint32_t length = 0;
  };

  // A value that must still be encoded. It belongs before bytes[offset].
  struct SharedValue {
    size_t offset = 0;
    data::ValueRef value;
  };

  std::string bytes;
  std::vector<LongString> long_strings;  // in order; only those that may be worth compressing
  std::vector<SharedValue> shared_values = {};  // in order
  size_t held_bytes = 0;        // about the size of these values when they are encoded
  data::TimeMs unix_epoch = 0;  // of the dataset, because a file has Unix times

  size_t size() const { return bytes.size() + held_bytes; }
};

// Appends records. Does not check their order: see rdb_format.h.
class RdbEncoder {
 public:
  explicit RdbEncoder(RdbBlock& block) : block_(block) {}
  // For encoding a large value in parts. `on_pause` is called between the parts, and may take the
  // bytes that the block has so far.
  RdbEncoder(RdbBlock& block, std::function<void()> on_pause)
      : block_(block), on_pause_(std::move(on_pause)) {}

  void header(unsigned version = rdb::kVersionWritten);
  void aux(std::string_view name, std::string_view value);
  // Writes SELECTDB: the following keys belong to database `number`.
  void database(uint64_t number);
  // This overload also writes the number of the database's keys.
  void database(uint64_t number, uint64_t keys, uint64_t keys_with_expiry);
  // A key of the dataset, of any type. A large value is shared, and encoded later.
  void entry(const data::Entry& entry);
  // A key with a string value. `expiry_ms`: data::kNoExpiry if it has no TTL.
  void string_entry(std::string_view key, std::string_view value, data::TimeMs expiry_ms);
  void library(std::string_view code);  // of functions
  void end_mark();                      // the writer of the file appends the checksum

  // --- parts of a record
  // Writes what precedes a value: the expiry if any, the RDB type byte `code`, and the key.
  void begin_entry(std::string_view key, uint8_t code, data::TimeMs expiry_ms);
  void type_and_value(const data::ValueRef& value);
  void string(std::string_view text);
  void length(uint64_t value);
  void little_endian(uint64_t value, size_t bytes);
  // Writes a time of the log's clock as Unix milliseconds. The conversion wraps modulo 2^64, so
  // that a reader gets every time back exactly.
  void time(data::TimeMs time_ms) {
    little_endian(static_cast<uint64_t>(time_ms) - static_cast<uint64_t>(block_.unix_epoch), 8);
  }
  // Call this between two parts of a large value.
  void pause() {
    if (on_pause_) on_pause_();
  }

 private:
  void container_entry(const data::Entry& entry);
  void defer(data::ValueRef value, size_t bytes);
  void byte(uint8_t value) { block_.bytes.push_back(static_cast<char>(value)); }
  void integer(int64_t value, std::string_view text);
  void raw(std::string_view text);

  RdbBlock& block_;
  std::function<void()> on_pause_;
};

// Appends a length in the shortest form.
void append_rdb_length(std::string& out, uint64_t value);

}  // namespace raftkv::storage
