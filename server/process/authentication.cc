#include "server/process/authentication.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>

#include <mutex>
#include <utility>

#include "server/auth/passwords.h"
#include "server/auth/user_files.h"

namespace raftkv::server {
namespace {

bool others_can_read(const std::string& file) {
  struct stat file_stat = {};
  return ::stat(file.c_str(), &file_stat) == 0 && (file_stat.st_mode & S_IROTH) != 0;
}

std::string secret_is_needed() {
  return fmt::format(
      "a node with peers requires a cluster secret, so that nobody can impersonate a peer; {}",
      kSecretAdvice);
}

}  // namespace

Authentication::Authentication(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                               TurnLoop& turns, const ReplicaSlot& replica, EventReporter& events)
    : config_(config),
      loop_(loop),
      peer_loop_(peer_loop),
      turns_(turns),
      replica_(replica),
      events_(events) {}

Result<> Authentication::read_cluster_secrets() {
  auto secrets = RAFTKV_TRY(ClusterSecrets::open(config_.cluster_secret_file));
  secrets_.emplace(std::move(secrets));
  return require_secret_for_cluster_size(config_.members.size());
}

void Authentication::add_peer_callbacks(PeerOptions& options) {
  options.secrets = [this] { return secrets_->current(); };
}

Result<> Authentication::require_secret_for_cluster_size(size_t nodes) const {
  const std::string refusal = nodes > 1 || config_.may_join() ? why_peers_impossible() : "";
  if (refusal.empty()) return {};
  return std::unexpected(refusal);
}

std::string Authentication::why_peers_impossible() const {
  const std::lock_guard lock(peer_loop_.lock());
  return secrets_->empty() ? secret_is_needed() : "";
}

Result<> Authentication::read_client_files() {
  // Only validates the ACL file, so that a mistake is a configuration error. start_users() loads
  // it.
  if (acl::Users users; !config_.acl_file.empty()) {
    RAFTKV_TRY(read_users_at_start(config_.data_dir, config_.acl_file, "", users));
  }
  return read_passwords();
}

Result<> Authentication::read_passwords() {
  Passwords passwords;
  if (!config_.requirepass_file.empty()) {
    auto read = RAFTKV_TRY(Passwords::read(config_.requirepass_file));
    passwords = std::move(read);
  }
  if (!config_.requirepass.empty()) {
    const std::string& file = config_.given.file();
    if (const auto added = passwords.add(config_.requirepass); !added) {
      return std::unexpected(
          config_.given.with_location({"requirepass", "--requirepass: " + added.error().text}));
    }
    if (others_can_read(file)) {
      LOG(WARNING) << file
                   << " contains a password but is world-readable; to fix this, run: chmod o-r "
                   << file;
    }
  }
  auto operator_hashes = RAFTKV_TRY(read_operator_passwords(config_.data_dir));
  passwords_ = {.default_user_hashes = passwords.hashes(),
                .operator_hashes = std::move(operator_hashes)};
  return {};
}

Result<> Authentication::reload_passwords(bool settings_accepted) {
  const acl::NodePasswords before = passwords_;
  if (auto read = read_passwords(); !read) {
    return std::unexpected(read.error().text + ". The previous passwords remain in effect");
  }
  replica_->access().set_passwords(passwords_);
  turns_.request_turn();
  if (passwords_.operator_hashes != before.operator_hashes) {
    events_.audit(Severity::kWarning,
                  passwords_.operator_hashes.empty()
                      ? "SIGHUP: operator login is now disabled."
                      : "SIGHUP: operator login is now enabled for local connections.");
  } else if (!settings_accepted && config_.requirepass_file.empty()) {
    return {};
  } else if (!passwords_.default_user_hashes.empty()) {
    const bool count = replica_->access().users().in_force().find(acl::kDefaultUser)->nopass();
    events_.report(
        count ? Severity::kNote : Severity::kWarning, "settings",
        fmt::format(
            "SIGHUP: the passwords in {} {}",
            settings_accepted ? "the configured files" : config_.requirepass_file,
            count ? "are now in effect; existing connections stay open"
                  : "are ignored, because the default user's passwords were set with ACL SETUSER"));
  } else if (!before.default_user_hashes.empty() && !replica_->access().password_required()) {
    events_.report(
        Severity::kWarning, "settings",
        "SIGHUP: requirepass was removed from the settings, so clients no longer need a password");
  } else if (config_.given.file().empty()) {
    LOG(INFO) << "SIGHUP: there are no files to reload";
  }
  return {};
}

acl::Accounts Authentication::accounts_at_start(bool has_log) const {
  acl::Users users;
  const auto read =
      read_users_at_start(config_.data_dir, config_.acl_file, config_.given.redis().users, users);
  const bool locked = !read || (has_log && read->file == UsersFile::kMissing);
  return {users.in_force(), passwords_, locked};
}

Result<> Authentication::start_users(Host& host) {
  auto read = RAFTKV_TRY(read_users_at_start(
      config_.data_dir, config_.acl_file, config_.given.redis().users, replica_->state().users()));
  if (!read.warning.empty()) LOG(WARNING) << read.warning;
  // The file exists from the first start on, so that its absence means that it was lost.
  if (read.file == UsersFile::kMissing && replica_->consensus().status().last == 0) {
    RAFTKV_TRY(write_applied_users(config_.data_dir, 0, ""));
    read.file = UsersFile::kInitial;
  } else if (read.file == UsersFile::kMissing) {
    events_.audit(Severity::kWarning,
                  config_.data_dir +
                      "/users is missing. Only the 'operator' user can log in until this node has "
                      "resynced the users from the cluster.");
  }
  replica_->access().set_passwords(passwords_);
  replica_->access().denials().set_length_max(config_.acl_log_length);
  replica_->access().audit().set_sink([this](Severity severity, const acl::Audit::Record& record) {
    events_.audit(severity, record.text, record.summary);
  });
  if (!passwords_.operator_hashes.empty()) {
    events_.audit(
        Severity::kWarning,
        "Operator login is enabled for local connections. When you no longer need it, remove " +
            config_.data_dir + "/operator_password and send SIGHUP.");
  }
  user_watch_.emplace(loop_, host, *replica_, config_.data_dir, read.file, config_.may_join());
  standby_accounts_ = replica_->access().accounts();
  return {};
}

void Authentication::apply_user_changes() {
  if (!user_watch_->follow()) return;
  const std::lock_guard lock(peer_loop_.lock());
  standby_accounts_ = replica_->access().accounts();
}

}  // namespace raftkv::server
