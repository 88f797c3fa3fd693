// A key with the number of its database: what WATCH and blocking commands remember.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace raftkv::server {

struct DatabaseKeyView {
  uint32_t database = 0;
  std::string_view key;

  friend auto operator<=>(const DatabaseKeyView&, const DatabaseKeyView&) = default;
};

struct DatabaseKey {
  uint32_t database = 0;
  std::string key;

  DatabaseKey(uint32_t number, std::string_view name) : database(number), key(name) {}
  explicit DatabaseKey(const DatabaseKeyView& view) : DatabaseKey(view.database, view.key) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  operator DatabaseKeyView() const { return {database, key}; }
};

// For containers that are searched with views.
struct DatabaseKeyLess {
  using is_transparent = void;
  bool operator()(const DatabaseKeyView& a, const DatabaseKeyView& b) const { return a < b; }
};
struct DatabaseKeyEqual {
  using is_transparent = void;
  bool operator()(const DatabaseKeyView& a, const DatabaseKeyView& b) const { return a == b; }
};
struct DatabaseKeyHash {
  using is_transparent = void;
  size_t operator()(const DatabaseKeyView& key) const {
    return std::hash<std::string_view>{}(key.key) + key.database;
  }
};

}  // namespace raftkv::server
