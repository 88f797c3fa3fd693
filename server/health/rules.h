// The rules of findings(), except those about the quorum and the leader.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/health/findings.h"

namespace raftkv::server {

// Adds the findings that follow from one member's own report.
void diagnose_member(const ClusterStatus& cluster, const MemberStatus& member,
                     std::vector<Finding>& all);
// Adds the findings that follow from comparing the members.
void compare_members(const ClusterStatus& cluster, std::vector<Finding>& all);
// Adds the findings about members whose addresses work only on their own machine.
void diagnose_addresses(const ClusterStatus& cluster, std::vector<Finding>& all);
// Adds the findings about this shard's place among the others. There are none if it is alone.
void diagnose_shards(const ClusterStatus& cluster, std::vector<Finding>& all);
// Adds the findings about other shards that are silent or outdated.
void diagnose_shard_links(const ClusterStatus& cluster, std::vector<Finding>& all);
// Adds those, and the findings that follow from the summaries of the other shards.
void diagnose_other_shards(const ClusterStatus& cluster, std::vector<Finding>& all);

// The links to the other shards; empty unless this one serves beside them.
std::span<const ShardLink> other_shards(const ClusterStatus& cluster);
// The summary of this shard, without what follows from its findings.
ShardSummary measure_shard(const ClusterStatus& cluster);

// The finding for a member that reports that its disk finishes no write; else nullopt.
std::optional<Finding> diagnose_hanging_disk(const MemberStatus& member);
// The finding for a member that reports a full disk, or deleted files.
Finding unwritable_disk_finding(uint64_t id, const NodeReport& report, bool leads);
// Why a member does not answer; nothing if this node can't tell.
std::optional<Finding> known_cause(const ClusterStatus& cluster, const MemberStatus& member);
// The finding for an unfinished replacement: a node that is not a member yet runs at the address of
// `member`. Else nullopt.
std::optional<Finding> diagnose_waiting_replacement(const ClusterStatus& cluster,
                                                    const MemberStatus& member);
// True if no process listens at the member's peer address.
bool is_down(const MemberStatus& member);
// True if the member has an empty, foreign or outdated data directory.
bool has_lost_data(const MemberStatus& member);
// The finding for a member that does not answer, if known_cause() has none.
Finding silent_member_finding(const ClusterStatus& cluster, const MemberStatus& member);

// "1204 log entries and 42 s": what is 0 or not known is left out.
std::string member_lag_text(const MemberStatus& member);
// Returns the node's maxclients; 0 if that is not known.
uint64_t clients_max(const NodeReport& report);

// A sentence that says what the shard's phase means.
std::string shard_phase_text(const ShardStatus& shard);
// "100 slots (0-99)". Many ranges are left out.
std::string slots_text(const SlotSet& slots);

// "raftkv-cli members add". Node IDs repeat in each shard, so with shards it includes --shard.
std::string members_command(const ClusterStatus& cluster, std::string_view verb);

// "n3"
std::string node_name(uint64_t id);
// "n1", "n1 and n3", "n1, n3 and n4"
std::string node_names(const std::vector<uint64_t>& ids);
// "12 s", "5 min", "3 h", "4 days"
std::string duration_text(uint64_t us);
// "not responded for 12 s". Less than a second is left out.
std::string silence_text(uint64_t us);

}  // namespace raftkv::server
