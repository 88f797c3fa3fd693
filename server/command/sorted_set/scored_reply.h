// Members with their scores, as replies have them.
#pragma once

#include <string_view>

#include "server/command/core/command.h"

namespace raftkv::server::sorted_set {

// The size of an array of `members`: RESP2 has no pairs, so scores count as elements of their own.
inline size_t scored_array_length(const resp::ReplyWriter& reply, size_t members,
                                  bool with_scores) {
  return with_scores && reply.protocol() == resp::Protocol::kResp2 ? 2 * members : members;
}

inline void reply_scored(resp::ReplyWriter& reply, std::string_view member, double score,
                         bool with_score) {
  if (with_score && reply.protocol() == resp::Protocol::kResp3) reply.array(2);
  reply.bulk(member);
  if (with_score) reply.double_value(score);
}

}  // namespace raftkv::server::sorted_set
