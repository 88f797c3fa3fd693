#include "client/transfer/shard_export.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <thread>

#include "storage/archive/shard_files.h"
#include "storage/disk/rename_new.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::client {
namespace {

class ShardExport {
 public:
  ShardExport(const ExportPlan& plan, const ExportProgress& progress)
      : plan_(plan), progress_(progress) {}
  ~ShardExport() {
    for (const auto& [number, outcome] : outcomes_) ::unlink(part_name(number).c_str());
  }
  ShardExport(const ShardExport&) = delete;
  ShardExport& operator=(const ShardExport&) = delete;

  using Nodes = std::map<uint32_t, std::vector<Address>>;

  Result<std::map<uint32_t, ExportOutcome>> run(Nodes due) {
    constexpr int kRoundsMax = 20;
    // The target of a handoff hears of it by gossip, which tells this process nothing.
    constexpr std::chrono::milliseconds kRoundPause{200};
    for (int round = 1; !due.empty(); ++round) {
      if (round > kRoundsMax) {
        return std::unexpected(
            "a slot move is still in progress or is stuck; check its state with 'raftkv-cli "
            "shards', then export again");
      }
      if (round > 1) std::this_thread::sleep_for(kRoundPause);
      for (const auto& [number, nodes] : due) {
        RAFTKV_TRY(check_name(number));
      }
      for (const auto& [number, nodes] : due) {
        if (auto written = write(number, nodes); !written)
          return std::unexpected(fmt::format("shard {}: {}", number, written.error().text));
      }
      due = outdated_shards();
    }
    RAFTKV_TRY(name_files());
    return outcomes_;
  }

 private:
  std::string name(uint32_t number) const { return storage::shard_file_name(plan_.file, number); }
  std::string part_name(uint32_t number) const {
    return fmt::format("{}.{}.part", name(number), ::getpid());
  }

  Result<> check_name(uint32_t number) const {
    std::error_code ignored;
    if (plan_.replace || !std::filesystem::exists(name(number), ignored)) return {};
    return std::unexpected(name(number) + " already exists; use --replace to overwrite it");
  }

  Result<> write(uint32_t number, const std::vector<Address>& nodes) {
    ExportPlan plan = plan_;
    plan.snapshot.nodes = nodes;
    plan.file = part_name(number);
    plan.replace = true;
    const auto exported = RAFTKV_TRY(run_export(plan, progress_));
    const ShardRecord& record = (outcomes_[number] = exported).shard;
    if (topology_.cluster_id.empty()) topology_ = record.topology;
    if (record.number != number || record.detached ||
        record.topology.cluster_id != topology_.cluster_id ||
        record.topology.find(number)->shard_id != exported.snapshot.info.shard_id) {
      return std::unexpected(
          "the nodes listed for this shard have not joined the cluster; run 'raftkv-cli shards' "
          "for details");
    }
    topology_.merge(record.topology);
    return {};
  }

  // Those whose file is missing, or has other slots than the files know together.
  Nodes outdated_shards() const {
    Nodes due;
    for (const auto& [number, info] : topology_.shards) {
      const auto done = outcomes_.find(number);
      const bool outdated = done == outcomes_.end()
                                ? !info.left
                                : done->second.shard.owned() != topology_.slots.slots_of(number);
      if (!outdated) continue;
      for (const ShardNode& node : info.nodes)
        due[number].push_back({node.client_host, node.client_port});
    }
    return due;
  }

  Result<> name_files() const {
    for (const auto& [number, outcome] : outcomes_) {
      const std::string from = part_name(number);
      const std::string to = name(number);
      if (plan_.replace ? ::rename(from.c_str(), to.c_str()) != 0 : !storage::rename_new(from, to))
        return std::unexpected(
            fmt::format("could not rename the temporary file to {}: {}", to, std::strerror(errno)));
    }
    const std::string folder = std::filesystem::path(plan_.file).parent_path();
    return storage::sync_directory(folder.empty() ? "." : folder);
  }

  const ExportPlan& plan_;
  const ExportProgress& progress_;
  std::map<uint32_t, ExportOutcome> outcomes_;
  Topology topology_;
};

}  // namespace

Result<std::map<uint32_t, ExportOutcome>> export_shards(const ExportPlan& plan,
                                                        const std::vector<ProbedShard>& shards,
                                                        const ExportProgress& progress) {
  ShardExport::Nodes nodes;
  for (const ProbedShard& shard : shards) nodes[shard.number] = shard.nodes;
  return ShardExport(plan, progress).run(std::move(nodes));
}

}  // namespace raftkv::client
