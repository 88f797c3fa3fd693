#include "server/command/config/one_node.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/command/core/host.h"

namespace raftkv::server {

bool refuse_at_standalone_port(LocalContext& context, std::string_view command) {
  const Host& host = context.host;
  if (!context.client.standalone || (host.cluster.members().size() == 1 && !context.client.proxied))
    return false;
  const auto self = std::ranges::find(host.cluster.members(), host.cluster.self_id(), &Member::id);
  const std::string own = self == host.cluster.members().end()
                              ? ""
                              : fmt::format(" (the current leader is n{} at {}:{})", self->id,
                                            self->client_host, self->client_port);
  context.reply.error(
      fmt::format("ERR {} applies to a single node, but this port always forwards commands to "
                  "the leader; connect to the client port of the intended node instead{}",
                  command, own));
  return true;
}

}  // namespace raftkv::server
