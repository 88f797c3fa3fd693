#include "server/auth/user_files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "base/parse_number.h"
#include "server/auth/passwords.h"
#include "server/command/acl/acl_file.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

// The size limit for an ACL file. Comments and overridden rules can make the file larger than the
// users that it defines.
constexpr size_t kUserFileBytesMax = 4 * acl::kUsersBytesMax;

std::string applied_users_path(const std::string& data_dir) {
  return data_dir + "/users";
}

Result<std::string> read_user_file(const std::string& path) {
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(path, error);
  if (error) return std::unexpected(fmt::format("{}: {}", path, error.message()));
  if (size > kUserFileBytesMax) {
    return std::unexpected(fmt::format("{} is larger than {} bytes", path, kUserFileBytesMax));
  }
  std::string text(size, '\0');
  std::ifstream stream(path, std::ios::binary);
  if (stream.read(text.data(), static_cast<std::streamsize>(size))) return text;
  return std::unexpected(fmt::format("could not read {}", path));
}

Result<UsersFile> remember_applied_users(const std::string& path, acl::Users& users) {
  if (std::error_code error; !std::filesystem::exists(path, error) && !error)
    return UsersFile::kMissing;
  const auto text = RAFTKV_TRY(read_user_file(path));
  const size_t end = text.find('\n');
  uint64_t index = 0;
  auto applied = acl::UserSet::decode(std::string_view(text).substr(end + 1));
  if (end == std::string::npos || !parse_number(text.substr(0, end), index) || !applied) {
    return std::unexpected(
        fmt::format("{} is damaged. Remove the file; this node will then refuse clients until it "
                    "has resynced the users from the cluster",
                    path));
  }
  if (applied->changes != 0) users.remember(std::move(*applied), index);
  return index == 0 ? UsersFile::kInitial : UsersFile::kApplied;
}

uint64_t no_user_id(std::string_view) {
  return 0;
}

// The users of the `user` directives or of the aclfile; only `default` if there are neither.
Result<acl::UserSet> read_initial_users(const std::string& acl_file, std::string_view directives) {
  if (!directives.empty()) return acl::parse_acl_file(directives, no_user_id);
  if (acl_file.empty()) return acl::UserSet();
  const auto text = RAFTKV_TRY(read_acl_text(acl_file));
  auto users = acl::parse_acl_file(text, no_user_id);
  if (!users) return std::unexpected(fmt::format("--aclfile={}, {}", acl_file, users.error().text));
  return std::move(*users);
}

}  // namespace

Result<std::string> read_acl_text(const std::string& acl_file) {
  auto text = read_user_file(acl_file);
  if (!text) return std::unexpected("--aclfile=" + text.error().text);
  return text;
}

Result<std::vector<std::string>> read_operator_passwords(const std::string& data_dir) {
  const std::string path = data_dir + "/operator_password";
  struct stat info = {};
  if (::stat(path.c_str(), &info) != 0) return {};
  if ((info.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    return std::unexpected(fmt::format(
        "{0} is accessible to other users; restrict its permissions: chmod 600 {0}", path));
  }
  const auto passwords = RAFTKV_TRY(Passwords::read(path, ""));
  return passwords.hashes();
}

Result<> write_applied_users(const std::string& data_dir, uint64_t index,
                             const std::string& encoded) {
  return storage::replace_file(applied_users_path(data_dir), std::to_string(index) + "\n" + encoded,
                               S_IRUSR | S_IWUSR);
}

Result<UsersAtStart> read_users_at_start(const std::string& data_dir, const std::string& acl_file,
                                         std::string_view directives, acl::Users& users) {
  const auto file = RAFTKV_TRY(remember_applied_users(applied_users_path(data_dir), users));
  auto initial = read_initial_users(acl_file, directives);
  if (initial) {
    users.set_initial(std::move(*initial));
    return UsersAtStart{file};
  }
  if (!users.remembers()) return std::unexpected(initial.error());
  // Should the cluster's users be lost after all, nobody is let in.
  users.set_initial(*acl::parse_acl_file("user default off", no_user_id));
  return UsersAtStart{file, initial.error().text +
                                ". Starting anyway with the users stored in the cluster; run ACL "
                                "SAVE to write a valid file"};
}

}  // namespace raftkv::server
