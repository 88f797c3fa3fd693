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
      fmt::format("nodes {} and {} differ in --cluster or --cluster_id: all founders of a cluster "
                  "need the same",
                  one.node_id, other.node_id));
}

std::string import_file_text(const Hello& hello) {
  if (hello.import_digest.empty()) return fmt::format("node {} has none", hello.node_id);
  return fmt::format("node {} has {}", hello.node_id, printable(hello.import_digest));
}

// Returns a refusal if two founders have different --import_rdb files. Raft would
// never notice that their initial data differ.
PeerError import_mismatch_refusal(const Hello& one, const Hello& other) {
  if (one.import_digest == other.import_digest) return {};
  return peer_refusal(
      fmt::format("all founders of a cluster need the same file in --import_rdb, but {}, and {}",
                  import_file_text(one), import_file_text(other)));
}

// Returns why the node `empty`, which has no cluster yet, is not a founder of the cluster of
// `member`; none if it is one.
PeerError non_founder_refusal(const Hello& empty, const Hello& member) {
  const auto founder = member.founders.find(empty.node_id);
  if (founder == member.founders.end()) {
    return peer_refusal(
        fmt::format(
            "node {} already belongs to cluster {}, so node {} can't found a cluster with it",
            member.node_id, printable(member.cluster_id), empty.node_id),
        fmt::format("to add node {} to that cluster, start it with --join --cluster_id={} instead "
                    "of --cluster, and run raftkv-cli members add",
                    empty.node_id, printable(member.cluster_id)));
  }
  if (founder->second != empty.incarnation) return replaced_directory_refusal(empty.node_id);
  // Compares only the founders' ids: their addresses may have changed since the founding.
  const bool same =
      std::ranges::equal(std::views::keys(empty.founders), std::views::keys(member.founders)) &&
      (empty.cluster_id.empty() || empty.cluster_id == member.cluster_id);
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
    const bool same = theirs.list_digest == own.list_digest && theirs.cluster_id == own.cluster_id;
    return same ? import_mismatch_refusal(theirs, own) : list_mismatch_refusal(theirs, own);
  }
  if (theirs.founding()) return non_founder_refusal(theirs, own);
  if (own.founding()) return non_founder_refusal(own, theirs);
  if (theirs.cluster_id != own.cluster_id) {
    return peer_refusal(fmt::format("node {} belongs to cluster {}, node {} to cluster {}",
                                    theirs.node_id, printable(theirs.cluster_id), own.node_id,
                                    own.cluster_id));
  }
  if (theirs.founders.empty() || own.founders.empty() || theirs.founders == own.founders) return {};
  return peer_refusal(fmt::format(
      "nodes {} and {} belong to two clusters that were founded separately with the same "
      "--cluster_id",
      theirs.node_id, own.node_id));
}

PeerError cluster_name_mismatch(const Hello& theirs, const std::string& own_name,
                                const std::string& own_cluster_id) {
  if (theirs.cluster_name == own_name) return {};
  const bool one_cluster = !own_cluster_id.empty() && theirs.cluster_id == own_cluster_id;
  if (one_cluster && (own_name.empty() || theirs.cluster_name.empty())) return {};
  return peer_refusal(
      fmt::format(
          "the node that dials has the cluster name '{}', but the node that answers has '{}'",
          printable(theirs.cluster_name), own_name),
      "check the addresses in --peers or --cluster, and --cluster_name on both");
}

PeerError replaced_directory_refusal(uint64_t id) {
  return {.code = PeerError::Code::kLostData,
          .node = id,
          .text = fmt::format("node {} has forgotten its votes, because its data directory was "
                              "replaced, and must not come back under its old id",
                              id),
          .advice = fmt::format(
              "give it its old directory back, or add it as a new member with an empty directory: "
              "raftkv-cli members replace --id {}, or members remove and then members add",
              id)};
}

PeerError empty_directory_refusal(uint64_t id) {
  return {.code = PeerError::Code::kLostData,
          .node = id,
          .text = fmt::format("node {} has an empty data directory", id),
          .advice = "it gets an id from the leader by itself, if a quorum of the others runs"};
}

}  // namespace raftkv::server
