// The declarations of SORT and SORT_RO.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "server/command/sort/handlers.h"

namespace raftkv::server::sort {
namespace {

constexpr uint32_t kOptional = ArgDoc::kOptional;

constexpr ArgDoc kKey = arg::key("key");
constexpr ArgDoc kBy = arg::pattern("pattern", "BY").optional();
constexpr ArgDoc kOffsetCount[] = {arg::integer("offset"), arg::integer("count")};
constexpr ArgDoc kLimit = arg::block("offset_count", kOffsetCount, "LIMIT").optional();
constexpr ArgDoc kGet = arg::pattern("pattern", "GET").optional().multiple().multiple_token();
constexpr ArgDoc kAscOrDesc[] = {arg::token("asc", "ASC"), arg::token("desc", "DESC")};
constexpr ArgDoc kOrder = arg::one_of("order", kAscOrDesc).optional();
constexpr ArgDoc kAlpha = arg::token("sorting", "ALPHA").optional();
constexpr ArgDoc kStore = arg::key("destination", "STORE").optional();

constexpr ArgDoc kSortArguments[] = {kKey, kBy, kLimit, kGet, kOrder, kAlpha, kStore};
constexpr ArgDoc kSortRoArguments[] = {kKey, kBy, kLimit, kGet, kOrder, kAlpha};

constexpr KeySpec kSource = key_at(1, kKeyRo | kKeyAccess);
// The keys of BY and GET, whose names are made from the elements.
constexpr KeySpec kPatternKeys = key_found_by(sort::unknown_key_index, kKeyRo | kKeyAccess);

constexpr char kComplexity[] =
    "O(N log N), where N is the number of elements, plus one lookup per BY or GET value";

bool sort_only_reads(Args args) {
  return !has_any_word(args.subspan(2), {"STORE"});
}

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "sort",
       .arity = -2,
       .flags = kWrite | kDenyOom | kMovableKeys | kSortCategories | kDangerousCategory,
       .keys = {kSource, kPatternKeys, key_found_by(sort::stored_key_index, kKeyOw | kKeyUpdate)},
       .data = sort::sort,
       .only_reads = sort_only_reads,
       .group = "generic",
       .summary = "Sorts the elements of a list, set or sorted set, and returns or stores them.",
       .since = "1.0.0",
       .complexity = kComplexity,
       .arguments = kSortArguments,
       .remark = "`ALPHA` compares strings byte by byte. "
                 "A call with multiple `GET` options can produce at most 16 million values. "
                 "The values fetched by `GET` are limited to 128 MiB in a reply, "
                 "or 512 MiB with `STORE`.",
       .reads_any_key = sort::option_with_pattern,
       .error_with_shards = sort::error_with_shards},
      {.name = "sort_ro",
       .arity = -2,
       .flags = kReadonly | kMovableKeys | kSortCategories | kDangerousCategory,
       .keys = {kSource, kPatternKeys},
       .data = sort::sort_ro,
       .group = "generic",
       .summary = "Sorts the elements of a list, set or sorted set, and returns them.",
       .since = "7.0.0",
       .complexity = kComplexity,
       .arguments = kSortRoArguments,
       .reads_any_key = sort::option_with_pattern,
       .error_with_shards = sort::error_with_shards},
  };
  return kCommands;
}

}  // namespace raftkv::server::sort
