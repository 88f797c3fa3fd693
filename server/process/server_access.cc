// Who may connect to the process: the passwords of clients, and the secrets of peers.
#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>

#include <utility>

#include "server/process/server.h"

namespace raftkv::server {
namespace {

bool others_can_read(const std::string& file) {
  struct stat facts = {};
  return ::stat(file.c_str(), &facts) == 0 && (facts.st_mode & S_IROTH) != 0;
}

std::string secret_is_needed() {
  return fmt::format(
      "a node with a password and peers needs a cluster secret, or any process of this machine "
      "could act as a peer and write without the password: {}",
      kSecretAdvice);
}

}  // namespace

std::expected<void, std::string> Server::read_secret_files() {
  if (auto opened = open_secrets(); !opened) return opened;
  return read_passwords();
}

// A peer can change all data. So a password protects nothing if peers need no secret.
std::expected<void, std::string> Server::check_secret_for(const Passwords& passwords) const {
  const std::lock_guard lock(consensus_lock());
  const size_t nodes = replica_ != nullptr ? members().size() : config_.members.size();
  if (!passwords.required() || !secrets_->empty() || (nodes == 1 && !config_.join)) return {};
  return std::unexpected(secret_is_needed());
}

std::string Server::refusal_of_peers() const {
  const std::lock_guard lock(consensus_lock());
  return passwords_.required() && secrets_->empty() ? secret_is_needed() : "";
}

std::vector<std::string> Server::peer_secrets() {
  if (secrets_->empty() && passwords_.required()) return {ClusterSecrets::unknown_to_all()};
  return secrets_->current();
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
  if (auto safe = check_secret_for(passwords); !safe) return safe;
  const std::lock_guard lock(consensus_lock());
  passwords_ = std::move(passwords);
  return {};
}

}  // namespace raftkv::server
