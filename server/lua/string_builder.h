// Builds a string in memory that counts towards the script's limit, and counts the time for that.
// Unlike luaL_Buffer it does not use Lua's stack and leaves no garbage.
//
// All builders of a Lua state share one block. So only one may be in use at a time, and no Lua
// function may be called meanwhile. Each function may raise an error for lack of memory or time.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/lua/context.h"

namespace raftkv::lua {

class StringBuilder {
 public:
  explicit StringBuilder(lua_State* lua) : lua_(lua), context_(context_of(lua)) {}

  void add(char byte) { *extend(1) = byte; }
  void add(std::string_view bytes) {
    if (bytes.size() == 1) return add(bytes.front());
    if (!bytes.empty()) add_in_pieces(bytes);
  }
  // Makes room for a string of this size, so that one above the limit fails at once.
  void reserve(size_t bytes) {
    if (bytes > context_.scratch().size()) grow(bytes);
  }
  // Adds `bytes` and returns them, for the caller to fill. The time is counted before, so add a
  // long text in pieces.
  char* extend(size_t bytes) {
    reserve(size_ + bytes);
    if (!context_.spend_ns(1 + bytes)) raise_timeout(lua_);
    return context_.scratch().data() + std::exchange(size_, size_ + bytes);
  }

  // Valid until the string grows beyond what was reserved.
  std::string_view view() const { return {context_.scratch().data(), size_}; }
  // Pushes the string. This ends the use of the builder.
  void push();

  // The most that should be added between two clock checks.
  static constexpr size_t kPieceBytes = size_t{64} << 10;

 private:
  void add_in_pieces(std::string_view bytes);
  void grow(size_t bytes);

  lua_State* const lua_;
  Context& context_;
  size_t size_ = 0;
};

}  // namespace raftkv::lua
