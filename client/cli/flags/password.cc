#include "client/cli/flags/password.h"

#include <cstdlib>

#include "client/credentials.h"

namespace raftkv::client {

Result<std::string> find_password(const std::string& file,
                                  std::initializer_list<const char*> variables) {
  if (!file.empty()) return read_password(file);
  for (const char* name : variables) {
    const char* value = std::getenv(name);
    if (value != nullptr && *value != '\0') return value;
  }
  return "";
}

}  // namespace raftkv::client
