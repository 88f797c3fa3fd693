// The settings that a node gets from the command line, and from the file that --config names. If
// both have a setting, the command line has priority.
//
// Unknown names and bad values are errors. Otherwise a node could run without its password because
// of a spelling mistake.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {

class GivenSettings {
 public:
  // Also sets the flags that are not settings. The error is one line. It begins with the file and
  // the line number if the mistake is in the file.
  static Result<GivenSettings> read(std::vector<std::string> arguments);
  // Reads the same arguments and the file again. The file may have changed.
  Result<GivenSettings> read_again() const { return read(arguments_); }
  // The settings that read_again() would return if the file had these values, by name.
  GivenSettings with_lines(const std::map<std::string, std::string>& values) const;

  // The given text of the setting, or its default.
  std::string text(const SettingSpec& spec) const;
  const std::string& file() const { return file_; }  // empty: none
  // Adds the file and the line number to an error that begins with "--name", if the value of that
  // setting comes from the file.
  std::string with_location(const std::string& error) const;
  // The names of the settings that the file has changed, added or removed since `before`.
  std::vector<std::string> changed_since(const GivenSettings& before) const;

  // All settings and flags with their defaults, in groups, for --help. packaging/manuals.py reads
  // this text.
  static std::string help();

 private:
  struct Line {
    size_t number = 0;
    std::string value;
  };

  Result<> read_arguments();
  Result<> read_file();

  std::vector<std::string> arguments_;
  std::map<std::string, std::string, std::less<>> command_line_;  // settings on the command line
  std::string file_;
  std::map<std::string, Line, std::less<>> lines_;  // settings that only the file has
};

}  // namespace raftkv::server
