#include "client/migrate/progress.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/plural.h"

namespace raftkv::client {

static void to_json(nlohmann::json& json, const DatabaseKey& key) {
  json = nlohmann::json::array({key.database, escape_name(key.name)});
}

static void from_json(const nlohmann::json& json, DatabaseKey& key) {
  key = {unescape_name(json.at(1).get<std::string>()), json.at(0).get<uint32_t>()};
}

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(SkipRules, unsupported, all_users, functions, keys, users)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Progress::Position, id, offset, database, epoch, stale)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Progress, by_scan, following, trouble, needs_comparison, skip,
                                   skipped, group_changes, keys_copied, keys_expected, rounds,
                                   lag_ms, writes_per_s, positions, users)

static bool has_history(const InfoText& info, const std::string& id) {
  return info.text("run_id") == id || info.text("master_replid") == id ||
         info.text("master_replid2") == id;
}

bool Progress::Position::is_continued_by(const RedisSource& server) const {
  const InfoText& info = server.info();
  return has_history(info, id) &&
         (info.text("master_replid2") != id || info.number("second_repl_offset") > offset);
}

bool Progress::Position::precedes_slot_move(std::string_view replication_id,
                                            uint64_t current_epoch) const {
  // A failover raises the epoch, too, but it also changes the replication id.
  return current_epoch != epoch && replication_id == id;
}

bool Progress::is_history_of(const Shard& shard) const {
  return std::ranges::any_of(
      positions, [&](const auto& one) { return has_history(shard.server.info(), one.second.id); });
}

bool Progress::covers_slots_of(const Shard& shard) const {
  const auto found = positions.find(shard.name());
  return found != positions.end() &&
         !found->second.precedes_slot_move(shard.server.info().text("master_replid"), shard.epoch);
}

size_t Progress::listed_key_bytes() const {
  constexpr size_t kBytesPerKey = 20;
  size_t bytes = 0;
  const auto count = [&bytes](const DatabaseKey& key) {
    bytes += escape_name(key.name).size() + kBytesPerKey;
  };
  std::ranges::for_each(skipped, count);
  for (const auto& [shard, position] : positions) {
    for (const auto& [key, since] : position.stale) count(key);
  }
  return bytes;
}

void Progress::require_comparison() {
  needs_comparison = true;
  skipped.clear();
  for (auto& [shard, position] : positions) position.stale.clear();
}

std::string Progress::encode() const {
  return nlohmann::json(*this).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<Progress> Progress::decode(std::string_view text) {
  if (text.empty()) return Progress();
  try {
    return nlohmann::json::parse(text).get<Progress>();
  } catch (const nlohmann::json::exception&) {
    return std::unexpected(
        "the import was started by another program; to end it, get its token with RAFT.IMPORT "
        "STATE and pass it to RAFT.IMPORT END");
  }
}

std::string Progress::text() const {
  if (!trouble.empty()) return "waiting    " + trouble;
  if (following) {
    size_t stale = 0;
    for (const auto& [shard, position] : positions) stale += position.stale.size();
    return fmt::format(
        "following  lag {:.3f} s, {} {}/s{}{}{}", static_cast<double>(lag_ms) / 1000, writes_per_s,
        by_scan ? "keys" : "writes",
        stale == 0 ? "" : fmt::format(", {} to recopy", plural(stale, "key")),
        skipped.empty() ? "" : fmt::format(", {} skipped", plural(skipped.size(), "key")),
        needs_comparison ? "; the cutover will compare all keys" : "");
  }
  const uint64_t all = std::max<uint64_t>({keys_expected, keys_copied, 1});
  return fmt::format("copying    {}%, {} of about {}", keys_copied * 100 / all, keys_copied,
                     plural(keys_expected, "key"));
}

}  // namespace raftkv::client
