// Which arguments of a command are keys, in the terms of Redis's key specifications.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace raftkv::server {

// The arguments of a command, its name first. Views, valid for the call only.
using Args = std::span<const std::string_view>;

// What a command does with a key.
enum KeyAccess : uint32_t {
  kKeyRo = 1u << 0,      // reads the value or its metadata
  kKeyRw = 1u << 1,      // changes it depending on what it was
  kKeyOw = 1u << 2,      // overwrites it, whatever it was
  kKeyRm = 1u << 3,      // removes it
  kKeyAccess = 1u << 4,  // returns, copies or uses the value
  kKeyUpdate = 1u << 5,
  kKeyInsert = 1u << 6,
  kKeyDelete = 1u << 7,
  kKeyVariable = 1u << 8,  // the access depends on the call's options (SET, BITFIELD)
  kKeyNotKey = 1u << 9,    // not a key, but it has a slot as keys have (a channel of SPUBLISH)
};

// One range of key arguments: where it begins and ends.
struct KeySpec {
  uint32_t access = 0;  // KeyAccess of each; 0: this spec is unused
  // The index of the first key. With a keyword: where the search for it begins. If that is
  // negative, it counts from the end, and the search goes backwards.
  int first = 0;
  const char* keyword = nullptr;  // the first key follows this word, which may be in any case
  int last = 0;                   // relative to the first key, or negative: from the end
  int step = 1;
  int limit = 0;  // with a `last` from the end: only the first 1/limit of what is left are keys
  bool counted = false;  // the argument at `first` is the number of keys, which follow it
  // For a key that no rule describes: returns its index, 0 if there is none. COMMAND INFO shows
  // Redis's rule from the fields above, which fits most calls; or "unknown" if `first` is 0.
  size_t (*find)(Args) = nullptr;
};

constexpr KeySpec key_at(int index, uint32_t access) {
  return {.access = access, .first = index};
}
constexpr KeySpec one_key(uint32_t access) {
  return key_at(1, access);
}
// The one key of a command that only reads.
inline constexpr KeySpec kReadKey = one_key(kKeyRo | kKeyAccess);
// All arguments from `index` on, or each `step`th of them.
constexpr KeySpec keys_from(int index, uint32_t access, int step = 1) {
  return {.access = access, .first = index, .last = -1, .step = step};
}
constexpr KeySpec counted_keys(int index, uint32_t access) {
  return {.access = access, .first = index, .counted = true};
}
constexpr KeySpec key_after_keyword(const char* keyword, int from, uint32_t access) {
  return {.access = access, .first = from, .keyword = keyword};
}
constexpr KeySpec key_found_by(size_t (*find)(Args), uint32_t access) {
  return {.access = access, .find = find};
}

// All keys of a command: up to three specs.
class KeySpecs {
 public:
  constexpr KeySpecs() = default;
  // NOLINTNEXTLINE(google-explicit-constructor): a declaration lists one spec or several.
  constexpr KeySpecs(KeySpec first, KeySpec second = {}, KeySpec third = {})
      : specs_{first, second, third},
        size_(first.access == 0 ? 0 : 1 + (second.access != 0) + (third.access != 0)) {}

  constexpr bool empty() const { return size_ == 0; }
  constexpr std::span<const KeySpec> specs() const { return {specs_.data(), size_}; }

 private:
  std::array<KeySpec, 3> specs_{};
  size_t size_ = 0;
};

// The keys as the legacy range of COMMAND INFO: the first key's index, the last one's
// (negative: from the end) and the step between them. Only keys at fixed positions count. All zero
// if the command has none.
struct KeyTriple {
  int first = 0;
  int last = 0;
  int step = 0;
};
KeyTriple key_triple(const KeySpecs& keys);

}  // namespace raftkv::server
