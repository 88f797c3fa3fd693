#include "server/command/sort/values.h"

#include "storage/data/type/hash.h"

namespace raftkv::server::sort {

Value PatternLookup::find(std::string_view pattern, std::string_view element) {
  if (pattern == "#") return {.text = element, .exists = true};
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return {};
  // "->" introduces a hash field, except at the end of the pattern, where it is part of the key.
  size_t arrow = pattern.find("->", star + 1);
  if (arrow == std::string_view::npos || arrow + 2 == pattern.size()) arrow = pattern.size();
  key_.assign(pattern.substr(0, star)).append(element);
  key_.append(pattern.substr(star + 1, arrow - star - 1));
  const data::Entry* entry = keyspace_.find(key_, clock_);
  if (entry == nullptr) return {};
  const data::Type type = data::type_of(*entry);
  if (arrow < pattern.size()) {
    if (type != data::Type::kHash) return {};
    const data::Cursor found =
        data::LiveHash(data::view_of<data::Hash>(entry), clock_).find(pattern.substr(arrow + 2));
    return found ? Value{.text = found.value(), .exists = true} : Value();
  }
  if (type != data::Type::kString) return {};
  data::IntBuffer buffer;
  std::string_view text = data::string_of(*entry, buffer);
  if (data::integer_of(*entry)) text = integer_texts_.emplace_back(text);
  return {.entry = entry, .text = text, .exists = true};
}

}  // namespace raftkv::server::sort
