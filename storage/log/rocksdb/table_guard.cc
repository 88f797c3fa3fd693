#include "storage/log/rocksdb/table_guard.h"

#include <rocksdb/file_system.h>
#include <rocksdb/table.h>
#include <xxhash.h>

#include <optional>
#include <string>
#include <string_view>

#include "base/wire.h"

// The end of a table file:
//   properties | directory of such blocks | footer
//   footer: kind of checksums u8 | handle of the directory | handle of the index | zeros |
//           version u32 | magic u64
// A block handle is two varints. After each block come its type u8 and its checksum u32.
namespace raftkv::storage {
namespace {

constexpr size_t kFooterBytes = 53;
constexpr size_t kFooterVersionAt = 41;
constexpr size_t kTypeAndChecksumBytes = 5;
// The properties and the directory have about 1 KiB together.
constexpr size_t kTableEndBytes = 16 << 10;
constexpr std::string_view kPropertiesName = "rocksdb.properties";

// `end` is the end of a file, from the offset `from` on. Reads a block handle, and returns the
// block there if it is intact.
std::optional<std::string_view> read_table_block(WireReader& handle, std::string_view end,
                                                 uint64_t from) {
  const uint64_t offset = handle.varint("the offset");
  const uint64_t size = handle.varint("the size");
  if (handle.failed() || offset < from || offset - from > end.size()) return std::nullopt;
  end.remove_prefix(offset - from);
  if (size > end.size() || end.size() - size < kTypeAndChecksumBytes) return std::nullopt;
  const auto checksum = static_cast<uint32_t>(XXH3_64bits(end.data(), size));
  if (end[size] != rocksdb::kNoCompression || load_fixed<uint32_t>(&end[size + 1]) != checksum)
    return std::nullopt;
  return end.substr(0, size);
}

bool is_safe_to_open(std::string_view end, uint64_t from) {
  if (end.size() < kFooterBytes) return false;
  const std::string_view footer = end.substr(end.size() - kFooterBytes);
  // Accepts only the checksum type and format version that we write. RocksDB would take a zeroed
  // footer for a format without checksums.
  if (footer[0] != rocksdb::kXXH3 ||
      load_fixed<uint32_t>(&footer[kFooterVersionAt]) != kTableFormatVersion)
    return false;
  WireReader handles(footer.substr(1));
  const auto directory = read_table_block(handles, end, from);
  handles.varint("the offset of the index");
  if (!directory || handles.varint("the size of the index") > from + end.size()) return false;
  const size_t name_at = directory->find(kPropertiesName);
  if (name_at == std::string_view::npos) return false;
  WireReader handle(directory->substr(name_at + kPropertiesName.size()));
  return read_table_block(handle, end, from).has_value();
}

class TableGuard : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;
  const char* Name() const override { return "raftkv.TableGuard"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& name,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewRandomAccessFile(name, options, file, debug);
    if (!status.ok() || !name.ends_with(".sst")) return status;
    uint64_t size = 0;
    status = target()->GetFileSize(name, options.io_options, &size, debug);
    if (!status.ok()) return status;
    // RocksDB would report a read of no bytes as an I/O error.
    if (size == 0) return rocksdb::IOStatus::Corruption("a table file is empty", name);
    const uint64_t from = size > kTableEndBytes ? size - kTableEndBytes : 0;
    std::string buffer(size - from, '\0');
    rocksdb::Slice end;
    status = (*file)->Read(from, buffer.size(), options.io_options, &end, buffer.data(), debug);
    if (!status.ok() || is_safe_to_open({end.data(), end.size()}, from)) return status;
    return rocksdb::IOStatus::Corruption("the end of a table file is damaged", name);
  }
};

}  // namespace

std::unique_ptr<rocksdb::Env> make_table_checking_env(const rocksdb::Env& base) {
  return rocksdb::NewCompositeEnv(std::make_shared<TableGuard>(base.GetFileSystem()));
}

}  // namespace raftkv::storage
