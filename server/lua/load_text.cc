// Compiling text, for the server and for scripts.
//
// The time of Lua's compiler can grow with the square of the text: for each `and` of a long
// expression it walks over all earlier ones. So the compiler gets the text in small pieces, and
// between two pieces the run may pause or end.
#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

// The collector must not run here: the parser has not anchored the name of the chunk yet.
const char* next_piece(lua_State* lua, void* text, size_t* size) {
  constexpr size_t kPieceBytes = 32;
  constexpr uint64_t kPieceNs = 1'000;
  auto& left = *static_cast<std::string_view*>(text);
  Context& context = context_of(lua);
  context.spend_ns(kPieceNs);
  if (!context.check_clock()) raise_timeout(lua);
  const std::string_view piece = left.substr(0, kPieceBytes);
  left.remove_prefix(piece.size());
  *size = piece.size();
  return piece.data();
}

}  // namespace

int load_text(lua_State* lua, std::string_view text, const char* name) {
  return lua_load(lua, next_piece, &text, name);
}

}  // namespace raftkv::lua
