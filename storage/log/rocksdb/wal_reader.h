// Reads RocksDB's write-ahead log (see "Write Ahead Log File Format" in RocksDB's wiki). After
// damage, RocksDB gives up the rest of a 32 KiB block, with every write in it. This reader looks
// for the next intact record byte by byte. So it sees whether a damaged write was the last one.
//
// A record that does not fit into a block is split into fragments. After a power failure any page
// may be missing, not only those at the end: the file had its length and its zeros before
// (wal_preallocator.h). Fragments make a record only if nothing is missing between them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"

namespace rocksdb {
class Env;
class SequentialFile;
}  // namespace rocksdb

namespace raftkv::storage {

// CRC-32C (Castagnoli) as RocksDB stores it: rotated and offset, because a checksum over data that
// contain their own checksum would be weak. `bytes` is shorter than 2 GiB.
uint32_t masked_crc32c(std::string_view bytes);

class WalReader {
 public:
  static Result<WalReader> open(rocksdb::Env* env, const std::string& file);
  ~WalReader();
  WalReader(WalReader&&) noexcept;
  WalReader& operator=(WalReader&&) = delete;

  // Stores the next intact record in `record`. False at the end of the file. An error means that
  // the file can't be read, and not that its content is damaged.
  Result<bool> next(std::string& record);
  // True if the last record was found by searching, after damage or a gap. It may be a part of a
  // client's data that only looks like a record.
  bool searched() const { return searched_; }

 private:
  struct Fragment;

  explicit WalReader(std::unique_ptr<rocksdb::SequentialFile> file);
  Result<bool> read_block();
  bool read_fragment(Fragment& fragment);

  std::unique_ptr<rocksdb::SequentialFile> file_;
  std::string buffer_;      // holds one block
  std::string_view block_;  // the rest of it
  bool in_gap_ = false;     // the last bytes were not a fragment
  // True from unreadable bytes until the next block boundary, the only offset at which a fragment
  // is sure to begin.
  bool searching_ = false;
  bool searched_ = false;
};

}  // namespace raftkv::storage
