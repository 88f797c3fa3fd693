// Commands about the connection itself, which need neither the data nor the cluster.

#include <fmt/format.h>

#include "server/command/args/arg_reader.h"
#include "server/command/connection/client_command.h"
#include "server/command/connection/connection_commands.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/core/modules.h"
#include "server/command/core/secrets.h"
#include "server/command/core/version.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

constexpr char kHelloWithoutPassword[] =
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
    "<user> <pass> option can be used to authenticate the client and select the RESP protocol "
    "version at the same time";

void ping(LocalContext& context) {
  if (context.args.size() > 2) {
    context.reply.error("ERR wrong number of arguments for 'ping' command");
  } else if (context.client.protocol == resp::Protocol::kResp2 && context.client.subscriber &&
             context.client.subscriber->subscribed_to_any()) {
    // In RESP2, a subscribed client expects an array, like a message.
    context.reply.array(2);
    context.reply.bulk("pong");
    context.reply.bulk(context.args.size() == 2 ? context.args[1] : "");
  } else if (context.args.size() == 2) {
    context.reply.bulk(context.args[1]);
  } else {
    context.reply.simple("PONG");
  }
}

void echo(LocalContext& context) {
  context.reply.bulk(context.args[1]);
}

// False after an error reply. The client then keeps its user.
bool log_in(LocalContext& context, acl::Credentials credentials) {
  const auto done = context.host.services.access().log_in(context.host.node, context.client,
                                                          credentials, upper_word(context.args[0]));
  if (!done) context.reply.error(done.error());
  return done.has_value();
}

std::optional<acl::Credentials> credentials_of_auth(Args args) {
  return acl::Credentials{args.size() > 2 ? args[1] : acl::kDefaultUser, args.back()};
}

void auth(LocalContext& context) {
  if (context.args.size() > 3) return context.reply.error(kSyntaxError);
  const acl::Accounts& accounts = *context.host.services.access().accounts();
  if (context.args.size() == 2 &&
      accounts.accepts_any_password(*accounts.users().find(acl::kDefaultUser))) {
    return context.reply.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  }
  if (log_in(context, *credentials_of_auth(context.args))) context.reply.ok();
}

// Of an option that is given twice, the last counts.
struct HelloOptions {
  std::optional<acl::Credentials> credentials;
  std::optional<std::string_view> name;
};

HelloOptions read_hello_options(ArgReader& in) {
  HelloOptions options;
  while (in.more()) {
    if (in.option("AUTH", 2)) {
      options.credentials = {in.word(), in.word()};
    } else if (in.option("SETNAME", 1)) {
      options.name = in.word();
      if (ClientState unused; !set_client_name(unused, *options.name)) in.fail(kBadClientName);
    } else {
      in.fail(fmt::format("ERR Syntax error in HELLO option '{}'", in.peek()));
    }
  }
  return options;
}

void hello_reply(LocalContext& context) {
  resp::ReplyWriter reply(context.reply.buffer(), context.client.protocol);
  const bool sentinel = context.client.sentinel;
  reply.map(sentinel ? 6 : 7);
  reply.bulk("server");
  reply.bulk("redis");
  reply.bulk("version");
  reply.bulk(kRedisVersion);
  reply.bulk("proto");
  reply.integer(static_cast<int64_t>(context.client.protocol));
  reply.bulk("id");
  reply.integer(static_cast<int64_t>(context.client.id));
  reply.bulk("mode");
  if (sentinel) {
    reply.bulk(kSentinelMode);
  } else {
    reply.bulk(context.client.standalone ? kStandaloneMode : kClusterMode);
    reply.bulk("role");
    const bool leads = context.host.cluster.raft_status().role == raft::Role::kLeader;
    reply.bulk(leads && context.client.shown_master_host.empty() ? "master" : "replica");
  }
  reply.bulk("modules");
  if (sentinel) return reply.array(0);
  reply_modules(reply);
}

void hello(LocalContext& context) {
  ArgReader in(context.args, 1);
  resp::Protocol protocol = context.client.protocol;
  if (in.more()) {
    protocol = static_cast<resp::Protocol>(
        in.integer({2, 3}, "NOPROTO unsupported protocol version",
                   "ERR Protocol version is not an integer or out of range"));
  }
  const HelloOptions options = read_hello_options(in);
  if (in.failed()) return context.reply.error(in.error());
  if (options.credentials && !log_in(context, *options.credentials)) return;
  if (!context.client.authenticated && !context.client.password_optional) {
    return context.reply.error(kHelloWithoutPassword);
  }
  if (options.name) set_client_name(context.client, *options.name);
  context.client.protocol = protocol;
  hello_reply(context);
}

std::optional<acl::Credentials> credentials_of_hello(Args args) {
  ArgReader in(args, 1);
  in.word();  // the protocol version
  const HelloOptions options = read_hello_options(in);
  return in.failed() ? std::nullopt : options.credentials;
}

void select(LocalContext& context) {
  const auto number = parse_database(context.args[1], context.host.dataset.database_count());
  if (!number) return context.reply.error(number.error().text);
  context.client.database = *number;
  context.reply.ok();
}

void quit(LocalContext& context) {
  context.client.close_after_reply = true;
  context.reply.ok();
}

void reset(LocalContext& context) {
  ClientState& client = context.client;
  client.reset_requested = true;
  context.host.services.access().reset_login(client);
  client.name.clear();
  client.database = 0;
  client.protocol = resp::Protocol::kResp2;
  client.reply_mode = ReplyMode::kOn;
  client.readonly = false;
  client.no_evict = false;
  client.no_touch = false;
  client.monitors = false;
  context.reply.simple("RESET");
}

constexpr ArgDoc kPingArguments[] = {arg::string("message").optional()};
constexpr ArgDoc kEchoArguments[] = {arg::string("message")};
constexpr ArgDoc kAuthArguments[] = {arg::string("username").optional(), arg::string("password")};
constexpr ArgDoc kSelectArguments[] = {arg::integer("index")};
constexpr ArgDoc kHelloAuth[] = {arg::string("username"), arg::string("password")};
constexpr ArgDoc kHelloOptions[] = {arg::integer("protover"),
                                    arg::block("username_password", kHelloAuth, "AUTH").optional(),
                                    arg::string("clientname", "SETNAME").optional()};
constexpr ArgDoc kHelloArguments[] = {arg::block("arguments", kHelloOptions).optional()};

constexpr CommandFlags kAlwaysAllowedFlags =
    kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy;

}  // namespace

std::span<const CommandSpec> connection_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "ping",
       .arity = -1,
       .flags = kFast | kAllowSubscribed | kOvertakes,
       .keys = {},
       .local = ping,
       .group = "connection",
       .summary = "Returns PONG, or the specified message.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kPingArguments,
       .tips = "request_policy:all_shards response_policy:all_succeeded"},
      {.name = "echo",
       .arity = 2,
       .flags = kLoading | kStale | kFast | kOvertakes,
       .keys = {},
       .local = echo,
       .group = "connection",
       .summary = "Returns the specified message.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kEchoArguments},
      {.name = "hello",
       .arity = -1,
       .flags = kAlwaysAllowedFlags,
       .keys = {},
       .local = hello,
       .group = "connection",
       .summary = "Selects the protocol version and returns information about the server.",
       .since = "6.0.0",
       .complexity = "O(1)",
       .arguments = kHelloArguments,
       .secret = is_secret_of_hello,
       .credentials = credentials_of_hello},
      {.name = "auth",
       .arity = -2,
       .flags = kAlwaysAllowedFlags,
       .keys = {},
       .local = auth,
       .group = "connection",
       .summary = "Logs in with a password, or with a username and password.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kAuthArguments,
       .remark = "Once 30 different wrong passwords have been tried from one IP address, "
                 "each further failed attempt pauses the connection for one second.",
       .secret = is_secret_of_auth,
       .credentials = credentials_of_auth},
      {.name = "select",
       .arity = 2,
       .flags = kLoading | kStale | kFast | kSelectsDatabase | kOvertakes,
       .keys = {},
       .local = select,
       .group = "connection",
       .summary = "Selects the database for this connection.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kSelectArguments,
       .remark = "Also works in cluster mode, as in Valkey 9."},
      {.name = "quit",
       .arity = -1,
       .flags = kAlwaysAllowedFlags | kNotQueuedInMulti | kAllowSubscribed,
       .keys = {},
       .local = quit,
       .group = "connection",
       .summary = "Closes the connection after all pending replies have been sent.",
       .since = "1.0.0",
       .complexity = "O(1)"},
      {.name = "reset",
       .arity = 1,
       .flags = kAlwaysAllowedFlags | kNotQueuedInMulti | kAllowSubscribed,
       .keys = {},
       .local = reset,
       .group = "connection",
       .summary = "Resets the connection to its initial state.",
       .since = "6.2.0",
       .complexity = "O(1)"},
      client_command(),
  };
  return kCommands;
}

}  // namespace raftkv::server
