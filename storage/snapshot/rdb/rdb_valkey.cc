#include "storage/snapshot/rdb/rdb_valkey.h"

#include <utility>

#include "base/wire.h"
#include "storage/snapshot/format/crc64.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/rdb_packer.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::storage {
namespace {

void encode_key_for_valkey(const RdbReader& reader, RdbEncoder& out) {
  const data::ValueRef& value = reader.container();
  if (reader.type() == data::Type::kString) {
    out.string_entry(reader.key(), reader.value(), reader.expiry_ms());
  } else if (reader.type() == data::Type::kStream) {
    write_stream_for_valkey(reader.key(), value, reader.expiry_ms(), out);
  } else if (has_field_ttls(value)) {
    out.begin_entry(reader.key(), kTypeHashOfValkey, reader.expiry_ms());
    encode_hash_for_valkey(value, out);
  } else {
    const TypeCodec& codec = codec_of(value.type());
    out.begin_entry(reader.key(), codec.code(value), reader.expiry_ms());
    codec.encode(value, out);
  }
}

}  // namespace

Result<> rewrite_for_valkey(ByteSource& snapshot, const WritePiece& write) {
  using Item = RdbReader::Item;
  constexpr size_t kBlockBytes = size_t{1} << 20;
  RdbReader reader(snapshot, {.own = true});
  RdbPacker packer(/*compress=*/true);
  RdbBlock block;
  RdbEncoder out(block);
  uint64_t checksum = 0;
  uint32_t database = 0;
  out.header(rdb::kVersionOfValkey);
  for (;;) {
    const auto item = RAFTKV_TRY(reader.next());
    if (item == Item::kAux) out.aux(reader.name(), reader.value());
    if (item == Item::kLibrary) out.library(reader.value());
    if (item == Item::kResize) {
      database = reader.database();
      out.database(database, reader.keys_announced(), reader.keys_with_expiry_announced());
    }
    if (item == Item::kKey) {
      if (database != reader.database()) out.database(database = reader.database());
      encode_key_for_valkey(reader, out);
    }
    const bool ends = item == Item::kEnd;
    if (ends) out.end_mark();
    if (!ends && block.size() < kBlockBytes) continue;
    std::string piece;
    packer.pack(std::exchange(block, {}), piece, [](size_t) {});
    checksum = crc64(checksum, piece);
    if (ends) put_fixed(piece, checksum);
    if (auto written = write(piece); !written || ends) return written;
  }
}

}  // namespace raftkv::storage
