#include "storage/snapshot/rdb/codec.h"

#include <algorithm>

#include "base/check.h"
#include "storage/snapshot/rdb/unsupported.h"

namespace raftkv::storage {
namespace {

constexpr const TypeCodec* kCodecs[] = {&kHashCodec, &kListCodec, &kSetCodec, &kSortedSetCodec,
                                        &kStreamCodec};

}  // namespace

const TypeCodec& codec_of(data::Type type) {
  const auto* const found =
      std::ranges::find_if(kCodecs, [&](const TypeCodec* codec) { return codec->type == type; });
  RAFTKV_CHECK(found != std::end(kCodecs), "every type can be written");
  return **found;
}

const TypeCodec* codec_for(uint8_t code) {
  for (const TypeCodec* codec : kCodecs) {
    if (std::ranges::find(codec->codes, code) != codec->codes.end()) return codec;
  }
  return nullptr;
}

bool is_known_type(uint8_t code, unsigned version) {
  constexpr uint8_t kSharedMax = 21;  // Redis and Valkey agree on the types up to this one
  const bool of_valkey = version >= rdb::kVersionOfValkey;
  if (code > kSharedMax && of_valkey != (code == kTypeHashOfValkey)) return false;
  return code == rdb::kTypeString || code == kTypeModule || code == kTypeArray ||
         codec_for(code) != nullptr;
}

bool decode_value(ValueInput& input, data::ValueRef& value) {
  if (input.code == kTypeModule) {
    std::string name;
    if (!skip_module_data(input.bytes, name)) return false;
    input.unsupported = "of the module " + name;
    return true;
  }
  if (input.code == kTypeArray) {
    input.unsupported = "of the type array";
    return skip_array(input.bytes);
  }
  return codec_for(input.code)->decode(input, value);
}

}  // namespace raftkv::storage
