// Findings about one member, from the facts that it reports.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "server/command/info/info.h"
#include "server/health/rules.h"

namespace raftkv::server {

namespace {

// A follower that is further behind than this is still getting what it has missed.
constexpr uint64_t kBehindMax = 100'000;
// A lag of this duration is more than a pause, even if only a few entries are missing.
constexpr uint64_t kBehindSecondsMax = 10;
constexpr uint64_t kLowDiskBytes = uint64_t{1} << 30;
// Each write waits for the syncs of a majority. A disk that is made for that needs a tenth of it.
constexpr uint64_t kSlowSyncUs = 20'000;
// A log of this many times the size that triggers a snapshot means that snapshots are missing. The
// log may exceed that size for a while, because it is kept for new members.
constexpr uint64_t kLogTimesMax = 4;
constexpr uint64_t kLogBytesMin = uint64_t{4} << 30;
// How long the cause of a difference is worth looking for.
constexpr uint64_t kDifferedSeconds = 7 * 86'400;
// Automatic renewal usually begins 30 days before the end, so by then it has failed for long.
constexpr uint64_t kExpiryWarningSeconds = 14 * 86'400;

// More than nine tenths of a limit; 0: there is none.
bool nearly(uint64_t value, uint64_t limit) {
  return limit != 0 && value > limit / 10 * 9;
}

void judge_disk(bool leads, const std::string& who, const NodeReport& told, uint64_t id,
                std::vector<Finding>& all) {
  if (told.disk_full) {
    all.push_back({leads ? Severity::kError : Severity::kWarning, "disk-full", id,
                   fmt::format("The disk of {} is full or nearly so{}.", who,
                               leads ? ": writes are refused" : ""),
                   "Make room there; the node goes on by itself."});
  } else if (told.free_bytes != 0 && told.free_bytes < kLowDiskBytes) {
    all.push_back({Severity::kWarning, "disk-space", id,
                   fmt::format("{} has {} left on its disk.", who, human_bytes(told.free_bytes)),
                   "Make room there, before writes are refused."});
  }
  if (told.sync_minute_p99_us > kSlowSyncUs) {
    all.push_back({Severity::kNote, "disk-slow", id,
                   fmt::format("The disk of {} is slow: one sync of a hundred takes {} ms or more.",
                               who, told.sync_minute_p99_us / 1000),
                   "Each write waits for a majority of the disks. A disk for RaftKV alone, an SSD, "
                   "needs a few milliseconds."});
  }
}

void judge_snapshots(const std::string& who, const NodeReport& told, uint64_t id,
                     std::vector<Finding>& all) {
  if (!told.snapshot_error.empty()) {
    all.push_back({Severity::kWarning, "snapshot", id,
                   fmt::format("The last snapshot of {} failed: {}.", who, told.snapshot_error),
                   "The node tries again by itself. Until that succeeds its log grows."});
  } else if (told.log_bytes > kLogBytesMin &&
             told.log_bytes / kLogTimesMax > told.snapshot_log_bytes) {
    all.push_back({Severity::kWarning, "snapshot", id,
                   fmt::format("{} has taken no snapshot for long: its log has {}, and a start "
                               "takes as long as reading that.",
                               who, human_bytes(told.log_bytes)),
                   fmt::format("raftkv-cli snapshot --node {}", id)});
  }
}

void judge_process(const std::string& who, const NodeReport& told, uint64_t id,
                   std::vector<Finding>& all) {
  if (!told.reload_error.empty()) {
    all.push_back({Severity::kWarning, "reload", id,
                   fmt::format("{} has refused a reload: {}.", who, told.reload_error),
                   "Correct the file and reload again. Until then a restart may fail."});
  }
  if (nearly(told.resident_bytes, told.usable_bytes)) {
    all.push_back(
        {Severity::kWarning, "process-memory", id,
         fmt::format("The process of {} takes {} of the {} of memory that it may use. "
                     "The system ends a process that wants more.",
                     who, human_bytes(told.resident_bytes), human_bytes(told.usable_bytes)),
         "Give the machine more memory, or delete data and lower maxmemory."});
  }
  if (nearly(told.clients, clients_max(told))) {
    all.push_back(
        {Severity::kWarning, "clients", id,
         fmt::format("{} has {} connections of at most {}.", who, told.clients, clients_max(told)),
         "Look for clients that do not close theirs (CLIENT LIST), or raise maxclients."});
  }
}

void judge_certificate(uint64_t now_s, const std::string& who, const NodeReport& told, uint64_t id,
                       std::vector<Finding>& all) {
  if (!told.tls_error.empty()) {
    all.push_back({Severity::kWarning, "tls-files", id,
                   fmt::format("{} can't use its files for TLS: {}.", who, told.tls_error),
                   "It goes on with the previous ones. Repair the files before it restarts."});
  }
  if (told.tls_expiry_s == 0 || told.tls_expiry_s > now_s + kExpiryWarningSeconds) return;
  const bool expired = told.tls_expiry_s <= now_s;
  const std::string time =
      duration_text((expired ? now_s - told.tls_expiry_s : told.tls_expiry_s - now_s) * 1'000'000);
  all.push_back({expired ? Severity::kError : Severity::kWarning, "certificate", id,
                 expired ? fmt::format("The certificate of {} expired {} ago, so clients refuse "
                                       "to connect.",
                                       who, time)
                         : fmt::format("The certificate of {} expires in {}.", who, time),
                 "Replace the file that its tls_cert_file names; the node reads it by itself."});
}

// "1204 log entries and 42 s": what is 0 or not known is left out.
std::string distance_text(const MemberStatus& member) {
  const std::string time = member.behind_s == 0 ? "" : duration_text(member.behind_s * 1'000'000);
  if (member.behind.value_or(0) == 0) return time;
  return fmt::format("{} log entries{}{}", *member.behind, time.empty() ? "" : " and ", time);
}

}  // namespace

uint64_t clients_max(const NodeReport& told) {
  const auto most = told.settings.find("maxclients");
  return most == told.settings.end() ? 0 : std::strtoull(most->second.c_str(), nullptr, 10);
}

void judge_member(const ClusterStatus& facts, const MemberStatus& member, std::vector<Finding>& all) {
  if (!member.answers) return;
  const std::string who = node_name(member.id);
  if (auto disk = hanging_disk(member)) {
    all.push_back(std::move(*disk));
  } else if (member.told && member.told->loading) {
    all.push_back({Severity::kWarning, "loading", member.id,
                   fmt::format("{} is loading its data.", who),
                   "Wait with other nodes until it is done."});
  } else if (member.told && member.told->repairing) {
    all.push_back(
        {Severity::kWarning, "repairing", member.id,
         fmt::format("{} gets its data back from the others, and can't lead until then.", who),
         "Take no other node down meanwhile."});
  } else if (member.behind.value_or(0) > kBehindMax || member.behind_s > kBehindSecondsMax) {
    all.push_back({Severity::kWarning, "behind", member.id,
                   fmt::format("{} is {} behind.", who, distance_text(member)),
                   "Wait with other nodes until it has caught up. If it does not, its disk, its "
                   "processor or its network is too slow for the writes."});
  }
  if (!member.told) return;
  const NodeReport& told = *member.told;
  judge_disk(member.id == facts.leader, who, told, member.id, all);
  judge_snapshots(who, told, member.id, all);
  judge_process(who, told, member.id, all);
  judge_certificate(facts.now_s, who, told, member.id, all);
  if (told.differed_s != 0 && facts.now_s < told.differed_s + kDifferedSeconds) {
    const uint64_t ago_s = facts.now_s - std::min(facts.now_s, told.differed_s);
    all.push_back(
        {Severity::kNote, "differed", member.id,
         fmt::format("The data of {} differed from the others' {} ago, and were replaced.", who,
                     duration_text(ago_s * 1'000'000)),
         "Look for the cause: test the memory of its machine, and read its kernel log."});
  }
}

}  // namespace raftkv::server
