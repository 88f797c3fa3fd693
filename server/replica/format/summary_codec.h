// The format of a ShardSummary in gossip and in node reports. A later release may append to it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/stats/shard_link.h"

namespace raftkv::server {

// Empty if there is no summary. Long texts are truncated.
std::string encode_summary(const std::optional<ShardSummary>& summary);
// Nothing if the bytes are empty or damaged.
std::optional<ShardSummary> decode_summary(std::string_view bytes);

}  // namespace raftkv::server
