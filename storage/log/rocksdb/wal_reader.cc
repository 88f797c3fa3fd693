#include "storage/log/rocksdb/wal_reader.h"

#include <isa-l/crc.h>
#include <rocksdb/env.h>

#include <array>
#include <utility>

#include "base/wire.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {
namespace {

constexpr size_t kBlockBytes = 32 << 10;
constexpr size_t kHeaderBytes = 7;  // masked crc u32, length u16, type u8; little-endian

// A record that does not fit into the rest of a block is split into fragments.
enum FragmentType : uint8_t { kFull = 1, kFirst = 2, kMiddle = 3, kLast = 4 };

}  // namespace

uint32_t masked_crc32c(std::string_view bytes) {
  // ISA-L only reads the buffer, and leaves both inversions to its caller.
  auto* const buffer = reinterpret_cast<unsigned char*>(const_cast<char*>(bytes.data()));
  const uint32_t crc = ~crc32_iscsi(buffer, static_cast<int>(bytes.size()), ~0U);
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8U;
}

struct WalReader::Fragment {
  uint8_t type = 0;
  bool after_gap = false;  // the bytes before it were not a fragment
  bool searched = false;
  std::string_view data;
};

WalReader::WalReader(std::unique_ptr<rocksdb::SequentialFile> file)
    : file_(std::move(file)), buffer_(kBlockBytes, '\0') {}
WalReader::~WalReader() = default;
WalReader::WalReader(WalReader&&) noexcept = default;

Result<WalReader> WalReader::open(rocksdb::Env* env, const std::string& file) {
  std::unique_ptr<rocksdb::SequentialFile> opened;
  const rocksdb::Status status = env->NewSequentialFile(file, &opened, rocksdb::EnvOptions());
  if (!status.ok()) return status_error(status);
  return WalReader(std::move(opened));
}

Result<bool> WalReader::next(std::string& record) {
  record.clear();
  bool in_record = false;
  while (true) {
    Fragment fragment;
    if (!read_fragment(fragment)) {
      const auto more = RAFTKV_TRY(read_block());
      if (!more) return false;
      continue;
    }
    const bool begins = fragment.type == kFull || fragment.type == kFirst;
    // Drops a partly assembled record if unreadable bytes came between its fragments.
    if (fragment.after_gap) in_record = false;
    if (!begins && !in_record) continue;  // its beginning was damaged
    if (begins) {
      record.clear();  // the end of the record before was damaged
      searched_ = fragment.searched;
    }
    record.append(fragment.data);
    if (fragment.type == kFull || fragment.type == kLast) return true;
    in_record = true;
  }
}

Result<bool> WalReader::read_block() {
  rocksdb::Slice read;
  const rocksdb::Status status = file_->Read(kBlockBytes, &read, buffer_.data());
  if (!status.ok()) return status_error(status);
  block_ = {read.data(), read.size()};
  searching_ = in_gap_;
  // Most of a preallocated file is zeros, which need not be searched byte by byte.
  static constexpr std::array<char, kBlockBytes> kZeroBlock = {};
  if (block_ == std::string_view(kZeroBlock.data(), kZeroBlock.size())) {
    block_ = {};
    in_gap_ = true;
  }
  return !read.empty();
}

// Takes the next intact fragment from the rest of the block, wherever it begins. False if there is
// none.
bool WalReader::read_fragment(Fragment& fragment) {
  for (; block_.size() >= kHeaderBytes; block_.remove_prefix(1), in_gap_ = searching_ = true) {
    const auto type = static_cast<uint8_t>(block_[6]);
    if (type < kFull || type > kLast) continue;
    const size_t length = load_fixed<uint16_t>(&block_[4]);
    if (length > block_.size() - kHeaderBytes) continue;
    const auto stored = load_fixed<uint32_t>(block_.data());
    // The checksum covers the type and the data.
    if (stored != masked_crc32c(block_.substr(6, 1 + length))) continue;
    fragment = {.type = type,
                .after_gap = std::exchange(in_gap_, false),
                .searched = searching_,
                .data = block_.substr(kHeaderBytes, length)};
    block_.remove_prefix(kHeaderBytes + length);
    return true;
  }
  block_ = {};
  return false;
}

}  // namespace raftkv::storage
