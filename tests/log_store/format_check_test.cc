#include "storage/log/rocksdb/format_check.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/table.h>

#include "storage/log/rocksdb/rocks_options.h"

namespace raftkv::storage {
namespace {

// Other options stand in for a release of RocksDB that writes other formats.
struct FormatCheck : testing::Test {
  rocksdb::BlockBasedTableOptions& table() {
    return *options.table_factory->GetOptions<rocksdb::BlockBasedTableOptions>();
  }
  void expect_refusal(const char* text) const {
    const auto checked = check_file_formats(options);
    ASSERT_FALSE(checked);
    EXPECT_EQ(checked.error().code, ErrorCode::kUnsupportedFormat);
    EXPECT_THAT(checked.error().text, testing::HasSubstr(text));
  }

  rocksdb::Options options{log_db_options(nullptr), log_family_options(1 << 20)};
};

TEST_F(FormatCheck, AcceptsThePinnedFormats) {
  const auto checked = check_file_formats(options);
  EXPECT_TRUE(checked) << checked.error().text;
}

TEST_F(FormatCheck, RefusesOtherRecordsInTheWriteAheadLog) {
  options.wal_compression = rocksdb::kZSTD;
  expect_refusal("write-ahead log");
}

TEST_F(FormatCheck, RefusesAnotherTableFooter) {
  table().format_version = 4;
  expect_refusal("table files");
}

TEST_F(FormatCheck, RefusesOtherDataBlocks) {
  options.compression = rocksdb::kSnappyCompression;
  expect_refusal("table files");
}

}  // namespace
}  // namespace raftkv::storage
