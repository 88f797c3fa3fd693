#include "client/cli/flags/source_flags.h"

#include <fmt/format.h>

#include "client/cli/flags/password.h"

namespace raftkv::client {

void SourceFlags::declare(Flags& flags, bool required) {
  const std::string help =
      "the source Redis or Valkey server, as host:port or rediss://host:port; for a Redis Cluster, "
      "specify any one node";
  if (required) {
    flags.required_text("from", &from_, help);
  } else {
    flags.text("from", &from_, help + " (default: the source of the migration)");
  }
  flags.text("from_user", &user_, "the ACL user to authenticate as on the source");
  flags.text("from_password_file", &password_file_,
             "read the source's password from the first line of this file. If omitted, the "
             "environment variable RAFTKV_FROM_PASSWORD is used");
  tls_.declare(flags);
  flags.number("patience_s", &timeout_s_, 1, 3600,
               "time out if the source or the cluster is unresponsive for this many seconds");
}

Result<RedisSource::Options> SourceFlags::options(const PrintWarning& warn,
                                                  const std::string& default_from) {
  const auto url = tls_.read_urls(from_.empty() ? default_from : from_);
  const auto address = url ? parse_address(url->addresses) : std::unexpected(url.error());
  if (!address) return std::unexpected("--from: " + address.error().text);
  const auto password = find_password(password_file_, {"RAFTKV_FROM_PASSWORD"});
  if (!password) {
    return std::unexpected(
        fmt::format("--from_password_file {}: {}", password_file_, password.error().text));
  }
  auto tls = RAFTKV_TRY(tls_.options(warn));
  const std::string& user = url->user.empty() ? user_ : url->user;
  Login login =
      url->password.empty() ? Login(user, *password, password_file_) : Login(user, url->password);
  return RedisSource::Options{.address = *address,
                              .tls = std::move(tls),
                              .login = std::move(login),
                              .timeout = std::chrono::seconds(timeout_s_)};
}

}  // namespace raftkv::client
