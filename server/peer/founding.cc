#include "server/peer/founding.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <ranges>

#include "server/command/cluster/member_context.h"

namespace raftkv::server {
namespace {

PeerError list_mismatch_refusal(const Hello& one, const Hello& other) {
  return peer_refusal(
      fmt::format("nodes {} and {} have different --cluster or --shard_id settings; "
                  "all initial members must use the same values",
                  one.node_id, other.node_id));
}

std::string import_file_text(const Hello& hello) {
  if (hello.import_digest.empty()) return fmt::format("node {}: none", hello.node_id);
  return fmt::format("node {}: {}", hello.node_id, printable(hello.import_digest));
}

// Returns a refusal if two founders have different --import_rdb files. Raft would
// never notice that their initial data differ.
PeerError import_mismatch_refusal(const Hello& one, const Hello& other) {
  if (one.import_digest == other.import_digest) return {};
  return peer_refusal(
      fmt::format("all initial members must use the same --import_rdb file ({}; {})",
                  import_file_text(one), import_file_text(other)));
}

// Returns why the node `empty`, which has no cluster yet, is not a founder of the cluster of
// `member`; none if it is one.
PeerError non_founder_refusal(const Hello& empty, const Hello& member) {
  const auto founder = member.founders.find(empty.node_id);
  if (founder == member.founders.end()) {
    return peer_refusal(
        fmt::format("node {} already belongs to a cluster (shard ID {}), "
                    "so node {} cannot bootstrap a new cluster with it",
                    member.node_id, printable(member.shard_id), empty.node_id),
        fmt::format("to add node {} to that cluster, start it with --join --shard_id={} instead of "
                    "--cluster, and run 'raftkv-cli members add'",
                    empty.node_id, printable(member.shard_id)));
  }
  if (founder->second != empty.incarnation) return replaced_directory_refusal(empty.node_id);
  // Compares only the founders' ids: their addresses may have changed since the founding.
  const bool same =
      std::ranges::equal(std::views::keys(empty.founders), std::views::keys(member.founders)) &&
      (empty.shard_id.empty() || empty.shard_id == member.shard_id);
  return same ? import_mismatch_refusal(empty, member) : list_mismatch_refusal(empty, member);
}

}  // namespace

uint64_t list_digest(const std::vector<Member>& listed) {
  std::string text;
  for (const Member& member : listed) {
    text += fmt::format("{}@{},", member.id, encode_member_context(member));
  }
  return XXH3_64bits(text.data(), text.size()) | 1;
}

PeerError cluster_mismatch(const Hello& theirs, const Hello& own) {
  if (theirs.founding() && own.founding()) {
    const bool same = theirs.list_digest == own.list_digest && theirs.shard_id == own.shard_id;
    return same ? import_mismatch_refusal(theirs, own) : list_mismatch_refusal(theirs, own);
  }
  if (theirs.founding()) return non_founder_refusal(theirs, own);
  if (own.founding()) return non_founder_refusal(own, theirs);
  if (theirs.shard_id != own.shard_id) {
    return peer_refusal(
        fmt::format("node {} (shard ID {}) belongs to a different cluster or shard "
                    "than node {} (shard ID {})",
                    theirs.node_id, printable(theirs.shard_id), own.node_id, own.shard_id));
  }
  if (theirs.founders.empty() || own.founders.empty() || theirs.founders == own.founders) return {};
  return peer_refusal(fmt::format(
      "nodes {} and {} belong to different clusters that were bootstrapped separately with "
      "the same --shard_id",
      theirs.node_id, own.node_id));
}

PeerError cluster_name_mismatch(const Hello& theirs, const std::string& own_name,
                                const std::string& own_shard_id) {
  if (theirs.cluster_name == own_name) return {};
  const bool one_cluster = !own_shard_id.empty() && theirs.shard_id == own_shard_id;
  if (one_cluster && (own_name.empty() || theirs.cluster_name.empty())) return {};
  return peer_refusal(
      fmt::format("cluster name mismatch: the connecting node uses '{}', but the node it connected "
                  "to uses '{}'",
                  printable(theirs.cluster_name), own_name),
      "check --cluster_name and --shard on both nodes, and the addresses in --peers or --cluster");
}

PeerError replaced_directory_refusal(uint64_t id) {
  return {.code = PeerError::Code::kLostData,
          .node = id,
          .text = fmt::format("node {} cannot rejoin under its old ID: its data directory was "
                              "replaced, so the record of its Raft votes has been lost",
                              id),
          .advice = fmt::format("restore its original data directory, or add it as a new member "
                                "with an empty data directory. To do so, run 'raftkv-cli members "
                                "replace --id {}', or remove the node and then add it",
                                id)};
}

PeerError empty_directory_refusal(uint64_t id) {
  return {.code = PeerError::Code::kLostData,
          .node = id,
          .text = fmt::format("node {} has an empty data directory", id),
          .advice =
              "the leader will assign it an ID automatically "
              "if a quorum of the other nodes is running"};
}

}  // namespace raftkv::server
