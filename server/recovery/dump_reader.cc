#include "server/recovery/dump_reader.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glog/logging.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <utility>

#include "base/check.h"
#include "base/printable_key.h"
#include "server/recovery/hidden_keys.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_header.h"

namespace raftkv::server {
namespace {

using storage::RdbReader;

constexpr char kSkipAdvice[] =
    "To skip unsupported data, start an empty cluster and load the file with 'raftkv-cli import "
    "--skip_unsupported'";

// Hashes the bytes that are read. It uses SHA-256, so that an operator can compare with sha256sum.
class HashedSource final : public storage::ByteSource {
 public:
  explicit HashedSource(storage::ByteSource& source) : source_(source) {
    RAFTKV_CHECK(EVP_DigestInit_ex(hash_.get(), EVP_sha256(), nullptr) == 1,
                 "could not compute SHA-256");
  }

  Result<size_t> read(char* to, size_t size) override {
    const auto count = source_.read(to, size);
    if (count)
      RAFTKV_CHECK(EVP_DigestUpdate(hash_.get(), to, *count) == 1, "could not compute SHA-256");
    return count;
  }
  std::optional<uint64_t> remaining() const override { return source_.remaining(); }

  std::string finish() {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> bytes{};
    RAFTKV_CHECK(EVP_DigestFinal_ex(hash_.get(), bytes.data(), nullptr) == 1,
                 "could not compute SHA-256");
    return fmt::format("{:02x}", fmt::join(bytes, ""));
  }

 private:
  storage::ByteSource& source_;
  std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> hash_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

class MeteredSource final : public storage::ByteSource {
 public:
  MeteredSource(storage::ByteSource& source, LoadMeter& meter, std::string phase)
      : source_(source), meter_(meter), phase_(std::move(phase)) {}

  Result<size_t> read(char* to, size_t size) override {
    meter_.report(phase_, total_ - remaining().value_or(0), total_);
    return source_.read(to, size);
  }
  std::optional<uint64_t> remaining() const override { return source_.remaining(); }

 private:
  storage::ByteSource& source_;
  LoadMeter& meter_;
  const std::string phase_;
  const uint64_t total_ = source_.remaining().value_or(0);
};

bool has_checksum_before(const std::string& path, uint64_t end) {
  std::array<char, 8> checksum{};
  std::ifstream file(path, std::ios::binary);
  file.seekg(static_cast<std::streamoff>(end - checksum.size()));
  file.read(checksum.data(), checksum.size());
  return std::ranges::any_of(checksum, [](char byte) { return byte != 0; });
}

struct DumpPass {
  std::string_view error_prefix = "--import_rdb=";  // precedes the file's name
  bool computes_digest = true;
  bool skips_containers = false;
  bool is_preamble = false;
};

// Reads an RDB file into a Dump. Its functions that return a string return the error, or "".
class DumpReader {
 public:
  DumpReader(const ImportRdbOptions& options, bool keeps_keys, Dump& dump)
      : options_(options), keeps_keys_(keeps_keys), dump_(dump) {}

  // Returns the size of the RDB data.
  Result<uint64_t> read(const DumpPass& pass = {}) {
    auto file = storage::RdbFile::open(options_.file);
    const std::string problem = file ? read(*file, pass) : file.error().text;
    if (problem.empty()) return end_;
    return std::unexpected(fmt::format("{}{}: {}", pass.error_prefix, options_.file, problem));
  }

 private:
  std::string read(storage::ByteSource& file, const DumpPass& pass) {
    MeteredSource metered(file, *options_.meter,
                          (keeps_keys_ ? "reading " : "checking ") + options_.file);
    HashedSource hashed(metered);
    RdbReader reader(pass.computes_digest ? static_cast<storage::ByteSource&>(hashed) : metered,
                     {.report_unsupported = true,
                      .is_preamble = pass.is_preamble,
                      .skips_containers = pass.skips_containers});
    for (;;) {
      const auto item = reader.next();
      if (!item) return item.error().text;
      if (*item == RdbReader::Item::kEnd) break;
      if (std::string problem = load_item(*item, reader); !problem.empty()) return problem;
      if (const auto fits = dump_.limit_memory(); !fits) return fits.error().text;
    }
    end_ = reader.offset();
    index_keys();
    LOG_IF(WARNING, !reader.warning().empty()) << options_.file << ": " << reader.warning();
    if (pass.computes_digest) {
      dump_.digest = fmt::format("SHA-256 {} at cluster version {}", hashed.finish(),
                                 options_.cluster_version);
    }
    return load_parts();
  }

  std::string load_item(RdbReader::Item item, const RdbReader& reader) {
    switch (item) {
      case RdbReader::Item::kKey:
        return load_key(reader);
      case RdbReader::Item::kResize:
        storage::reserve_keys(reader, dump_.databases, table_bytes_left_);
        return "";
      case RdbReader::Item::kLibrary:
        return dump_.libraries.add(reader.value());
      case RdbReader::Item::kAux:
        return load_aux_field(reader.name(), reader.value());
      case RdbReader::Item::kUnsupportedKey:
        return fmt::format("key {}: RaftKV cannot store keys {}. {}", printable_key(reader.key()),
                           reader.value(), kSkipAdvice);
      case RdbReader::Item::kModuleData:
        return fmt::format("RaftKV does not support data from module {}. {}",
                           printable_key(reader.name()), kSkipAdvice);
      default:
        return "";
    }
  }

  std::string load_key(const RdbReader& reader) {
    const auto key = [&reader] { return printable_key(reader.key()); };
    if (reader.database() >= options_.databases) {
      return fmt::format(
          "key {} is in database {}, but --databases={} allows only databases 0 to {}", key(),
          reader.database(), options_.databases, options_.databases - 1);
    }
    // Skips a key that expired at or before the Unix epoch, because all nodes agree that it is
    // gone.
    if (reader.expiry_ms() != RdbReader::kNoExpiry && reader.expiry_ms() <= 0) return "";
    if (!keeps_keys_ || storage::store_key(reader, dump_.databases)) return "";
    return fmt::format("duplicate key {}", key());
  }

  // How much memory may be reserved for keys that the file has only announced.
  uint64_t table_bytes_max() const {
    std::error_code no_file;
    const uint64_t file_bytes = std::filesystem::file_size(options_.file, no_file);
    const bool keeps_all_keys = keeps_keys_ && dump_.kept_bytes_max == UINT64_MAX;
    return keeps_all_keys && !no_file ? std::min(file_bytes, dump_.bytes_max / 2) : 0;
  }

  void index_keys() {
    data::Databases& databases = dump_.databases;
    while (databases.finish_load_slice())
      options_.meter->report("indexing TTLs", databases.size_with_expiry(), databases.size());
  }

  std::string load_aux_field(std::string_view name, std::string_view value) {
    if (!name.ends_with(UserTable::kName) && !name.ends_with(SharedSettings::kName) &&
        !name.ends_with(ShardState::kName) && !name.ends_with(ChangeRules::kName)) {
      // The header only tells the time of a shard's data, and a file of Redis has none.
      std::ignore = header_.take(name, value);
      return "";
    }
    const auto taken = fields_.take(name, value);
    return taken ? "" : taken.error().text;
  }

  std::string load_parts() {
    storage::SnapshotParts parts = fields_.take_parts();
    auto users = acl::UserSet::decode(parts[std::string(UserTable::kName)]);
    if (!users) return "invalid ACL users: " + users.error().text;
    dump_.users.restore(std::move(*users));
    auto settings = SharedSettings::decode(parts[std::string(SharedSettings::kName)]);
    if (!settings) return "invalid settings: " + settings.error().text;
    if (const auto supported = settings->check_version(options_.cluster_version); !supported)
      return "the file's " + supported.error().text;
    dump_.settings = *std::move(settings);
    auto rules = ChangeRules::decode(parts[std::string(ChangeRules::kName)]);
    if (!rules) return "invalid change streams: " + rules.error().text;
    if (!rules->empty() && options_.cluster_version < kChangeStreamsVersion) {
      return fmt::format(
          "the file contains change streams, which require cluster version {}; "
          "remove --max_cluster_version",
          kChangeStreamsVersion);
    }
    dump_.change_rules = *std::move(rules);
    auto shard = ShardRecord::decode(parts[std::string(ShardState::kName)]);
    if (!shard) return "invalid shard record: " + shard.error().text;
    shard->topology = shard->topology.for_version(options_.cluster_version);
    // Only `shards create` can decide whether the restored cluster supersedes these predecessors.
    if (shard->is_alone() && shard->topology.predecessors.nodes.empty()) return "";
    if (const auto header = header_.finish(); header && shard->data_time_ms == 0)
      shard->data_time_ms = static_cast<int64_t>(header->meta.time_us / 1000) - header->unix_epoch;
    shard->detached = true;
    shard->replaced = false;
    shard->suspension.clear();
    dump_.shard.restore(drop_hidden_keys(*std::move(shard), dump_.databases, dump_.change_rules));
    return "";
  }

  const ImportRdbOptions& options_;
  const bool keeps_keys_;
  Dump& dump_;
  uint64_t table_bytes_left_ = table_bytes_max();
  uint64_t end_ = 0;
  storage::SnapshotHeaderReader fields_;
  storage::SnapshotHeaderReader header_;
};

}  // namespace

Result<> Dump::limit_memory() {
  if (dropped_bytes + databases.live_memory() > bytes_max) return std::unexpected(too_large);
  if (databases.live_memory() <= kept_bytes_max) return {};
  dropped_bytes += databases.live_memory();
  databases.clear();
  constexpr size_t kFreeingSteps = 4096;
  while (databases.work_slice(kFreeingSteps)) {
  }
  return {};
}

Result<std::string> check_dump(const ImportRdbOptions& options) {
  Dump dump{data::Databases(0, options.databases)};
  const uint64_t end =
      RAFTKV_TRY(DumpReader(options, false, dump).read({.skips_containers = true}));
  // Without a checksum, only decoding the containers can reveal damage within them.
  if (!has_checksum_before(options.file, end)) RAFTKV_TRY(check_dump_values(options));
  RAFTKV_TRY(check_shard_of(dump, options));
  return dump.digest;
}

Result<> check_dump_values(const ImportRdbOptions& options) {
  Dump dump{data::Databases(0, options.databases)};
  RAFTKV_TRY(DumpReader(options, false, dump).read({.computes_digest = false}));
  return check_shard_of(dump, options);
}

Result<uint64_t> read_redis_rdb(const ImportRdbOptions& options, bool is_preamble, Dump& dump) {
  return DumpReader(options, true, dump)
      .read({.error_prefix = "", .computes_digest = false, .is_preamble = is_preamble});
}

Result<> check_shard_of(const Dump& dump, const ImportRdbOptions& options) {
  if (const uint32_t of = std::max(dump.shard.record().number, 1U); options.shard != of) {
    return std::unexpected(
        fmt::format("{0} contains the data of shard {1}, but this node belongs to shard {2}. Use "
                    "the file for shard {2}, or start this node with --shard={1}",
                    options.file, of, options.shard));
  }
  return {};
}

Result<std::unique_ptr<Dump>> read_dump(const ImportRdbOptions& options, uint64_t hash_seed) {
  auto dump = std::make_unique<Dump>(data::Databases(hash_seed, options.databases));
  RAFTKV_TRY(DumpReader(options, true, *dump).read());
  return dump;
}

}  // namespace raftkv::server
