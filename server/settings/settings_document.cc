// Prints docs/reference/settings.md from the tables of settings.
#include <fmt/format.h>

#include "server/command/config/shared_setting.h"
#include "server/settings/inert_settings.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kPreface =
    "# Settings\n\n"
    "Generated from the tables of settings by `raftkv-server --print_settings_md`; do not edit.\n\n"
    "## Settings of one node\n\n"
    "A setting is given as a flag, `--name=value`, or as a line `name = value` in the file that "
    "`--config` names; see [configuration.md](../operating/configuration.md). Sizes may have the "
    "units `KiB`, `MiB` and `GiB`. Settings with *at once* can be changed while a node runs: by a "
    "change of the file and SIGHUP, or by `CONFIG SET`. A change by `CONFIG SET` is lost at the "
    "next start, unless `CONFIG REWRITE` writes it into the file. `CONFIG GET` and `CONFIG SET` "
    "take the name in the second column.\n\n"
    "A default with (\\*) is halved if the process may use less than 3 GiB of memory, and again "
    "below 1.5 GiB and below 768 MiB.\n\n"
    "| setting | name in `CONFIG` | default | limits | unit | changes | meaning |\n"
    "| --- | --- | --- | --- | --- | --- | --- |\n";

constexpr std::string_view kSharedPreface =
    "\n## Settings of the whole cluster\n\n"
    "These settings are replicated: all nodes have the same values, even after a restart. They "
    "can't be given as flags or in the file. Set them by `CONFIG SET`, on the leader "
    "or at the port of `--standalone_listen`.\n\n"
    "| name in `CONFIG` | default | meaning |\n"
    "| --- | --- | --- |\n";

constexpr std::string_view kInertPreface =
    "\n## Settings without effect\n\n"
    "Applications set these Redis settings, so `CONFIG SET` takes them and `CONFIG GET` shows them "
    "until the node restarts. They change nothing here.\n\n"
    "| name in `CONFIG` | default | why it has no effect |\n"
    "| --- | --- | --- |\n";

bool has_limits(const SettingSpec& spec) {
  return (spec.kind == SettingSpec::Kind::kNumber || spec.kind == SettingSpec::Kind::kBytes) &&
         (spec.min != 0 || spec.max != UINT64_MAX);
}

std::string default_text_of(const SettingSpec& spec) {
  if (!spec.default_description.empty()) return std::string(spec.default_description);
  if (spec.scales_down) return fmt::format("{} (\\*)", spec.default_value);
  return spec.default_value.empty() ? "empty" : std::string(spec.default_value);
}

std::string config_names_of(const SettingSpec& spec) {
  std::string names = fmt::format("`{}`", spec.config_name());
  if (!spec.redis_alias.empty()) names += fmt::format(" or `{}`", spec.redis_alias);
  return names;
}

std::string_view when_it_changes(const SettingSpec& spec) {
  if (spec.change != SettingSpec::Change::kAtOnce) return "";
  return spec.kind == SettingSpec::Kind::kSecret ? "by SIGHUP only" : "at once";
}

}  // namespace

std::string settings_markdown() {
  std::string text(kPreface);
  for (const SettingSpec& spec : setting_table()) {
    text +=
        fmt::format("| `{}` | {} | {} | {} | {} | {} | {} |\n", spec.name, config_names_of(spec),
                    default_text_of(spec), has_limits(spec) ? limits_text(spec) : "", spec.unit,
                    when_it_changes(spec), spec.meaning);
  }
  text += kSharedPreface;
  for (const std::string_view name : SharedSettingValues::names()) {
    const std::string default_value = SharedSettingValues().text(name);
    text +=
        fmt::format("| `{}` | {} | {} |\n", name, default_value.empty() ? "empty" : default_value,
                    SharedSettingValues::meaning(name));
  }
  text += kInertPreface;
  std::vector<Setting> inert;
  InertSettings().add_to(inert);
  for (const Setting& setting : inert) {
    text += fmt::format("| `{}` | {} | {} |\n", setting.name, setting.value,
                        InertSettings::why_inert(setting.name));
  }
  return text;
}

}  // namespace raftkv::server
