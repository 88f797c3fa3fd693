// Samples what is too expensive to measure per request: memory, links and rates.
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fstream>
#include <utility>

#include "base/machine_id.h"
#include "server/command/info/process_memory.h"
#include "server/net/fd_limit.h"
#include "server/net/loopback_name.h"
#include "server/process/log_output.h"
#include "server/process/loop/system_clocks.h"
#include "server/process/server.h"
#include "server/settings/machine_memory.h"

namespace raftkv::server {

// Collects the values that do not change. The data directory must be open.
void Server::sample_at_start() {
  process_.usable_bytes = usable_memory();
  // Containers share the kernel of their machine, so this id is the same in all of them.
  process_.machine = machine_id();
  struct stat file{};
  const std::string record = config_.data_dir + "/" + DifferenceRecord::kFile;
  if (storage_.differences().count != 0 && stat(record.c_str(), &file) == 0) {
    process_.differed_s = static_cast<uint64_t>(file.st_mtime);
  }
}

void Server::sample_cpu() {
  CpuTimes& cpu = process_.cpu;
  cpu.running_us = read_clock_ns(CLOCK_PROCESS_CPUTIME_ID) / 1000;
  cpu.quota_percent = cpu_quota_percent();
  if (standby_) cpu.overslept_us = standby_->overslept_us();
  // The file describes the main thread. Some kernels do not have it.
  std::ifstream scheduler("/proc/self/schedstat");
  uint64_t running_ns = 0;
  uint64_t runnable_ns = 0;
  if (scheduler >> running_ns >> runnable_ns >> cpu.timeslices)
    cpu.runnable_us = runnable_ns / 1000;
}

void Server::sample_process() {
  sample_cpu();
  const storage::LogWriterStats writer = storage_.writer().stats();
  process_.syncs = writer.syncs;
  process_.sync_us = writer.sync_us;
  process_.replies = client_ports_.listener().reply_times();
  process_.resident_bytes = resident_bytes();
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    process_.clients_max_by_fd_limit = clients_that_fit(files.rlim_cur);
  }
  const auto is_public = [](const ListenRequest& each) { return !is_loopback_name(each.host); };
  const bool in_network =
      std::ranges::any_of(config_.redis.listeners, is_public) ||
      std::ranges::any_of(config_.redis.default_listeners, is_public) ||
      !is_loopback_name(config_.listen_host) ||
      (!config_.standalone_host.empty() && !is_loopback_name(config_.standalone_host));
  process_.open_to_network = in_network && !client_ports_.listener().options().protected_mode &&
                             !replica_->access().password_required();
  process_.admits_operator = authentication_.admits_operator();
  process_.proxy_error = client_ports_.standalone_port().proxy_error();
  process_.replica_problem = replica_->feed().problem();
  process_.log_problem = check_log_output();
  process_.links.clear();
  for (PeerLinkStatus& link : peers_.link_status()) {
    if (!link.member) continue;
    process_.links.push_back({.id = link.id,
                              .connected = link.connected,
                              .round_trip_us = link.round_trip_us,
                              .last_round_trip_us = link.last_round_trip_us,
                              .last_error = std::move(link.last_error)});
  }
}

void Server::sample_rates(uint64_t now_us) {
  if (sampled_.time_us != 0 && sampled_.resets == stats_.resets && now_us > sampled_.time_us) {
    const double seconds = static_cast<double>(now_us - sampled_.time_us) / 1e6;
    const auto rate = [seconds](uint64_t value, uint64_t before) {
      return static_cast<double>(value - before) / seconds;
    };
    stats_.ops_per_second = rate(stats_.commands_processed, sampled_.commands);
    stats_.input_kbps = rate(stats_.input_bytes, sampled_.input_bytes) / 1024;
    stats_.output_kbps = rate(stats_.output_bytes, sampled_.output_bytes) / 1024;
  }
  sampled_ = {.time_us = now_us,
              .resets = stats_.resets,
              .commands = stats_.commands_processed,
              .input_bytes = stats_.input_bytes,
              .output_bytes = stats_.output_bytes};
}

}  // namespace raftkv::server
