// INFO's sections about the process: Server, Memory, CPU.

#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "server/command/config/config_command.h"
#include "server/command/core/version.h"
#include "server/command/info/dataset_stats.h"
#include "server/command/info/info.h"
#include "server/command/info/process_memory.h"

namespace raftkv::server {
namespace {

std::string operating_system() {
  utsname name{};
  if (uname(&name) != 0) return "unknown";
  return fmt::format("{} {} {}", name.sysname, name.release, name.machine);
}

std::string executable_path() {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/self/exe", error).string();
}

double percent(uint64_t part, uint64_t whole) {
  return whole == 0 ? 0 : 100.0 * static_cast<double>(part) / static_cast<double>(whole);
}

void write_cpu(InfoText& text, std::string_view suffix, int who) {
  rusage usage{};
  getrusage(who, &usage);
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  text.decimal(fmt::format("used_cpu_sys{}", suffix), seconds(usage.ru_stime), 6);
  text.decimal(fmt::format("used_cpu_user{}", suffix), seconds(usage.ru_utime), 6);
}

}  // namespace

void write_info_server(const InfoSource& source, InfoText& text) {
  const Host& host = source.host;
  const uint64_t uptime_s =
      (host.node.monotonic_us() - host.node.started_monotonic_us()) / 1'000'000;
  text.field("redis_version", kRedisVersion);
  text.field("redis_git_sha1", "00000000");
  text.field("redis_git_dirty", 0);
  text.field("redis_mode", source.client.standalone ? kStandaloneMode : kClusterMode);
  text.field("raftkv_version", kRaftkvVersion);
  text.field("raftkv_build", kRaftkvBuild);
  text.field("os", operating_system());
  text.field("arch_bits", 8 * sizeof(void*));
  text.field("multiplexing_api", "epoll");
  text.field("gcc_version", fmt::format("{}.{}.{}", __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__));
  text.field("process_id", getpid());
  text.field("process_supervised", "no");
  text.field("run_id", host.node.run_id());
  text.field("tcp_port", reported_port(host, source.client));
  text.field("server_time_usec", host.node.wall_us());
  text.field("uptime_in_seconds", uptime_s);
  text.field("uptime_in_days", uptime_s / 86'400);
  static const std::string executable = executable_path();
  text.field("executable", executable);
  text.field("config_file", source.host.settings.redis_config_file());
  text.field("io_threads_active", host.settings.numbers().io_threads > 1 ? 1 : 0);
}

void write_info_memory(const InfoSource& source, InfoText& text) {
  const Host& host = source.host;
  const uint64_t dataset = dataset_stats(host).memory_used;
  const ProcessMemory memory = process_memory();
  const MemoryStats memory_stats = host.dataset.memory();
  const uint64_t clients = host.clients.buffers().total;
  const uint64_t used = used_memory(host);
  const uint64_t allocated = std::max(memory.allocated, used);
  const uint64_t resident = memory.resident;
  const uint64_t peak = std::max(used, memory.resident_peak);

  text.bytes("used_memory", used);
  text.bytes("used_memory_rss", resident);
  text.bytes("used_memory_peak", peak);  // the peak of the resident memory
  text.field("used_memory_peak_perc", fmt::format("{:.2f}%", percent(used, peak)));
  text.bytes("used_memory_data_peak", memory_stats.counted_peak);
  text.bytes("used_memory_protected", memory_stats.protected_bytes);
  text.field("used_memory_overhead", used - dataset);
  text.field("used_memory_startup", memory.at_start);
  text.field("used_memory_dataset", dataset);
  text.field("used_memory_dataset_perc", fmt::format("{:.2f}%", percent(dataset, used)));
  static const auto system_bytes =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE));
  text.bytes("total_system_memory", system_bytes);
  const ScriptStats scripts = host.dataset.script_stats();
  text.bytes("used_memory_lua", 0);
  text.bytes("used_memory_scripts", scripts.bytes);
  text.field("number_of_cached_scripts", scripts.scripts);
  text.field("number_of_functions", scripts.functions);
  text.field("number_of_libraries", scripts.libraries);
  text.bytes("maxmemory", host.settings.numbers().memory_max_bytes);
  text.field("maxmemory_policy", setting_value(host, "maxmemory-policy"));
  text.field("maxmemory_can_evict", memory_stats.can_evict ? 1 : 0);
  text.bytes("maxmemory_of_members", memory_stats.smallest_maxmemory);
  text.bytes("maxmemory_safe", memory_stats.safe_maxmemory);
  text.bytes("mem_hard_limit", memory_stats.ceiling);
  text.field("allocator_allocated", memory.allocated);
  text.field("allocator_active", memory.active);
  text.field("allocator_resident", memory.mapped);
  text.field("allocator_frag_bytes", memory.active - std::min(memory.active, memory.allocated));
  text.ratio("mem_fragmentation_ratio",
             allocated == 0 ? 0 : static_cast<double>(resident) / static_cast<double>(allocated));
  text.field("mem_fragmentation_bytes",
             static_cast<int64_t>(resident) - static_cast<int64_t>(allocated));
  text.field("mem_not_counted_for_evict", used - memory_stats.counted);
  text.field("mem_retained_values", memory_stats.retained);
  text.field("mem_sidecar_replies", memory_stats.receipts);
  text.field("mem_clients_normal", clients);
  text.field("mem_clients_slaves", 0);
  text.field("mem_allocator", allocator_name());
  text.field("active_defrag_running", memory_stats.defragmenting ? 1 : 0);
  text.field("active_defrag_moved_bytes", memory_stats.defragmented_bytes);
  text.field("lazyfree_pending_objects", 0);
}

void write_info_cpu(const InfoSource&, InfoText& text) {
  write_cpu(text, "", RUSAGE_SELF);
  write_cpu(text, "_children", RUSAGE_CHILDREN);
  write_cpu(text, "_main_thread", RUSAGE_THREAD);
}

}  // namespace raftkv::server
