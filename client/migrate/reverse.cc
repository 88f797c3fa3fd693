#include "client/migrate/reverse.h"

#include <fmt/format.h>

#include <thread>

#include "client/admin/node_status.h"
#include "client/progress_deadline.h"

namespace raftkv::client {

Result<Address> check_reversible(const ReversePlan& plan, Shards& shards, Target& target) {
  if (shards[0].in_cluster) {
    return std::unexpected("--reverse: a Redis Cluster cannot become a replica of another server");
  }
  RAFTKV_TRY(target.running_import());
  const Address leader = *target.client().leader();
  // The old server gets only this login, never that of this process.
  const Deadline deadline = Clock::now() + shards[0].server.options().timeout;
  auto connection = Connection::connect_without_login(leader, plan.tls, deadline);
  if (!connection) return std::unexpected("--reverse: " + connection.error().text);
  std::vector<std::string> login = {"AUTH", plan.user.empty() ? "default" : plan.user,
                                    plan.password};
  if (plan.user.empty() && plan.password.empty()) login = {"PING"};
  connection->append(login);
  const auto reply = connection->receive(deadline);
  if (!reply) return std::unexpected("--reverse: " + reply.error().text);
  if (!reply->is_error()) return plan.to.value_or(leader);
  return std::unexpected(
      "--reverse: the cluster rejected the replica's credentials; specify them with --reverse_user "
      "and --reverse_password_file");
}

Result<> start_reverse_replication(const ReversePlan& plan, RedisSource& server,
                                   const Address& primary) {
  std::vector<std::vector<std::string>> commands = {{"CONFIG", "SET", "masterauth", plan.password},
                                                    {"CONFIG", "SET", "masteruser", plan.user},
                                                    {"CONFIG", "SET", "replica-read-only", "yes"}};
  // A server without TLS lacks the setting.
  if (plan.tls.context || server.options().tls.context) {
    commands.push_back({"CONFIG", "SET", "tls-replication", plan.tls.context ? "yes" : "no"});
  }
  commands.push_back({"REPLICAOF", primary.host, std::to_string(primary.port)});
  for (const std::vector<std::string>& command : commands) {
    RAFTKV_TRY(server.call(command));
  }
  return {};
}

Result<> wait_for_reverse_link(RedisSource& server, const Address& primary) {
  for (ProgressDeadline deadline(server.options().timeout); !deadline.expired();) {
    const auto reply = RAFTKV_TRY(server.call({"INFO"}));
    const InfoText info(reply.text);
    if (info.text("master_link_status") == "up") return {};
    // The primary writes a snapshot, which the server then receives and loads.
    const InfoText saving = query_one(primary, kNodeTimeout).info;
    deadline.observe("saved", saving.number("current_save_keys_processed").value_or(0));
    deadline.observe("received", info.number("master_sync_read_bytes").value_or(0));
    deadline.observe("loaded", info.number("loading_loaded_bytes").value_or(0));
    // Polls, because Redis reports the state of its link only when asked.
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return server.error(fmt::format(
      "is not replicating from {} yet, and is making no progress; check its log for errors",
      primary.to_string()));
}

}  // namespace raftkv::client
