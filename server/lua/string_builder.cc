#include "server/lua/string_builder.h"

#include <algorithm>

namespace raftkv::lua {

void StringBuilder::add_in_pieces(std::string_view bytes) {
  reserve(size_ + bytes.size());
  while (!bytes.empty()) {
    const size_t piece = std::min(bytes.size(), kPieceBytes);
    bytes.remove_prefix(bytes.copy(extend(piece), piece));
  }
}

// Grows the scratch block to at least `bytes`. It may take only half of the script's remaining
// memory, because push() copies it.
void StringBuilder::grow(size_t bytes) {
  constexpr size_t kBytesMin = 256;
  const size_t capacity = context_.scratch().size();
  context_.make_room(lua_, 2 * bytes - capacity);
  const size_t most = (context_.bytes_available() + capacity) / 2;
  const size_t wanted = std::min(std::max({bytes, 2 * capacity, kBytesMin}), most);
  if (bytes > most || !context_.resize_scratch(wanted)) raise_no_memory(lua_);
}

void StringBuilder::push() {
  push_string(lua_, size_ == 0 ? "" : view());
  context_.trim_scratch();
}

}  // namespace raftkv::lua
