#include "client/migrate/skip_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

namespace raftkv::client {
namespace {

bool has_name(const std::vector<std::string>& given, std::string_view name) {
  return std::ranges::any_of(given, [name](const std::string& one) {
    return one == name || (one.contains('\\') && unescape_name(one) == name);
  });
}

void add_names(std::vector<std::string>& names, const std::vector<std::string>& more) {
  for (const std::string& name : more) {
    // Escaped, because the names are stored as JSON.
    const std::string escaped = escape_name(unescape_name(name));
    if (!std::ranges::contains(names, escaped)) names.push_back(escaped);
  }
}

}  // namespace

std::string escape_name(std::string_view name) {
  std::string text;
  for (const char c : name) {
    if (c >= ' ' && c <= '~' && c != '\'' && c != '\\') {
      text += c;
    } else {
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  return text;
}

std::string unescape_name(std::string_view text) {
  std::string name;
  while (!text.empty()) {
    unsigned char byte = 0;
    const bool escaped =
        text.size() >= 4 && text.starts_with("\\x") &&
        std::from_chars(&text[2], text.data() + 4, byte, 16).ptr == text.data() + 4;
    name += escaped ? static_cast<char>(byte) : text[0];
    text.remove_prefix(escaped ? 4 : 1);
  }
  return name;
}

void SkipRules::merge(const SkipRules& other) {
  unsupported |= other.unsupported;
  all_users |= other.all_users;
  functions |= other.functions;
  add_names(keys, other.keys);
  add_names(users, other.users);
}

bool SkipRules::names_key(std::string_view key) const {
  return has_name(keys, key);
}

bool SkipRules::names_user(std::string_view user) const {
  return has_name(users, user);
}

}  // namespace raftkv::client
