// Settings of Redis that have no effect here, such as hash-max-listpack-entries or hz. Applications
// (and Redis's test suite) set them and read them back.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/core/settings.h"

namespace raftkv::server {

class InertSettings {
 public:
  InertSettings();

  // Adds those that are `wanted`; without a filter, all.
  void add_to(std::vector<Setting>& settings, const SettingFilter& wanted = nullptr) const;
  static bool has(std::string_view name);
  // For docs/reference/settings.md. has() must be true for `name`.
  static std::string_view why_inert(std::string_view name);
  // `name` must be one for which has() is true. The error is only the reason, in Redis's words.
  Result<> change(std::string_view name, std::string_view value);

 private:
  std::map<std::string_view, int64_t> values_;  // by InertSettingSpec::name, not by the former one
};

}  // namespace raftkv::server
