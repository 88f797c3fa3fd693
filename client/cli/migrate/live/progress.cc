#include "client/cli/migrate/live/progress.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

namespace raftkv::client {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Progress::Position, id, offset, database, commands_done)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Progress, by_scan, following, trouble, has_written, skip_users,
                                   skip_functions, keys_copied, keys_expected, rounds, lag_ms,
                                   writes_per_s, positions, users)

std::string Progress::encode() const {
  return nlohmann::json(*this).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

OrError<Progress> Progress::decode(std::string_view text) {
  if (text.empty()) return Progress();
  try {
    return nlohmann::json::parse(text).get<Progress>();
  } catch (const nlohmann::json::exception&) {
    return std::unexpected(
        "another program has begun the import; RAFT.IMPORT STATE and RAFT.IMPORT END end it");
  }
}

std::string Progress::text() const {
  if (!trouble.empty()) return "waiting    " + trouble;
  if (following) {
    return fmt::format("following  lag {:.3f} s, {} {}/s", static_cast<double>(lag_ms) / 1000,
                       writes_per_s, by_scan ? "keys" : "writes");
  }
  const uint64_t all = std::max<uint64_t>({keys_expected, keys_copied, 1});
  return fmt::format("copying    {} %, {} of about {} keys", keys_copied * 100 / all, keys_copied,
                     keys_expected);
}

}  // namespace raftkv::client
