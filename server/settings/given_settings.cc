#include "server/settings/given_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gflags/gflags.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <sstream>
#include <utility>

#include "base/text/closest_word.h"
#include "server/replica/memory/memory_plan.h"
#include "server/replica/state/shared_settings.h"
#include "server/settings/machine_memory.h"
#include "server/settings/settings_file.h"

DEFINE_string(config, "",
              "A settings file with one 'name = value' per line. Command-line flags take "
              "precedence. Reloaded on SIGHUP.");

namespace raftkv::server {
namespace {

using Flag = gflags::CommandLineFlagInfo;

// Which flags of gflags are accepted: those that concern a single start, and those of glog. Other
// libraries that the process is linked with define flags as well.
bool is_flag_defined_in(const Flag& flag, std::string_view file) {
  return flag.filename.ends_with(file);
}
bool is_raftkv_flag(const Flag& flag) {
  return is_flag_defined_in(flag, "server/settings/given_settings.cc") ||
         is_flag_defined_in(flag, "server/main.cc");
}
bool is_flag(const Flag& flag) {
  return is_raftkv_flag(flag) || is_flag_defined_in(flag, "src/logging.cc") ||
         is_flag_defined_in(flag, "src/vlog_is_on.cc") ||
         is_flag_defined_in(flag, "src/flags.cc");  // since glog 0.7
}

std::optional<Flag> find_flag(const std::string& name) {
  Flag flag;
  if (!gflags::GetCommandLineFlagInfo(name.c_str(), &flag) || !is_flag(flag)) return std::nullopt;
  return flag;
}

// Suggests a setting or flag instead of a name that does not exist. Some names are those of Redis.
std::string did_you_mean(std::string_view name, bool also_flags) {
  constexpr std::string_view kPersistent = "it is not needed, because RaftKV always persists data";
  constexpr std::string_view kReplicated = "to add a replica, see 'raftkv-cli help members add'";
  constexpr std::pair<std::string_view, std::string_view> kHints[] = {
      {"port", "did you mean listen (host:port)?"},
      {"bind", "did you mean listen (host:port)?"},
      {"dir", "did you mean data_dir?"},
      {"flagfile", "did you mean config (a file with one 'name = value' per line)?"},
      {"cluster_id", "did you mean shard_id?"},
      {"cluster_enabled", "it is not needed, because RaftKV always supports cluster clients"},
      {"appendonly", kPersistent},
      {"appendfsync", kPersistent},
      {"save", kPersistent},
      {"replicaof", kReplicated},
      {"slaveof", kReplicated}};
  for (const auto& [theirs, hint] : kHints) {
    if (name == theirs) return fmt::format("; {}", hint);
  }
  std::vector<std::string> names(SharedSettingValues::names().begin(),
                                 SharedSettingValues::names().end());
  for (const SettingSpec& spec : setting_table()) names.emplace_back(spec.name);
  std::vector<Flag> flags;
  if (also_flags) gflags::GetAllFlags(&flags);
  for (const Flag& flag : flags) {
    if (is_flag(flag)) names.push_back(flag.name);
  }
  const std::string closest = closest_word(name, names);
  return closest.empty() ? "" : fmt::format("; did you mean {}?", closest);
}

// The name of a cluster-wide setting, which may be written with underscores; else "".
std::string cluster_wide_name(std::string name) {
  std::ranges::replace(name, '_', '-');
  return std::ranges::count(SharedSettingValues::names(), name) != 0 ? name : "";
}

Result<std::string> parse_cluster_wide(const std::string& name, std::string_view value) {
  SharedSettings settings;
  if (const auto set = settings.set(name, value); !set) {
    return wrong(fmt::format("{} '{}': {}", name, value, set.error().text));
  }
  return settings.exact_text(name);
}

// A second list would silently replace the first, and leave its keys unprotected.
Result<> check_list_is_new(const GivenSettings::Values& given, const std::string& name) {
  if (!given.contains(name) || std::ranges::count(kEvictionListSettings, name) == 0) return {};
  return wrong(name + " is set twice; put all items in one list, separated by spaces");
}

// One argument of the command line. It is a setting or a flag, or neither if the name is unknown.
struct Option {
  std::string name;
  std::optional<std::string> value;
  const SettingSpec* setting = nullptr;
  std::optional<Flag> flag;

  bool is_switch() const {
    return setting != nullptr ? setting->kind == SettingSpec::Kind::kSwitch
                              : flag && flag->type == "bool";
  }
  bool exists() const { return setting != nullptr || flag || !cluster_wide_name(name).empty(); }
};

Option find_option_by_name(std::string name) {
  std::ranges::replace(name, '-', '_');
  Option option;
  option.setting = find_setting(name);
  if (option.setting == nullptr) option.flag = find_flag(name);
  option.name = std::move(name);
  return option;
}

Result<Option> parse_option(const std::string& argument) {
  if (!argument.starts_with('-')) {
    return wrong(
        fmt::format("unexpected argument '{}'; pass settings as flags, or specify a settings file "
                    "with --config=FILE. A redis.conf must be the first argument (see --help)",
                    argument));
  }
  const size_t begin = argument.starts_with("--") ? 2 : 1;
  const size_t equals = std::min(argument.find_first_of("= "), argument.size());
  Option option = find_option_by_name(argument.substr(begin, equals - begin));
  if (equals != argument.size()) option.value = argument.substr(equals + 1);
  if (option.exists()) return option;
  if (option.name.starts_with("no") && !option.value) {
    Option negated = find_option_by_name(option.name.substr(2));
    negated.value = "false";
    if (negated.is_switch()) return negated;
  }
  return wrong(fmt::format("unknown flag --{}{}", option.name, did_you_mean(option.name, true)));
}

// The headings of --help, each with the first setting below it in the table.
constexpr std::pair<std::string_view, std::string_view> kHelpHeadings[] = {
    {"node_id", "Node and cluster"},
    {"listen", "Ports"},
    {"tls", "TLS for clients"},
    {"cluster_secret_file", "Files"},
    {"read_mode", "Reads and elections"},
    {"max_entry_bytes", "Replication"},
    {"requirepass_file", "Passwords and users"},
    {"maxmemory", "Memory and clients"},
    {"busy_reply_threshold", "Scripts"},
    {"slowlog_log_slower_than", "Logging and diagnostics"},
    {"session_ttl_s", "RAFT.ONCE sessions"},
    {"snapshot_log_bytes", "Snapshots"},
    {"digest_interval_s", "Maintenance"}};

// Strips Markdown backticks and links from a setting's description, for --help.
std::string without_markup(std::string text) {
  std::erase(text, '`');
  for (size_t link; (link = text.find("](")) != std::string::npos;) {
    text.erase(link, text.find(')', link) + 1 - link);
    text.erase(text.rfind('[', link), 1);
  }
  return text;
}

std::string help_entry(std::string_view flag, const std::string& meaning) {
  constexpr size_t kColumns = 100;
  const std::string indent(5, ' ');
  std::string text = fmt::format("  --{}\n", flag);
  std::string line = indent;
  std::istringstream words(without_markup(meaning));
  for (std::string word; words >> word; line += " " + word) {
    if (line.size() + word.size() >= kColumns) text += std::exchange(line, indent) + "\n";
  }
  return text + line + "\n";
}

}  // namespace

Result<GivenSettings> GivenSettings::read(const std::vector<std::string>& arguments) {
  auto [flags, redis, errors] = translate_redis_arguments(arguments);
  GivenSettings given;
  given.redis_ = std::move(redis);
  FLAGS_config.clear();
  for (std::span<const TranslatedArguments::Argument> rest = flags; !rest.empty();) {
    const std::string& location = rest.front().location;
    const Result<> read = given.read_flag(rest);
    if (read) continue;
    errors.push_back(location + read.error().text);
    // The values of a misspelled flag are not reported, because one may be a password.
    while (!rest.empty() && !rest.front().text.starts_with("--")) rest = rest.subspan(1);
  }
  given.read_image_flags();
  given.file_ = FLAGS_config;
  given.read_file(errors);
  if (!errors.empty()) return wrong(fmt::format("{}", fmt::join(errors, "\n")));
  return given;
}

Result<GivenSettings> GivenSettings::read_again() const {
  GivenSettings given = *this;
  given.lines_.clear();
  std::erase_if(given.cluster_wide_,
                [this](const auto& each) { return !command_line_.contains(each.first); });
  std::vector<std::string> errors;
  given.read_file(errors);
  if (!errors.empty()) return wrong(errors.front());
  return given;
}

// Takes one flag, with its value, from the front of `arguments`.
Result<> GivenSettings::read_flag(std::span<const TranslatedArguments::Argument>& arguments) {
  const TranslatedArguments::Argument& argument = arguments.front();
  arguments = arguments.subspan(1);
  Option option = RAFTKV_TRY(parse_option(argument.text));
  const SettingSpec* const spec = option.setting;
  // A check must judge the same kind of start as the command line without it.
  has_own_flags_ |= !argument.translated && option.name != "check_config";
  if (spec != nullptr && spec->kind == SettingSpec::Kind::kSecret && !argument.translated) {
    return wrong(fmt::format(
        "--{0}=... is not accepted, because command lines are visible to all users of this "
        "machine; use --{0}_file, or Redis's form '--{0} PASSWORD'",
        option.name));
  }
  if (!option.value && option.is_switch()) option.value = "true";
  if (!option.value) {
    if (arguments.empty() || arguments.front().translated) {
      return wrong(fmt::format("--{} requires a value", option.name));
    }
    option.value = arguments.front().text;
    arguments = arguments.subspan(1);
  }
  const auto refused = [&option](std::string_view why) {
    return wrong(fmt::format("--{}={}: {}", option.name, *option.value, why));
  };
  if (spec != nullptr) {
    const auto value = parse_setting(*spec, *option.value);
    if (!value) return refused(value.error().text);
    if (redis_.used && !within_limits(*spec, *value))
      return refused("expected a value " + limits_text(*spec));
    const bool in_dir = argument.translated && spec->unit == "path";
    command_line_[option.name] = in_dir ? redis_.in_dir(*option.value) : *option.value;
    locations_[option.name] = argument.location;
  } else if (const std::string name = cluster_wide_name(option.name); !name.empty()) {
    RAFTKV_TRY(check_list_is_new(cluster_wide_, name));
    command_line_[name] = cluster_wide_[name] = RAFTKV_TRY(parse_cluster_wide(name, *option.value));
  } else if (gflags::SetCommandLineOption(option.name.c_str(), option.value->c_str()).empty()) {
    return refused(fmt::format("expected a value of type {}", option.flag->type));
  }
  return {};
}

// docker/entrypoint.sh passes its flags apart from the user's, because a flag such as --data_dir
// would otherwise mean that the node does not replace a Redis.
void GivenSettings::read_image_flags() {
  const char* const flags = std::getenv("RAFTKV_IMAGE_FLAGS");
  std::istringstream words(flags == nullptr ? "" : flags);
  for (std::string word; words >> word;) {
    if (const auto option = parse_option(word))
      image_flags_[option->name] = option->value.value_or("");
  }
}

void GivenSettings::read_file(std::vector<std::string>& errors) {
  if (file_.empty()) return;
  const auto lines = read_settings_file(file_);
  if (!lines) return errors.push_back(lines.error().text);
  for (const SettingLine& line : *lines) {
    const Result<> read = read_line(line.name, {line.number, line.value});
    if (!read) errors.push_back(fmt::format("{}:{}: {}", file_, line.number, read.error().text));
  }
}

Result<> GivenSettings::read_line(const std::string& name, const Line& line) {
  if (const std::string shared = cluster_wide_name(name); !shared.empty()) {
    const std::string value = RAFTKV_TRY(parse_cluster_wide(shared, line.value));
    if (command_line_.contains(shared)) return {};
    RAFTKV_TRY(check_list_is_new(cluster_wide_, shared));
    cluster_wide_[shared] = value;
    return {};
  }
  const SettingSpec* const spec = find_setting(name);
  if (spec == nullptr)
    return wrong(fmt::format("unknown setting '{}'{}", name, did_you_mean(name, false)));
  // Redis's configuration file strips quotes, but here they would become part of the password.
  if (spec->kind == SettingSpec::Kind::kSecret &&
      line.value.find_first_of(" \t\"'") != std::string::npos) {
    return wrong(name +
                 " = (not shown): the password must not contain spaces or quotes; to use such a "
                 "password, put it in a file and set requirepass_file");
  }
  const auto value = parse_setting(*spec, line.value);
  if (!value) return wrong(fmt::format("{} = {}: {}", name, line.value, value.error().text));
  if (!command_line_.contains(name) && !image_flags_.contains(name)) lines_.emplace(name, line);
  return {};
}

GivenSettings GivenSettings::with_lines(const std::map<std::string, std::string>& values) const {
  GivenSettings given = *this;
  for (const auto& [name, value] : values) {
    if (command_line_.contains(name)) continue;
    (find_setting(name) != nullptr ? given.lines_[name].value : given.cluster_wide_[name]) = value;
  }
  return given;
}

std::string GivenSettings::text(const SettingSpec& spec) const {
  const auto flag_value = command_line_.find(spec.name);
  if (flag_value != command_line_.end()) return flag_value->second;
  const auto image_flag = image_flags_.find(spec.name);
  const bool from_image = image_flag != image_flags_.end();
  if (!redis_.dir.empty() && &spec == find_setting("data_dir") && !has(spec.name)) {
    const std::filesystem::path usual =
        from_image ? std::string_view(image_flag->second) : spec.default_value;
    return redis_.in_dir(usual.filename());
  }
  if (from_image) return image_flag->second;
  const auto line = lines_.find(spec.name);
  if (line != lines_.end()) return line->second.value;
  if (!spec.scales_down) return std::string(spec.default_value);
  const uint64_t bytes = std::get<uint64_t>(*parse_setting(spec, spec.default_value));
  return std::to_string(bytes / plan_memory(usable_memory()).buffer_divisor);
}

std::string GivenSettings::with_location(const ConfigError& error) const {
  if (locations_.contains(error.setting)) return locations_.at(error.setting) + error.text;
  const auto line = lines_.find(error.setting);
  if (line == lines_.end()) return error.text;
  return fmt::format("{}:{}: {}", file_, line->second.number, error.text);
}

std::vector<std::string> GivenSettings::changed_since(const GivenSettings& before) const {
  std::vector<std::string> changed;
  for (const auto& [name, line] : lines_) {
    const auto old = before.lines_.find(name);
    if (old == before.lines_.end() || old->second.value != line.value) changed.push_back(name);
  }
  for (const auto& [name, line] : before.lines_) {
    if (!lines_.contains(name)) changed.push_back(name);
  }
  return changed;
}

std::string GivenSettings::help() {
  std::string text = "Command-line-only flags:\n";
  std::vector<Flag> flags;
  gflags::GetAllFlags(&flags);
  for (const Flag& flag : flags) {
    if (!is_raftkv_flag(flag)) continue;
    text += help_entry(flag.name + (flag.type == "bool" ? "" : "="), flag.description);
  }
  for (const SettingSpec& spec : setting_table()) {
    for (const auto& [first, heading] : kHelpHeadings) {
      if (first == spec.name) text += fmt::format("\n{}:\n", heading);
    }
    if (spec.kind == SettingSpec::Kind::kSecret) continue;  // not a flag
    const std::string unit = spec.unit.empty() ? "" : fmt::format(" ({})", spec.unit);
    std::string meaning(spec.meaning);
    if (!spec.default_description.empty()) {
      meaning += fmt::format(" Default: {}.", spec.default_description);
    }
    text += help_entry(fmt::format("{}={}{}", spec.name, spec.default_value, unit), meaning);
  }
  text += "\nCluster-wide settings:\n";
  for (const std::string_view name : SharedSettingValues::names()) {
    text += help_entry(fmt::format("{}={}", name, SharedSettingValues().text(name)),
                       std::string(SharedSettingValues::meaning(name)));
  }
  return text;
}

}  // namespace raftkv::server
