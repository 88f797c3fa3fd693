// Reads and writes the file that --config names, with lines 'name = value' and comments. Names and
// values are not checked here.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/text/settings_text.h"

namespace raftkv::server {

using SettingLine = settings_text::Line;

// The error begins with the name of the file, and the number of the line if one is wrong.
Result<std::vector<SettingLine>> read_settings_file(const std::string& path);

// Writes `values` (by name) into the file. A setting keeps its line, and a new one is added at the
// end. Everything else in the file stays the same. The file is replaced as a whole.
Result<> rewrite_settings_file(const std::string& path,
                               const std::map<std::string, std::string>& values);

}  // namespace raftkv::server
