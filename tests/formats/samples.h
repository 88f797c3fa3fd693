// Sample values that both the peer protocol and the files contain.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "raft/codec.h"
#include "server/command/cluster/member_context.h"
#include "tests/formats/frozen.h"

namespace raftkv::test {

inline constexpr uint64_t kSampleTimeUs = 1'800'000'000'000'000;
inline constexpr char kSampleShardId[] = "0123456789abcdef0123456789abcdef01234567";

// Checks that `value` is encoded as by the release that defines cluster version `version`, and that
// decoding these bytes loses nothing.
template <typename Value, typename Encode, typename Decode>
void expect_frozen(const std::string& name, const Value& value, Encode encode, Decode decode,
                   int version = 1) {
  const std::string bytes = std::invoke(encode, value);
  expect_frozen(name, bytes, version);
  const auto decoded = decode(bytes);
  ASSERT_TRUE(decoded.has_value()) << name;
  EXPECT_EQ(std::invoke(encode, *decoded), bytes) << name;
}

// Adapts an encoder that appends to a string.
auto appending(auto encode) {
  return [encode](const auto& value) {
    std::string out;
    encode(value, out);
    return out;
  };
}

inline server::Member sample_member(uint64_t id = 1) {
  return {.id = id,
          .client_host = "client",
          .client_port = 7001,
          .peer_host = "peer",
          .peer_port = 17001,
          .promote = id == 4,
          .mark = id == 4 ? "mark" : ""};
}

inline raft::Membership sample_membership() {
  raft::Membership membership{{1, 2}, {1, 3}, {4}, {}};
  for (const uint64_t id : {1, 2, 3, 4})
    membership.contexts[id] = server::encode_member_context(sample_member(id));
  return membership;
}

// One entry of each kind.
inline std::vector<raft::Entry> sample_entries() {
  using enum raft::EntryKind;
  std::vector<raft::Entry> entries;
  for (const raft::EntryKind kind : {kNoop, kCommands, kMembership, kInternal}) {
    const std::string payload =
        kind == kMembership ? appending(raft::encode_membership)(sample_membership()) : "payload";
    entries.push_back({3, 301 + entries.size(), kSampleTimeUs, kind,
                       std::make_shared<const std::string>(payload)});
  }
  return entries;
}

}  // namespace raftkv::test
