#include "server/settings/settings_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <string_view>
#include <system_error>

#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

constexpr size_t kSettingsFileBytesMax = 1 << 20;

std::string_view trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r";
  const size_t begin = text.find_first_not_of(kBlanks);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kBlanks) + 1 - begin);
}

// A '#' within a word belongs to it: a path may have one.
std::string_view without_comment(std::string_view line) {
  for (size_t at = line.find('#'); at != std::string_view::npos; at = line.find('#', at + 1)) {
    if (at == 0 || line[at - 1] == ' ' || line[at - 1] == '\t') return line.substr(0, at);
  }
  return line;
}

std::expected<std::string, std::string> read_text(const std::string& path) {
  const auto unreadable = [&path](const std::string& why) {
    return std::unexpected(fmt::format("--config={}: {}", path, why));
  };
  errno = 0;
  std::ifstream stream(path, std::ios::binary);
  std::string text(kSettingsFileBytesMax + 1, '\0');
  stream.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!stream.is_open() || stream.bad()) {
    return unreadable(std::generic_category().message(errno != 0 ? errno : EIO));
  }
  text.resize(static_cast<size_t>(stream.gcount()));
  if (text.size() > kSettingsFileBytesMax) {
    return unreadable("a file of settings has 1 MiB at most");
  }
  return text;
}

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find('\n', begin), text.size());
    lines.push_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return lines;
}

// A name and a value; two empty texts if the line has none. The error says what a line looks like.
std::expected<SettingLine, std::string> parse_line(std::string_view line) {
  const std::string_view words = trimmed(without_comment(line));
  if (words.empty()) return SettingLine{};
  const size_t equals = words.find('=');
  if (equals == std::string_view::npos) {
    return std::unexpected(fmt::format("a setting is 'name = value', not '{}'", words));
  }
  return SettingLine{.number = 0,
                     .name = std::string(trimmed(words.substr(0, equals))),
                     .value = std::string(trimmed(words.substr(equals + 1)))};
}

std::expected<std::vector<SettingLine>, std::string> parse_text(const std::string& path,
                                                                std::string_view text) {
  std::vector<SettingLine> settings;
  size_t number = 0;
  for (const std::string_view line : lines_of(text)) {
    const auto wrong = [&](const std::string& what) {
      return std::unexpected(fmt::format("{}:{}: {}", path, number, what));
    };
    ++number;
    auto setting = parse_line(line);
    if (!setting) return wrong(setting.error());
    if (setting->name.empty() && setting->value.empty()) continue;
    const auto before = std::ranges::find(settings, setting->name, &SettingLine::name);
    if (before != settings.end()) {
      return wrong(fmt::format("{} is already set in line {}", setting->name, before->number));
    }
    setting->number = number;
    settings.push_back(std::move(*setting));
  }
  return settings;
}

}  // namespace

std::expected<std::vector<SettingLine>, std::string> read_settings_file(const std::string& path) {
  const auto text = read_text(path);
  if (!text) return std::unexpected(text.error());
  return parse_text(path, *text);
}

std::expected<void, std::string> rewrite_settings_file(
    const std::string& path, const std::map<std::string, std::string>& values) {
  const auto before = read_text(path);
  if (!before) return std::unexpected(before.error());
  std::map<std::string, std::string> missing = values;
  std::string text;
  for (const std::string_view line : lines_of(*before)) {
    const auto setting = parse_line(line);
    const auto value = setting ? missing.find(setting->name) : missing.end();
    if (value == missing.end()) {
      text.append(line);
    } else {
      const std::string_view comment = line.substr(without_comment(line).size());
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
