// The types of values, and what the dataset has to know of each.
#pragma once

#include <cstddef>
#include <cstdint>

namespace raftkv::data {

// The numbers are in digests, so they must not change. A switch over them has no `default`, so that
// the compiler names each place that a new type has to fill.
enum class Type : uint8_t {
  kString = 1,
  kList = 2,
  kSet = 3,
  kZset = 4,
  kHash = 5,
  kStream = 6,
  kJson = 7,
  kBloom = 8,
};

struct TypeTraits {
  const char* name = nullptr;  // the reply of TYPE
  // The reply of OBJECT ENCODING for a container: while it is small, and after that.
  const char* small_encoding = nullptr;
  const char* encoding = nullptr;
  // How many B+ trees a container consists of. 0: a string.
  uint8_t trees = 0;
  // How many B+ trees the container needs while it is small (a hash: while no field has a TTL).
  uint8_t small_trees = trees;
  // Whether an empty container keeps its key.
  bool may_be_empty = false;
  // Whether Redis needs a module for it. Then `name` also identifies the type in RDB files.
  bool of_module = false;
};

inline constexpr size_t kTreesMax = 2;

inline constexpr TypeTraits kTypeTraits[] = {
    {},
    {.name = "string"},
    {.name = "list", .small_encoding = "listpack", .encoding = "quicklist", .trees = 1},
    {.name = "set", .small_encoding = "listpack", .encoding = "hashtable", .trees = 1},
    // From members to scores; in a large set also from scores to members.
    {.name = "zset",
     .small_encoding = "listpack",
     .encoding = "skiplist",
     .trees = 2,
     .small_trees = 1},
    // The fields; if some have a TTL, also their expiry times.
    {.name = "hash",
     .small_encoding = "listpack",
     .encoding = "hashtable",
     .trees = 2,
     .small_trees = 1},
    // One tree for the entries, one for everything else.
    {.name = "stream", .encoding = "stream", .trees = 2, .may_be_empty = true},
    {.name = "ReJSON-RL", .encoding = "raw", .trees = 1, .of_module = true},
    {.name = "MBbloom--", .encoding = "raw", .trees = 1, .of_module = true},
};

constexpr const TypeTraits& traits_of(Type type) {
  return kTypeTraits[static_cast<size_t>(type)];
}
inline const char* type_name(Type type) {
  return traits_of(type).name;
}

}  // namespace raftkv::data
