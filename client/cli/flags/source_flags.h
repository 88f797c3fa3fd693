// The flags that say how to reach the source of a migration.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "client/cli/flags/tls_flags.h"
#include "client/migrate/source/redis_source.h"

namespace raftkv::client {

class SourceFlags {
 public:
  // `required`: the command has no default for --from.
  void declare(Flags& flags, bool required);
  // Reads the files that the flags name. `default_from` is used if --from is missing.
  Result<RedisSource::Options> options(const PrintWarning& warn,
                                       const std::string& default_from = "");

 private:
  std::string from_;
  std::string user_;
  std::string password_file_;
  TlsFlags tls_{"from_"};
  int64_t timeout_s_ = 60;
};

}  // namespace raftkv::client
