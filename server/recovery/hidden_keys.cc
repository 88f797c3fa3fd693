#include "server/recovery/hidden_keys.h"

#include <string>
#include <vector>

namespace raftkv::server {
namespace {

void keep_only_slots(const SlotSet& slots, data::Keyspace& keyspace) {
  constexpr size_t kSliceKeys = 1000;
  uint64_t cursor = 0;
  do {
    std::vector<std::string> hidden;
    cursor = keyspace.scan(cursor, kSliceKeys, [&](const data::Entry& entry) {
      const std::string_view key = data::key_of(entry);
      if (!slots.contains(key_slot(key))) hidden.emplace_back(key);
    });
    for (const std::string& key : hidden) keyspace.erase(key);
  } while (cursor != 0);
}

}  // namespace

ShardRecord drop_hidden_keys(ShardRecord record, data::Databases& databases, ChangeRules& rules) {
  if (const SlotSet owned = record.owned(); owned != SlotSet::all()) {
    std::vector<uint32_t> numbers;
    databases.for_each([&](uint32_t number, const data::Keyspace&) { numbers.push_back(number); });
    for (const uint32_t number : numbers) keep_only_slots(owned, databases.at(number));
    rules.keep_only(owned, databases.undo());
  }
  record.cleaning = false;
  record.importing = {};
  record.import_epoch = 0;
  return record;
}

}  // namespace raftkv::server
