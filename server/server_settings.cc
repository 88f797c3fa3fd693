// CONFIG GET, SET and REWRITE, and SIGHUP: how settings are read and changed while the process
// runs.
#include <fmt/format.h>
#include <glog/logging.h>

#include <optional>

#include "server/command/local_text.h"
#include "server/server.h"
#include "server/settings/setting_table.h"
#include "server/settings/settings_file.h"

namespace raftkv::server {

namespace {

constexpr std::string_view kRequirepass = "requirepass";

const SettingSpec* find_by_config_name(std::string_view name) {
  for (const SettingSpec& spec : setting_table()) {
    if (spec.config_name() == name || (!name.empty() && spec.old_name == name)) return &spec;
  }
  return nullptr;
}

// The error texts of Redis.
std::string_view what_redis_wants(SettingSpec::Kind kind) {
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

std::expected<SettingValue, std::string> parse_for_redis(const SettingSpec& spec,
                                                         std::string_view text) {
  auto value = parse_setting(spec, text);
  if (spec.kind == SettingSpec::Kind::kPercentiles) return value;
  // A negative number is a number, but out of range.
  if (!value && (spec.kind != SettingSpec::Kind::kNumber || !parse_integer(text))) {
    return std::unexpected(std::string(what_redis_wants(spec.kind)));
  }
  if (!value || !within_limits(spec, *value)) {
    return std::unexpected(
        fmt::format("argument must be between {} and {} inclusive", spec.min, spec.max));
  }
  return value;
}

}  // namespace

std::vector<Setting> Server::settings() const {
  std::vector<Setting> settings;
  for (const SettingSpec& spec : setting_table()) {
    if (spec.kind == SettingSpec::Kind::kSecret) continue;  // see below
    for (const std::string_view name : {spec.config_name(), spec.old_name}) {
      if (name.empty()) continue;
      settings.push_back({std::string(name), setting_text(spec, current_value(spec, config_)),
                          spec.change == SettingSpec::Change::kAtOnce});
    }
  }
  encoding_limits_.add_to(settings);
  const SharedValues& shared = replica_->state().settings();
  for (const std::string_view name : SharedValues::names()) {
    settings.push_back({std::string(name), shared.text(name), true});
  }
  settings.push_back({std::string(kRequirepass), passwords_.required() ? "(not shown)" : "", true});
  settings.push_back({"port", std::to_string(config_.listen_port), false});
  settings.push_back({"bind", config_.listen_host, false});
  settings.push_back({"peer_port", std::to_string(config_.peer_port), false});
  settings.push_back({"http_port", std::to_string(http_->port()), false});
  return settings;
}

std::expected<void, std::string> Server::change_setting(std::string_view name,
                                                        std::string_view text) {
  if (name == kRequirepass) {
    if (text.empty() && !passwords_.required()) return {};
    return std::unexpected(
        "passwords come from the files of --requirepass_file and --config: change them on each "
        "node, and send the node SIGHUP");
  }
  if (EncodingLimits::has(name)) return encoding_limits_.change(name, text);
  const SettingSpec* const spec = find_by_config_name(name);
  if (spec == nullptr || spec->change != SettingSpec::Change::kAtOnce) {
    return std::unexpected("can't set immutable config");
  }
  const auto value = parse_for_redis(*spec, text);
  if (!value) return std::unexpected(value.error());
  if (*value == current_value(*spec, config_)) return {};
  Config wanted = config_;
  set_setting(*spec, *value, wanted);
  if (const auto conflict = conflict_in(wanted)) return std::unexpected(*conflict);
  config_ = std::move(wanted);
  apply_settings();
  // The client's own text may have any length.
  tell(Severity::kNote, "settings",
       fmt::format("{} is {} from now on", name, setting_text(*spec, *value)));
  return {};
}

// Passes on the settings that may change while the server runs.
void Server::apply_settings() {
  clients_->options() = config_.clients;
  replica_->effects().tracking().set_keys_max(config_.clients.tracked_keys_max);
  replica_->memory().limits().set_own(config_.replica.maxmemory);
  command_timing().configure(config_.replica.timing);
  replica_->set_busy_reply_ms(config_.replica.busy_reply_ms);
}

// Reads the file of --config again, and applies the settings that may change while the server runs.
void Server::reload_settings() {
  if (config_.given.file().empty()) return;
  const auto refuse = [](const std::string& error) {
    LOG(ERROR) << "SIGHUP: " << error << ". The settings of before still count";
  };
  auto given = config_.given.read_again();
  if (!given) return refuse(given.error());
  const auto wanted = make_config(*given);
  if (!wanted) return refuse(given->with_place(wanted.error()));
  const std::vector<std::string> changed = given->changed_since(config_.given);
  if (changed.empty()) LOG(INFO) << "SIGHUP: " << given->file() << " says what it said before";
  for (const std::string& name : changed) {
    const SettingSpec& spec = *find_setting(name);
    const bool at_once = spec.change == SettingSpec::Change::kAtOnce;
    if (at_once) set_setting(spec, current_value(spec, *wanted), config_);
    LOG(INFO) << "SIGHUP: " << name << " has changed in " << given->file()
              << (at_once ? " and counts from now on" : ", which counts from the next start on");
  }
  config_.given = std::move(*given);
  apply_settings();
}

// Writes the settings that CONFIG SET has changed into that file.
std::expected<void, std::string> Server::rewrite_settings() {
  const std::string& file = config_.given.file();
  if (file.empty()) return std::unexpected("The server is running without a config file");
  auto given = config_.given.read_again();
  if (!given) return std::unexpected("Rewriting config file: " + given.error());
  std::map<std::string, std::string> changed;
  for (const SettingSpec& spec : setting_table()) {
    if (spec.change != SettingSpec::Change::kAtOnce || spec.kind == SettingSpec::Kind::kSecret) {
      continue;
    }
    const SettingValue now = current_value(spec, config_);
    if (parse_setting(spec, given->text(spec)) == now) continue;
    changed.emplace(spec.name, setting_text(spec, now));
  }
  if (changed.empty()) return {};
  if (auto written = rewrite_settings_file(file, changed); !written) {
    return std::unexpected("Rewriting config file: " + written.error());
  }
  if (auto reread = config_.given.read_again()) config_.given = std::move(*reread);
  return {};
}

}  // namespace raftkv::server
