#include "server/settings/settings_file.h"

#include <fmt/format.h>

#include <climits>
#include <string_view>

#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

std::expected<std::string, std::string> read_text(const std::string& path) {
  auto text = settings_text::read(path);
  if (!text) return std::unexpected(fmt::format("--config={}: {}", path, text.error()));
  return text;
}

}  // namespace

std::expected<std::vector<SettingLine>, std::string> read_settings_file(const std::string& path) {
  const auto text = read_text(path);
  if (!text) return std::unexpected(text.error());
  return settings_text::parse(path, *text);
}

std::expected<void, std::string> rewrite_settings_file(
    const std::string& path, const std::map<std::string, std::string>& values) {
  for (const auto& [name, value] : values) {
    const auto read = settings_text::parse_line(fmt::format("{} = {}", name, value));
    if (read && read->value == value && !value.contains('\n') && value.size() <= PATH_MAX) continue;
    return std::unexpected(
        fmt::format("the file can't hold the value of {}: it is too long, or has a line break, a "
                    "blank before '#' or a blank at an end",
                    name));
  }
  const auto before = read_text(path);
  if (!before) return std::unexpected(before.error());
  std::map<std::string, std::string> missing = values;
  std::string text;
  for (const std::string_view line : settings_text::lines_of(*before)) {
    const auto setting = settings_text::parse_line(line);
    const auto value = setting ? missing.find(setting->name) : missing.end();
    if (value == missing.end()) {
      text.append(line);
    } else {
      const std::string_view comment = line.substr(settings_text::without_comment(line).size());
      text += fmt::format("{} = {}{}{}", value->first, value->second, comment.empty() ? "" : "  ",
                          comment);
      missing.erase(value);
    }
    text += '\n';
  }
  for (const auto& [name, value] : missing) text += fmt::format("{} = {}\n", name, value);
  return without_code(storage::replace_file(path, text));
}

}  // namespace raftkv::server
