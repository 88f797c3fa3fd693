// Who may connect to the process: users, passwords and certificates for clients, and the secrets of
// peers.
#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>

#include <utility>

#include "server/auth/passwords.h"
#include "server/auth/user_files.h"
#include "server/process/server.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

bool others_can_read(const std::string& file) {
  struct stat facts = {};
  return ::stat(file.c_str(), &facts) == 0 && (facts.st_mode & S_IROTH) != 0;
}

std::string secret_is_needed() {
  return fmt::format("a node with peers needs a cluster secret, or anybody could act as a peer: {}",
                     kSecretAdvice);
}

}  // namespace

std::expected<void, std::string> Server::read_secret_files() {
  if (auto opened = open_secrets(); !opened) return opened;
  auto certificates = Certificates().renewed(config_.tls, std::nullopt);
  if (!certificates) return std::unexpected(certificates.error());
  certificates_ = std::move(*certificates);
  // It is read again later. Here a mistake in it counts as a wrong setting.
  if (auto users = read_initial_users(config_.acl_file); !users)
    return std::unexpected(users.error());
  return read_passwords();
}

// For CONFIG SET and SIGHUP. After an error nothing has changed.
std::expected<void, std::string> Server::use_tls(const TlsSettings& settings) {
  auto certificates = certificates_.renewed(settings, now_wall_us() / 1'000'000);
  if (!certificates) return std::unexpected(certificates.error());
  apply_tls(std::move(*certificates));
  return {};
}

void Server::apply_tls(Certificates certificates) {
  certificates_ = std::move(certificates);
  const TlsTerms terms = certificates_.terms();
  clients_->tls().terms = terms;
  process_.tls.expiry_s = static_cast<uint64_t>(terms.context.validity().until_s);
  process_.tls.reload_error.clear();
  const std::lock_guard lock(consensus_lock());
  http_->set_tls(terms);
}

// Compares bytes, not times of change, because mounted secrets are swapped by a link. Reads in
// another thread, because a file system on a network may not answer.
void Server::watch_certificates() {
  process_.tls.failures = clients_->tls().failures;
  process_.tls.plain_clients = clients_->tls().plain_connections();
  if (config_.tls.mode == TlsMode::kOff || std::exchange(reads_certificates_, true)) return;
  const auto found = std::make_shared<std::expected<Certificates, std::string>>();
  const auto read = [found, before = certificates_, now_s = now_wall_us() / 1'000'000] {
    *found = before.renewed(before.settings(), now_s);
  };
  on_pool(&loop_, read, [this, found, before = certificates_] {
    reads_certificates_ = false;
    if (certificates_ != before) return;  // by CONFIG SET or SIGHUP
    if (*found && **found == before) return process_.tls.reload_error.clear();
    if (*found) {
      apply_tls(std::move(**found));
      return tell(Severity::kNote, "settings",
                  "The files for TLS have changed, and new connections use them.");
    }
    if (std::exchange(process_.tls.reload_error, found->error()) == found->error()) return;
    tell(Severity::kError, "settings",
         fmt::format("{}. The previous files for TLS stay in force.", found->error()));
  });
}

std::expected<void, std::string> Server::open_secrets() {
  auto secrets = ClusterSecrets::open(config_.cluster_secret_file);
  if (!secrets) return std::unexpected(secrets.error());
  secrets_.emplace(std::move(*secrets));
  return check_secret_for(config_.members.size());
}

std::expected<void, std::string> Server::check_secret_for(size_t nodes) const {
  const std::string refusal = nodes > 1 || config_.may_join() ? refusal_of_peers() : "";
  if (refusal.empty()) return {};
  return std::unexpected(refusal);
}

std::string Server::refusal_of_peers() const {
  const std::lock_guard lock(consensus_lock());
  return secrets_->empty() ? secret_is_needed() : "";
}

std::expected<void, std::string> Server::read_passwords() {
  Passwords passwords;
  if (!config_.requirepass_file.empty()) {
    auto read = Passwords::read(config_.requirepass_file);
    if (!read) return std::unexpected(read.error());
    passwords = std::move(*read);
  }
  if (!config_.requirepass.empty()) {
    const std::string& file = config_.given.file();
    if (const auto added = passwords.add(config_.requirepass); !added) {
      return std::unexpected(fmt::format("{}: requirepass: {}", file, added.error()));
    }
    if (others_can_read(file)) {
      LOG(WARNING) << file << " has a password, and all users of this machine can read it: chmod "
                   << "o-r " << file;
    }
  }
  auto of_operator = read_operator_passwords(config_.data_dir);
  if (!of_operator) return std::unexpected(of_operator.error());
  passwords_ = {.of_default = passwords.hashes(), .of_operator = std::move(*of_operator)};
  return {};
}

std::expected<void, std::string> Server::reload_passwords(bool settings_accepted) {
  const acl::NodePasswords before = passwords_;
  if (auto read = read_passwords(); !read) {
    return std::unexpected(read.error() + ". The previous passwords stay in force");
  }
  access().set_passwords(passwords_);
  turns_->hurry();
  if (passwords_.of_operator != before.of_operator) {
    tell(Severity::kWarning, "security",
         passwords_.of_operator.empty() ? "SIGHUP: the operator can't log in any more."
                                        : "SIGHUP: the operator can log in from this machine.");
  } else if (!settings_accepted && config_.requirepass_file.empty()) {
    return {};
  } else if (!passwords_.of_default.empty()) {
    const bool count = access().users().in_force().find(acl::kDefaultUser)->nopass();
    tell(count ? Severity::kNote : Severity::kWarning, "settings",
         fmt::format("SIGHUP: the passwords in {} {}",
                     settings_accepted ? "the files" : config_.requirepass_file,
                     count ? "count from now on; clients that are connected stay so"
                           : "do not count, because the user default has its own (ACL SETUSER)"));
  } else if (!before.of_default.empty() && !access().password_required()) {
    tell(Severity::kWarning, "settings",
         "SIGHUP: clients need no password from now on: requirepass is no longer in the settings");
  } else if (config_.given.file().empty()) {
    LOG(INFO) << "SIGHUP: there is nothing to read again";
  }
  return {};
}

std::expected<void, std::string> Server::start_users() {
  auto read = read_users_at_start(config_.data_dir, config_.acl_file, replica_->state().users());
  if (!read) return read;
  access().set_passwords(passwords_);
  access().denials().set_length_max(config_.acl_log_length);
  access().audit().set_tell(
      [this](Severity severity, const std::string& text) { tell(severity, "security", text); });
  if (!config_.acl_file.empty() && access().users().remembers()) {
    LOG(INFO) << "the cluster has users of its own, so --aclfile counts only for ACL LOAD";
  }
  if (!passwords_.of_operator.empty()) {
    tell(Severity::kWarning, "security",
         "The operator can log in from this machine. When that is no longer needed, remove " +
             config_.data_dir + "/operator_password and send SIGHUP.");
  }
  user_watch_.emplace(&loop_, *this, config_.data_dir);
  standby_accounts_ = access().accounts();
  return {};
}

void Server::follow_users() {
  if (!user_watch_->follow(monitor_->caught_up() || replica_->executor().is_current())) return;
  const std::lock_guard lock(consensus_lock());
  standby_accounts_ = access().accounts();
}

std::expected<std::string, std::string> Server::read_acl_file() const {
  return config_.acl_file.empty() ? Host::read_acl_file() : read_acl_text(config_.acl_file);
}

std::expected<void, std::string> Server::write_acl_file(std::string_view text) {
  if (config_.acl_file.empty()) return Host::write_acl_file(text);
  return without_code(storage::replace_file(config_.acl_file, text, S_IRUSR | S_IWUSR));
}

}  // namespace raftkv::server
