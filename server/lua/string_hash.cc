// Makes Lua hash every byte of a long string.
//
// Lua 5.1 interns all strings, and hashes at most 32 bytes of each. Ordinary data, such as JSON
// documents that differ only in an ID, then falls into one bucket and takes quadratic time. So the
// linker routes Lua's calls of its interning function through this file (--wrap), which keeps long
// strings in the bucket of their full hash. Lua still allocates and frees them. It never hashes a
// string again, so its tables benefit as well.
#ifdef RAFTKV_STATIC_LUA

#include <xxhash.h>

#include <cstddef>
#include <cstdint>
#include <string_view>

#include <lua.hpp>

#include "base/check.h"

namespace raftkv::lua {

// Lua installs no header for its objects. These are the offsets of the fields that this file needs.
static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5" && sizeof(void*) == 8,
              "unknown layout of Lua's objects; configure with -DRAFTKV_STATIC_LUA=OFF");

struct InternedString {
  InternedString* next_in_bucket;
  std::byte unused;
  uint8_t color;
  uint32_t hash;
  size_t size;

  std::string_view text() const { return {reinterpret_cast<const char*>(this + 1), size}; }
};

struct InternTable {
  InternedString** buckets;
  std::byte unused[4];
  uint32_t bucket_count;  // a power of two
  std::byte also_unused[16];
  uint8_t new_object_color;

  InternedString*& bucket(uint32_t hash) const { return buckets[hash & (bucket_count - 1)]; }
};

struct InterningThread {
  std::byte unused[32];
  InternTable* table;
};

InternedString* stock_intern(InterningThread* thread, const char* text,
                             size_t size) asm("__real_luaS_newlstr");
InternedString* intern(InterningThread* thread, const char* text,
                       size_t size) asm("__wrap_luaS_newlstr");

namespace {

// The collector may have found the string unreachable without having freed it yet. An unmarked
// string survives the current sweep if it has the color of a new object.
void keep_alive(const InternTable& table, InternedString& string) {
  constexpr uint8_t kUnmarked = 0b11;
  if ((string.color & kUnmarked) == 0) return;
  string.color = (string.color & ~kUnmarked) | (table.new_object_color & kUnmarked);
}

void change_hash(const InternTable& table, InternedString& string, uint32_t hash) {
  InternedString** link = &table.bucket(string.hash);
  for (; *link != &string; link = &(*link)->next_in_bucket)
    RAFTKV_CHECK(*link != nullptr, "a new Lua string is missing from its bucket");
  *link = string.next_in_bucket;
  string.hash = hash;
  string.next_in_bucket = table.bucket(hash);
  table.bucket(hash) = &string;
}

}  // namespace

InternedString* intern(InterningThread* thread, const char* text, size_t size) {
  constexpr size_t kFullyHashedBytesMax = 31;
  if (size <= kFullyHashedBytesMax) return stock_intern(thread, text, size);
  const InternTable& table = *thread->table;
  const auto hash = static_cast<uint32_t>(XXH3_64bits(text, size));
  for (InternedString* old = table.bucket(hash); old != nullptr; old = old->next_in_bucket) {
    if (old->hash != hash || old->text() != std::string_view(text, size)) continue;
    keep_alive(table, *old);
    return old;
  }
  // If Lua runs out of memory while it grows the table, the new string keeps Lua's hash. Nothing
  // refers to it then, so it is either collected, or returned by a later call here.
  InternedString* added = stock_intern(thread, text, size);
  change_hash(table, *added, hash);
  return added;
}

}  // namespace raftkv::lua

#endif
