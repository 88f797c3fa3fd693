// What the process does before this node has its first state.
#include <fmt/format.h>
#include <glog/logging.h>
#include <poll.h>

#include <thread>

#include "server/process/restart_process.h"
#include "server/process/server.h"
#include "server/recovery/dump_reader.h"
#include "server/settings/name_settings.h"

namespace raftkv::server {
namespace {

// The other founders learn from this node's handshake that the cluster is founded. If it restarted
// at once, they would begin their import only after this one.
constexpr uint64_t kLingerUs = 400'000;

HttpResponse answer_during_import(const HttpRequest& request) {
  if (request.path == "/livez") return {.body = "ok\n"};
  return {.status = 503, .body = "not ready: it is reading the file in --import_rdb\n"};
}

}  // namespace

std::expected<void, std::string> Server::import_dump() {
  std::jthread health_checks;
  if (!config_.import_rdb.empty()) {
    health_checks = std::jthread([this](const std::stop_token& stop) {
      constexpr int kWaitMs = 20;
      for (pollfd input{peer_loop_->descriptor(), POLLIN, 0}; !stop.stop_requested();) {
        ::poll(&input, 1, kWaitMs);
        const std::lock_guard lock(consensus_lock());
        peer_loop_->run();
        http_->answer(answer_during_import);
      }
    });
  }
  const ImportRdbOptions options{.file = config_.import_rdb,
                                 .data_dir = config_.data_dir,
                                 .node_id = config_.node_id,
                                 .flags = {config_.members, config_.cluster_id},
                                 .databases = config_.replica.databases,
                                 .cluster_version = config_.replica.cluster_version_max};
  const auto report = import_rdb(options);
  if (!report) return std::unexpected(report.error());
  if (report->ignored && config_.named() && !report->has_cluster) {
    check_dump_for_founding(options);
  } else if (report->ignored) {
    tell(Severity::kWarning, "data",
         fmt::format("--import_rdb={} is ignored, because this node belongs to a cluster already. "
                     "Remove the setting. A restore needs empty data directories on all nodes",
                     config_.import_rdb));
  }
  return {};
}

// The node does not know yet whether it will need the file, so a missing one must not stop it.
void Server::check_dump_for_founding(const ImportRdbOptions& options) {
  const bool may_come = config_.bootstrap.starts_with('/');
  if (may_come || bootstrap_refusal(config_.bootstrap, now_wall_us() / 1'000'000).empty()) {
    import_digest_ = check_dump(options);
  } else {
    import_digest_ = std::unexpected("--bootstrap did not allow that when this node started");
  }
}

// The replica has started with an empty log, so the import needs another start.
void Server::restart_for_import() {
  const std::lock_guard lock(consensus_lock());
  if (!directory_.identity.import_pending || shutdown_requested_) return;
  if (now_monotonic_us() < founded_us_ + kLingerUs) return;
  restart_as_planned("all founders have the same file");
}

void Server::restart_as_planned(const std::string& why) {
  LOG(INFO) << why << ": this node restarts";
  google::FlushLogFiles(google::INFO);
  restart_process("");
  exit_because("this process can't start itself again: start it by hand", 1);
}

}  // namespace raftkv::server
