// The declarations of the commands for Bloom filters. `since` is the release of RedisBloom.

#include "server/command/bloom/handlers.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"

namespace raftkv::server::bloom {
namespace {

constexpr ArgDoc kKey = arg::key("key");
constexpr ArgDoc kItems = arg::string("item").multiple();
constexpr ArgDoc kIterator = arg::integer("iterator");
constexpr ArgDoc kExpansion = arg::integer("expansion", "EXPANSION").optional();
constexpr ArgDoc kNonScaling = arg::token("nonscaling", "NONSCALING").optional();

constexpr ArgDoc kReserveArguments[] = {kKey, arg::real("error_rate"), arg::integer("capacity"),
                                        kExpansion, kNonScaling};
constexpr ArgDoc kItemArguments[] = {kKey, arg::string("item")};
constexpr ArgDoc kItemsArguments[] = {kKey, kItems};
constexpr ArgDoc kInsertArguments[] = {kKey,
                                       arg::integer("capacity", "CAPACITY").optional(),
                                       arg::real("error", "ERROR").optional(),
                                       kExpansion,
                                       arg::token("nocreate", "NOCREATE").optional(),
                                       kNonScaling,
                                       arg::token("items", "ITEMS"),
                                       kItems};
constexpr ArgDoc kInfoFields[] = {arg::token("capacity", "CAPACITY"), arg::token("size", "SIZE"),
                                  arg::token("filters", "FILTERS"), arg::token("items", "ITEMS"),
                                  arg::token("expansion", "EXPANSION")};
constexpr ArgDoc kInfoArguments[] = {kKey, arg::one_of("single_value", kInfoFields).optional()};
constexpr ArgDoc kScandumpArguments[] = {kKey, kIterator};
constexpr ArgDoc kLoadchunkArguments[] = {kKey, kIterator, arg::string("data")};

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "bf.reserve",
       .arity = -4,
       .flags = kWrite | kDenyOom | kFastCategory,
       .keys = one_key(kKeyRw | kKeyInsert),
       .data = bloom::reserve,
       .propagation = Propagation::kElements,
       .group = "bloom",
       .summary = "Creates an empty Bloom filter with a given capacity and false positive rate.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the capacity",
       .arguments = kReserveArguments,
       .remark = "Each key is limited to 512 MiB."},
      {.name = "bf.add",
       .arity = 3,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyInsert),
       .data = bloom::add,
       .propagation = Propagation::kElements,
       .group = "bloom",
       .summary = "Adds an item to a Bloom filter, creating the filter if necessary.",
       .since = "1.0.0",
       .complexity = "O(K), where K is the number of hash functions in all sub-filters",
       .arguments = kItemArguments},
      {.name = "bf.madd",
       .arity = -3,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyInsert),
       .data = bloom::madd,
       .propagation = Propagation::kElements,
       .group = "bloom",
       .summary = "Adds multiple items to a Bloom filter, creating the filter if necessary.",
       .since = "1.0.0",
       .complexity = "O(K*N), for N items and K hash functions across all sub-filters",
       .arguments = kItemsArguments},
      {.name = "bf.insert",
       .arity = -4,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyInsert),
       .data = bloom::insert,
       .propagation = Propagation::kElements,
       .group = "bloom",
       .summary = "Adds items to a Bloom filter, creating the filter with the given options "
                  "if necessary.",
       .since = "1.0.0",
       .complexity = "O(K*N), for N items and K hash functions across all sub-filters",
       .arguments = kInsertArguments},
      {.name = "bf.exists",
       .arity = 3,
       .flags = kReadonly | kFast,
       .keys = kReadKey,
       .data = bloom::exists,
       .group = "bloom",
       .summary = "Checks whether an item may have been added to a Bloom filter.",
       .since = "1.0.0",
       .complexity = "O(K), where K is the number of hash functions in all sub-filters",
       .arguments = kItemArguments},
      {.name = "bf.mexists",
       .arity = -3,
       .flags = kReadonly | kFast,
       .keys = kReadKey,
       .data = bloom::mexists,
       .group = "bloom",
       .summary = "Checks whether each given item may have been added to a Bloom filter.",
       .since = "1.0.0",
       .complexity = "O(K*N), for N items and K hash functions across all sub-filters",
       .arguments = kItemsArguments},
      {.name = "bf.card",
       .arity = 2,
       .flags = kReadonly | kFast | kFastCategory,
       .keys = kReadKey,
       .data = bloom::card,
       .group = "bloom",
       .summary = "Returns the number of items added to a Bloom filter, "
                  "excluding items that appeared to be duplicates.",
       .since = "2.4.4",
       .complexity = "O(1)",
       .arguments = kKeyArgument},
      {.name = "bf.info",
       .arity = -2,
       .flags = kReadonly | kFast | kFastCategory,
       .keys = kReadKey,
       .data = bloom::info,
       .group = "bloom",
       .summary = "Returns the capacity, size and other statistics of a Bloom filter.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kInfoArguments},
      {.name = "bf.debug",
       .arity = 2,
       .flags = kReadonly | kFast,
       .keys = kReadKey,
       .data = bloom::debug,
       .group = "bloom",
       .summary = "Describes each sub-filter of a Bloom filter.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the number of sub-filters",
       .arguments = kKeyArgument},
      {.name = "bf.scandump",
       .arity = 3,
       .flags = kReadonly | kFast,
       .keys = kReadKey,
       .data = bloom::scandump,
       .group = "bloom",
       .summary =
           "Returns the next chunk of a serialized Bloom filter, for use with `BF.LOADCHUNK`.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the size of the chunk",
       .arguments = kScandumpArguments},
      {.name = "bf.loadchunk",
       .arity = 4,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = bloom::loadchunk,
       .propagation = Propagation::kVerbatim,
       .group = "bloom",
       .summary = "Restores a Bloom filter chunk returned by `BF.SCANDUMP`.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the size of the chunk. "
                     "For the header chunk, N is the size of the filter.",
       .arguments = kLoadchunkArguments},
  };
  return kCommands;
}

}  // namespace raftkv::server::bloom
