// The rule by which a finding was made. The server and raftkv-cli decide by it, and never by a
// finding's text. Replies and JSON have its name, on which other programs rely: it never changes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <ostream>
#include <string_view>

namespace raftkv {

enum class Rule : uint8_t {
  kAddress,
  kAlone,
  kBackup,
  kBehind,
  kCertificate,
  kCertificateHost,
  kChangeStream,
  kChanging,
  kClients,
  kClock,
  kClusterTime,
  kCpuSlow,
  kCutOff,
  kData,
  kDiffered,
  kDiskFull,
  kDiskHangs,
  kDiskSlow,
  kDiskSpace,
  kEvenVoters,
  kFlush,
  kFounding,
  kHangs,
  kImport,
  kLeader,
  kLink,
  kLinkSlow,
  kLoading,
  kLogOutput,
  kLostData,
  kMajority,
  kMemory,
  kNoId,
  kNoPlace,
  kOneMachine,
  kOpen,
  kOpenFiles,
  kOperator,
  kOtherCluster,
  kPassword,
  kPaused,
  kPort,
  kProcessMemory,
  kProtected,
  kProxy,
  kRefused,
  kReleases,
  kReload,
  kExternalReplica,
  kRemoved,
  kRepairing,
  kMainThread,
  kMemberAddress,
  kFragmentation,
  kReplacement,
  kRolledBack,
  kScript,
  kSettings,
  kShardBackup,
  kShardDetached,
  kShardJoining,
  kShardLeft,
  kShardOutdated,
  kShardSilent,
  kShardUnhealthy,
  kShardWaiting,
  kSilent,
  kSlotConflict,
  kSlotImport,
  kSnapshot,
  kStalledImport,
  kTls,
  kTlsFiles,
  kCleanup,
  kUnreachable,
  kUpgrade,
  kWaiting,
  kWell,
  kWrites,
  kUnknown,  // of a newer release
};

struct RuleName {
  Rule rule;
  std::string_view name;
};

inline constexpr RuleName kRuleNames[] = {
    {Rule::kAddress, "address"},
    {Rule::kAlone, "alone"},
    {Rule::kBackup, "backup"},
    {Rule::kBehind, "behind"},
    {Rule::kCertificate, "certificate"},
    {Rule::kCertificateHost, "certificate-host"},
    {Rule::kChangeStream, "change-stream"},
    {Rule::kChanging, "changing"},
    {Rule::kClients, "clients"},
    {Rule::kClock, "clock"},
    {Rule::kClusterTime, "cluster-time"},
    {Rule::kCpuSlow, "cpu-slow"},
    {Rule::kCutOff, "cut-off"},
    {Rule::kData, "data"},
    {Rule::kDiffered, "differed"},
    {Rule::kDiskFull, "disk-full"},
    {Rule::kDiskHangs, "disk-hangs"},
    {Rule::kDiskSlow, "disk-slow"},
    {Rule::kDiskSpace, "disk-space"},
    {Rule::kEvenVoters, "even-voters"},
    {Rule::kFlush, "flush"},
    {Rule::kFounding, "founding"},
    {Rule::kHangs, "hangs"},
    {Rule::kImport, "import"},
    {Rule::kLeader, "leader"},
    {Rule::kLink, "link"},
    {Rule::kLinkSlow, "link-slow"},
    {Rule::kLoading, "loading"},
    {Rule::kLogOutput, "log-output"},
    {Rule::kLostData, "lost-data"},
    {Rule::kMajority, "majority"},
    {Rule::kMemory, "memory"},
    {Rule::kNoId, "no-id"},
    {Rule::kNoPlace, "no-place"},
    {Rule::kOneMachine, "one-machine"},
    {Rule::kOpen, "open"},
    {Rule::kOpenFiles, "open-files"},
    {Rule::kOperator, "operator"},
    {Rule::kOtherCluster, "other-cluster"},
    {Rule::kPassword, "password"},
    {Rule::kPaused, "paused"},
    {Rule::kPort, "port"},
    {Rule::kProcessMemory, "process-memory"},
    {Rule::kProtected, "protected"},
    {Rule::kProxy, "proxy"},
    {Rule::kRefused, "refused"},
    {Rule::kReleases, "releases"},
    {Rule::kReload, "reload"},
    {Rule::kExternalReplica, "external-replica"},
    {Rule::kRemoved, "removed"},
    {Rule::kRepairing, "repairing"},
    {Rule::kMainThread, "main-thread"},
    {Rule::kMemberAddress, "member-address"},
    {Rule::kFragmentation, "fragmentation"},
    {Rule::kReplacement, "replacement"},
    {Rule::kRolledBack, "rolled-back"},
    {Rule::kScript, "script"},
    {Rule::kSettings, "settings"},
    {Rule::kShardBackup, "shard-backup"},
    {Rule::kShardDetached, "shard-detached"},
    {Rule::kShardJoining, "shard-joining"},
    {Rule::kShardLeft, "shard-left"},
    {Rule::kShardOutdated, "shard-outdated"},
    {Rule::kShardSilent, "shard-silent"},
    {Rule::kShardUnhealthy, "shard-unhealthy"},
    {Rule::kShardWaiting, "shard-waiting"},
    {Rule::kSilent, "silent"},
    {Rule::kSlotConflict, "slot-conflict"},
    {Rule::kSlotImport, "slot-import"},
    {Rule::kSnapshot, "snapshot"},
    {Rule::kStalledImport, "stalled-import"},
    {Rule::kTls, "tls"},
    {Rule::kTlsFiles, "tls-files"},
    {Rule::kCleanup, "cleanup"},
    {Rule::kUnreachable, "unreachable"},
    {Rule::kUpgrade, "upgrade"},
    {Rule::kWaiting, "waiting"},
    {Rule::kWell, "well"},
    {Rule::kWrites, "writes"},
    {Rule::kUnknown, "unknown"},
};
static_assert(std::size(kRuleNames) == static_cast<size_t>(Rule::kUnknown) + 1,
              "each rule needs a name");

inline std::string_view rule_name(Rule rule) {
  return std::ranges::find(kRuleNames, rule, &RuleName::rule)->name;
}

inline Rule rule_named(std::string_view name) {
  const RuleName* const found = std::ranges::find(kRuleNames, name, &RuleName::name);
  return found == std::end(kRuleNames) ? Rule::kUnknown : found->rule;
}

inline std::ostream& operator<<(std::ostream& out, Rule rule) {
  return out << rule_name(rule);
}

}  // namespace raftkv
