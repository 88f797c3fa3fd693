// All that a command could observe of a dataset. Unlike a digest it covers encodings, the order of
// elements, and keys that are due.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "storage/data/databases.h"
#include "storage/data/entry.h"

namespace raftkv::test {

// By database and key: a line that describes the entry.
using DatasetState = std::map<std::pair<uint32_t, std::string>, std::string>;

inline std::string state_of(const data::Entry& entry) {
  uint64_t sum = 0;
  const auto add = [&sum](std::string_view bytes) {
    sum = sum * 31 + std::hash<std::string_view>()(bytes);
  };
  data::IntBuffer buffer;
  if (entry.type() == data::Type::kString) add(entry.string(buffer));
  std::string problems;
  for (const data::BTree& tree : entry.trees()) {
    problems += tree.check_invariants();
    for (data::Cursor at = tree.first(); at; at.next()) {
      const data::Record record = at.record();
      add(record.key);
      add(record.value);
    }
  }
  return std::string(data::type_name(entry.type())) + " " + entry.encoding() + " until " +
         std::to_string(entry.expiry()) + " value " + std::to_string(sum) + problems;
}

inline DatasetState state_of(const data::Databases& databases) {
  DatasetState state;
  databases.for_each([&](uint32_t number, const data::Keyspace& keyspace) {
    keyspace.for_each([&](const data::Entry& entry) {
      state[{number, std::string(entry.key())}] = state_of(entry);
    });
  });
  return state;
}

}  // namespace raftkv::test
