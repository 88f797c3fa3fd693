#include "client/cli/migrate/live/reverse.h"

#include <fmt/format.h>

#include <thread>

#include "client/cli/password.h"

namespace raftkv::client {

void ReverseReplication::declare(Flags& flags) {
  flags.toggle("reverse", &wanted_,
               "compare all keys first, and afterwards make the old server a replica of the\n"
               "      cluster. That replaces its data");
  flags.text("reverse_to", &to_, "host:port at which it reaches the cluster (default: the leader)");
  flags.text("reverse_user", &user_, "the user as which it logs in there");
  flags.text("reverse_password_file", &password_file_,
             "a file whose first line is the password for that. The old server stores it");
}

Result<> ReverseReplication::prepare(Shards& shards, Target& target, const CommonFlags& common) {
  if (!shards[0].slots.empty()) {
    return std::unexpected("--reverse: a Redis Cluster can't become the replica of another server");
  }
  RAFTKV_TRY(target.running_import());
  const Address leader = *target.client().leader();
  const auto address = to_.empty() ? leader : parse_address(to_);
  if (!address) return std::unexpected("--reverse_to: " + address.error().text);
  primary_ = *address;
  const auto password = find_password(password_file_, {});
  if (!password) return std::unexpected("--reverse_password_file: " + password.error().text);
  password_ = *password;
  const auto tls = RAFTKV_TRY(common.tls.options());
  tls_ = static_cast<bool>(tls.context);
  // The old server gets only this login, never that of this process.
  const Deadline deadline = Clock::now() + shards[0].server.options().timeout;
  auto connection = Connection::connect_without_login(leader, tls, deadline);
  if (!connection) return std::unexpected("--reverse: " + connection.error().text);
  std::vector<std::string> login = {"AUTH", user_.empty() ? "default" : user_, password_};
  if (user_.empty() && password_.empty()) login = {"PING"};
  connection->append(login);
  const auto reply = connection->receive(deadline);
  if (!reply) return std::unexpected("--reverse: " + reply.error().text);
  if (!reply->is_error()) return {};
  return std::unexpected(
      "--reverse: the cluster refuses the login of the replica; give it with --reverse_user and "
      "--reverse_password_file");
}

Result<> ReverseReplication::start(RedisSource& server) const {
  std::vector<std::vector<std::string>> commands = {{"CONFIG", "SET", "masterauth", password_},
                                                    {"CONFIG", "SET", "masteruser", user_},
                                                    {"CONFIG", "SET", "replica-read-only", "yes"}};
  // A server without TLS lacks the setting.
  if (tls_ || server.options().tls.context) {
    commands.push_back({"CONFIG", "SET", "tls-replication", tls_ ? "yes" : "no"});
  }
  commands.push_back({"REPLICAOF", primary_.host, std::to_string(primary_.port)});
  for (const std::vector<std::string>& command : commands) {
    RAFTKV_TRY(server.call(command));
  }
  return {};
}

Result<> ReverseReplication::wait_for_link(RedisSource& server) const {
  for (Deadline deadline = Clock::now() + server.options().timeout; Clock::now() < deadline;) {
    const auto reply = RAFTKV_TRY(server.call({"INFO", "replication"}));
    const InfoText info(reply.text);
    if (info.text("master_link_status") == "up") return {};
    // Polls, because Redis reports the state of its link only when asked.
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return server.error(
      fmt::format("has no link to {} yet: it still loads the data, or its log has an error",
                  primary_.to_string()));
}

}  // namespace raftkv::client
