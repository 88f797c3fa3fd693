// CLIENT LIST, KILL and UNBLOCK: commands that choose among the connections of the node.

#include <vector>

#include "base/error.h"
#include "server/command/args/arg_reader.h"
#include "server/command/connection/client_command.h"
#include "server/command/connection/client_filter.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

// Closes the connections that pass the filters, and returns their number.
Result<int64_t> kill_clients(LocalContext& context, Args filters) {
  const auto filter =
      RAFTKV_TRY(ClientFilter::parse(context, filters, ClientFilter::Purpose::kKill));
  int64_t killed = 0;
  for (const ClientState* client : filter.select(context.host.clients)) {
    if (client->id == context.client.id) {
      context.client.close_after_reply = true;  // it still gets the reply
      ++killed;
    } else if (context.host.clients.kill(client->id)) {
      ++killed;
    }
  }
  return killed;
}

}  // namespace

void client_list(LocalContext& context) {
  const auto filter =
      ClientFilter::parse(context, context.args.subspan(2), ClientFilter::Purpose::kList);
  if (!filter) return context.reply.error(filter.error().text);
  const uint64_t now_us = context.host.node.monotonic_us();
  std::string lines;
  for (const ClientState* client : filter->select(context.host.clients)) {
    lines += client_line(*client, now_us) + "\n";
  }
  context.reply.verbatim("txt", lines);
}

void client_kill(LocalContext& context) {
  if (context.args.size() == 3) {  // the old form: CLIENT KILL ip:port
    const std::string_view filters[] = {"addr", context.args[2], "skipme", "no"};
    if (kill_clients(context, filters) == 0) return context.reply.error("ERR No such client");
    return context.reply.ok();
  }
  const auto killed = kill_clients(context, context.args.subspan(2));
  if (!killed) return context.reply.error(killed.error().text);
  context.reply.integer(*killed);
}

void client_unblock(LocalContext& context) {
  ArgReader in(context.args, 3);
  if (in.left() > 1) return reply_too_many_arguments(context);
  const bool with_error = !in.option("TIMEOUT") && in.option("ERROR");
  in.expect_end("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const int64_t id = in.integer_of(context.args[2]);
  if (in.failed()) return context.reply.error(in.error());
  const ClientState* client = context.host.clients.find(static_cast<uint64_t>(id));
  const bool done =
      client != nullptr && client->subscriber != nullptr && client->subscriber->unblock(with_error);
  context.reply.integer(done ? 1 : 0);
}

}  // namespace raftkv::server
