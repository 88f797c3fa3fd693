#include "server/process/startup/redis_data.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/shard/topology.h"
#include "base/text/settings_text.h"
#include "raft/codec.h"
#include "server/auth/user_files.h"
#include "server/process/startup/disk_budget.h"
#include "server/process/startup/redis_limits.h"
#include "server/recovery/aof_reader.h"
#include "server/recovery/dump_reader.h"
#include "server/recovery/start_decision.h"
#include "server/replica/format/payload.h"
#include "server/replica/group/used_ids.h"
#include "server/settings/machine_memory.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/sync_directory.h"
#include "storage/log/identity.h"
#include "storage/log/rocksdb/log_view.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/shard_checksum.h"
#include "storage/snapshot/snapshot_header.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {
namespace {

// The operator answers a refusal by creating one of these. Unlike a flag, a file needs no change to
// a service unit or a container, and applies to only one start.
constexpr char kImportChoice[] = "/.import-redis-files";
constexpr char kKeepChoice[] = "/.keep-own-data";
// Has the node's users while its data is being replaced.
constexpr char kUsersDuringImport[] = "/.users-during-import";
// Release 1.2 wrote the dump's modification time here if Redis was running at the first start.
constexpr char kBusyPortRecord[] = "/.port-was-busy";

std::string shell_word(const std::string& path) {
  std::error_code unused;
  std::string word;
  for (const char c : std::filesystem::absolute(path, unused).lexically_normal().string()) {
    if (std::string_view(" \t\"'\\$`&|;<>()*?[]{}!").contains(c)) word += '\\';
    word += c;
  }
  return word;
}

// Sets what the log after `index` shows. Unlike the record, the log is also current after a crash,
// and after an earlier release has run.
void examine_log(const std::string& data_dir, raft::Index index, StartFacts& facts) {
  const auto log = storage::LogView::open(data_dir + "/log");
  facts.has_unsaved_writes = !log || (*log)->first() > index + 1;
  if (!log || (*log)->last() <= index) return;
  const auto read =
      (*log)->read(std::max(index + 1, (*log)->first()), [&](const raft::Entry& entry) {
        if (!entry.payload) return true;
        if (entry.kind == raft::EntryKind::kMembership) {
          const auto members = raft::decode_membership(*entry.payload);
          if (!members || members->contexts.size() > 1) facts.node = StartFacts::Node::kClustered;
        } else if (entry.kind == raft::EntryKind::kCommands) {
          for_each_command(*entry.payload, [&](const CommandSpec& spec, Args, uint32_t) {
            if (spec.concerns_shards()) facts.node = StartFacts::Node::kClustered;
            facts.has_unsaved_writes |=
                spec.data != nullptr || spec.wrapped_at != nullptr || spec.concerns_libraries();
          });
        }
        return true;
      });
  facts.has_unsaved_writes |= !read;
}

// By the index of the snapshot.
std::map<raft::Index, std::string> snapshot_paths(const std::string& data_dir) {
  std::map<raft::Index, std::string> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator it(data_dir + "/snapshots", error), end;
       !error && it != end; it.increment(error)) {
    storage::SnapshotId id;
    if (storage::parse_snapshot_name(it->path().filename().string(), id))
      paths.emplace(id.index, it->path().string());
  }
  return paths;
}

// Finds the present and former members and shards whose log entries have been compacted. Reads only
// the start of the file, because the shard record precedes all keys.
bool snapshot_shows_other_nodes(const std::string& path) {
  using RdbItem = storage::RdbReader::Item;
  auto file = storage::RdbFile::open(path);
  if (!file) return false;
  storage::RdbReader reader(*file, {.own = true});
  storage::SnapshotHeaderReader fields;
  while (true) {
    const RdbItem item = reader.next().value_or(RdbItem::kEnd);
    if (item == RdbItem::kResize) continue;
    if (item != RdbItem::kAux || reader.name() == storage::kShardChecksumField ||
        !fields.take(reader.name(), reader.value()))
      break;
  }
  if (!fields.take_parts()[std::string(ShardRecord::kSnapshotPart)].empty()) return true;
  const auto header = fields.finish();
  if (!header) return false;
  const raft::Membership& members = header->meta.membership;
  return members.contexts.size() > 1 || !UsedIds(members).empty();
}

// Keys that were changed during the snapshot may precede the settings, so this reads the whole
// file.
Result<SharedSettings> settings_in_snapshot(const std::string& path) {
  using RdbItem = storage::RdbReader::Item;
  auto file = RAFTKV_TRY(storage::RdbFile::open(path));
  storage::RdbReader reader(file, {.own = true, .skips_containers = true});
  storage::SnapshotHeaderReader fields;
  Result<RdbItem> item;
  while ((item = reader.next()) && *item != RdbItem::kEnd) {
    if (*item == RdbItem::kAux && reader.name().ends_with(SharedSettings::kName))
      RAFTKV_TRY(fields.take(reader.name(), reader.value()));
  }
  const std::string bytes = fields.take_parts()[std::string(SharedSettings::kName)];
  if (!item && bytes.empty()) return std::unexpected(item.error());
  return SharedSettings::decode(bytes);
}

// The settings of a stopped single node, as far as its files can still be read.
SharedSettings read_stored_settings(const std::string& data_dir) {
  const auto paths = snapshot_paths(data_dir);
  const auto saved =
      paths.empty() ? SharedSettings() : settings_in_snapshot(paths.rbegin()->second);
  SharedSettings settings = saved.value_or(SharedSettings());
  const auto apply = [&settings](const CommandSpec& spec, Args args, uint32_t) {
    if (spec.operation != StateOperation::kChangeSettings) return;
    for (size_t i = 1; i + 1 < args.size(); i += 2)
      std::ignore = settings.set(args[i], args[i + 1]);
  };
  const auto log = storage::LogView::open(data_dir + "/log");
  const bool is_read = log && (*log)->read((*log)->first(), [&](const raft::Entry& entry) {
    if (entry.payload && entry.kind == raft::EntryKind::kCommands)
      for_each_command(*entry.payload, apply);
    return true;
  });
  LOG_IF(WARNING, !saved || !is_read)
      << "the old data is damaged; if you have set " << kEvictOnlySetting << " or "
      << kNoEvictSetting << " with CONFIG SET, check their values";
  return settings;
}

bool is_redis_style(const std::string& data_dir) {
  std::error_code unused;
  return std::filesystem::exists(data_dir + kRedisStyleMarker, unused) ||
         std::filesystem::exists(data_dir + kRedisFileRecord, unused);
}

// A second instance cannot be told apart from one whose file names have changed, or whose directory
// of release 1.2 another instance has claimed.
void warn_about_other_directories(const std::string& data_dir) {
  namespace fs = std::filesystem;
  std::error_code error;
  for (fs::directory_iterator it(("." / fs::path(data_dir)).parent_path(), error), end;
       !error && it != end; it.increment(error)) {
    const std::string other = it->path().string();
    std::error_code unused;
    if (!is_redis_style(other) || fs::equivalent(other, data_dir, unused)) continue;
    LOG(WARNING) << fmt::format(
        "STARTING WITH A NEW DATA DIRECTORY, {0}. The data in {1} is not loaded, because each "
        "combination of dbfilename, appendfilename and appenddirname has its own directory. This "
        "is expected if that data belongs to another instance. To use it for this instance "
        "instead, stop the nodes that use either directory, and run "
        "'cp {0}{2} {1} && touch {1}{3} && mv {0} {0}.unused && mv {1} {0}'",
        shell_word(data_dir), shell_word(other), kRedisStyleMarker, kKeepChoice);
  }
}

// Records which instance a directory of release 1.2 belongs to.
Result<> claim_data_directory(const Config& config, const RedisPaths& paths) {
  const std::string marker = config.data_dir + kRedisStyleMarker;
  if (!may_exist(marker) || !settings_text::read(marker).value_or("").empty()) return {};
  const RedisOptions& redis = config.given.redis();
  LOG_IF(WARNING, !may_exist(paths.import_marker())) << fmt::format(
      "{} was created by release 1.2, and now belongs to the instance with dbfilename '{}'. If it "
      "has another instance's data, stop this node, and see \"Instances that share a directory\" "
      "in "
      "docs/operating/upgrades.md",
      config.data_dir, redis.dbfilename);
  return storage::replace_file(marker, redis.instance_name());
}

StartFacts::File classify_file(const std::string& print, const KnownVersions& known) {
  using enum StartFacts::File;
  if (print.empty()) return kAbsent;
  return known.is_own(print) || print == known.seen ? kKnown : kChanged;
}

// One start's view of the data directory and of Redis's files.
class RedisAdoption {
 public:
  RedisAdoption(const Config& config, ImportRdbOptions options, RedisFiles files)
      : config_(config), options_(std::move(options)), files_(std::move(files)) {}

  // Decides, and loads the file to import. Fails if the start is refused.
  Result<> plan(bool only_checks);
  Result<> carry_out();

 private:
  using Action = StartDecision::Action;
  using Node = StartFacts::Node;
  using File = StartFacts::File;

  bool has_data() const { return identity_.has_cluster() && !identity_.import_pending; }
  std::string own_path(const char* name) const { return config_.data_dir + name; }
  std::string subject() const { return decision_.concerns_aof ? files_.aof_path() : paths_.dump; }
  Result<> read_identity();
  Node classify_node() const;
  void gather_facts(bool only_checks);
  Result<> load(bool only_checks);
  uint64_t import_bytes() const;
  Result<> check_disk_budget() const;
  std::string advice_to_keep() const;
  std::unexpected<Error> refusal() const;
  std::string reason_for_refusal() const;
  Result<> carry_users_over();
  Result<> carry_eviction_lists_over();
  Result<> import();
  void identify_server();
  void accept_files();
  void warn_about_unloaded_files() const;
  Result<> remove_temporary_files() const;

  const Config& config_;
  ImportRdbOptions options_;
  RedisFiles files_;
  const RedisPaths& paths_ = files_.paths();
  RedisFileRecord& record_ = files_.record();
  const std::string dump_print_ = files_.dump_fingerprint();
  const std::string aof_print_ = files_.aof_fingerprint();
  storage::Identity identity_;
  bool has_just_imported_ = false;  // the present files, but the stored record does not say so yet
  StartFacts facts_;
  StartDecision decision_;
  std::unique_ptr<Dump> loaded_;
  Error load_error_;
};

// Also updates the record if an import has finished, in this process or just before a crash.
Result<> RedisAdoption::read_identity() {
  const auto identity = RAFTKV_TRY(storage::peek_identity(config_.data_dir));
  identity_ = identity.value_or(storage::Identity());
  if (!has_data()) return {};
  const std::string prints = std::exchange(record_.importing, "");
  if (prints.empty() || prints != identity_.import_digest) return {};
  if (prints.contains("dump:" + dump_print_ + ",")) record_.dump.accept(dump_print_);
  if (prints.contains("aof:" + aof_print_ + ",")) record_.aof.accept(aof_print_);
  has_just_imported_ = prints.contains("dump:" + dump_print_ + ",") &&
                       (prints.contains("aof:,") || prints.contains("aof:" + aof_print_ + ","));
  record_.saved = {identity_.shard_id, kImportIndex};
  files_.remember_dump_time();
  return {};
}

StartFacts::Node RedisAdoption::classify_node() const {
  if (!config_.redis.adopts_data) return Node::kClustered;
  if (!has_data())
    return record_.importing.empty() && may_exist(paths_.import_marker()) ? Node::kLost
                                                                          : Node::kNew;
  if (record_.clustered) return Node::kClustered;
  if (may_exist(paths_.record())) return Node::kSingle;
  const auto first_time = settings_text::read(own_path(kBusyPortRecord));
  return first_time && *first_time != std::to_string(modification_time(paths_.dump))
             ? Node::kSingle
             : Node::kUntracked;
}

void RedisAdoption::gather_facts(bool only_checks) {
  facts_ = {.node = classify_node(),
            .appendonly = config_.given.redis().appendonly,
            .dump = classify_file(dump_print_, record_.dump),
            .aof = classify_file(aof_print_, record_.aof),
            .aof_is_in_use = !only_checks && files_.aof_is_in_use()};
  if (facts_.dump == File::kKnown && files_.dump_was_rewritten()) facts_.dump = File::kChanged;
  if (facts_.aof == File::kChanged && aof_print_ == record_.skipped_aof)
    facts_.aof = File::kSkipped;
  if (files_.aof_is_placeholder()) {
    facts_.placeholder_is_foreign =
        facts_.aof != File::kKnown && !record_.aof.written.empty() && !has_just_imported_;
    facts_.aof = File::kPlaceholder;
  }
  // A follower has renamed its dump, and must not come back as a new, empty cluster.
  if (facts_.node == Node::kLost && may_exist(paths_.dump + kWithdrawnSuffix))
    facts_.dump = File::kKnown;
  // Applying the choice twice would replace imported append-only files with the older dump.
  if (!has_just_imported_ && may_exist(own_path(kImportChoice)))
    facts_.choice = StartFacts::Choice::kImport;
  // With --import_rdb, the operator has already chosen another file.
  if (may_exist(own_path(kKeepChoice)) || !options_.file.empty())
    facts_.choice = StartFacts::Choice::kKeep;
  if (!has_data() || decide_start(facts_).action <= Action::kServeAndDisregard) return;
  const raft::Index saved = record_.saved.shard_id == identity_.shard_id ? record_.saved.index : 0;
  // A Redis that ran beside this node has never loaded what the node saved.
  examine_log(config_.data_dir, record_.overlapped ? std::min(saved, kImportIndex) : saved, facts_);
  if (std::ranges::any_of(std::views::values(snapshot_paths(config_.data_dir)),
                          snapshot_shows_other_nodes))
    facts_.node = Node::kClustered;
}

Result<> RedisAdoption::load(bool only_checks) {
  // A single founder need not agree on the seed with anyone, so the file is read only once.
  loaded_ = std::make_unique<Dump>(data::Databases(config_.replica.hash_seed, options_.databases));
  const ImportLimit limit = import_limit(config_);
  loaded_->bytes_max = limit.bytes;
  loaded_->too_large = limit.exceeded;
  // A check must leave the memory to the Redis that is still running.
  if (only_checks) loaded_->kept_bytes_max = usable_memory() / 16;
  options_.file = subject();
  LOG_IF(INFO, !only_checks) << "reading " << options_.file;
  if (!decision_.concerns_aof) {
    RAFTKV_TRY(read_redis_rdb(options_, /*is_preamble=*/false, *loaded_));
    return check_shard_of(*loaded_, options_);
  }
  const auto parts = RAFTKV_TRY(files_.aof_parts());
  return read_append_only_files(parts, options_, config_.given.redis().aof_load_truncated,
                                *loaded_);
}

Result<> RedisAdoption::plan(bool only_checks) {
  RAFTKV_TRY(read_identity());
  if (!has_data()) RAFTKV_TRY(check_tmpfs(config_));
  gather_facts(only_checks);
  decision_ = decide_start(facts_);
  if (decision_.action == Action::kImport) {
    if (const auto loaded = load(only_checks); !loaded) {
      load_error_ = loaded.error();
      facts_.content = StartFacts::Content::kUnusable;
    } else if (loaded_->databases.size() + loaded_->dropped_bytes == 0) {
      facts_.content = StartFacts::Content::kEmpty;
    }
    decision_ = decide_start(facts_);
  }
  if (decision_.refuses()) return refusal();
  if (options_.check_room) RAFTKV_TRY(check_disk_budget());
  LOG_IF(INFO, only_checks && loaded_ != nullptr) << "a start would import " << subject();
  LOG_IF(INFO, only_checks && facts_.node == Node::kNew && loaded_ == nullptr)
      << "a start would import nothing, because " << paths_.dump << " does not exist";
  return {};
}

// The size of the imported data as an RDB file, at most.
uint64_t RedisAdoption::import_bytes() const {
  if (loaded_ == nullptr) return 0;
  uint64_t bytes = 0;
  for (const std::string& path :
       decision_.concerns_aof ? *files_.aof_parts() : std::vector{paths_.dump}) {
    std::error_code error;
    if (const uint64_t size = std::filesystem::file_size(path, error); !error) bytes += size;
  }
  // Append-only files may overwrite the same keys many times. A check does not count all keys.
  return loaded_->dropped_bytes != 0 ? bytes
                                     : std::min<uint64_t>(bytes, loaded_->databases.memory_used());
}

Result<> RedisAdoption::check_disk_budget() const {
  const bool keeps_log = has_data() && loaded_ == nullptr;
  const auto imported = keeps_log ? std::nullopt : std::optional(import_bytes());
  const Result<> room = check_room_for_saves(files_, config_.redis.appendonly, imported);
  // An interrupted import was accepted earlier, and its own files now take a part of the space.
  if (!has_data()) return record_.importing.empty() ? room : Result<>();
  // The import's own check would come only after the old data is set aside.
  if (const auto fits = imported ? check_free_space(config_.data_dir, *imported) : Result<>();
      !fits) {
    return make_error(
        fits.error().code,
        fmt::format("could not import {}, which creates a new node beside the old data: {}. You "
                    "may delete any preserved copies that you no longer need: {}.original*, "
                    "{}.original* and {}/removed-*. {}",
                    subject(), fits.error().text, paths_.dump, paths_.single_aof, config_.data_dir,
                    advice_to_keep()));
  }
  LOG_IF(WARNING, !room) << room.error();
  return {};
}

std::string RedisAdoption::advice_to_keep() const {
  return fmt::format("To keep this node's data, run 'touch {}'. Then start the node again",
                     shell_word(own_path(kKeepChoice)));
}

std::unexpected<Error> RedisAdoption::refusal() const {
  std::string text = reason_for_refusal();
  if (!has_data() || decision_.action == Action::kRefuseRunningRedis) return wrong(text);
  if (decision_.action == Action::kRefusePlaceholder) {
    text += fmt::format(
        ". To import that dump and set this node's data aside, run 'cp {} {} && touch {}'",
        shell_word(paths_.last_dump()), shell_word(paths_.dump),
        shell_word(own_path(kImportChoice)));
  } else if (decision_.action == Action::kRefuseConflict) {
    text += fmt::format(". To import the file and set this node's data aside, run 'touch {}'",
                        shell_word(own_path(kImportChoice)));
  }
  return wrong(text + ". " + advice_to_keep());
}

std::string RedisAdoption::reason_for_refusal() const {
  switch (decision_.action) {
    case Action::kRefuseLostDirectory:
      if (dump_print_.empty() && !decision_.concerns_aof) {
        return fmt::format(
            "this node was a member of a cluster, but its data directory {} is missing or "
            "incomplete. Use 'raftkv-cli members replace' to add it again, or delete {} to start a "
            "separate node without data",
            config_.data_dir, paths_.import_marker());
      }
      return fmt::format(
          "{0} was already imported, but the data directory {1} is missing or incomplete. Restore "
          "that directory, which has all later writes. Otherwise, delete {2} to import the file "
          "again, or move {0} elsewhere to start without data",
          subject(), config_.data_dir, paths_.import_marker());
    case Action::kRefusePlaceholder:
      if (has_data()) {
        return fmt::format(
            "{} has no data, because it was copied from a running node. Such a copy may have a "
            "dump as {}",
            subject(), paths_.last_dump());
      }
      return fmt::format(
          "{} has no data, because it belongs to a RaftKV node that is running or has crashed. "
          "Restore that node's data directory as {}, or give each instance its own appendfilename. "
          "To start from {} instead, run 'rm {}'. A backup of the append-only directory may have "
          "that dump as {}",
          subject(), config_.data_dir, paths_.dump, shell_word(subject()), paths_.last_dump());
    case Action::kRefuseUnknownAppendonly:
      return subject() +
             " exists, but appendonly is not set. Add '--appendonly yes' to import it, or "
             "'--appendonly no' to start without data";
    case Action::kRefuseRunningRedis:
      return subject() + " belongs to a Redis that is still running; stop that server first";
    case Action::kRefuseConflict:
      return fmt::format(
          "another program has written {}, but this node may have writes that the file lacks",
          subject());
    default:
      return "could not import Redis's data: " + load_error_.text;
  }
}

// Redis's files have no users, and restoring a backup must not remove a password.
Result<> RedisAdoption::carry_users_over() {
  const std::string path = own_path(kUsersDuringImport);
  if (has_data()) {
    acl::Users stored;
    RAFTKV_TRY(read_users_at_start(config_.data_dir, "", "", stored));
    RAFTKV_TRY(storage::replace_file(path, stored.in_force().encode(), 0600));
  }
  std::ifstream file(path, std::ios::binary);
  auto users =
      RAFTKV_TRY(acl::UserSet::decode(std::string(std::istreambuf_iterator<char>(file), {})));
  if (users.changes != 0) loaded_->users.restore(std::move(users));
  return {};
}

// Redis's files have no settings, while maxmemory-policy comes back with the configuration.
Result<> RedisAdoption::carry_eviction_lists_over() {
  if (has_data()) {
    const SharedSettings stored = read_stored_settings(config_.data_dir);
    record_.evict_only = stored.text(kEvictOnlySetting);
    record_.no_evict = stored.text(kNoEvictSetting);
  } else if (record_.importing.empty()) {
    return {};
  }
  SharedSettings& settings = loaded_->settings;
  if (!record_.evict_only.empty()) RAFTKV_TRY(settings.set(kEvictOnlySetting, record_.evict_only));
  if (!record_.no_evict.empty()) RAFTKV_TRY(settings.set(kNoEvictSetting, record_.no_evict));
  return settings.check_version(options_.cluster_version);
}

Result<> RedisAdoption::import() {
  RAFTKV_TRY(carry_eviction_lists_over());
  RAFTKV_TRY(carry_users_over());
  identify_server();
  // The random part tells this import from an earlier one of the same files.
  record_.importing = loaded_->digest =
      fmt::format("dump:{},aof:{},{:x}", dump_print_, decision_.concerns_aof ? aof_print_ : "",
                  config_.replica.raft.random_seed);
  record_.may_lower_maxmemory = true;
  if (facts_.choice == StartFacts::Choice::kImport) record_.overlapped = false;
  RAFTKV_TRY(files_.store_record());
  const std::string folder = RAFTKV_TRY(storage::set_aside(config_.data_dir));
  if (std::error_code unused; identity_.import_pending) std::filesystem::remove_all(folder, unused);
  LOG_IF(WARNING, has_data()) << "replacing this node's data with " << subject()
                              << ". The old data was moved to " << folder
                              << "; delete that directory once you have verified the new data";
  options_.loaded = loaded_.get();
  RAFTKV_TRY(import_rdb(options_));
  loaded_.reset();
  return read_identity();
}

void RedisAdoption::identify_server() {
  constexpr unsigned kVersionOfRedis6 = 9;
  const auto parts = files_.aof_parts();
  const std::string base = decision_.concerns_aof && parts ? parts->front() : "";
  RdbOrigin origin = read_rdb_origin(paths_.dump);
  // Either file may be older than the server's last upgrade.
  const auto rank = [](const RdbOrigin& of) {
    return std::tuple(of.is_stock, of.server.version, of.server.has_short_backlens);
  };
  origin = std::ranges::max(origin, read_rdb_origin(base), {}, rank);
  if (origin.server.version == 0 && base == paths_.single_aof)
    origin = {.server = {.version = kVersionOfRedis6}, .is_stock = true};
  // The node's own files tell it nothing new.
  if (origin.is_stock || !has_data()) record_.server = origin.server;
}

void RedisAdoption::warn_about_unloaded_files() const {
  const bool has_foreign_aof = facts_.aof == File::kChanged || facts_.aof == File::kSkipped;
  LOG_IF(WARNING, has_foreign_aof && !config_.redis.appendonly)
      << files_.aof_path() << " is not loaded, as in Redis, because appendonly is not enabled";
  LOG_IF(WARNING, decision_.action == Action::kServeAndDisregard)
      << subject()
      << " is not loaded, because this node has its own data. The file will be kept under another "
         "name when the node replaces it";
  if (!has_data() || decision_.action != Action::kServe || facts_.node != Node::kSingle) return;
  // Neither deleting the files nor putting back identical ones has the effect that it has in Redis.
  const auto was_deleted = [](File now, const KnownVersions& known) {
    return now == File::kAbsent && !(known.seen.empty() && known.written.empty());
  };
  if (was_deleted(facts_.dump, record_.dump) || was_deleted(facts_.aof, record_.aof)) {
    LOG(WARNING) << fmt::format(
        "Redis's files were deleted, but this node still has its data in {0}. To start without "
        "data, stop the node, and delete Redis's files together with {0}",
        shell_word(config_.data_dir));
  } else if (facts_.dump == File::kKnown) {
    LOG(INFO) << fmt::format(
        "loading this node's own data, because {0} has not changed. To import that file instead, "
        "stop the node, put the file in place, and run 'touch {1}'",
        paths_.dump, shell_word(own_path(kImportChoice)));
  }
}

// Records that the present files need no further decision.
void RedisAdoption::accept_files() {
  if (decision_.action == Action::kServeAndDisregard) {
    record_.saved = {};
    if (record_.server.version == 0) identify_server();
  }
  // That dump was restored, so it may not be of this node's data.
  if (facts_.placeholder_is_foreign && config_.redis.appendonly) files_.remove_last_dump();
  record_.dump.accept(dump_print_);
  if (config_.redis.appendonly) {
    record_.aof.accept(aof_print_);
  } else if (facts_.aof == File::kChanged) {
    record_.skipped_aof = aof_print_;
  }
}

// A choice that outlived this start would discard the writes that follow.
Result<> RedisAdoption::remove_temporary_files() const {
  for (const char* name : {kImportChoice, kKeepChoice, kUsersDuringImport, kBusyPortRecord}) {
    const std::string path = own_path(name);
    if (!may_exist(path)) continue;
    if (::unlink(path.c_str()) != 0) return storage::file_operation_error("remove", path);
    RAFTKV_TRY(storage::sync_directory(config_.data_dir));
  }
  return {};
}

Result<> RedisAdoption::carry_out() {
  // Fails if another process is using the directory.
  if (identity_.node_id != 0)
    RAFTKV_TRY(storage::open_existing_directory(config_.data_dir, config_.node_id));
  if (!record_.importing.empty() && decision_.action != Action::kImport) {
    return wrong(
        fmt::format("an import was interrupted, and {} and the append-only files are missing now. "
                    "Put them back, "
                    "or move {} elsewhere to start without data",
                    paths_.dump, config_.data_dir));
  }
  RAFTKV_TRY(mark_redis_style(config_));
  if (config_.redis.adopts_data && !has_data()) warn_about_other_directories(config_.data_dir);
  warn_about_unloaded_files();
  record_.may_lower_maxmemory |= !has_data();
  if (decision_.action == Action::kImport) RAFTKV_TRY(import());
  // Once the record is stored, nothing shows that the choice has already been applied.
  if (has_just_imported_) RAFTKV_TRY(remove_temporary_files());
  accept_files();
  // These failures are not fatal, because a node with a full disk must still serve reads.
  Result<> recorded = claim_data_directory(config_, paths_);
  if (recorded && (facts_.dump != File::kAbsent || decision_.concerns_aof))
    recorded = files_.write_import_marker();
  files_.remember_dump_time();
  for (const Result<>& step : {recorded, files_.store_record()})
    LOG_IF(WARNING, !step) << step.error();
  return remove_temporary_files();
}

}  // namespace

bool has_redis_style_directory(const Config& config) {
  return is_redis_style(config.data_dir);
}

Result<> mark_redis_style(const Config& config) {
  if (!config.redis.adopts_data && !config.given.redis().implies_replacement) return {};
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  if (identity) return {};
  std::error_code error;
  std::filesystem::create_directories(config.data_dir, error);
  if (error) {
    return make_error(code_of_errno(error.value()),
                      fmt::format("could not create the data directory {}: {}; make its parent "
                                  "writable for this user, or specify a different --dir",
                                  config.data_dir, error.message()));
  }
  if (config.redis.is_confined) {
    const std::string record = config.data_dir + kRedisFileRecord;
    return may_exist(record) ? Result<>() : storage::replace_file(record, "");
  }
  return storage::replace_file(config.data_dir + kRedisStyleMarker,
                               config.given.redis().instance_name());
}

void explain_native_start(const Config& config) {
  const GivenSettings& given = config.given;
  if (given.has("cluster") || config.may_join() || config.replica.shard != 1) return;
  const bool own_directory = given.has("data_dir");
  if (own_directory && !given.redis().used) return;
  const char* const reason = own_directory ? "the node was started with --data_dir"
                                           : "the node's first start did not replace Redis";
  LOG_IF(INFO, !own_directory && !given.redis().used && !given.has("standalone_listen"))
      << "port 6379 is not opened by default, because " << reason
      << "; to open it, add '--port 6379'";
  const std::string dump = given.redis().in_dir(given.redis().dbfilename);
  const auto identity = storage::peek_identity(config.data_dir).value_or(std::nullopt);
  if (!may_exist(dump) || (identity && !identity->import_digest.empty())) return;
  LOG(WARNING) << fmt::format(
      "{0} is not loaded, because {1}. To replace the node's data with "
      "that file, stop the node, move {2} elsewhere, and add --import_rdb={0}",
      dump, reason, config.data_dir);
}

std::string advice_to_restore(const Config& config) {
  if (!config.redis.adopts_data || !may_exist(config.data_dir + kRedisFileRecord)) return "";
  const RedisOptions& redis = config.given.redis();
  return fmt::format(
      ". To restore it on a single node instead, stop the node, run 'cp {} {} && touch {}', and "
      "start the node without --import_rdb",
      shell_word(config.import_rdb), shell_word(redis.in_dir(redis.dbfilename)),
      shell_word(config.data_dir + kImportChoice));
}

Result<RedisFiles> open_redis_files(const Config& config) {
  const RedisOptions& redis = config.given.redis();
  return RedisFiles::open({.dump = redis.in_dir(redis.dbfilename),
                           .aof_directory = redis.in_dir(redis.appenddirname),
                           .single_aof = redis.in_dir(redis.appendfilename),
                           .data_dir = config.data_dir},
                          config.redis.umask);
}

Result<> adopt_redis_data(const Config& config, const ImportRdbOptions& options) {
  RedisFiles files = RAFTKV_TRY(open_redis_files(config));
  // The fingerprint of a file without a checksum covers the whole file.
  if (may_exist(files.paths().dump) || may_exist(files.aof_path()))
    options.meter->report("examining Redis's files", 0, 0);
  RedisAdoption adoption(config, options, std::move(files));
  RAFTKV_TRY(adoption.plan(/*only_checks=*/false));
  return adoption.carry_out();
}

Result<> check_redis_data(const Config& config, const ImportRdbOptions& options) {
  RedisFiles files = RAFTKV_TRY(open_redis_files(config));
  return RedisAdoption(config, options, std::move(files)).plan(/*only_checks=*/true);
}

}  // namespace raftkv::server
