#include "storage/snapshot/rdb/rdb_valkey.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable_key.h"
#include "base/wire.h"
#include "storage/data/type/hash.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_packer.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::storage {
namespace {

constexpr unsigned kVersionOfRedis4 = 8;  // the first with binary scores
constexpr size_t kBlockBytes = size_t{1} << 20;

// Encodes the items of a snapshot again, for another server.
class SnapshotRewriter {
 public:
  struct Options {
    RdbTarget target;
    bool keeps_own_fields = false;
    bool omits_field_ttls = false;
  };

  SnapshotRewriter(ByteSource& snapshot, const Options& options, const WritePiece& write)
      : reader_(snapshot, {.own = true}), options_(options), write_(write) {}

  Result<Caveats> run() {
    Item item = RAFTKV_TRY(reader_.next());
    unsigned version =
        target_.version == 0 ? rdb::kVersionWritten : std::max(target_.version, kVersionOfRedis4);
    if (reader_.version() > rdb::kVersionWritten && !options_.omits_field_ttls)
      version = std::max(version, reader_.version());
    out_.header(version);
    if (target_.version == 0 || target_.version >= rdb::kVersionWritten) {
      reader_.copy_containers_to(std::bind_front(&SnapshotRewriter::copy_piece, this),
                                 std::bind_front(&SnapshotRewriter::copy_stream_node, this));
    }
    while (item != Item::kEnd && written_) {
      const bool is_own_field = item == Item::kAux && reader_.name().starts_with("raftkv");
      if (is_own_field && reader_.name() == kActiveTimesName) {
        copy_active_times();
      } else if (options_.keeps_own_fields || !is_own_field) {
        RAFTKV_TRY(encode(item));
      }
      out_.pause();
      item = RAFTKV_TRY(reader_.next());
    }
    out_.end_mark();
    flush(/*ends=*/true);
    RAFTKV_TRY(written_);
    return caveats_;
  }

 private:
  using Item = RdbReader::Item;

  Result<> encode(Item item) {
    if (item == Item::kAux) out_.aux(reader_.name(), reader_.value());
    if (item == Item::kLibrary) out_.library(reader_.value());
    if (item == Item::kResize) {
      database_ = reader_.database();
      out_.database(database_, reader_.keys_announced(), reader_.keys_with_expiry_announced());
    }
    if (item != Item::kKey || std::exchange(copies_key_, false)) return {};
    select_database();
    const std::string_view key = reader_.key();
    if (reader_.type() != data::Type::kString) return encode_container(key, reader_.container());
    out_.string_entry(key, reader_.value(), reader_.expiry_ms());
    return {};
  }

  Result<> encode_container(std::string_view key, const data::ValueRef& value) {
    const std::set<Feature> features = features_of(value);
    if (target_.is_valkey() && features.contains(Feature::kReleasedEntries)) {
      return std::unexpected(
          fmt::format("{} {}", printable_key(key), caveat_of(Feature::kReleasedEntries)));
    }
    for (const Feature feature : features) meet(feature);
    if (options_.omits_field_ttls && features.contains(Feature::kFieldTtls)) {
      write_hash_for_redis_6(key, value, reader_.expiry_ms(), out_);
    } else {
      write_for(target_, key, value, reader_.expiry_ms(), out_);
    }
    return {};
  }

  void meet(Feature feature) {
    if (!target_.supports(feature) && !caveats_.contains(feature))
      caveats_[feature] = printable_key(reader_.key());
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

  void copy_stream_node(std::string_view listpack) {
    const auto shortened = with_short_backlens(listpack);
    if (shortened) meet(Feature::kBoundaryText);
    out_.string(shortened && target_.has_short_backlens ? *shortened : listpack);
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
  const Options options_;
  const RdbTarget& target_ = options_.target;
  const WritePiece& write_;
  Caveats caveats_;
  Result<> written_;
  RdbPacker packer_{/*compress=*/true};
  RdbBlock block_;
  RdbEncoder out_{block_, [this] { flush(/*ends=*/false); }};
  uint64_t checksum_ = 0;
  uint32_t database_ = 0;
  bool copies_key_ = false;  // copy_piece() has begun the current key
};

void append_command(std::initializer_list<std::string_view> words, std::string& out) {
  out += fmt::format("*{}\r\n", words.size());
  for (const std::string_view word : words) out += fmt::format("${}\r\n{}\r\n", word.size(), word);
}

}  // namespace

Result<> write_field_ttls_as_commands(ByteSource& snapshot, const WritePiece& write) {
  RdbReader reader(snapshot, {.own = true, .skips_containers = true});
  std::string commands;
  while (RAFTKV_TRY(reader.next()) != RdbReader::Item::kEnd) {
    if (!has_field_ttls(reader.container())) continue;
    append_command({"SELECT", std::to_string(reader.database())}, commands);
    const auto hash = data::view_of<data::Hash>(reader.container());
    for (data::Cursor at = hash.first(); at; at.next()) {
      const data::TimeMs expiry = hash.expiry(at.key());
      if (expiry == data::kNoExpiry) continue;
      append_command({"HPEXPIREAT", reader.key(), std::to_string(expiry), "FIELDS", "1", at.key()},
                     commands);
      if (commands.size() >= kBlockBytes) RAFTKV_TRY(write(std::exchange(commands, {})));
    }
    reader.release_value();
  }
  return write(commands);
}

Result<> rewrite_for_valkey(ByteSource& snapshot, const WritePiece& write) {
  const RdbTarget valkey{.version = rdb::kVersionOfValkey};
  RAFTKV_TRY(SnapshotRewriter(snapshot, {.target = valkey, .keeps_own_fields = true}, write).run());
  return {};
}

Result<Caveats> rewrite_as_dump(ByteSource& snapshot, RdbTarget target, const WritePiece& write,
                                bool omits_field_ttls) {
  return SnapshotRewriter(snapshot, {.target = target, .omits_field_ttls = omits_field_ttls}, write)
      .run();
}

}  // namespace raftkv::storage
