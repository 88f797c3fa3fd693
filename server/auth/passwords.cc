#include "server/auth/passwords.h"

#include <fmt/format.h>

#include <cerrno>
#include <fstream>
#include <sstream>
#include <system_error>

namespace raftkv::server {

namespace {

constexpr size_t kPasswordFileBytesMax = 16384;
constexpr size_t kPasswordBytesMax = 512;
constexpr size_t kPasswordsMax = 16;

// Takes the same time wherever the two texts differ. Otherwise the time of a refusal would show how
// much of a guess was right.
bool same_secret(std::string_view given, std::string_view secret) {
  unsigned difference = given.size() == secret.size() ? 0 : 1;
  for (size_t i = 0; i < given.size(); ++i) {
    difference |= static_cast<unsigned char>(given[i] ^ secret[i % secret.size()]);
  }
  return difference == 0;
}

}  // namespace

std::expected<Passwords, std::string> Passwords::read(const std::string& file) {
  const auto wrong = [&file](std::string_view what) {
    return std::unexpected(fmt::format("--requirepass_file={}: {}", file, what));
  };
  errno = 0;
  std::ifstream stream(file, std::ios::binary);
  if (!stream) return wrong(std::generic_category().message(errno != 0 ? errno : EIO));
  std::string text(kPasswordFileBytesMax + 1, '\0');
  stream.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(stream.gcount()));
  if (text.size() > kPasswordFileBytesMax)
    return wrong("this is not a file of passwords: it is too large");
  Passwords passwords;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty()) continue;
    if (const auto added = passwords.add(std::move(line)); !added) return wrong(added.error());
  }
  if (!passwords.required()) return wrong("there is no password in it; write one into a line");
  return passwords;
}

std::expected<void, std::string> Passwords::add(std::string password) {
  if (password.size() > kPasswordBytesMax) {
    return std::unexpected(fmt::format("a password has more than {} bytes", kPasswordBytesMax));
  }
  if (accepted_.size() == kPasswordsMax) {
    return std::unexpected(fmt::format("there are more than {} passwords", kPasswordsMax));
  }
  accepted_.push_back(std::move(password));
  return {};
}

bool Passwords::accept(std::string_view given) const {
  if (!required()) return true;
  if (given.size() > kPasswordBytesMax) return false;
  bool accepted = false;
  for (const std::string& secret : accepted_) accepted |= same_secret(given, secret);
  return accepted;
}

}  // namespace raftkv::server
