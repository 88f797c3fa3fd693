// Reads change streams straight from the dataset of a node.
#pragma once

#include <fmt/format.h>

#include <string>
#include <vector>

#include "storage/data/type/stream.h"
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {

using testing::Contains;
using testing::ElementsAre;
using testing::IsEmpty;

// The events with numbers above `after`, each as "2 op put key k left 0 type string".
inline Words events_of(OneNode& node, uint64_t after = 0, std::string_view stream = "changes") {
  const data::Entry* entry = node.replica().state().keyspace().find_stored(stream);
  Words events;
  if (entry == nullptr) return events;
  for (auto at = data::view_of<data::Stream>(entry).at(0); at; at.next()) {
    if (at.id().seq <= after) continue;
    std::string& text = events.emplace_back(std::to_string(at.id().seq));
    for (auto fields = at.fields(); fields.left() != 0;) {
      const auto [name, value] = fields.next();
      text += fmt::format(" {} {}", name, value);
    }
  }
  return events;
}

}  // namespace raftkv::test
