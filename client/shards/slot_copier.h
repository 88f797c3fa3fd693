// Writes what a SlotLink receives to the shard that imports its slots. Unlike raftkv-cli migrate it
// never copies a key again by DUMP: that value would be newer than the writes that follow.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "client/shards/slot_link.h"
#include "client/transfer/batch_writer.h"
#include "resp/request_parser.h"

namespace raftkv::client {

class SlotCopier {
 public:
  // `entry_bytes`: the target's max_entry_bytes.
  SlotCopier(SlotLink& link, BatchWriter& writer, size_t entry_bytes);

  // `on_batch` gets the number of keys so far. Returns the number of all.
  Result<uint64_t> copy_snapshot(const std::function<void(uint64_t)>& on_batch);
  // Applies and commits the writes that have arrived, but no more than some megabytes. True if that
  // were all.
  Result<bool> catch_up();
  // Waits for the writes up to `offset`, and commits them as the last ones before a handoff.
  Result<> finish_at(uint64_t offset);
  // The source's replication offset, up to which all writes are sent.
  uint64_t offset() const { return offset_; }

 private:
  Result<size_t> apply_some();
  Result<> apply(Words command);
  void write_key(const ImportedKey& key);
  void add(uint32_t database, Words command);

  SlotLink& link_;
  BatchWriter& writer_;
  const size_t entry_bytes_;
  resp::RequestParser parser_;
  std::string input_;
  uint32_t database_ = 0;
  uint64_t offset_ = 0;
};

}  // namespace raftkv::client
