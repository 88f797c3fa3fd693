#include "server/replica/apply/key_prefetcher.h"

namespace raftkv::server {

void KeyPrefetcher::fetch() {
  std::string_view keys[kCommands];
  size_t count = 0;
  uint32_t database = 0;
  while (fetched_ < kCommands && !reader_.done()) {
    if (reader_.next() != PayloadReader::Record::kCommand) continue;
    ++fetched_;
    const Args args = reader_.args();
    if (count == 0) database = reader_.database();
    // Keys in another database than that of the first key are left out.
    if (args.size() > 1 && reader_.database() == database) keys[count++] = args[1];
  }
  // Prefetching the key of a single command gains nothing.
  if (count > 1) databases_.at(database).prefetch({keys, count});
}

}  // namespace raftkv::server
