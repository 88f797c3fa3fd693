#include "server/command/config/eviction_lists.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "base/text/split.h"
#include "server/command/core/local_text.h"
#include "storage/data/databases.h"

namespace raftkv::server {
namespace {

std::span<const EvictionList::Item> items_of(const std::shared_ptr<const EvictionList>& list) {
  return list != nullptr ? list->items : std::span<const EvictionList::Item>();
}

// A list with commas would be valid, but would silently protect none of the intended keys.
bool has_comma_between_items(std::string_view pattern) {
  for (size_t at = pattern.find(','); at != pattern.npos; at = pattern.find(',', at + 1)) {
    const size_t end = pattern.find_first_not_of("*0123456789", at + 1);
    if (end != pattern.npos && end > at + 1 && pattern[end] == '/') return true;
  }
  return pattern.ends_with(',');
}

Result<EvictionList::Item> parse_list_item(std::string_view text) {
  const auto invalid = [text](std::string_view reason) {
    return std::unexpected(fmt::format("invalid item '{}': {}", text, reason));
  };
  if (text.starts_with('"') || text.starts_with('\'')) return invalid("omit the quotes");
  const size_t slash = text.find('/');
  if (slash == text.npos || slash + 1 == text.size())
    return invalid("expected DATABASE/PATTERN, such as 0/cache:* or */lock:*");
  EvictionList::Item item{.text = std::string(text), .database = {}, .pattern = {}};
  if (const std::string_view database = text.substr(0, slash); database != "*") {
    const std::optional<int64_t> number = parse_integer(database);
    if (!number || *number < 0 || *number >= data::Databases::kMax)
      return invalid("expected a database number or * before the slash");
    item.database = static_cast<uint32_t>(*number);
  }
  const std::string_view pattern = text.substr(slash + 1);
  if (has_comma_between_items(pattern))
    return invalid("separate items with spaces, or write [,] to match a comma");
  if (pattern.find_first_not_of('*') == pattern.npos) return item;
  auto glob = Glob::compile(pattern);
  if (!glob) return invalid("the pattern is too complex");
  item.pattern = *std::move(glob);
  return item;
}

}  // namespace

Result<EvictionList> EvictionList::parse(std::string_view text) {
  const std::vector<std::string_view> words = split_words(text.substr(0, kBytesMax), " ");
  if (text.size() > kBytesMax || words.size() > kItemsMax)
    return std::unexpected(
        fmt::format("the list is limited to {} items and {} bytes", kItemsMax, kBytesMax));
  // A snapshot stores each setting as a line.
  if (std::ranges::any_of(text, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; }))
    return std::unexpected("the list must not contain control characters; use ? to match one");
  EvictionList list;
  for (const std::string_view word : words) list.items.push_back(RAFTKV_TRY(parse_list_item(word)));
  return list;
}

std::string EvictionList::text() const {
  std::string text;
  for (const Item& item : items) text.append(text.empty() ? "" : " ").append(item.text);
  return text;
}

bool EvictionLists::empty() const {
  return items_of(evict_only).empty() && items_of(no_evict).empty();
}

bool EvictionLists::protects(uint32_t database, std::string_view key) const {
  const auto matches = [&](const EvictionList::Item& item) { return item.matches(database, key); };
  const auto cache = items_of(evict_only);
  return (!cache.empty() && std::ranges::none_of(cache, matches)) ||
         std::ranges::any_of(items_of(no_evict), matches);
}

bool EvictionLists::protects_all_of(uint32_t database) const {
  const auto applies = [&](const EvictionList::Item& item) { return item.applies_to(database); };
  const auto covers = [&](const EvictionList::Item& item) {
    return applies(item) && !item.pattern;
  };
  const auto cache = items_of(evict_only);
  return (!cache.empty() && std::ranges::none_of(cache, applies)) ||
         std::ranges::any_of(items_of(no_evict), covers);
}

size_t EvictionLists::cost_ns(std::string_view key) const {
  constexpr size_t kFetchNs = 60;
  size_t ns = kFetchNs;
  for (const auto items : {items_of(evict_only), items_of(no_evict)}) {
    for (const EvictionList::Item& item : items)
      ns += item.pattern ? item.pattern->cost_ns(key.size()) : 1;
  }
  return ns;
}

}  // namespace raftkv::server
