#include "server/settings/settings_file.h"

#include <fmt/format.h>

#include <climits>
#include <string_view>

#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

Result<std::string> read_text(const std::string& path) {
  auto text = settings_text::read(path);
  if (!text) return std::unexpected(fmt::format("--config={}: {}", path, text.error().text));
  return text;
}

}  // namespace

Result<std::vector<SettingLine>> read_settings_file(const std::string& path) {
  const auto text = RAFTKV_TRY(read_text(path));
  return settings_text::parse(path, text);
}

Result<> rewrite_settings_file(const std::string& path,
                               const std::map<std::string, std::string>& values) {
  for (const auto& [name, value] : values) {
    const auto read = settings_text::parse_line(fmt::format("{} = {}", name, value));
    if (read && read->value == value && !value.contains('\n') && value.size() <= PATH_MAX) continue;
    return std::unexpected(
        fmt::format("cannot save the value of {}: the value is too long, contains a line break, "
                    "starts or ends with whitespace, or has whitespace before a '#'",
                    name));
  }
  const auto before = RAFTKV_TRY(read_text(path));
  std::map<std::string, std::string> missing = values;
  std::string text;
  for (const std::string_view line : settings_text::lines_of(before)) {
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
  return storage::replace_file(path, text);
}

}  // namespace raftkv::server
