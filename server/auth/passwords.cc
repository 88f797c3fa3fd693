#include "server/auth/passwords.h"

#include <fmt/format.h>

#include <cerrno>
#include <fstream>
#include <sstream>
#include <system_error>

#include "server/command/acl/user.h"

namespace raftkv::server {

namespace {

constexpr size_t kPasswordFileBytesMax = 16384;
constexpr size_t kPasswordBytesMax = 512;
constexpr size_t kPasswordsMax = 16;

}  // namespace

Result<Passwords> Passwords::read(const std::string& file, std::string_view prefix) {
  const auto wrong = [&](std::string_view what) {
    return std::unexpected(fmt::format("{}{}: {}", prefix, file, what));
  };
  errno = 0;
  std::ifstream stream(file, std::ios::binary);
  if (!stream) return wrong(std::generic_category().message(errno != 0 ? errno : EIO));
  std::string text(kPasswordFileBytesMax + 1, '\0');
  stream.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(stream.gcount()));
  if (text.size() > kPasswordFileBytesMax)
    return wrong("the file is too large to be a password file");
  Passwords passwords;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty()) continue;
    if (const auto added = passwords.add(line); !added) return wrong(added.error().text);
  }
  if (!passwords.required())
    return wrong("the file contains no password; add one password per line");
  return passwords;
}

Result<> Passwords::add(std::string_view password) {
  if (password.size() > kPasswordBytesMax) {
    return std::unexpected(fmt::format("a password is longer than {} bytes", kPasswordBytesMax));
  }
  if (hashes_.size() == kPasswordsMax) {
    return std::unexpected(fmt::format("at most {} passwords are allowed", kPasswordsMax));
  }
  hashes_.push_back(acl::hash_password(password));
  return {};
}

}  // namespace raftkv::server
