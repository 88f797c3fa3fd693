#include "server/cluster/cluster_identity.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <random>
#include <utility>

#include "base/check.h"
#include "server/command/cluster/member_context.h"

namespace raftkv::server {
namespace {

std::string text_of(const Founders& founders) {
  std::string text;
  for (const auto& [id, incarnation] : founders) text += fmt::format("{}={},", id, incarnation);
  return text;
}

}  // namespace

Result<storage::Identity> identity_at_start(storage::Identity stored, const ClusterFlags& flags) {
  if (stored.has_cluster()) {
    if (flags.shard_id.empty() || flags.shard_id == stored.shard_id) return stored;
    return std::unexpected(fmt::format(
        "belongs to a different cluster or shard (shard ID {}, expected {}); "
        "check --shard_id and --data_dir. If this is a new node that was first started "
        "with the wrong --shard_id, set its data aside (--set_data_aside) and start it again",
        stored.shard_id, flags.shard_id));
  }
  if (flags.listed.empty()) stored.shard_id = flags.shard_id;
  if (flags.listed.size() != 1) return stored;
  return founder_identity(stored, flags, {{stored.node_id, stored.incarnation}});
}

storage::Identity founder_identity(storage::Identity empty, const ClusterFlags& flags,
                                   const Founders& founders) {
  RAFTKV_CHECK(!empty.has_cluster(), "a data directory founds a second cluster");
  empty.shard_id =
      flags.shard_id.empty() ? shard_id_of(founders, empty.import_digest) : flags.shard_id;
  empty.import_pending = !empty.import_digest.empty();
  for (const Member& member : flags.listed) {
    empty.founders.push_back({.id = member.id,
                              .incarnation = founders.at(member.id),
                              .context = encode_member_context(member)});
  }
  return empty;
}

storage::Identity joined_identity(storage::Identity joining, const Founders& founders) {
  RAFTKV_CHECK(joining.founders.empty(), "a data directory joins a second cluster");
  for (const auto& [id, incarnation] : founders) {
    joining.founders.push_back({.id = id, .incarnation = incarnation});
  }
  return joining;
}

std::vector<Member> first_members(const storage::Identity& identity,
                                  const std::vector<Member>& listed) {
  if (!identity.has_cluster()) return listed;
  raft::Membership membership;
  for (const storage::Founder& founder : identity.founders) {
    if (founder.context.empty()) continue;
    membership.voters.push_back(founder.id);
    membership.contexts[founder.id] = founder.context;
  }
  return members_of(membership);
}

Founders founders_of(const storage::Identity& identity) {
  Founders founders;
  for (const storage::Founder& one : identity.founders) founders[one.id] = one.incarnation;
  return founders;
}

std::string shard_id_of(const Founders& founders, std::string_view import_digest) {
  const std::string text = text_of(founders).append(import_digest);
  const XXH128_hash_t first = XXH3_128bits(text.data(), text.size());
  const XXH64_hash_t second = XXH3_64bits_withSeed(text.data(), text.size(), first.low64);
  return fmt::format("{:016x}{:016x}{:08x}", first.high64, first.low64,
                     static_cast<uint32_t>(second));
}

uint64_t hash_seed_of(const Founders& founders) {
  const std::string text = "seed of " + text_of(founders);
  return XXH3_64bits(text.data(), text.size());
}

storage::Identity new_identity(uint64_t node_id) {
  std::random_device random;
  return {.node_id = node_id, .incarnation = (uint64_t{random()} << 32) | random()};
}

std::string random_hex40() {
  std::random_device random;
  std::string hex;
  for (int i = 0; i < 5; ++i) hex += fmt::format("{:08x}", random());
  return hex;
}

}  // namespace raftkv::server
