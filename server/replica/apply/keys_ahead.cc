#include "server/replica/apply/keys_ahead.h"

namespace raftkv::server {

void KeysAhead::fetch() {
  std::string_view keys[kCommands];
  size_t count = 0;
  uint32_t database = 0;
  while (fetched_ < kCommands && (in_item_ > 0 || !reader_.done())) {
    if (in_item_ == 0) in_item_ = reader_.next_item().commands;
    --in_item_;
    ++fetched_;
    const Args args = reader_.next_command();
    if (count == 0) database = reader_.database();
    // Keys in another database than that of the first key are left out.
    if (args.size() > key_place_ && reader_.database() == database)
      keys[count++] = args[key_place_];
  }
  // Prefetching the key of a single command gains nothing.
  if (count > 1) databases_.at(database).prefetch({keys, count});
}

}  // namespace raftkv::server
