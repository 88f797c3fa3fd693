// The declarations of SORT and SORT_RO.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "server/command/sort/handlers.h"

namespace raftkv::server::sort {
namespace {

constexpr uint32_t kOptional = ArgDoc::kOptional;

constexpr ArgDoc kKey = {.name = "key", .type = "key"};
constexpr ArgDoc kBy = {.name = "pattern", .type = "pattern", .token = "BY", .flags = kOptional};
constexpr ArgDoc kOffsetCount[] = {{.name = "offset", .type = "integer"},
                                   {.name = "count", .type = "integer"}};
constexpr ArgDoc kLimit = {.name = "offset_count",
                           .type = "block",
                           .token = "LIMIT",
                           .flags = kOptional,
                           .children = kOffsetCount};
constexpr ArgDoc kGet = {.name = "pattern",
                         .type = "pattern",
                         .token = "GET",
                         .flags = kOptional | ArgDoc::kMultiple | ArgDoc::kMultipleToken};
constexpr ArgDoc kAscOrDesc[] = {{.name = "asc", .type = "pure-token", .token = "ASC"},
                                 {.name = "desc", .type = "pure-token", .token = "DESC"}};
constexpr ArgDoc kOrder = {
    .name = "order", .type = "oneof", .flags = kOptional, .children = kAscOrDesc};
constexpr ArgDoc kAlpha = {
    .name = "sorting", .type = "pure-token", .token = "ALPHA", .flags = kOptional};
constexpr ArgDoc kStore = {
    .name = "destination", .type = "key", .token = "STORE", .flags = kOptional};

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
