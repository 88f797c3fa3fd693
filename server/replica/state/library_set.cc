#include "server/replica/state/library_set.h"

#include <utility>

#include "base/ascii.h"
#include "server/lua/interpreter.h"

namespace raftkv::server {

size_t Library::bytes() const {
  constexpr size_t kOverhead = 512;
  constexpr size_t kFunctionOverhead = 256;
  size_t sum = kOverhead + code.size();
  for (const auto& [key, function] : functions) {
    sum += kFunctionOverhead + 3 * key.size() + function.description.value_or("").size();
  }
  return sum;
}

LibraryRef make_library(lua::LibraryHead head, std::string_view code, lua::Functions functions) {
  return std::make_shared<const Library>(Library{.name = std::move(head.name),
                                                 .code = std::string(code),
                                                 .functions = std::move(functions),
                                                 .head_bytes = head.bytes,
                                                 .sha = lua::sha1_hex(code)});
}

LibraryRef LibrarySet::find(std::string_view name) const {
  const auto at = libraries_.find(name);
  return at == libraries_.end() ? nullptr : at->second;
}

LibrarySet::Callee LibrarySet::find_function(std::string_view name) const {
  const auto at = functions_.find(lower_word(name));
  if (at == functions_.end()) return {};
  return {.library = at->second, .function = &at->second->functions.find(at->first)->second};
}

const lua::Function* LibrarySet::first_name_conflict(const Library& library) const {
  for (const auto& [key, function] : library.functions) {
    const auto at = functions_.find(key);
    if (at != functions_.end() && at->second->name != library.name) return &function;
  }
  return nullptr;
}

bool LibrarySet::has_room_for(const Library& library) const {
  const LibraryRef old = find(library.name);
  const size_t count = libraries_.size() + (old == nullptr ? 1 : 0);
  const size_t freed = old == nullptr ? 0 : old->bytes();
  return count <= kCountMax && bytes_ - freed + library.bytes() <= kBytesMax;
}

void LibrarySet::put(const LibraryRef& library) {
  remove(library->name);
  bytes_ += library->bytes();
  for (const auto& [key, function] : library->functions) functions_.insert_or_assign(key, library);
  libraries_.emplace(library->name, library);
}

bool LibrarySet::remove(std::string_view name) {
  const auto at = libraries_.find(name);
  if (at == libraries_.end()) return false;
  bytes_ -= at->second->bytes();
  for (const auto& [key, function] : at->second->functions) {
    const auto own = functions_.find(key);
    if (own != functions_.end() && own->second == at->second) functions_.erase(own);
  }
  libraries_.erase(at);
  return true;
}

void LibrarySet::clear() {
  *this = LibrarySet();
}

}  // namespace raftkv::server
