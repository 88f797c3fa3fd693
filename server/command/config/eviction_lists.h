// The settings maxmemory-evict-only and maxmemory-no-evict, which say which keys are the cache.
// Immutable once parsed, so any thread may read them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/pattern/glob.h"

namespace raftkv::server {

inline constexpr std::string_view kEvictOnlySetting = "maxmemory-evict-only";
inline constexpr std::string_view kNoEvictSetting = "maxmemory-no-evict";
inline constexpr std::string_view kEvictionListSettings[] = {kEvictOnlySetting, kNoEvictSetting};
inline constexpr uint32_t kEvictionListsVersion = 5;

// Items of the form DATABASE/PATTERN, separated by spaces: "1/* 0/cache:*".
struct EvictionList {
  static constexpr size_t kItemsMax = 64;
  static constexpr size_t kBytesMax = 4096;

  struct Item {
    std::string text;
    std::optional<uint32_t> database;  // nothing: all databases
    std::optional<Glob> pattern;       // nothing: all keys, including the one with an empty name

    bool applies_to(uint32_t number) const { return database.value_or(number) == number; }
    bool matches(uint32_t number, std::string_view key) const {
      return applies_to(number) && (!pattern || pattern->matches(key));
    }
  };

  // The error is the reason, for CONFIG SET's reply.
  static Result<EvictionList> parse(std::string_view text);
  std::string text() const;

  std::vector<Item> items;
};

struct EvictionLists {
  // Null until the list is set for the first time, and then no different from an empty list. See
  // DeclaredSettings for why that is recorded.
  std::shared_ptr<const EvictionList> evict_only;
  std::shared_ptr<const EvictionList> no_evict;

  bool empty() const;
  bool protects(uint32_t database, std::string_view key) const;
  // True if protects() holds for every possible key of the database.
  bool protects_all_of(uint32_t database) const;
  // About how many nanoseconds it takes to fetch a key from memory and to match it.
  size_t cost_ns(std::string_view key) const;

  // Compares identity, which suffices to detect a change.
  friend bool operator==(const EvictionLists&, const EvictionLists&) = default;
};

}  // namespace raftkv::server
