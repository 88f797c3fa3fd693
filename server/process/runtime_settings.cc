#include "server/process/runtime_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glog/logging.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include <filesystem>
#include "base/heap.h"
#include "server/auth/user_files.h"
#include "server/command/core/local_text.h"
#include "server/process/startup/declared_settings.h"
#include "server/settings/setting_table.h"
#include "server/settings/settings_file.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

// Security audits read this value, so it must not claim loopback while `port` is public.
std::string bind_text(const Config& config) {
  std::set<std::string_view> hosts{config.listen_host};
  for (const ListenRequest& request : config.redis.listeners) hosts.insert(request.host);
  for (const ListenRequest& request : config.redis.default_listeners) hosts.insert(request.host);
  return fmt::format("{}", fmt::join(hosts, " "));
}

std::string save_points_text(const std::vector<SavePoint>& points) {
  std::vector<uint64_t> numbers;
  for (const SavePoint& point : points)
    numbers.insert(numbers.end(), {point.seconds, point.writes});
  return fmt::format("{}", fmt::join(numbers, " "));
}

// Does not access the disk, which may hang.
std::string absolute_path(const std::string& path) {
  std::error_code unused;
  const auto normal = std::filesystem::absolute(path, unused).lexically_normal();
  return normal.has_filename() ? normal : normal.parent_path();
}

constexpr std::string_view kRequirepass = "requirepass";

const SettingSpec* find_by_config_name(std::string_view name) {
  for (const SettingSpec& spec : setting_table()) {
    if (spec.config_name() == name) return &spec;
    if (!name.empty() && spec.redis_alias == name) return &spec;
  }
  return nullptr;
}

// Returns Redis's CONFIG SET error for a value of this kind that can't be parsed.
std::string_view redis_parse_error(SettingSpec::Kind kind) {
  switch (kind) {
    case SettingSpec::Kind::kSwitch:
      return "argument must be 'yes' or 'no'";
    case SettingSpec::Kind::kBytes:
    case SettingSpec::Kind::kMemory:
      return "argument must be a memory value";
    default:
      return "argument couldn't be parsed into an integer";
  }
}

Result<SettingValue> parse_for_redis(const SettingSpec& spec, std::string_view text) {
  auto value = parse_setting(spec, text);
  if (spec.kind == SettingSpec::Kind::kPercentiles ||
      spec.kind == SettingSpec::Kind::kOutputLimits) {
    return value;
  }
  if (!value && spec.kind == SettingSpec::Kind::kChoice) {
    return std::unexpected("argument(s) must be one of the following: " + choices_text(spec));
  }
  // A negative integer fails parse_setting(), but gets the range error below, not a parse error.
  if (!value && (spec.kind != SettingSpec::Kind::kNumber || !parse_integer(text))) {
    return std::unexpected(std::string(redis_parse_error(spec.kind)));
  }
  if (!value || !within_limits(spec, *value)) {
    return std::unexpected(
        fmt::format("argument must be between {} and {} inclusive", spec.min, spec.max));
  }
  return value;
}

Result<> apply_change_to_config(Config& config, const SettingChange& change) {
  // CONFIG SET has validated these two.
  if (change.name == "save") {
    config.redis.save_points = *parse_save_points(change.value);
    return {};
  }
  if (change.name == "appendonly") {
    config.redis.appendonly = same_word(change.value, "yes");
    return {};
  }
  const SettingSpec* const spec = find_by_config_name(change.name);
  if (spec == nullptr || spec->change != SettingSpec::Change::kAtOnce) {
    return std::unexpected("can't set immutable config");
  }
  const auto value = RAFTKV_TRY(parse_for_redis(*spec, change.value));
  set_setting(*spec, value, config);
  return {};
}

// Refuses requirepass among other settings in one CONFIG SET, and an empty one while a password is
// required. An empty one is accepted otherwise: tools send it to be sure that there is none.
Result<> reject_password_change(std::string_view text, bool required) {
  if (text.empty() && !required) return {};
  return std::unexpected(
      text.empty() ? "passwords are read from the --requirepass_file and --config files; edit "
                     "these files on each node, then send SIGHUP"
                   : "the password is shared by all nodes, so it must be set in a separate CONFIG "
                     "SET command");
}

}  // namespace

RuntimeSettings::RuntimeSettings(Config& config, Mutex& consensus_lock, const ReplicaSlot& replica,
                                 NodePersistence& persistence, ClientPorts& client_ports,
                                 const StatusService& status, CertificateWatch& certificates,
                                 EventReporter& events)
    : config_(config),
      consensus_lock_(consensus_lock),
      replica_(replica),
      persistence_(persistence),
      client_ports_(client_ports),
      status_(status),
      certificates_(certificates),
      events_(events) {}

std::vector<Setting> RuntimeSettings::matching(const SettingFilter& wanted) const {
  std::vector<Setting> settings;
  for (const SettingSpec& spec : setting_table()) {
    if (spec.kind == SettingSpec::Kind::kSecret) continue;  // requirepass is added below, masked
    for (const std::string_view name : {spec.config_name(), spec.redis_alias}) {
      if (name.empty() || !wanted(name)) continue;
      // The replica derives the default of this setting while it runs.
      const SettingValue value = name == "max_entry_bytes"
                                     ? uint64_t{replica_->options().command_bytes_max}
                                     : current_value(spec, config_);
      settings.push_back({std::string(name), setting_text(spec, value),
                          spec.change == SettingSpec::Change::kAtOnce});
    }
  }
  inert_settings_.add_to(settings, wanted);
  const SharedSettingValues& shared = replica_->state().settings();
  for (const std::string_view name : SharedSettingValues::names()) {
    if (wanted(name)) settings.push_back({std::string(name), shared.text(name), true});
  }
  const auto add = [&](std::string_view name, std::string value, bool writable = false) {
    if (wanted(name)) settings.push_back({std::string(name), std::move(value), writable});
  };
  add(kRequirepass, replica_->access().password_required() ? "(not shown)" : "", true);
  add("port", std::to_string(config_.listen_port));
  add("bind", bind_text(config_));
  add("peer_port", std::to_string(config_.peer_port));
  add("http_port", std::to_string(status_.port()));
  if (!config_.redis.keeps_files) return settings;
  const RedisOptions& redis = config_.given.redis();
  add("dir", absolute_path(redis.in_dir(".")));
  add("dbfilename", redis.dbfilename);
  add("appenddirname", redis.appenddirname);
  add("appendfilename", redis.appendfilename);
  add("appendonly", config_.redis.appendonly ? "yes" : "no", true);
  add("save", save_points_text(config_.redis.save_points), true);
  return settings;
}

std::string RuntimeSettings::redis_config_file() const {
  return absolute_path(config_.given.redis().file);
}

NumericSettings RuntimeSettings::numbers() const {
  return {.client_port = config_.listen_port,
          .clients_max = config_.clients.clients_max,
          .io_threads = config_.clients.io_threads,
          .memory_max_bytes = config_.replica.maxmemory,
          .snapshot_log_bytes = config_.replica.snapshots.limits.log_bytes,
          .leader_priority = config_.leader_priority};
}

std::expected<void, SettingError> RuntimeSettings::change(std::span<const SettingChange> changes) {
  Config wanted = config_;
  InertSettings limits = inert_settings_;
  std::string_view suspect;  // the change with which a conflict began
  for (const SettingChange& change : changes) {
    Result<> changed;
    if (change.name == kRequirepass) {
      changed = reject_password_change(change.value, replica_->access().password_required());
    } else if (InertSettings::has(change.name)) {
      changed = limits.change(change.name, change.value);
    } else {
      changed = apply_change_to_config(wanted, change);
    }
    if (!changed) return std::unexpected(SettingError{change.name, changed.error().text});
    if (suspect.empty() && find_conflict(wanted)) suspect = change.name;
  }
  if (const auto conflict = find_conflict(wanted)) {
    return std::unexpected(SettingError{std::string(suspect), conflict->text});
  }
  if (wanted.tls != config_.tls) {
    if (const auto used = certificates_.use(wanted.tls); !used) {
      const auto about_tls = [](const SettingChange& each) { return each.name.starts_with("tls"); };
      return std::unexpected(
          SettingError{std::ranges::find_if(changes, about_tls)->name, used.error().text});
    }
  }
  inert_settings_ = std::move(limits);
  const Config before = exchange_config(std::move(wanted));
  bool any_changed = false;
  for (const SettingSpec& spec : setting_table()) {
    const SettingValue value = current_value(spec, config_);
    if (value == current_value(spec, before)) continue;
    any_changed = true;
    // Reports the parsed value, because the text that the client sent may have any length.
    events_.report(Severity::kNote, "settings",
                   fmt::format("{} was set to {}", spec.config_name(), setting_text(spec, value)));
  }
  if (any_changed) apply_settings();
  return {};
}

Config RuntimeSettings::exchange_config(Config config) {
  const std::lock_guard lock(consensus_lock_);
  return std::exchange(config_, std::move(config));
}

// Passes on the settings that may change while the server runs.
void RuntimeSettings::apply_settings() {
  client_ports_.listener().options() = config_.clients;
  replica_->observers().tracking().set_keys_max(config_.clients.tracked_keys_max);
  if (config_.replica.maxmemory != replica_->memory().limits().own()) apply_maxmemory();
  limit_large_requests();
  replica_->state().timing().configure(config_.replica.timing);
  replica_->set_client_limits(
      {.busy_reply_ms = config_.replica.busy_reply_ms,
       .unread_push_bytes_max = config_.clients.output_limits.pubsub->hard_bytes,
       .backlog_bytes_max = config_.clients.output_limits.replica->hard_bytes,
       .external_replica_modules = config_.replica.external_replica_modules});
  persistence_.flushes().set_keep_us(config_.flush_keep_us);
  replica_->access().denials().set_length_max(config_.acl_log_length);
  apply_log_level();
}

void RuntimeSettings::apply_maxmemory() {
  const ReplicaOptions& options = config_.replica;
  MemoryLimits& limits = replica_->memory().limits();
  limits.set_own(options.maxmemory);
  heap::set_limit(options.usable_memory, limits.own_plan().heap_max);
  limit_large_requests();
  const std::string warning = maxmemory_warning(options.usable_memory, options.maxmemory);
  LOG_IF(WARNING, !warning.empty())
      << warning << ". Lower maxmemory or add memory, or the kernel may kill this node";
}

// An operator who sets maxmemory-clients decides how much requests may take.
void RuntimeSettings::limit_large_requests() {
  const SettingSpec& spec = *find_setting("maxmemory_clients");
  const bool is_set = config_.given.has("maxmemory_clients") ||
                      parse_setting(spec, spec.default_value) != current_value(spec, config_);
  const uint64_t planned = replica_->memory().limits().own_plan().large_request_bytes;
  client_ports_.listener().limit_large_requests(is_set ? SIZE_MAX : planned);
}

// glog's own flags apply until the setting differs from its default.
void RuntimeSettings::apply_log_level() {
  const LogLevel level = config_.log_level;
  if (std::exchange(log_level_, level) == level) return;
  const std::lock_guard lock(consensus_lock_);  // the standby logs, too
  FLAGS_v = level == LogLevel::kDebug ? 2 : level == LogLevel::kVerbose ? 1 : 0;
  // Errors always pass, so that no setting turns the audit trail off (EventReporter::audit()).
  FLAGS_minloglevel = level == LogLevel::kNothing   ? google::GLOG_ERROR
                      : level == LogLevel::kWarning ? google::GLOG_WARNING
                                                    : google::GLOG_INFO;
}

Result<> RuntimeSettings::reload() {
  if (config_.given.file().empty()) return {};
  const auto refuse = [](const std::string& error) {
    return std::unexpected(error + ". The node keeps its current settings");
  };
  auto given = config_.given.read_again();
  if (!given) return refuse(given.error().text);
  const auto wanted = make_config(*given);
  if (!wanted) return refuse(given->with_location(wanted.error()));
  const std::vector<std::string> changed = given->changed_since(config_.given);
  // Checks the file's changes together with the values from CONFIG SET, which the node keeps.
  Config merged = config_;
  for (const std::string& name : changed) {
    const SettingSpec& spec = *find_setting(name);
    if (spec.change != SettingSpec::Change::kAtOnce) continue;
    set_setting(spec, current_value(spec, *wanted), merged);
  }
  if (const auto conflict = find_conflict(merged)) {
    return refuse(given->with_location(*conflict) +
                  ". One of these values was set with CONFIG SET");
  }
  for (const std::string_view name : kEvictionListSettings) {
    const auto list = given->cluster_wide().find(std::string(name));
    if (merged.replica.maxmemory == config_.replica.maxmemory ||
        list == given->cluster_wide().end() ||
        list->second == replica_->state().settings().text(name))
      continue;
    return refuse(
        fmt::format("the new maxmemory could evict keys that {0} protects only in {1}. "
                    "First apply that list with CONFIG SET {0}, or update the file",
                    name, given->file()));
  }
  if (merged.tls != config_.tls) {
    if (const auto used = certificates_.use(merged.tls); !used) return refuse(used.error().text);
  }
  if (changed.empty() && given->cluster_wide() == config_.given.cluster_wide())
    LOG(INFO) << "SIGHUP: no settings have changed in " << given->file();
  for (const std::string& name : changed) {
    const bool at_once = find_setting(name)->change == SettingSpec::Change::kAtOnce;
    LOG(INFO) << "SIGHUP: " << name << " has changed in " << given->file()
              << (at_once ? "; the new value is now in effect"
                          : "; the new value takes effect after a restart");
  }
  for (const SettingSpec& spec : setting_table()) {
    if (spec.change != SettingSpec::Change::kAtOnce || spec.kind == SettingSpec::Kind::kSecret)
      continue;
    const SettingValue value = current_value(spec, merged);
    if (value == current_value(spec, *wanted)) continue;
    LOG(WARNING)
        << "SIGHUP: " << spec.name << " remains " << setting_text(spec, value)
        << " until the next restart, although the settings file specifies a different value";
  }
  merged.given = std::move(*given);
  exchange_config(std::move(merged));
  apply_settings();
  return {};
}

// CONFIG REWRITE: writes the settings that CONFIG SET has changed into the file of --config.
Result<> RuntimeSettings::rewrite() {
  const std::string& file = config_.given.file();
  if (const std::string& redis_file = config_.given.redis().file; !redis_file.empty()) {
    return std::unexpected("RaftKV does not rewrite a Redis configuration file; edit " +
                           redis_file);
  }
  if (file.empty()) return std::unexpected("The server is running without a config file");
  auto given = config_.given.read_again();
  if (!given) return std::unexpected("Rewriting config file: " + given.error().text);
  std::map<std::string, std::string> changed;
  for (const SettingSpec& spec : setting_table()) {
    if (spec.change != SettingSpec::Change::kAtOnce || spec.kind == SettingSpec::Kind::kSecret) {
      continue;
    }
    const SettingValue now = current_value(spec, config_);
    if (parse_setting(spec, config_.given.text(spec)) == now) continue;
    changed.emplace(spec.name, setting_text(spec, now));
  }
  for (const auto& [name, declared] : config_.given.cluster_wide()) {
    // Otherwise the next start of a single node would undo the CONFIG SET.
    const std::string now = replica_->state().settings().exact_text(name);
    if (now != declared && now != kUnsetList) changed.emplace(name, now);
  }
  if (changed.empty()) return {};
  // Checks that the node could start from the new file, together with its command line and with any
  // lines that were edited by hand meanwhile.
  if (const auto next = make_config(given->with_lines(changed)); !next) {
    return std::unexpected(
        "Rewriting config file: the node would not start with the rewritten file and its current "
        "flags: " +
        next.error().text);
  }
  if (auto written = rewrite_settings_file(file, changed); !written) {
    return std::unexpected("Rewriting config file: " + written.error().text);
  }
  // Records only the rewritten lines. Lines edited by hand are not in effect yet, so the next
  // SIGHUP must still see them as changed.
  config_.given = config_.given.with_lines(changed);
  return {};
}

Result<std::string> RuntimeSettings::read_acl_file() const {
  if (config_.acl_file.empty()) return Settings::read_acl_file();
  std::string text = RAFTKV_TRY(read_acl_text(config_.acl_file));
  end_user_exemptions(config_.data_dir, text);
  return text;
}

Result<> RuntimeSettings::write_acl_file(std::string_view text) {
  if (config_.acl_file.empty()) return Settings::write_acl_file(text);
  RAFTKV_TRY(storage::replace_file(config_.acl_file, text, S_IRUSR | S_IWUSR));
  end_user_exemptions(config_.data_dir, text);
  return {};
}

}  // namespace raftkv::server
