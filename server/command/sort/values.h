// The values that BY and GET name by patterns: "weight_*" is the string of a key, "user_*->name"
// the field of a hash, where the star stands for an element; "#" is the element itself.
#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "storage/data/keyspace.h"

namespace raftkv::server::sort {

struct Value {
  const data::Entry* entry = nullptr;  // null unless the value is the string of a key
  std::string_view text;
  bool exists = false;
};

class PatternLookup {
 public:
  PatternLookup(const data::Keyspace& keyspace, data::Clock& clock)
      : keyspace_(keyspace), clock_(clock) {}

  // The result is valid until the keyspace changes, or this object is destroyed.
  Value find(std::string_view pattern, std::string_view element);

 private:
  const data::Keyspace& keyspace_;
  data::Clock& clock_;
  std::deque<std::string> integer_texts_;  // texts of values that are kept as integers
  std::string key_;
};

}  // namespace raftkv::server::sort
