// JSON documents, as the value of the module ReJSON-RL: one string.

#include "storage/data/type/json.h"

#include <fmt/format.h>

#include "storage/data/json/text.h"
#include "storage/snapshot/format/cbor.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/module.h"

namespace raftkv::storage {
namespace {

constexpr uint16_t kJsonWithIndex = 2;  // the text, and the search index of an early RedisJSON
constexpr uint16_t kJsonAsText = 3;     // Redis up to 8.6 and Valkey; all later ones read it
constexpr uint16_t kJsonAsCbor = 4;     // Redis 8.8
constexpr uint16_t kJsonVersions[] = {kJsonWithIndex, kJsonAsText, kJsonAsCbor};

void encode_json(const data::ValueRef& value, RdbEncoder& out) {
  ModuleWriter fields(out, data::Type::kJson, kJsonAsText);
  fields.string(data::view_of<data::Json>(value).root().text());
  fields.end();
}

bool skip_json_index(ModuleReader& fields) {
  uint64_t has_index = 0;
  std::string memory;
  std::string_view ignored;
  return fields.number(has_index) &&
         (has_index == 0 || (fields.string(ignored, memory) && fields.string(ignored, memory)));
}

// A document beyond our limits may be sound, so that an import can leave it out.
bool refuse_json(ValueInput& input, const data::json::ParseError& error) {
  switch (error.kind) {
    case data::json::ParseError::Kind::kTooDeep:
      input.unsupported =
          fmt::format("with JSON nested more than {} levels deep", data::json::kDepthMax);
      return true;
    case data::json::ParseError::Kind::kTooLarge:
      input.unsupported =
          fmt::format("with JSON larger than {} MiB", data::json::kTextBytesMax >> 20);
      return true;
    case data::json::ParseError::Kind::kSyntax:
      break;
  }
  return input.refuse(fmt::format("invalid JSON document ({})", error.problem).c_str());
}

bool decode_json(ValueInput& input, data::ValueRef& value) {
  ModuleReader fields(input.bytes);
  std::string memory;
  std::string_view bytes;
  if (!fields.string(bytes, memory)) return false;
  const auto parsed =
      input.module_version == kJsonAsCbor ? parse_cbor(bytes) : data::json::parse(bytes);
  if (!parsed) return refuse_json(input, parsed.error());
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  data::Json::Editor(trees, lazy_free).assign(parsed->text);
  value = data::ValueRef(data::Type::kJson, std::move(trees));
  return input.module_version != kJsonWithIndex || skip_json_index(fields);
}

}  // namespace

const TypeCodec kJsonCodec = {.type = data::Type::kJson,
                              .module_versions = kJsonVersions,
                              .code = module_code,
                              .encode = encode_json,
                              .decode = decode_json};

}  // namespace raftkv::storage
