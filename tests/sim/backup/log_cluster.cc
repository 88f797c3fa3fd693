#include "tests/sim/backup/log_cluster.h"

#include <algorithm>

#include "base/split_mix.h"

namespace raftkv::sim::backup {

uint64_t digest_after(uint64_t digest, const raft::Entry& entry) {
  return mix_bits(digest + entry.time_us + std::hash<std::string>()(*entry.payload)) | 1;
}

bool LogCluster::leads(uint16_t number) const {
  return number == leader_ && nodes_[number].up && !nodes_[number].cut_off;
}

void LogCluster::elect(uint16_t number) {
  leader_ = number;
  nodes_[number].up = true;
  nodes_[number].cut_off = false;
  ++term_;
  commit("elected");
}

void LogCluster::commit(std::string payload) {
  if (!leads(leader_)) return;
  const auto now_us =
      static_cast<uint64_t>(scheduler_.now().time_since_epoch() / std::chrono::microseconds(1));
  log_.push_back({.term = term_,
                  .index = last() + 1,
                  .time_us = std::max(now_us, log_.empty() ? 0 : log_.back().time_us + 1),
                  .payload = std::make_shared<const std::string>(std::move(payload))});
  digests_.push_back(digest_after(digests_.empty() ? 0 : digests_.back(), log_.back()));
  for (Node& node : nodes_) {
    if (node.up && !node.cut_off) node.last = last();
  }
}

raft::Index LogCluster::index_at(uint64_t time_us) const {
  const auto found = std::ranges::lower_bound(log_, time_us, {}, &raft::Entry::time_us);
  return found != log_.end() && found->time_us == time_us ? found->index : 0;
}

raft::Index LogCluster::last_check(raft::Index index) const {
  return *std::prev(std::ranges::upper_bound(checks_, index));
}

client::ClusterStatus LogCluster::status() const {
  client::ClusterStatus status;
  status.nodes.reserve(kNodes);
  status.leader_id = leads(leader_) ? leader_ + 1 : 0;
  for (uint16_t number = 0; number < kNodes; ++number) {
    client::NodeStatus& seen = status.nodes.emplace_back(address(number));
    seen.id = number + 1;
    if (!nodes_[number].up) seen.error = "connection refused";
    seen.role = leads(number) ? "leader" : "follower";
    // A node notices late that it is cut off.
    seen.leader_id = status.leader_id;
    seen.shard_id = kShardId;
    seen.commit_index = seen.applied_index = seen.last_index = nodes_[number].last;
    seen.digests.last_index = seen.digests.last_ok_index = last_check(seen.last_index);
    seen.first_backup_time = max_ages_.empty() ? 0 : 1;
    for (const auto& [where, max_age] : max_ages_) seen.backups[where].max_age = max_age;
  }
  return status;
}

client::LogPart LogCluster::read(uint16_t node, raft::Index index, size_t entries) const {
  client::LogPart part{kShardId, nodes_[node].first, nodes_[node].last, ""};
  for (; index >= part.first && index <= part.last && entries-- > 0; ++index) {
    storage::append_archive_record(entry(index), part.records);
  }
  return part;
}

client::Reply LogCluster::execute(const std::vector<std::string>& arguments) {
  const std::string& verb = arguments[0];
  commit(verb);
  client::Reply reply;
  if (verb == "EXPECT") max_ages_[arguments[1]] = std::chrono::seconds(std::stoll(arguments[2]));
  if (verb == "DIGEST") checks_.push_back(last());
  if (verb == "VERIFIED") {
    reply.text = arguments[4];
    if (reply.text.empty() || failed_us_ == 0)
      failed_us_ = reply.text.empty() ? 0 : log_.back().time_us;
  }
  reply.integer = static_cast<int64_t>(failed_us_);
  return reply;
}

}  // namespace raftkv::sim::backup
