// Reads an RDB file from a stream, in bounded memory. The file was written by RaftKV or by a stock
// Redis (1 to 8.12), Valkey (up to 9.2), KeyDB or Dragonfly. A later file is read if it holds
// nothing new.
//
// Data that RaftKV can't hold (a key of a module, an array) is never skipped
// silently, and no key is returned in part. The reader skips only the access times and counts of
// keys (LRU, LFU), the flags of keys, the sizes of slots, and containers without elements
// in the files of others.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/error.h"
#include "storage/data/databases.h"
#include "storage/snapshot/format/rdb_input.h"
#include "storage/snapshot/format/rdb_source.h"

namespace raftkv::storage {

struct RdbReaderOptions {
  // The file was written by RaftKV: it must have a checksum, which Redis may leave out, and it says
  // exactly which containers are large.
  bool own = false;
  // Data that RaftKV can't hold is not an error, but an item of its own.
  bool report_unsupported = false;
  // The file is an append-only file, whose commands begin at offset() after Item::kEnd.
  bool is_preamble = false;
  // The caller needs no values, so containers are not built where skip_container() applies.
  bool skips_containers = false;
};

class RdbReader {
 public:
  enum class Item : uint8_t {
    kAux,      // name() and value()
    kResize,   // keys_announced(), keys_with_expiry_announced() of database()
    kKey,      // database(), key(), expiry_ms(), type(), and value() of a string, else container()
    kLibrary,  // value(): the code of a library of functions
    // These two only with RdbReaderOptions::report_unsupported:
    kUnsupportedKey,  // database(), key(), and value(), which completes "keys ...": "of type array"
    kModuleData,      // name() of a module that has data apart from keys
    kEnd,             // the file is whole and its checksum is right; nothing follows it
  };
  static constexpr int64_t kNoExpiry = -1;

  // `source` must outlive the reader.
  explicit RdbReader(ByteSource& source, RdbReaderOptions options = {});

  // Reads the next item. After kEnd or an error, each further call returns the same. An error names
  // the offset in the file. What the accessors return is valid until the next call.
  [[nodiscard]] Result<Item> next();

  // Frees value() and container() now, and not only with the next key.
  void release_value();

  // Turns on RdbReaderOptions::skips_containers, and passes the encoding of each skipped container
  // to `copy`, in pieces. database(), key() and expiry_ms() are already valid during these calls.
  // The listpacks of a stream go to `copy_stream_node` instead, decompressed.
  using CopyPiece = std::function<void(uint8_t type, std::string_view piece)>;
  void copy_containers_to(CopyPiece copy, RdbInput::Tap copy_stream_node);

  // From now on times are converted for a dataset with this epoch (data::Databases::unix_epoch).
  void set_unix_epoch(data::TimeMs epoch) { unix_epoch_ = epoch; }

  std::string_view name() const { return key_; }
  uint32_t database() const { return database_; }  // below data::Databases::kMax
  std::string_view key() const { return key_; }
  std::string_view value() const { return value_; }  // a string; integers come as text
  data::Type type() const { return container_.type(); }
  const data::ValueRef& container() const { return container_; }
  int64_t expiry_ms() const { return expiry_ms_; }  // milliseconds since 1970, or kNoExpiry
  uint64_t keys_announced() const { return keys_announced_; }
  uint64_t keys_with_expiry_announced() const { return keys_with_expiry_announced_; }

  // Describes what was read so far and has no effect in RaftKV; empty if there is nothing.
  std::string_view warning() const { return warning_; }
  unsigned version() const { return version_; }
  uint64_t offset() const { return input_.offset(); }

 private:
  bool header();
  bool item(Item& item);
  // Each function reads the record of one opcode. It sets `found` if the record is an item for the
  // caller.
  bool record(uint8_t opcode, std::optional<Item>& found);
  bool aux();
  bool select_database();
  bool resize(std::optional<Item>& found);
  bool skip_key_flags();
  bool key_with_metadata(std::optional<Item>& found);
  bool read_key_of_type(uint8_t type, std::string unsupported, std::optional<Item>& found);
  std::optional<bool> skip_or_copy_container(uint8_t code);
  bool read_old_format_library();
  bool module_data();
  bool end();
  bool skip_padding();

  RdbInput input_;
  RdbReaderOptions options_;
  CopyPiece copy_;
  RdbInput::Tap copy_stream_node_;
  unsigned version_ = 0;  // 0: the header was not read yet
  bool ended_ = false;
  bool checksum_missing_ = false;
  std::string_view warning_;
  uint32_t database_ = 0;
  // Of the key that comes next. Other records may stand between the two.
  int64_t next_expiry_ms_ = kNoExpiry;
  std::unordered_map<uint64_t, std::vector<std::string>> hash_templates_;

  std::string key_;
  std::string value_memory_;
  std::string_view value_;
  data::ValueRef container_;
  int64_t expiry_ms_ = kNoExpiry;
  data::TimeMs unix_epoch_ = 0;
  uint64_t keys_announced_ = 0;
  uint64_t keys_with_expiry_announced_ = 0;
};

// After Item::kResize, makes room for the announced keys, if their database is empty. The number
// may be damaged or forged, so the table takes at most `bytes_left`, which is reduced accordingly.
void reserve_keys(const RdbReader& reader, data::Databases& databases, uint64_t& bytes_left);
// Stores the key that was read in its database. False if the database has that key already. After
// the last key, call Databases::finish_load_slice() until it returns false.
[[nodiscard]] bool store_key(const RdbReader& reader, data::Databases& databases);

}  // namespace raftkv::storage
