#include "storage/snapshot/type/codec.h"

#include <algorithm>

#include "base/check.h"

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

}  // namespace raftkv::storage
