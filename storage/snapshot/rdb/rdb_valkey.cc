#include "storage/snapshot/rdb/rdb_valkey.h"

#include <utility>

#include <algorithm>
#include "base/printable_key.h"
#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_packer.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::storage {
namespace {

constexpr unsigned kVersionOfRedis4 = 8;  // the first with binary scores

void encode_key_for_version(const RdbReader& reader, unsigned version, RdbEncoder& out) {
  using data::Type;
  const std::string_view key = reader.key();
  const data::ValueRef& value = reader.container();
  const data::TimeMs expiry_ms = reader.expiry_ms();
  const Type type = reader.type();
  if (type == Type::kString) return out.string_entry(key, reader.value(), expiry_ms);
  const bool is_plain_stream = type == Type::kStream && !has_released_entries(value);
  const bool for_valkey = version >= rdb::kVersionOfValkey;
  if (version < rdb::kVersionWritten) {
    if (type == Type::kHash) return write_hash_for_redis_6(key, value, expiry_ms, out);
    if (type == Type::kList) return write_list_for_redis_6(key, value, expiry_ms, out);
    if (type == Type::kZset) return write_sorted_set_for_redis_6(key, value, expiry_ms, out);
    if (is_plain_stream) return write_stream_for_redis_6(key, value, expiry_ms, out);
  }
  if (is_plain_stream && (for_valkey || version <= rdb::kVersionWithFieldTtls))
    return write_stream_for_valkey(key, value, expiry_ms, out);
  if (for_valkey && has_field_ttls(value)) {
    out.begin_entry(key, kTypeHashOfValkey, expiry_ms);
    return encode_hash_for_valkey(value, out);
  }
  const TypeCodec& codec = codec_of(type);
  out.begin_entry(key, codec.code(value), expiry_ms);
  codec.encode(value, out);
}

// Encodes the items of a snapshot again, for another server.
class SnapshotRewriter {
 public:
  SnapshotRewriter(ByteSource& snapshot, const WritePiece& write)
      : reader_(snapshot, {.own = true}), write_(write) {}

  Result<> run(unsigned version, bool keeps_own_fields) {
    Item item = RAFTKV_TRY(reader_.next());
    const bool needs_newer = version == 0 || reader_.version() > rdb::kVersionWritten;
    version = std::max(version, needs_newer ? reader_.version() : kVersionOfRedis4);
    out_.header(version);
    if (version >= rdb::kVersionWritten) {
      reader_.copy_containers_to(
          [this](uint8_t type, std::string_view piece) { copy_piece(type, piece); });
    }
    while (item != Item::kEnd && written_) {
      const bool is_own_field = item == Item::kAux && reader_.name().starts_with("raftkv");
      if (is_own_field && reader_.name() == kActiveTimesName) {
        copy_active_times();
      } else if (keeps_own_fields || !is_own_field) {
        RAFTKV_TRY(encode(item, version));
      }
      out_.pause();
      item = RAFTKV_TRY(reader_.next());
    }
    out_.end_mark();
    flush(/*ends=*/true);
    return written_;
  }

 private:
  using Item = RdbReader::Item;
  static constexpr size_t kBlockBytes = size_t{1} << 20;

  Result<> encode(Item item, unsigned version) {
    if (item == Item::kAux) out_.aux(reader_.name(), reader_.value());
    if (item == Item::kLibrary) out_.library(reader_.value());
    if (item == Item::kResize) {
      database_ = reader_.database();
      out_.database(database_, reader_.keys_announced(), reader_.keys_with_expiry_announced());
    }
    if (item != Item::kKey || std::exchange(copies_key_, false)) return {};
    if (version >= rdb::kVersionOfValkey && reader_.type() == data::Type::kStream &&
        has_released_entries(reader_.container())) {
      return std::unexpected(
          "Valkey's format cannot store the entries that XNACK has released in " +
          printable_key(reader_.key()) + "; claim or acknowledge them");
    }
    select_database();
    encode_key_for_version(reader_, version, out_);
    return {};
  }

  void select_database() {
    if (database_ != reader_.database()) out_.database(database_ = reader_.database());
  }

  // All servers since Redis 7.0 read the common encodings of containers, so these are not decoded.
  void copy_piece(uint8_t type, std::string_view piece) {
    if (!std::exchange(copies_key_, true)) {
      select_database();
      out_.begin_entry(reader_.key(), type, reader_.expiry_ms());
    }
    block_.bytes += piece;
    out_.pause();
  }

  void copy_active_times() {
    block_.bytes += kActiveTimesField;
    out_.length(reader_.value().size());
    block_.bytes += reader_.value();
  }

  void flush(bool ends) {
    if (!ends && block_.size() < kBlockBytes) return;
    std::string piece;
    packer_.pack(std::exchange(block_, {}), piece, [](size_t) {});
    checksum_ = crc64(checksum_, piece);
    if (ends) put_fixed(piece, checksum_);
    if (written_) written_ = write_(piece);
  }

  RdbReader reader_;
  const WritePiece& write_;
  Result<> written_;
  RdbPacker packer_{/*compress=*/true};
  RdbBlock block_;
  RdbEncoder out_{block_, [this] { flush(/*ends=*/false); }};
  uint64_t checksum_ = 0;
  uint32_t database_ = 0;
  bool copies_key_ = false;  // copy_piece() has begun the current key
};

}  // namespace

Result<> rewrite_for_valkey(ByteSource& snapshot, const WritePiece& write) {
  return SnapshotRewriter(snapshot, write).run(rdb::kVersionOfValkey, /*keeps_own_fields=*/true);
}

Result<> rewrite_as_dump(ByteSource& snapshot, unsigned version, const WritePiece& write) {
  return SnapshotRewriter(snapshot, write).run(version, /*keeps_own_fields=*/false);
}

}  // namespace raftkv::storage
