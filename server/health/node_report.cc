#include "server/health/node_report.h"

#include "base/wire.h"
#include "server/peer/tagged_fields.h"
#include "server/replica/side_message.h"

namespace raftkv::server {

namespace {

constexpr auto kFactsNote = static_cast<char>(SideMessageType::kNodeFacts);
constexpr size_t kTextMax = 256;
constexpr size_t kFollowersBytesMax = size_t{16} << 10;
constexpr size_t kSettingsBytesMax = size_t{8} << 10;

enum FactTag : uint8_t {
  kRelease = 1,
  kHttp,
  kUptime,
  kApplied,
  kCommit,
  kFree,
  kMemory,
  kStillLoading,
  kDiskFull,
  kCommands,
  kMedian,
  kP99,
  kSyncP99,
  kFollowers,
  kWall,
  kSyncMinuteP99,
  kMemoryMax,
  kResident,
  kUsable,
  kClients,
  kLog,
  kSnapshotLog,
  kDiffered,
  kOpen,
  kRepairing,
  kMachine,
  kSnapshotError,
  kSettings,
  kClientsFit,
  kLeader,
  kWriteWait,
  kPausesWrites,
  kLacksMemory,
  kLongScript,
  kUnheard,
  kProxyError,
  kDiskWait,
  kTlsExpiry,
  kTlsError,
  kAdmitsOperator,
  kReloadError,
  kFlushIndex,
  kFlushKeys,
  kFlushAge,
  kDataDir,
  kLeaderPriority,
  kKeyCount,
  kErrorRate,
};

struct NumberField {
  FactTag tag;
  uint64_t NodeReport::*value;
};

constexpr NumberField kNumbers[] = {
    {kUptime, &NodeReport::uptime_s},
    {kApplied, &NodeReport::applied},
    {kCommit, &NodeReport::commit},
    {kFree, &NodeReport::free_bytes},
    {kMemory, &NodeReport::memory_bytes},
    {kCommands, &NodeReport::commands},
    {kMedian, &NodeReport::median_us},
    {kP99, &NodeReport::p99_us},
    {kSyncP99, &NodeReport::sync_p99_us},
    {kWall, &NodeReport::wall_us},
    {kSyncMinuteP99, &NodeReport::sync_minute_p99_us},
    {kMemoryMax, &NodeReport::memory_max_bytes},
    {kResident, &NodeReport::resident_bytes},
    {kUsable, &NodeReport::usable_bytes},
    {kClients, &NodeReport::clients},
    {kLog, &NodeReport::log_bytes},
    {kSnapshotLog, &NodeReport::snapshot_log_bytes},
    {kDiffered, &NodeReport::differed_s},
    {kClientsFit, &NodeReport::clients_fit},
    {kLeader, &NodeReport::leader},
    {kWriteWait, &NodeReport::write_wait_us},
    {kDiskWait, &NodeReport::disk_wait_us},
    {kTlsExpiry, &NodeReport::tls_expiry_s},
    {kFlushIndex, &NodeReport::flush_index},
    {kFlushKeys, &NodeReport::flush_keys},
    {kFlushAge, &NodeReport::flush_age_s},
    {kLeaderPriority, &NodeReport::leader_priority},
};

std::string encode_followers(const std::vector<NodeReport::Follower>& followers) {
  std::string bytes;
  for (const NodeReport::Follower& follower : followers) {
    put_fixed(bytes, follower.id);
    put_fixed(bytes, follower.behind);
  }
  return bytes;
}

std::vector<NodeReport::Follower> decode_followers(std::string_view bytes) {
  std::vector<NodeReport::Follower> followers;
  constexpr size_t kBytes = 2 * sizeof(uint64_t);
  for (; bytes.size() >= kBytes; bytes.remove_prefix(kBytes)) {
    NodeReport::Follower& follower = followers.emplace_back();
    follower.id = load_fixed<uint64_t>(bytes.data());
    follower.behind = load_fixed<uint64_t>(bytes.data() + sizeof(uint64_t));
  }
  return followers;
}

std::string encode_ids(const std::vector<uint64_t>& ids) {
  std::string bytes;
  for (const uint64_t id : ids) put_fixed(bytes, id);
  return bytes;
}

std::vector<uint64_t> decode_ids(std::string_view bytes) {
  std::vector<uint64_t> ids;
  for (; bytes.size() >= sizeof(uint64_t); bytes.remove_prefix(sizeof(uint64_t))) {
    ids.push_back(load_fixed<uint64_t>(bytes.data()));
  }
  return ids;
}

// "name=value" lines. Values are words and numbers.
std::string encode_settings(const NodeReport::Settings& settings) {
  std::string text;
  for (const auto& [name, value] : settings) text += name + "=" + value + "\n";
  return text;
}

NodeReport::Settings decode_settings(std::string_view text) {
  NodeReport::Settings settings;
  for (size_t end = 0; (end = text.find('\n')) != std::string_view::npos;
       text.remove_prefix(end + 1)) {
    const std::string_view line = text.substr(0, end);
    const size_t sign = line.find('=');
    if (sign == std::string_view::npos) continue;
    settings.emplace(line.substr(0, sign), line.substr(sign + 1));
  }
  return settings;
}

// A text of the system's may be of any length.
std::string_view shortened(const std::string& text) {
  return std::string_view(text).substr(0, kTextMax);
}

}  // namespace

std::string encode_node_report(const NodeReport& facts) {
  std::string note(1, kFactsNote);
  put_field(note, kRelease, std::string_view(facts.release));
  put_field(note, kHttp, std::string_view(facts.http));
  // Tags ascend.
  const auto put_numbers = [&](FactTag first, FactTag last) {
    for (const NumberField& field : kNumbers) {
      if (field.tag >= first && field.tag <= last) put_field(note, field.tag, facts.*field.value);
    }
  };
  put_numbers(kUptime, kMemory);
  put_field(note, kStillLoading, static_cast<uint8_t>(facts.loading));
  put_field(note, kDiskFull, static_cast<uint8_t>(facts.disk_full));
  put_numbers(kCommands, kSyncP99);
  put_field(note, kFollowers, std::string_view(encode_followers(facts.followers)));
  put_numbers(kWall, kDiffered);
  put_field(note, kOpen, static_cast<uint8_t>(facts.open_to_network));
  put_field(note, kRepairing, static_cast<uint8_t>(facts.repairing));
  put_field(note, kMachine, shortened(facts.machine));
  put_field(note, kSnapshotError, shortened(facts.snapshot_error));
  put_field(note, kSettings, std::string_view(encode_settings(facts.settings)));
  put_numbers(kClientsFit, kWriteWait);
  put_field(note, kPausesWrites, static_cast<uint8_t>(facts.pauses_writes));
  put_field(note, kLacksMemory, static_cast<uint8_t>(facts.lacks_memory));
  put_field(note, kLongScript, static_cast<uint8_t>(facts.long_script));
  if (!facts.unheard.empty()) put_field(note, kUnheard, encode_ids(facts.unheard));
  if (!facts.proxy_error.empty()) put_field(note, kProxyError, shortened(facts.proxy_error));
  put_numbers(kDiskWait, kTlsExpiry);
  if (!facts.tls_error.empty()) put_field(note, kTlsError, shortened(facts.tls_error));
  if (facts.admits_operator) put_field(note, kAdmitsOperator, uint8_t{1});
  if (!facts.reload_error.empty()) put_field(note, kReloadError, shortened(facts.reload_error));
  if (facts.flush_index != 0) {
    put_numbers(kFlushIndex, kFlushAge);
    put_field(note, kDataDir, shortened(facts.data_dir));
  }
  put_numbers(kLeaderPriority, kLeaderPriority);
  if (facts.keys) put_field(note, kKeyCount, *facts.keys);
  if (facts.errors) put_field(note, kErrorRate, *facts.errors);
  return note;
}

std::optional<NodeReport> decode_node_report(std::string_view note) {
  if (!note.starts_with(kFactsNote)) return std::nullopt;
  const auto fields = TaggedFields::parse(note.substr(1));
  if (!fields) return std::nullopt;
  NodeReport facts;
  fields->get(kRelease, kTextMax, facts.release);
  fields->get(kHttp, kTextMax, facts.http);
  for (const NumberField& field : kNumbers) fields->get(field.tag, facts.*field.value);
  if (uint64_t keys = 0; fields->get(kKeyCount, keys)) facts.keys = keys;
  if (uint64_t errors = 0; fields->get(kErrorRate, errors)) facts.errors = errors;
  const auto flag = [&fields](FactTag tag) {
    uint8_t value = 0;
    return fields->get(tag, value) && value != 0;
  };
  facts.loading = flag(kStillLoading);
  facts.disk_full = flag(kDiskFull);
  facts.open_to_network = flag(kOpen);
  facts.admits_operator = flag(kAdmitsOperator);
  facts.repairing = flag(kRepairing);
  facts.pauses_writes = flag(kPausesWrites);
  facts.lacks_memory = flag(kLacksMemory);
  facts.long_script = flag(kLongScript);
  std::string followers;
  fields->get(kFollowers, kFollowersBytesMax, followers);
  facts.followers = decode_followers(followers);
  std::string unheard;
  fields->get(kUnheard, kFollowersBytesMax, unheard);
  facts.unheard = decode_ids(unheard);
  fields->get(kMachine, kTextMax, facts.machine);
  fields->get(kSnapshotError, kTextMax, facts.snapshot_error);
  fields->get(kProxyError, kTextMax, facts.proxy_error);
  fields->get(kTlsError, kTextMax, facts.tls_error);
  fields->get(kReloadError, kTextMax, facts.reload_error);
  fields->get(kDataDir, kTextMax, facts.data_dir);
  std::string settings;
  fields->get(kSettings, kSettingsBytesMax, settings);
  facts.settings = decode_settings(settings);
  return facts;
}

}  // namespace raftkv::server
