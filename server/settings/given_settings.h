// The settings that a node is given. In order of priority: the command line, a redis.conf, the
// container image's flags (RAFTKV_IMAGE_FLAGS), and the file that --config names.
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
#include "server/settings/config_error.h"
#include "server/settings/redis_arguments.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {

class GivenSettings {
 public:
  // Values by the names of their settings.
  using Values = std::map<std::string, std::string, std::less<>>;

  // Also sets the flags that are not settings. The error has one line for each mistake, which
  // begins with the file and the line number if the mistake is in a file.
  static Result<GivenSettings> read(const std::vector<std::string>& arguments);
  // Reads the file of --config again, which may have changed.
  Result<GivenSettings> read_again() const;
  // The settings that read_again() would return if the file had these values, by name.
  GivenSettings with_lines(const std::map<std::string, std::string>& values) const;

  // The given text of the setting, or its default.
  std::string text(const SettingSpec& spec) const;
  // True if the user, and not the image, has given this setting.
  bool has(std::string_view name) const {
    return command_line_.contains(name) || lines_.contains(name);
  }
  // The cluster-wide settings, as SharedSettings::exact_text() formats them.
  const Values& cluster_wide() const { return cluster_wide_; }
  const RedisOptions& redis() const { return redis_; }
  // True if any flag is not written as redis-server would accept it.
  bool has_own_flags() const { return has_own_flags_; }
  bool is_in_image() const { return !image_flags_.empty(); }
  const std::string& file() const { return file_; }  // empty: none
  // The error's text, preceded by the file and line number if its setting comes from a file.
  std::string with_location(const ConfigError& error) const;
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

  Result<> read_flag(std::span<const TranslatedArguments::Argument>& arguments);
  void read_file(std::vector<std::string>& errors);
  Result<> read_line(const std::string& name, const Line& line);
  void read_image_flags();

  RedisOptions redis_;
  bool has_own_flags_ = false;
  Values command_line_;  // including those of a redis.conf
  Values locations_;     // of these, as in TranslatedArguments
  Values image_flags_;
  Values cluster_wide_;
  std::string file_;
  std::map<std::string, Line, std::less<>> lines_;  // settings that only the file has
};

}  // namespace raftkv::server
