// Counts the data that an import skips because RaftKV does not support it, by kind, and keeps the
// first key names of each.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace raftkv::client {

// A key for messages: "'k'", or "'k' in database 3".
std::string key_in_database(std::string_view key, uint32_t database);

class SkippedData {
 public:
  // `kind` completes "keys ...": "of type array".
  void add_key(std::string_view kind, std::string_view key, uint32_t database);
  // Data of a module that belongs to no key.
  void add_module(std::string_view name) { modules_.emplace(name); }

  // "2 keys of the type array ('a', 'b'), data from module x". Empty if nothing was added.
  std::string text() const;

 private:
  struct Keys {
    uint64_t count = 0;
    std::string names;
  };

  std::map<std::string, Keys> keys_;  // by kind
  std::set<std::string> modules_;
};

}  // namespace raftkv::client
