#include "server/replica/memory/planned_write.h"

#include <algorithm>
#include <limits>
#include <string_view>

#include "resp/reply_writer.h"
#include "server/command/strings/handlers.h"
#include "server/command/work.h"

namespace raftkv::server {
namespace {

bool is_set(const CommandSpec& spec) {
  return spec.data == strings::set;
}

// Whether the write changes a part of a string, but its key has another type. Only such writes take
// much more memory than their arguments have, and would be too large to try.
bool fails_by_type(const data::Databases& databases, const PlannedWrite& write) {
  const std::string_view group = write.spec.group;
  if ((group != "string" && group != "bitmap") || is_set(write.spec)) return false;
  bool fails = false;
  for_each_key_place(write.spec, write.args, [&](size_t place, uint32_t access) {
    if ((access & kKeyRw) == 0) return;
    data::Clock clock = data::Clock::at(std::numeric_limits<data::TimeMs>::min());
    const data::Entry* entry = databases.at(write.database).find(write.args[place], clock);
    // A key with a deadline may be gone when the write is applied.
    fails = fails || (entry != nullptr && data::Keyspace::expiry_of(*entry) == data::kNoExpiry &&
                      data::Keyspace::type_of(*entry) != data::Type::kString);
  });
  return fails;
}

}  // namespace

std::vector<PlacedKeyView> keys_used_by(const PlannedWrite& write) {
  std::vector<PlacedKeyView> keys;
  if (is_set(write.spec) && write.args.size() == 3) return keys;  // SET without any condition
  for_each_key_place(write.spec, write.args, [&](size_t place, uint32_t access) {
    if ((access & (kKeyRo | kKeyRw)) != 0) keys.push_back({write.database, write.args[place]});
  });
  std::ranges::sort(keys);
  return keys;
}

bool changes_nothing(StateMachine& state, const PlannedWrite& write, data::TimeMs now,
                     bool may_try) {
  constexpr uint64_t kStepsMax = 200'000;  // about 10 ms
  if (write.spec.data == nullptr) return false;
  data::Databases& databases = state.databases();
  if (!may_try) return fails_by_type(databases, write);
  if (steps_of(write.spec, write.args, databases, write.database) > kStepsMax) return false;
  data::UndoLog& undo = databases.undo();
  const data::UndoLog::Position before = undo.savepoint();
  undo.set_recording(true);
  auto unread = resp::ReplyBuffer::unread();
  resp::ReplyWriter reply(unread);
  (void)state.try_write(write.spec, write.args, write.database, now, /*writes=*/0, reply);
  const bool changes = undo.position() != before;
  undo.roll_back(before);
  undo.set_recording(false);
  return !changes;
}

}  // namespace raftkv::server
