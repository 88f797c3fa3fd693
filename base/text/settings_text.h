// Reads a node's settings file, with lines 'name = value' and comments, for the server and for
// raftkv-cli. Names and values are not checked here.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <fstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "base/error.h"

namespace raftkv::settings_text {

struct Line {
  size_t number = 0;  // from 1
  std::string name;
  std::string value;
};

// Reads a settings file of at most 1 MiB. The error is only the reason, without the path.
inline Result<std::string> read(const std::string& path) {
  constexpr size_t kBytesMax = 1 << 20;
  errno = 0;
  std::ifstream stream(path, std::ios::binary);
  std::string text(kBytesMax + 1, '\0');
  stream.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!stream.is_open() || stream.bad()) {
    return std::unexpected(std::generic_category().message(errno != 0 ? errno : EIO));
  }
  text.resize(static_cast<size_t>(stream.gcount()));
  if (text.size() > kBytesMax) return std::unexpected("the settings file is larger than 1 MiB");
  return text;
}

inline std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find('\n', begin), text.size());
    lines.push_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return lines;
}

inline std::string_view trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r";
  const size_t begin = text.find_first_not_of(kBlanks);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kBlanks) + 1 - begin);
}

// Strips a trailing comment. A '#' inside of a word does not start one, because a path may contain
// it.
inline std::string_view without_comment(std::string_view line) {
  for (size_t at = line.find('#'); at != std::string_view::npos; at = line.find('#', at + 1)) {
    if (at == 0 || line[at - 1] == ' ' || line[at - 1] == '\t') return line.substr(0, at);
  }
  return line;
}

// Parses 'name = value'; both are empty for a blank or comment line. The error does not quote the
// line, which may be Redis's "requirepass PASSWORD".
inline Result<Line> parse_line(std::string_view line) {
  const std::string_view words = trimmed(without_comment(line));
  if (words.empty()) return Line{};
  const size_t equals = words.find('=');
  const std::string_view name = trimmed(words.substr(0, equals));
  if (equals == std::string_view::npos || name.find_first_of(" \t") != std::string_view::npos) {
    return std::unexpected("invalid syntax: expected 'name = value'");
  }
  return Line{.number = 0,
              .name = std::string(name),
              .value = std::string(trimmed(words.substr(equals + 1)))};
}

// The lines that have a setting. The error begins with `path` and the number of the line.
inline Result<std::vector<Line>> parse(const std::string& path, std::string_view text) {
  std::vector<Line> settings;
  size_t number = 0;
  for (const std::string_view line : lines_of(text)) {
    const auto wrong = [&](const std::string& what) {
      return std::unexpected(fmt::format("{}:{}: {}", path, number, what));
    };
    ++number;
    auto setting = parse_line(line);
    if (!setting) return wrong(setting.error().text);
    if (setting->name.empty() && setting->value.empty()) continue;
    const auto before = std::ranges::find(settings, setting->name, &Line::name);
    if (before != settings.end()) {
      return wrong(fmt::format("{} is already set on line {}", setting->name, before->number));
    }
    setting->number = number;
    settings.push_back(std::move(*setting));
  }
  return settings;
}

}  // namespace raftkv::settings_text
