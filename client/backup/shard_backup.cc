#include "client/backup/shard_backup.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <mutex>
#include <thread>
#include <utility>

#include "client/admin/cluster_probe.h"
#include "client/backup/system_ports.h"

namespace raftkv::client {
namespace {

// An archiver in its own thread.
class ShardArchiver {
 public:
  // `named`: its messages name the shard, because there are several.
  ShardArchiver(const BackupPlan& plan, const ProbedShard& shard, bool named)
      : plan_(plan), named_(named) {
    plan_.nodes = shard.nodes;
    plan_.stop = stop_.get_token();
    if (named) plan_.progress = {};
    plan_.notify = [&plan, name = named ? fmt::format("shard {}: ", shard.number)
                                        : std::string()](const std::string& text) {
      static std::mutex mutex;
      const std::lock_guard lock(mutex);
      plan.notify(name + text);
    };
    outcome_ = std::async(std::launch::async, [this] {
                 return run_backup(plan_, *system_ports(plan_.nodes));
               }).share();
  }
  ~ShardArchiver() { stop(); }
  ShardArchiver(const ShardArchiver&) = delete;
  ShardArchiver& operator=(const ShardArchiver&) = delete;

  bool is_for(const ProbedShard& shard, bool named) const {
    return plan_.nodes == shard.nodes && named_ == named;
  }
  void notify(const std::string& text) const { plan_.notify(text); }
  // Does not wait.
  void stop() { stop_.request_stop(); }
  bool is_stopped() const { return stop_.stop_requested(); }
  bool ends_by(Deadline deadline) const {
    return outcome_.wait_until(deadline) == std::future_status::ready;
  }
  // Waits for the end.
  const Result<BackupOutcome>& outcome() const { return outcome_.get(); }

 private:
  BackupPlan plan_;
  const bool named_;
  std::stop_source stop_;
  std::shared_future<Result<BackupOutcome>> outcome_;  // last: it uses the rest
};

std::vector<ProbedShard> without_unlisted(std::vector<ProbedShard> shards) {
  if (shards.size() > 1) std::erase_if(shards, [](const ProbedShard& one) { return !one.listed; });
  return shards;
}

uint64_t gained_time_ms(const ProbedShard& shard) {
  const NodeStatus* leader = shard.status.leader();
  return leader == nullptr ? 0 : leader->shard.gained_time_ms;
}

// The archive of a group that only has a shard's addresses would look like the newest backup.
bool may_archive(const ProbedShard& shard, const std::vector<ProbedShard>& all) {
  return all.size() == 1 || check_stands_for_shard(shard).has_value();
}

// Stops the archivers that `shards` make obsolete, and forgets those that have ended.
void retire_archivers(std::map<uint32_t, ShardArchiver>& archivers,
                      const std::vector<ProbedShard>& shards) {
  for (auto& [number, archiver] : archivers) {
    const auto shard = std::ranges::find(shards, number, &ProbedShard::number);
    if (archiver.is_stopped()) continue;
    if (shard == shards.end() && number != 0)
      archiver.notify("the shard was removed; its archive is kept");
    if (shard == shards.end() || !archiver.is_for(*shard, shards.size() > 1) ||
        !may_archive(*shard, shards))
      archiver.stop();
  }
  std::erase_if(archivers, [](const auto& one) {
    return one.second.is_stopped() && one.second.ends_by(Clock::now() + kNodeTimeout);
  });
}

// If no node answers, the archiver of a single shard goes on as it is, and says so itself. It
// also does if the first answer is that of a single shard.
void keep_single_archiver(std::map<uint32_t, ShardArchiver>& archivers,
                          std::vector<ProbedShard>& shards) {
  if (shards.size() == 1 && archivers.size() == 1 &&
      archivers.begin()->second.is_for(shards.front(), false)) {
    shards.front().number = archivers.begin()->first;
  }
}

}  // namespace

Result<> check_stands_for_shard(const ProbedShard& shard) {
  if (shard.slots.empty() || !shard.has_not_joined()) return {};
  return std::unexpected(
      fmt::format("the nodes listed for shard {} have not joined the cluster, so the backup does "
                  "not cover all slots. Run 'raftkv-cli doctor', then rerun the backup",
                  shard.number));
}

Result<ShardBackups> back_up_shards(const BackupPlan& plan, int64_t only) {
  constexpr int kRoundsMax = 10;
  ClusterProbe probe(plan.nodes, only);
  // A follower's data is worth archiving even if there is no leader.
  auto shards =
      without_unlisted(RAFTKV_TRY(probe.discover(plan.retry_timeout, TopologySource::kAnyNode)));
  ShardBackups backups;
  std::map<uint32_t, SlotSet> archived;  // the slots that each shard has had all through its backup
  std::map<uint32_t, uint64_t> gained;   // gained_time_ms() before its backup
  for (int round = 0; round < kRoundsMax; ++round) {
    std::map<uint32_t, ShardArchiver> archivers;
    for (const ProbedShard& shard : shards) {
      if (backups.contains(shard.number) && (shard.slots - archived[shard.number]).empty())
        continue;
      if (!may_archive(shard, shards)) continue;
      archivers.try_emplace(shard.number, plan, shard, shards.size() > 1);
      archived[shard.number] = shard.slots;
      gained[shard.number] = gained_time_ms(shard);
    }
    for (const auto& [number, archiver] : archivers)
      backups.insert_or_assign(number, archiver.outcome());
    if (only != 0 || !std::ranges::all_of(backups, [](const auto& one) { return !!one.second; }))
      return backups;
    // The target of a handoff has yet to hear of it.
    if (archivers.empty()) std::this_thread::sleep_for(kNodeTimeout);
    const bool was_single = shards.size() == 1;
    shards =
        without_unlisted(RAFTKV_TRY(probe.discover(plan.retry_timeout, TopologySource::kLeader)));
    for (const ProbedShard& shard : shards) {
      RAFTKV_TRY(check_stands_for_shard(shard));
    }
    if (was_single && shards.size() == 1) return backups;
    SlotSet missing = SlotSet::all();
    for (const ProbedShard& shard : shards) {
      SlotSet& kept = archived[shard.number];
      kept = gained[shard.number] == gained_time_ms(shard) ? kept & shard.slots : SlotSet();
      missing = missing - kept;
    }
    if (missing.empty()) return backups;
  }
  return std::unexpected(
      "a slot move is still in progress or is stuck, so some slots may be missing from the "
      "archives. Check the move with 'raftkv-cli shards', then rerun the backup or use --follow");
}

std::string follow_shards(const BackupPlan& plan, int64_t only) {
  ClusterProbe probe(plan.nodes, only);
  std::map<uint32_t, ShardArchiver> archivers;
  for (bool told = false;;) {
    const Deadline next =
        Clock::now() + std::min<std::chrono::seconds>(plan.interval, std::chrono::seconds(5));
    std::vector<ProbedShard> shards = without_unlisted(probe.ask(kNodeTimeout));
    if (shards.empty()) return no_such_shard(only);
    if (only != 0 && shards.front().number == 0 && archivers.empty()) {
      if (!std::exchange(told, true)) plan.notify("no node is reachable; retrying");
      std::this_thread::sleep_until(next);
      continue;
    }
    keep_single_archiver(archivers, shards);
    retire_archivers(archivers, shards);
    const auto has_failed = [](const auto& one) {
      return !one.second.is_stopped() && one.second.ends_by({});
    };
    if (archivers.size() == shards.size() && std::ranges::all_of(archivers, has_failed))
      return archivers.begin()->second.outcome().error().text;
    std::erase_if(archivers, [&](const auto& one) {
      if (!has_failed(one)) return false;
      one.second.notify(one.second.outcome().error().text + "; retrying");
      return true;
    });
    for (const ProbedShard& shard : shards) {
      if (may_archive(shard, shards))
        archivers.try_emplace(shard.number, plan, shard, shards.size() > 1);
    }
    // The error of a single archiver ends the process at once.
    if (shards.size() > 1 || !archivers.begin()->second.ends_by(next))
      std::this_thread::sleep_until(next);
  }
}

}  // namespace raftkv::client
