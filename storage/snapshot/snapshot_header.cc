#include "storage/snapshot/snapshot_header.h"

#include <fmt/format.h>

#include <array>

#include "base/parse_number.h"
#include "raft/codec.h"
#include "storage/data/cluster_version.h"
#include "storage/snapshot/shard_checksum.h"

namespace raftkv::storage {
namespace {

// The version of the raftkv-* AUX fields. Builds before release 1.0 wrote lower numbers: their
// files can be imported, but no log of ours continues them.
constexpr uint64_t kFormat = 4;
// For other readers: the release of Redis whose format the file has.
constexpr std::string_view kRedisVersion = "7.0.15";

constexpr std::string_view kOwnAuxFieldPrefix = "raftkv-";
constexpr std::string_view kFormatField = "raftkv-format";
constexpr std::string_view kVersionField = "raftkv-cluster-version";
constexpr std::string_view kShardIdField = "raftkv-shard-id";
constexpr std::string_view kIndexField = "raftkv-index";
constexpr std::string_view kTermField = "raftkv-term";
constexpr std::string_view kTimeField = "raftkv-time-us";
constexpr std::string_view kHashSeedField = "raftkv-hash-seed";
constexpr std::string_view kDatabasesField = "raftkv-databases";
constexpr std::string_view kUnixEpochField = "raftkv-unix-epoch-ms";
constexpr std::string_view kMembershipField = "raftkv-membership";
constexpr std::string_view kPartPrefix = "raftkv-part-";

// Hex-encodes a binary AUX value, because Redis's tools print AUX fields.
std::string hex(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text(2 * bytes.size(), '\0');
  for (size_t i = 0; i < bytes.size(); ++i) {
    text[2 * i] = kDigits[static_cast<uint8_t>(bytes[i]) >> 4];
    text[2 * i + 1] = kDigits[static_cast<uint8_t>(bytes[i]) & 15];
  }
  return text;
}

// Above 15 if `c` is not a digit as hex() writes them.
unsigned hex_digit_value(char c) {
  if (c >= '0' && c <= '9') return static_cast<unsigned>(c - '0');
  return c >= 'a' && c <= 'f' ? static_cast<unsigned>(c - 'a') + 10 : 16;
}

// Appends the bytes that `text` stands for. False if it is not hexadecimal.
bool append_unhexed(std::string_view text, std::string& out) {
  if (text.size() % 2 != 0) return false;
  for (size_t i = 0; i < text.size(); i += 2) {
    const unsigned high = hex_digit_value(text[i]);
    const unsigned low = hex_digit_value(text[i + 1]);
    if (high > 15 || low > 15) return false;
    out += static_cast<char>(high << 4 | low);
  }
  return true;
}

Result<uint64_t> parse_aux_number(std::string_view name, std::string_view text) {
  uint64_t value = 0;
  if (parse_number(text, value)) return value;
  return make_error(ErrorCode::kCorruption,
                    fmt::format("header field {} is not a number: '{}'", name, text.substr(0, 40)));
}

Result<> check_snapshot_format(std::string_view text) {
  const auto format = RAFTKV_TRY(parse_aux_number(kFormatField, text));
  if (format == kFormat) return {};
  return make_error(
      ErrorCode::kUnsupportedFormat,
      format < kFormat
          ? "the snapshot was written by a pre-release build; "
            "use --import_rdb to create a new cluster from it"
          : fmt::format("the snapshot uses format {}, but this release supports only format {}",
                        format, kFormat));
}

Result<> parse_aux_cluster_version(std::string_view text, SnapshotHeader& header) {
  const auto version = RAFTKV_TRY(parse_aux_number(kVersionField, text));
  if (version == 0) return make_error(ErrorCode::kCorruption, "invalid cluster version 0");
  if (version > data::newest_cluster_version()) {
    return make_error(ErrorCode::kUnsupportedFormat,
                      fmt::format("the snapshot requires cluster version {}, but this release "
                                  "supports only versions up to {}; use a newer release",
                                  version, data::newest_cluster_version()));
  }
  header.cluster_version = static_cast<uint32_t>(version);
  return {};
}

std::unexpected<Error> not_hexadecimal(std::string_view field) {
  return make_error(ErrorCode::kCorruption,
                    fmt::format("header field {} is not hexadecimal", field));
}

}  // namespace

void encode_snapshot_header(const SnapshotHeader& header, size_t memory, RdbEncoder& out) {
  const auto put = [&](std::string_view name, uint64_t value) {
    out.aux(name, fmt::to_string(value));
  };
  out.aux("redis-ver", kRedisVersion);
  put("redis-bits", 64);
  put("ctime", (header.meta.time_us / 1000 - static_cast<uint64_t>(header.unix_epoch)) / 1000);
  put("used-mem", memory);
  put("aof-base", 0);

  put(kFormatField, kFormat);
  // The cluster version precedes any field that a newer version may add, so that an older release
  // reports the unsupported version and not an unknown field.
  put(kVersionField, header.cluster_version);
  out.aux(kShardIdField, header.shard_id);
  put(kIndexField, header.meta.index);
  put(kTermField, header.meta.term);
  put(kTimeField, header.meta.time_us);
  put(kHashSeedField, header.hash_seed);
  put(kDatabasesField, header.databases);
  if (header.unix_epoch != 0) out.aux(kUnixEpochField, fmt::to_string(header.unix_epoch));
  if (!header.meta.membership.voters.empty()) {
    std::string membership;
    raft::encode_membership(header.meta.membership, membership);
    out.aux(kMembershipField, hex(membership));
  }
}

void encode_part_piece(std::string_view part, std::string_view piece, RdbEncoder& out) {
  out.aux(fmt::format("{}{}", kPartPrefix, part), hex(piece));
}

Result<> SnapshotHeaderReader::take(std::string_view name, std::string_view value) {
  if (!name.starts_with(kOwnAuxFieldPrefix) || name == kShardChecksumField) return {};
  const auto set = [&](uint64_t& fact, bool& has) -> Result<> {
    const auto parsed = RAFTKV_TRY(parse_aux_number(name, value));
    fact = parsed;
    has = true;
    return {};
  };
  if (name == kFormatField) {
    has_format_ = true;
    return check_snapshot_format(value);
  }
  if (name == kVersionField) return parse_aux_cluster_version(value, header_);
  if (name == kIndexField) return set(header_.meta.index, has_index_);
  if (name == kTermField) return set(header_.meta.term, has_term_);
  if (name == kTimeField) return set(header_.meta.time_us, has_time_);
  if (name == kHashSeedField) return set(header_.hash_seed, has_hash_seed_);
  if (name == kShardIdField) {
    header_.shard_id = value;
    has_cluster_ = true;
    return {};
  }

  if (name == kDatabasesField) {
    const auto count = RAFTKV_TRY(parse_aux_number(name, value));
    if (count == 0 || count > data::Databases::kMax) {
      return make_error(ErrorCode::kCorruption,
                        fmt::format("header field {} is {}, but must be between 1 and {}", name,
                                    count, data::Databases::kMax));
    }
    header_.databases = static_cast<uint32_t>(count);
    return {};
  }
  if (name == kUnixEpochField) {
    if (parse_number(value, header_.unix_epoch)) return {};
    return make_error(ErrorCode::kCorruption, fmt::format("header field {} is not a number", name));
  }
  if (name == kMembershipField) {
    std::string bytes;
    if (!append_unhexed(value, bytes)) return not_hexadecimal(name);
    auto membership = raft::decode_membership(bytes);
    if (!membership) {
      return make_error(ErrorCode::kCorruption,
                        fmt::format("invalid header field {}: {}", name, membership.error().text));
    }
    header_.meta.membership = std::move(*membership);
    return {};
  }
  if (name.starts_with(kPartPrefix)) {
    std::string& part = parts_[std::string(name.substr(kPartPrefix.size()))];
    if (!append_unhexed(value, part)) return not_hexadecimal(name);
    return {};
  }
  return make_error(ErrorCode::kUnsupportedFormat, fmt::format("unknown header field {}", name));
}

Result<SnapshotHeader> SnapshotHeaderReader::finish() {
  if (!has_format_) {
    return make_error(ErrorCode::kRefused,
                      "the file is not a RaftKV snapshot: it has no raftkv-format field");
  }
  const std::array<std::pair<bool, std::string_view>, 5> needed = {
      {{has_cluster_, kShardIdField},
       {has_index_, kIndexField},
       {has_term_, kTermField},
       {has_time_, kTimeField},
       {has_hash_seed_, kHashSeedField}}};
  for (const auto& [has, name] : needed) {
    if (!has) {
      return make_error(ErrorCode::kCorruption, fmt::format("header field {} is missing", name));
    }
  }
  return std::move(header_);
}

}  // namespace raftkv::storage
