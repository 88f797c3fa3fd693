#include "storage/log/rocksdb/rocks_options.h"

#include <glog/logging.h>
#include <rocksdb/cache.h>
#include <rocksdb/env.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/table.h>

#include <array>
#include <cstdarg>
#include <cstdio>
#include <memory>

#include "storage/log/rocksdb/flush_pacer.h"
#include "storage/log/rocksdb/flush_rate.h"
#include "storage/log/rocksdb/table_guard.h"

namespace raftkv::storage {
namespace {

constexpr size_t kMiB = size_t{1} << 20;

rocksdb::BlockBasedTableOptions table_options() {
  rocksdb::BlockBasedTableOptions table;
  // Pins the format that table_guard.h and table_scan.h parse, whatever a release's defaults are.
  table.checksum = rocksdb::kXXH3;
  table.format_version = kTableFormatVersion;
  table.data_block_index_type = rocksdb::BlockBasedTableOptions::kDataBlockBinarySearch;
  table.block_align = false;
  // Reads are runs of entries for a follower that fell behind. So the blocks are large, and the
  // cache only has to hold index blocks.
  table.block_size = 32 << 10;
  table.block_cache = rocksdb::NewLRUCache(4 * kMiB);
  return table;
}

// Sends RocksDB's warnings and errors to this process's log. RocksDB's own log file would crash the
// process when the disk is full: after a line that found no room, the next line fails an assertion
// (release 7.8, as Debian builds it).
class WarningsToLog : public rocksdb::Logger {
 public:
  WarningsToLog() : Logger(rocksdb::InfoLogLevel::WARN_LEVEL) {}

  using rocksdb::Logger::Logv;
  void Logv(const char* format, va_list arguments) override {
    std::array<char, 1024> line;
    std::vsnprintf(line.data(), line.size(), format, arguments);
    LOG(WARNING) << "RocksDB: " << line.data();
  }
  // Drops the header, in which RocksDB dumps its options in hundreds of lines.
  void LogHeader(const char* /*format*/, va_list /*arguments*/) override {}
};

}  // namespace

rocksdb::DBOptions log_db_options(rocksdb::Env* env) {
  rocksdb::DBOptions options;
  if (env != nullptr) options.env = env;
  options.create_if_missing = true;
  options.create_missing_column_families = true;
  // Pins the format that wal_reader.h parses: either option would add record types.
  options.wal_compression = rocksdb::kNoCompression;
  options.recycle_log_file_num = 0;
  // Blocks that are allocated but were never written make a sync slower, not faster.
  options.allow_fallocate = false;

  // Damage must be noticed, and RocksDB must not resume by itself after an error. After a failed
  // sync the kernel may have dropped the dirty pages, so a retry that succeeds proves nothing.
  options.paranoid_checks = true;
  options.max_bgerror_resume_count = 0;
  // Replays every intact write and skips damaged ones. This is the only mode that shows whether
  // intact writes follow the damage. After a torn write at the end there are none. A damaged write
  // in the middle has some after it, and wal_audit.h refuses the log. The stricter sounding modes
  // stop at the first damage, and silently drop all acknowledged writes after it.
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kSkipAnyCorruptedRecords;

  // A write-ahead log file is kept until every family that wrote to it has flushed. The records in
  // `meta` are in every write. So all families flush together, and none keeps old files alive.
  options.atomic_flush = true;
  // The write-ahead log has everything, and is synced: no flush is needed at the end.
  options.avoid_flush_during_shutdown = true;

  // One thread writes: no concurrent inserts, no spinning for other writers.
  options.allow_concurrent_memtable_write = false;
  options.enable_write_thread_adaptive_yield = false;
  options.max_background_jobs = 2;  // one flush, one compaction
  options.max_subcompactions = 1;

  // Flushed files go to the disk in small steps. Otherwise a log sync waits for one large
  // write-back.
  options.bytes_per_sync = kMiB;
  options.rate_limiter = make_flush_pacer(FlushRate::kBytesPerSecondMin);
  options.use_fsync = false;
  options.allow_mmap_reads = false;
  options.allow_mmap_writes = false;

  // Every table file stays open, so that the log can still be read after its files were deleted. A
  // failed read would end the process, whose memory may have the only copy of the data.
  options.max_open_files = -1;
  options.skip_stats_update_on_db_open = true;
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.info_log = std::make_shared<WarningsToLog>();
  options.max_manifest_file_size = 4 * kMiB;
  return options;
}

rocksdb::ColumnFamilyOptions log_family_options(size_t memtable_bytes) {
  rocksdb::ColumnFamilyOptions options;
  options.write_buffer_size = memtable_bytes;
  options.max_write_buffer_number = 3;
  // Compression would not pay: payloads are packed already, and the log is hardly ever read.
  // table_scan.h relies on this.
  options.compression = rocksdb::kNoCompression;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table_options()));
  // Keys only grow, so files do not overlap. "Compaction" moves them from level to level without
  // rewriting them, except around a truncation.
  options.compaction_style = rocksdb::kCompactionStyleLevel;
  options.target_file_size_base = 64 * kMiB;
  // A file whose entries were all compacted is deleted as a whole. RocksDB can't do that on level
  // 0, so flushed files are moved on at once. That costs an entry in the manifest, no data.
  options.level0_file_num_compaction_trigger = 1;
  options.max_bytes_for_level_base = 1024 * kMiB;
  options.force_consistency_checks = true;
  return options;
}

rocksdb::ColumnFamilyOptions meta_family_options(size_t memtable_bytes) {
  rocksdb::ColumnFamilyOptions options = log_family_options(memtable_bytes);
  options.target_file_size_base = kMiB;
  options.level0_file_num_compaction_trigger = 4;
  // Each write has the same few keys. With this the memtable remembers where each key was inserted
  // last, and does not search among all its earlier versions.
  options.memtable_insert_with_hint_prefix_extractor.reset(rocksdb::NewNoopTransform());
  return options;
}

}  // namespace raftkv::storage

#ifdef __SANITIZE_THREAD__
// Debian's RocksDB is built without ThreadSanitizer. So ThreadSanitizer does not know RocksDB's own
// atomics, and reports races where RocksDB frees what it handed out.
extern "C" const char* __tsan_default_suppressions();  // NOLINT(bugprone-reserved-identifier)
extern "C" const char* __tsan_default_suppressions() {
  return "race:librocksdb.so\n";
}
#endif
