#include "server/settings/redis_arguments.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glob.h>

#include <cstdlib>
#include <filesystem>
#include <map>
#include <utility>

#include <algorithm>
#include "base/address.h"
#include "base/parse_number.h"
#include "base/text/settings_text.h"
#include "base/text/split.h"
#include "resp/inline_request.h"
#include "server/command/acl/acl_file.h"
#include "server/command/core/command.h"
#include "server/command/core/local_text.h"
#include "server/settings/redis_directives.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {
namespace {

constexpr size_t kConfigFilesMax = 1000;

Result<bool> parse_yes_or_no(std::string_view value) {
  if (same_word(value, "yes") || same_word(value, "no")) return same_word(value, "yes");
  return wrong("expected yes or no");
}

Result<uint16_t> parse_tcp_port(std::string_view value) {
  if (uint16_t port = 0; parse_number(value, port)) return port;
  return wrong("expected a number from 0 to 65535");
}

bool concerns_only_daemon(std::string_view name) {
  return name == "daemonize" || name == "logfile" || name == "pidfile" || name == "supervised";
}

bool takes_several_values(const SettingSpec& spec) {
  return spec.kind == SettingSpec::Kind::kOutputLimits ||
         spec.kind == SettingSpec::Kind::kPercentiles;
}

// Redis has a few values that RaftKV writes differently.
std::string translate_value(const SettingSpec& setting, std::string value) {
  if (setting.or_minus_one && parse_integer(value).value_or(0) < 0) return "-1";
  if (setting.name == "log_format" && same_word(value, "legacy")) return "text";
  if (setting.name.starts_with("tls_") && value.empty()) return std::string(setting.default_value);
  return value;
}

class RedisTranslator {
 public:
  TranslatedArguments translate(std::span<const std::string> arguments) &&;

 private:
  using Outcome = DirectiveRule::Outcome;
  using Values = std::vector<std::string_view>;

  size_t read_option(std::span<const std::string> arguments);
  Result<> read_file(const std::string& path);
  void read_line(std::string_view line, const std::string& location);
  Result<> include(const std::string& pattern);
  Result<> apply(const std::string& name, const Values& values, const std::string& location);
  Result<> add_setting(std::string_view name, const Values& values, const std::string& location);
  Result<> add_user(const Values& values);
  Result<> add_save_points(std::string_view text);
  Result<> disable_command(const Values& values);
  Result<> set_bind(std::string_view addresses);
  Result<> set_option(std::string_view name, const std::string& value);
  void report(const std::string& subject, const Result<>& result) {
    if (!result) out_.errors.push_back(subject + ": " + result.error().text);
  }

  TranslatedArguments out_;
  RedisOptions& redis_ = out_.redis;
  std::string output_limits_;
  std::set<std::string> user_names_;
  std::set<std::string> open_files_;
  size_t files_read_ = 0;
};

TranslatedArguments RedisTranslator::translate(std::span<const std::string> arguments) && {
  if (!arguments.empty() && !arguments.front().starts_with('-')) {
    redis_.file = arguments.front();
    report("configuration file", read_file(redis_.file));
    arguments = arguments.subspan(1);
  }
  if (!arguments.empty() && (arguments.front() == "-" || arguments.back() == "-")) {
    report("configuration file", read_file("/dev/stdin"));
    arguments = arguments.subspan(arguments.front() == "-" ? 1 : 0, arguments.size() - 1);
  }
  while (!arguments.empty()) arguments = arguments.subspan(read_option(arguments));
  return std::move(out_);
}

// Reads the first argument with its values. Returns the number of arguments consumed.
size_t RedisTranslator::read_option(std::span<const std::string> arguments) {
  const std::string_view first = arguments.front();
  const size_t end = std::min(first.find_first_of("= "), first.size());
  const std::string name = first.starts_with("--") ? lower_word(first.substr(2, end - 2)) : "";
  const std::string_view rest = first.substr(end);
  const auto rule = find_directive(name);
  const bool is_setting = rule && rule->outcome == Outcome::kSetting;
  if (!rule || (name == "requirepass" && rest.starts_with('='))) {
    out_.arguments.push_back({.text = arguments.front()});
    return 1;
  }
  redis_.used |= !is_setting || name == "requirepass";
  redis_.implies_replacement |=
      name == "requirepass" || (rule->outcome == Outcome::kProcess && !concerns_only_daemon(name));
  redis_.secret_in_arguments |= name == "user" || name.ends_with("pass") || name.ends_with("auth");
  if (rest.starts_with(' ')) {
    read_line(first.substr(2), "");
    return 1;
  }
  const SettingSpec* const spec = is_setting ? find_setting(rule->names) : nullptr;
  const bool is_switch = spec != nullptr && spec->kind == SettingSpec::Kind::kSwitch;
  Values values;
  size_t used = 1;
  if (!rest.empty()) values.push_back(rest.substr(1));
  for (; rest.empty() && used < arguments.size(); ++used) {
    // A password may look like an option. RaftKV's own flags may have a single dash.
    const bool required =
        values.empty() && ((is_setting && !is_switch) || name == "proc-title-template");
    if (!required && arguments[used].starts_with(is_setting ? "-" : "--")) break;
    values.emplace_back(arguments[used]);
  }
  // RaftKV's own switches are written as --name or --name=value.
  const bool own_syntax = !rest.empty() || (is_switch && values.empty());
  if (is_switch && values.empty()) values.emplace_back("yes");
  const Result<> applied = apply(name, values, "");
  report("--" + name, applied);
  if (applied && is_switch && own_syntax) out_.arguments.back().translated = false;
  return used;
}

Result<> RedisTranslator::read_file(const std::string& path) {
  redis_.used = redis_.implies_replacement = true;
  if (++files_read_ > kConfigFilesMax) return wrong("too many files are included");
  const auto text = settings_text::read(path);
  if (!text) return wrong(fmt::format("could not read '{}': {}", path, text.error().text));
  if (!open_files_.insert(path).second) return wrong(fmt::format("'{}' includes itself", path));
  std::error_code unused;
  redis_.read_from_pipe |= path == "/dev/stdin" || std::filesystem::is_fifo(path, unused);
  size_t number = 0;
  for (const std::string_view line : settings_text::lines_of(*text)) {
    read_line(settings_text::trimmed(line), fmt::format("{}:{}: ", path, ++number));
  }
  open_files_.erase(path);
  return {};
}

void RedisTranslator::read_line(std::string_view line, const std::string& location) {
  if (line.starts_with('#')) return;
  Values words;
  std::string storage;
  if (!resp::split_inline(line, words, storage)) {
    return out_.errors.push_back(location + "unbalanced quotes");
  }
  if (words.empty()) return;
  const std::string name = lower_word(words.front());
  words.erase(words.begin());
  // These errors quote nothing, because the first word may be, or contain, a password.
  if (name.contains('=') || (words.size() > 1 && words.front() == "=")) {
    out_.errors.push_back(location +
                          "expected 'name value'; for 'name = value', use --config=FILE");
  } else if (words.empty() && !find_directive(name)) {
    out_.errors.push_back(location + "expected 'name value'");
  } else {
    report(location + name, apply(name, words, location));
  }
}

Result<> RedisTranslator::include(const std::string& pattern) {
  const std::string path = redis_.in_dir(pattern);
  if (pattern.find_first_of("*?[") == std::string::npos) return read_file(path);
  glob_t found{};
  // An unreadable directory may hide a file with a password, so only a missing one is skipped.
  const auto is_fatal = [](const char*, int error) { return error == ENOENT ? 0 : 1; };
  const int code = ::glob(path.c_str(), 0, is_fatal, &found);
  const std::vector<std::string> files(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  ::globfree(&found);
  if (code != 0 && code != GLOB_NOMATCH) return wrong(fmt::format("could not list '{}'", path));
  for (const std::string& file : files) RAFTKV_TRY(read_file(file));
  return {};
}

Result<> RedisTranslator::apply(const std::string& name, const Values& values,
                                const std::string& location) {
  const auto rule = find_directive(name);
  if (!rule && find_setting(name) != nullptr) return add_setting(name, values, location);
  if (!rule) return wrong("unknown directive; check its spelling, or remove it");
  if (rule->outcome == Outcome::kSetting) return add_setting(rule->names, values, location);
  const std::string value = fmt::format("{}", fmt::join(values, " "));
  if (rule->outcome == Outcome::kProcess) {
    if (name == "user") return add_user(values);
    if (name == "bind") return set_bind(value);
    if (name == "save") return add_save_points(value);
    if (name == "rename-command") return disable_command(values);
    return values.size() == 1 ? set_option(name, value) : wrong("expected exactly one value");
  }
  const auto bytes = parse_bytes(value);
  const bool harmless = value.empty() || same_word(value, rule->harmless) ||
                        (bytes && bytes == parse_bytes(rule->harmless));
  if (rule->outcome == Outcome::kRejected && (values.empty() || !harmless)) {
    return wrong(fmt::format("not supported; {}", rule->advice));
  }
  redis_.ignored.insert(name);
  return {};
}

Result<> RedisTranslator::add_setting(std::string_view name, const Values& values,
                                      const std::string& location) {
  const SettingSpec* const spec = find_setting(name);  // null for a cluster-wide setting
  if (values.empty() || (values.size() > 1 && (spec == nullptr || !takes_several_values(*spec)))) {
    return wrong("expected exactly one value");
  }
  std::string value = fmt::format("{}", fmt::join(values, " "));
  if (spec != nullptr) value = translate_value(*spec, std::move(value));
  if (spec != nullptr && spec->kind == SettingSpec::Kind::kOutputLimits) {
    // Each directive sets the limits of one class of clients, and keeps those of the others.
    value = std::get<std::string>(RAFTKV_TRY(parse_setting(*spec, output_limits_ + " " + value)));
    output_limits_ = value;
  }
  out_.arguments.push_back(
      {.text = fmt::format("--{}={}", name, value), .location = location, .translated = true});
  return {};
}

Result<> RedisTranslator::add_user(const Values& values) {
  if (values.empty()) return wrong("expected a username and its rules");
  acl::User user(std::string(values.front()), 0);
  // The failed rule is not quoted, because it may be a password.
  if (const auto applied = user.apply(std::span(values).subspan(1)); !applied) {
    return wrong(applied.error().reason);
  }
  if (!acl::survives_acl_file(user)) return wrong("the username contains invalid characters");
  if (!user_names_.emplace(values.front()).second) return wrong("this user is already defined");
  redis_.users += acl::acl_file_line(user, user.flags()) + "\n";
  return {};
}

Result<> RedisTranslator::add_save_points(std::string_view text) {
  // Compose files often pass the quotes of --save "" on to the server.
  const auto points = parse_save_points(text == "\"\"" || text == "''" ? "" : text);
  if (!points) {
    redis_.ignored.insert("save");  // release 1.2 started with any value
    return {};
  }
  if (!redis_.save_points || points->empty()) redis_.save_points.emplace();
  redis_.save_points->insert(redis_.save_points->end(), points->begin(), points->end());
  return {};
}

Result<> RedisTranslator::disable_command(const Values& values) {
  if (values.size() != 2 || !values[1].empty()) {
    return wrong(
        "a command can only be disabled, with the new name \"\"; to reserve it for an "
        "administrator, deny it to others, as in 'user default on >PASSWORD ~* &* +@all -config'");
  }
  redis_.disabled_commands.emplace_back(values[0]);
  if (CommandTable::instance().find(values[0]) == nullptr)
    redis_.ignored.insert(fmt::format("rename-command {}", values[0]));
  return {};
}

Result<> RedisTranslator::set_bind(std::string_view addresses) {
  redis_.bind.clear();
  for (const std::string_view address : split_words(addresses, " ")) {
    const std::string_view host = address.substr(address.starts_with('-') ? 1 : 0);
    if (host != "*" && host != "::*" && !is_host(host)) {
      return wrong(fmt::format("'{}' is not an IP address or a hostname", host));
    }
    redis_.bind.emplace_back(address);
  }
  if (redis_.bind.empty()) return wrong("expected an address; to disable TCP, use 'port 0'");
  return {};
}

Result<> RedisTranslator::set_option(std::string_view name, const std::string& value) {
  if (name == "include") return include(value);
  if (name == "port") {
    redis_.port = RAFTKV_TRY(parse_tcp_port(value));
  } else if (name == "tls-port") {
    redis_.tls_port = RAFTKV_TRY(parse_tcp_port(value));
  } else if (name == "appendonly") {
    redis_.appendonly = RAFTKV_TRY(parse_yes_or_no(value));
  } else if (name == "aof-load-truncated") {
    redis_.aof_load_truncated = RAFTKV_TRY(parse_yes_or_no(value));
  } else if (name == "daemonize") {
    redis_.daemonize = RAFTKV_TRY(parse_yes_or_no(value));
  } else if (name == "supervised") {
    const bool systemd = same_word(value, "systemd") || same_word(value, "auto");
    if (!systemd && !same_word(value, "no")) return wrong("expected no, systemd or auto");
    redis_.supervised = systemd && std::getenv("NOTIFY_SOCKET") != nullptr;
  } else if (name == "dir") {
    if (std::error_code unused; !std::filesystem::is_directory(redis_.in_dir(value), unused)) {
      return wrong(fmt::format("'{}' is not an accessible directory", value));
    }
    redis_.dir = redis_.in_dir(value);
  } else {
    const std::map<std::string_view, std::string*> paths = {
        {"dbfilename", &redis_.dbfilename},
        {"appenddirname", &redis_.appenddirname},
        {"appendfilename", &redis_.appendfilename},
        {"logfile", &redis_.logfile},
        {"pidfile", &redis_.pidfile}};
    *paths.at(name) = value;
  }
  return {};
}

}  // namespace

std::string RedisOptions::in_dir(const std::string& path) const {
  return path.empty() ? path : (std::filesystem::path(dir) / path).string();
}

std::string RedisOptions::instance_name() const {
  const RedisOptions defaults;
  std::string name = dbfilename.empty() ? defaults.dbfilename : dbfilename;
  if (appenddirname != defaults.appenddirname) name += "+" + appenddirname;
  if (appendfilename != defaults.appendfilename) name += "+" + appendfilename;
  std::ranges::replace(name, '/', '+');
  return name;
}

TranslatedArguments translate_redis_arguments(std::span<const std::string> arguments) {
  return RedisTranslator().translate(arguments);
}

}  // namespace raftkv::server
