#include "storage/snapshot/rdb/portability.h"

#include <utility>

#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {

std::set<Feature> features_of(const data::ValueRef& value) {
  if (value.type() == data::Type::kStream) return stream_features(value);
  if (value.type() == data::Type::kJson) return {Feature::kJson};
  if (value.type() == data::Type::kBloom) return {Feature::kBloom};
  if (has_field_ttls(value)) return {Feature::kFieldTtls};
  return {};
}

bool RdbTarget::supports(Feature feature) const {
  const bool is_redis_8_6 = !is_valkey() && version > rdb::kVersionWithFieldTtls;
  switch (feature) {
    case Feature::kFieldTtls:
      return version >= rdb::kVersionWithFieldTtls;
    case Feature::kReleasedEntries:
      return !is_valkey() && version >= rdb::kVersionWithNewerStreams;
    case Feature::kBoundaryText:
      return has_short_backlens || (version != 0 && version <= rdb::kVersionWithFieldTtls);
    case Feature::kIdempotency:
    case Feature::kJson:
    case Feature::kBloom:
      return is_redis_8_6;
  }
  std::unreachable();
}

std::string_view caveat_of(Feature feature) {
  switch (feature) {
    case Feature::kFieldTtls:
      return "has field TTLs in the format of Redis 7.4; for Valkey 9, use 'raftkv-cli export "
             "--format valkey'";
    case Feature::kIdempotency:
      return "has used XADD IDMP, whose state only Redis 8.6 and later can load";
    case Feature::kReleasedEntries:
      return "has entries released by XNACK, which only Redis 8.8 and later can load; claim or "
             "acknowledge them";
    case Feature::kBoundaryText:
      return "has a field of exactly 16,378 or 2,097,146 bytes, which crashes Redis 8.8 and Valkey "
             "9.1 when they read it; for these servers, delete that entry with XDEL";
    case Feature::kJson:
      return "is a JSON document, which requires a JSON module";
    case Feature::kBloom:
      return "is a Bloom filter, which requires Redis with the bf module";
  }
  std::unreachable();
}

void write_for(RdbTarget target, std::string_view key, const data::ValueRef& value,
               data::TimeMs expiry_ms, RdbEncoder& out) {
  using data::Type;
  const Type type = value.type();
  if (type == Type::kStream) return write_stream_for(target, key, value, expiry_ms, out);
  if (has_field_ttls(value)) {
    if (target.is_valkey()) return write_hash_for_valkey(key, value, expiry_ms, out);
  } else if (target.version != 0 && target.version < rdb::kVersionWritten) {
    if (type == Type::kHash) return write_hash_for_redis_6(key, value, expiry_ms, out);
    if (type == Type::kList) return write_list_for_redis_6(key, value, expiry_ms, out);
    if (type == Type::kZset) return write_sorted_set_for_redis_6(key, value, expiry_ms, out);
  }
  const TypeCodec& codec = codec_of(type);
  out.begin_entry(key, codec.code(value), expiry_ms);
  codec.encode(value, out);
}

}  // namespace raftkv::storage
