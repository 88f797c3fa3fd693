#include "client/cli/flags/password.h"

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <system_error>

namespace raftkv::client {

Result<std::string> find_password(const std::string& file,
                                  std::initializer_list<const char*> variables) {
  if (file.empty()) {
    for (const char* name : variables) {
      const char* value = std::getenv(name);
      if (value != nullptr && *value != '\0') return value;
    }
    return "";
  }
  errno = 0;
  std::ifstream stream(file);
  if (!stream) return std::unexpected(std::generic_category().message(errno != 0 ? errno : EIO));
  std::string password;
  std::getline(stream, password);
  if (password.ends_with('\r')) password.pop_back();
  if (password.empty()) return std::unexpected("the first line of the file is empty");
  return password;
}

}  // namespace raftkv::client
