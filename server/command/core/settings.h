// The settings of this node as CONFIG reads and changes them, and its ACL file.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::server {

inline constexpr char kNoAclFile[] =
    "This Redis instance is not configured to use an ACL file. RaftKV does not need one: "
    "changes made with ACL SETUSER are persistent and apply to all nodes";

// A setting as CONFIG shows it, under Redis's name ("maxclients"), or the flag's if Redis has none.
struct Setting {
  std::string name;
  std::string value;
  bool writable = false;  // CONFIG SET may change it at run time
};

using SettingFilter = std::function<bool(std::string_view name)>;

// The current values of the settings that INFO and the health report give as numbers.
struct NumericSettings {
  uint16_t client_port = 0;
  uint64_t clients_max = 0;
  uint64_t io_threads = 0;
  uint64_t memory_max_bytes = 0;  // 0: no limit
  uint64_t snapshot_log_bytes = 0;
  uint64_t leader_priority = 0;
};

// One pair of a CONFIG SET.
struct SettingChange {
  std::string name;  // in lower case
  std::string_view value;
};

// Why a CONFIG SET is refused.
struct SettingError {
  std::string name;
  std::string reason;  // in Redis's words: "argument must be 'yes' or 'no'"
};

// The interface behind CONFIG GET, SET and REWRITE. Errors have no "ERR" prefix. Main thread only.
class Settings {
 public:
  virtual ~Settings() = default;

  // Those whose names are `wanted`. The values of the others are not formatted.
  virtual std::vector<Setting> matching(const SettingFilter& wanted) const = 0;
  std::vector<Setting> all() const {
    return matching([](std::string_view) { return true; });
  }
  virtual NumericSettings numbers() const = 0;
  // The absolute path of the redis.conf; empty if there is none.
  virtual std::string redis_config_file() const { return ""; }
  // Makes all changes or none. Only the result of all changes must be free of conflicts.
  virtual std::expected<void, SettingError> change(std::span<const SettingChange> changes) = 0;
  // Writes the settings that were changed by change() into the configuration file.
  virtual Result<> rewrite() {
    return std::unexpected("The server is running without a config file");
  }

  // The file of the setting `aclfile`.
  virtual Result<std::string> read_acl_file() const { return std::unexpected(kNoAclFile); }
  virtual Result<> write_acl_file(std::string_view) { return std::unexpected(kNoAclFile); }
};

}  // namespace raftkv::server
