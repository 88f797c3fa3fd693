#include "storage/snapshot/rdb/unsupported.h"

#include <fmt/format.h>

#include <algorithm>

#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/module.h"

namespace raftkv::storage {
namespace {

bool skip_array_element(RdbInput& in) {
  constexpr const char* kWhat = "an array element";
  enum Form : uint8_t { kString, kInteger, kDouble, kShortString };
  uint64_t ignored = 0;
  uint64_t form = 0;
  if (!in.length(ignored, "an array index") || !in.length(form, kWhat)) return false;
  if (form == kInteger || form == kDouble) return in.integer(ignored, 8, kWhat);
  if (form == kString || form == kShortString) return in.skip_string(kWhat);
  return in.fail(in.offset(), fmt::format("unknown array element type {}", form));
}

bool skip_array(RdbInput& in) {
  uint64_t left = 0;
  uint64_t has_cursor = 0;
  uint64_t cursor = 0;
  if (!in.length(left, "the array size") || !in.length(has_cursor, "an array")) return false;
  if (has_cursor != 0 && !in.length(cursor, "an array")) return false;
  for (; left != 0; --left) {
    if (!skip_array_element(in)) return false;
  }
  return true;
}

constexpr const char* kSkippedValue = "a value";

// Skips one field for each letter of `layout`: `l` a length, `8` eight bytes, `s` a string, `r` a
// length and that many raw bytes, `c` a length and pieces like `r` that add up to it.
bool skip_fields(RdbInput& in, std::string_view layout) {
  return std::ranges::all_of(layout, [&in](char field) {
    if (field == '8') return in.skip(8, kSkippedValue);
    if (field == 's') return in.skip_string(kSkippedValue);
    uint64_t left = 0;
    if (!in.length(left, kSkippedValue)) return false;
    if (field == 'r') return in.skip(left, kSkippedValue);
    for (uint64_t piece = 0; field == 'c' && left != 0; left -= std::min(left, piece)) {
      if (!in.length(piece, kSkippedValue) || !in.skip(piece, kSkippedValue)) return false;
    }
    return true;
  });
}

// Skips a count, and then `layout` that often.
bool skip_list(RdbInput& in, std::string_view layout) {
  uint64_t left = 0;
  if (!in.length(left, kSkippedValue)) return false;
  for (; left != 0; --left) {
    if (!skip_fields(in, layout)) return false;
  }
  return true;
}

// `consumer`: the layout of a consumer's name and times.
bool skip_stream(RdbInput& in, std::string_view consumer, const std::function<bool()>& read_node) {
  uint64_t nodes = 0;
  uint64_t groups = 0;
  if (!in.length(nodes, kSkippedValue)) return false;
  for (; nodes != 0; --nodes) {
    if (!skip_fields(in, "s") || !(read_node ? read_node() : skip_fields(in, "s"))) return false;
  }
  if (!skip_fields(in, "llllllll") || !in.length(groups, kSkippedValue)) return false;
  for (uint64_t consumers = 0; groups != 0; --groups) {
    if (!skip_fields(in, "slll") || !skip_list(in, "888l") || !in.length(consumers, kSkippedValue))
      return false;
    for (; consumers != 0; --consumers) {
      if (!skip_fields(in, consumer) || !skip_list(in, "88")) return false;
    }
  }
  return true;
}

bool skip_count_min_sketch(RdbInput& in) {
  uint64_t width = 0;
  uint64_t depth = 0;
  return in.length(width, kSkippedValue) && in.length(depth, kSkippedValue) &&
         skip_fields(in, "l") && in.skip(width * depth * 8, kSkippedValue);
}

bool skip_path_hash(RdbInput& in) {
  uint64_t paths = 0;
  if (!in.length(paths, kSkippedValue)) return false;
  while (paths != 0 && skip_fields(in, "s") && skip_list(in, "ss")) --paths;
  return paths == 0;
}

struct UnsupportedType {
  uint8_t code;
  std::string_view name;
  bool (*skip)(RdbInput& in);
  uint32_t cluster_version = 1;
};

constexpr UnsupportedType kUnsupportedTypes[] = {
    {28, "array", skip_array},
    {33, "Roaring bitmap", [](RdbInput& in) { return skip_fields(in, "ls"); }, 3},
    {34, "set with per-member TTLs", [](RdbInput& in) { return skip_fields(in, "8s"); }, 3},
    {35, "set with per-member TTLs",
     [](RdbInput& in) { return skip_fields(in, "8") && skip_list(in, "ls"); }, 3},
    {36, "GCRA rate limiter", [](RdbInput& in) { return skip_fields(in, "l"); }, 3},
    // Valkey's
    {kForeignType | kTypePathHash, "path hash", skip_path_hash, 3},
    // Dragonfly's
    {kForeignType | 30, "JSON", [](RdbInput& in) { return skip_fields(in, "s"); }},
    {kForeignType | 33, "Bloom filter",
     [](RdbInput& in) { return skip_fields(in, "l88lll") && skip_list(in, "ls"); }},
    {kForeignType | 34, "Bloom filter",
     [](RdbInput& in) { return skip_fields(in, "l88lll") && skip_list(in, "lc"); }},
    {kForeignType | 35, "count-min sketch", skip_count_min_sketch},
    {kForeignType | 36, "top-k",
     [](RdbInput& in) {
       return skip_fields(in, "llll8") && skip_list(in, "sl") && skip_fields(in, "r");
     }},
    {kForeignType | 37, "cuckoo filter",
     [](RdbInput& in) { return skip_fields(in, "llllll") && skip_list(in, "c"); }},
    // KeyDB's
    {kForeignType | 64, "cron job",
     [](RdbInput& in) {
       return skip_fields(in, "s88") && skip_list(in, "s") && skip_list(in, "s");
     }},
};

const UnsupportedType* find_unsupported_type(uint8_t code) {
  const auto* const found = std::ranges::find(kUnsupportedTypes, code, &UnsupportedType::code);
  return found == std::end(kUnsupportedTypes) ? nullptr : found;
}

}  // namespace

std::optional<bool> skip_container(uint8_t code, RdbInput& in,
                                   const std::function<bool()>& read_stream_node) {
  enum class Code : uint8_t {
    kSet = 2,
    kHash = 4,
    kSortedSet = 5,
    kIntset = 11,
    kHashListpack = 16,
    kSortedSetListpack = 17,
    kQuicklist = 18,
    kStream = 19,
    kSetListpack = 20,
    kStreamWithActiveTimes = 21
  };
  switch (static_cast<Code>(code)) {
    case Code::kIntset:
    case Code::kHashListpack:
    case Code::kSortedSetListpack:
    case Code::kSetListpack:
      return skip_fields(in, "s");
    case Code::kSet:
      return skip_list(in, "s");
    case Code::kHash:
      return skip_list(in, "ss");
    case Code::kSortedSet:
      return skip_list(in, "s8");
    case Code::kQuicklist:
      return skip_list(in, "ls");
    case Code::kStream:
      return skip_stream(in, "s8", read_stream_node);
    case Code::kStreamWithActiveTimes:
      return skip_stream(in, "s88", read_stream_node);
    default:
      return std::nullopt;
  }
}

bool skip_module_data(RdbInput& in, std::string& module_name) {
  ModuleReader fields(in);
  ModuleId id;
  if (!fields.id(id)) return false;
  module_name = id.name;
  return fields.skip_rest();
}

bool skip_key_metadata(RdbInput& in) {
  constexpr const char* kWhat = "key metadata";
  uint64_t left = 0;
  if (!in.length(left, kWhat)) return false;
  for (uint64_t name = 0; left != 0; --left) {
    if (!in.integer(name, 4, kWhat) || !ModuleReader(in).skip_rest()) return false;
  }
  return true;
}

bool is_unsupported_type(uint8_t code) {
  return find_unsupported_type(code) != nullptr;
}

uint32_t cluster_version_of_type(uint8_t code) {
  const UnsupportedType* type = find_unsupported_type(code);
  return type != nullptr ? type->cluster_version : 1;
}

bool skip_unsupported_value(uint8_t code, RdbInput& in, std::string& what) {
  const UnsupportedType& type = *find_unsupported_type(code);
  what = fmt::format("of type {}", type.name);
  return type.skip(in);
}

}  // namespace raftkv::storage
