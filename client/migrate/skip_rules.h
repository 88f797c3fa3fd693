// What the operator allows a migration to leave out.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

// A name of any bytes as printable ASCII without quotes. Other bytes become \xNN.
std::string escape_name(std::string_view name);
std::string unescape_name(std::string_view text);

struct SkipRules {
  bool unsupported = false;  // each key that RaftKV can't hold
  bool all_users = false;
  bool functions = false;
  // Names as the operator has given them, perhaps with \xNN.
  std::vector<std::string> keys;
  std::vector<std::string> users;

  // Adds the rules of `other`.
  void merge(const SkipRules& other);

  bool names_key(std::string_view key) const;
  bool names_user(std::string_view user) const;
};

}  // namespace raftkv::client
