#include "server/command/connection/client_command.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/command/connection/client_pause.h"
#include "server/command/connection/tracking.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

// True if `text` is printable ASCII without spaces. Other text would break CLIENT LIST's format.
bool is_plain_word(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c >= '!' && c <= '~'; });
}

void client_id(LocalContext& context) {
  context.reply.integer(static_cast<int64_t>(context.client.id));
}

void client_setname(LocalContext& context) {
  if (!set_client_name(context.client, context.args[2])) return context.reply.error(kBadClientName);
  context.reply.ok();
}

void client_getname(LocalContext& context) {
  if (context.client.name.empty()) return context.reply.null();
  context.reply.bulk(context.client.name);
}

void client_setinfo(LocalContext& context) {
  const std::string_view attribute = context.args[2];
  const std::string_view value = context.args[3];
  std::string ClientState::* field = nullptr;
  if (same_word(attribute, "lib-name")) field = &ClientState::library_name;
  if (same_word(attribute, "lib-ver")) field = &ClientState::library_version;
  if (!field) return context.reply.error(fmt::format("ERR Unrecognized option '{}'", attribute));
  if (!is_plain_word(value)) {
    return context.reply.error(
        fmt::format("ERR {} cannot contain spaces, newlines or special characters.", attribute));
  }
  context.client.*field = value;
  context.reply.ok();
}

// CLIENT CAPA. The only capability, "redirect", is for servers without a cluster, so here only the
// CAPA filter of CLIENT LIST and KILL uses it.
void client_capa(LocalContext& context) {
  for (const std::string_view capability : context.args.subspan(2)) {
    context.client.follows_redirects |= same_word(capability, "redirect");
  }
  context.reply.ok();
}

void client_info(LocalContext& context) {
  context.reply.verbatim("txt",
                         client_line(context.client, context.host.node.monotonic_us()) + "\n");
}

// Sets `flag` by the argument "on" or "off".
void set_flag_from_on_off(LocalContext& context, bool& flag) {
  const bool on = same_word(context.args[2], "on");
  if (!on && !same_word(context.args[2], "off")) return context.reply.error(kSyntaxError);
  flag = on;
  context.reply.ok();
}

void client_no_evict(LocalContext& context) {
  set_flag_from_on_off(context, context.client.no_evict);
}
void client_no_touch(LocalContext& context) {
  set_flag_from_on_off(context, context.client.no_touch);
}

// OFF and SKIP themselves get no reply, as in Redis.
void client_reply(LocalContext& context) {
  ClientState& client = context.client;
  const std::string_view mode = context.args[2];
  if (same_word(mode, "on")) {
    client.reply_mode = ReplyMode::kOn;
    context.reply.ok();
  } else if (same_word(mode, "off")) {
    client.reply_mode = ReplyMode::kOff;
  } else if (same_word(mode, "skip")) {
    if (client.reply_mode != ReplyMode::kOff) client.reply_mode = ReplyMode::kSkipNext;
  } else {
    context.reply.error(kSyntaxError);
  }
}

constexpr ArgDoc kOnOffChoice[] = {arg::token("on", "ON"), arg::token("off", "OFF")};
constexpr ArgDoc kOnOffArguments[] = {arg::one_of("enabled", kOnOffChoice)};
constexpr ArgDoc kReplyModes[] = {arg::token("on", "ON"), arg::token("off", "OFF"),
                                  arg::token("skip", "SKIP")};
constexpr ArgDoc kReplyArguments[] = {arg::one_of("on_off_skip", kReplyModes)};
constexpr ArgDoc kSetnameArguments[] = {arg::string("connection-name")};
constexpr ArgDoc kInfoAttributes[] = {arg::string("libname", "LIB-NAME"),
                                      arg::string("libver", "LIB-VER")};
constexpr ArgDoc kSetinfoArguments[] = {arg::one_of("attr", kInfoAttributes)};
constexpr ArgDoc kCapaArguments[] = {arg::string("capability").multiple()};
constexpr ArgDoc kClientTypeChoice[] = {
    arg::token("normal", "NORMAL"), arg::token("master", "MASTER"), arg::token("slave", "SLAVE"),
    arg::token("replica", "REPLICA"), arg::token("pubsub", "PUBSUB")};
constexpr ArgDoc kSkipMe[] = {arg::token("yes", "YES"), arg::token("no", "NO")};
constexpr ArgDoc kClientFilters[] = {
    arg::integer("client-id", "ID").optional().multiple(),
    arg::one_of("client-type", kClientTypeChoice, "TYPE").optional(),
    arg::string("username", "USER").optional(),
    arg::string("addr", "ADDR").optional(),
    arg::string("laddr", "LADDR").optional(),
    arg::one_of("skipme", kSkipMe, "SKIPME").optional(),
    arg::integer("maxage", "MAXAGE").optional(),
    arg::string("name", "NAME").optional(),
    arg::integer("idle", "IDLE").optional(),
    arg::string("flags", "FLAGS").optional(),
    arg::string("lib-name", "LIB-NAME").optional(),
    arg::string("lib-ver", "LIB-VER").optional(),
    arg::integer("db", "DB").optional(),
    arg::string("capa", "CAPA").optional(),
    arg::string("ip", "IP").optional()};
constexpr char kFiltersRemark[] =
    "Supports the same filters as Valkey 9. "
    "All filters except `SKIPME`, `MAXAGE` and `IDLE` have a negated form, such as `NOT-ID`.";
constexpr ArgDoc kKillForms[] = {arg::string("ip:port"),
                                 arg::one_of("filter", kClientFilters).multiple()};
constexpr ArgDoc kKillArguments[] = {arg::one_of("filter", kKillForms)};

constexpr ArgDoc kTrackingArguments[] = {
    arg::one_of("status", kOnOffChoice),
    arg::integer("client-id", "REDIRECT").optional(),
    arg::string("prefix", "PREFIX").optional().multiple().multiple_token(),
    arg::token("BCAST", "BCAST").optional(),
    arg::token("OPTIN", "OPTIN").optional(),
    arg::token("OPTOUT", "OPTOUT").optional(),
    arg::token("NOLOOP", "NOLOOP").optional()};
constexpr ArgDoc kYesOrNo[] = {arg::token("yes", "YES"), arg::token("no", "NO")};
constexpr ArgDoc kCachingArguments[] = {arg::one_of("mode", kYesOrNo)};
constexpr ArgDoc kPauseModes[] = {arg::token("write", "WRITE"), arg::token("all", "ALL")};
constexpr ArgDoc kPauseArguments[] = {arg::integer("timeout"),
                                      arg::one_of("mode", kPauseModes).optional()};
constexpr ArgDoc kUnblockReasons[] = {arg::token("timeout", "TIMEOUT"),
                                      arg::token("error", "ERROR")};
constexpr ArgDoc kUnblockArguments[] = {arg::integer("client-id"),
                                        arg::one_of("timeout_error", kUnblockReasons).optional()};

constexpr CommandFlags kOwnClientFlags = kNoScript | kLoading | kStale | kKeepsClientCaching;
constexpr CommandFlags kOtherClientsFlags = kOwnClientFlags | kAdmin;

}  // namespace

bool set_client_name(ClientState& client, std::string_view name) {
  if (!is_plain_word(name)) return false;
  client.name = name;
  return true;
}

uint64_t seconds_between(uint64_t from_us, uint64_t to_us) {
  return to_us > from_us ? (to_us - from_us) / 1'000'000 : 0;
}

std::string client_flags(const ClientState& client) {
  const Subscriber* session = client.subscriber;
  std::string flags;
  if (client.monitors) flags += 'O';
  if (client.is_replica) flags += 'S';
  if (session != nullptr && session->subscribed_to_any()) flags += 'P';
  if (client.multi_queued >= 0) flags += 'x';
  if (session != nullptr && session->blocked()) flags += 'b';
  if (session != nullptr && session->watched_key_changed()) flags += 'd';
  if (client.close_after_reply) flags += 'c';
  if (client.tracker != nullptr) {
    flags += 't';
    if (client.tracker->redirect_broken) flags += 'R';
    if (client.tracker->options.broadcast) flags += 'B';
  }
  if (client.address.ends_with(":0")) flags += 'U';  // only a unix socket has no port
  if (client.readonly) flags += 'r';
  if (client.no_evict) flags += 'e';
  if (client.no_touch) flags += 'T';
  return flags.empty() ? "N" : flags;
}

std::string client_line(const ClientState& client, uint64_t now_us) {
  const std::string flags = client_flags(client);
  const std::string_view command = client.last_command == nullptr
                                       ? std::string_view("NULL")
                                       : CommandTable::instance().full_name(*client.last_command);
  const auto names = [&client](ChannelKind kind) {
    return client.subscriber == nullptr ? 0 : client.subscriber->names(kind).size();
  };
  const size_t memory =
      sizeof(ClientState) + client.multi_bytes + client.input_bytes + client.output_bytes;
  return fmt::format(
      "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} "
      "multi={} watch={} qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl={} oll=0 "
      "omem={} tot-mem={} events={} cmd={} user={} redir={} resp={} lib-name={} lib-ver={} "
      "tot-net-in={} tot-net-out={} tot-cmds={}",
      client.id, client.address, client.local_address, client.fd, client.name,
      seconds_between(client.created_us, now_us), seconds_between(client.last_command_us, now_us),
      flags, client.database, names(ChannelKind::kChannel), names(ChannelKind::kPattern),
      names(ChannelKind::kShard), client.multi_queued, client.watched, client.input_bytes,
      client.multi_bytes, client.output_bytes, client.output_bytes, memory,
      client.output_bytes > 0 ? "rw" : "r", command, client.login.user,
      tracking_redirect_id(client), static_cast<int>(client.protocol), client.library_name,
      client.library_version, client.total_input_bytes, client.total_output_bytes, client.commands);
}

CommandSpec client_command() {
  static const CommandSpec kSubcommands[] = {
      {.name = "id",
       .arity = 2,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_id,
       .group = "connection",
       .summary = "Returns the ID of this connection.",
       .since = "5.0.0",
       .complexity = "O(1)"},
      {.name = "setname",
       .arity = 3,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_setname,
       .group = "connection",
       .summary = "Sets the name of this connection.",
       .since = "2.6.9",
       .complexity = "O(1)",
       .arguments = kSetnameArguments},
      {.name = "getname",
       .arity = 2,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_getname,
       .group = "connection",
       .summary = "Returns the name of this connection.",
       .since = "2.6.9",
       .complexity = "O(1)"},
      {.name = "setinfo",
       .arity = 4,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_setinfo,
       .group = "connection",
       .summary = "Sets the name or version of the client library.",
       .since = "7.2.0",
       .complexity = "O(1)",
       .arguments = kSetinfoArguments},
      {.name = "capa",
       .arity = -3,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_capa,
       .group = "connection",
       .summary = "Declares the client's capabilities.",
       .since = "8.0.0",
       .complexity = "O(1)",
       .arguments = kCapaArguments,
       .remark = "This is a Valkey command. The declared capabilities have no effect in RaftKV."},
      {.name = "info",
       .arity = 2,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_info,
       .group = "connection",
       .summary = "Returns details of this connection.",
       .since = "6.2.0",
       .complexity = "O(1)",
       .tips = "nondeterministic_output"},
      {.name = "list",
       .arity = -2,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_list,
       .group = "connection",
       .summary = "Lists this node's client connections.",
       .since = "2.4.0",
       .complexity = "O(N), where N is the number of client connections",
       .arguments = kClientFilters,
       .remark = kFiltersRemark,
       .tips = "nondeterministic_output"},
      {.name = "kill",
       .arity = -3,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_kill,
       .group = "connection",
       .summary = "Closes client connections on this node.",
       .since = "2.4.0",
       .complexity = "O(N), where N is the number of client connections",
       .arguments = kKillArguments,
       .remark = kFiltersRemark,
       .audited = true},
      {.name = "unblock",
       .arity = -3,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_unblock,
       .group = "connection",
       .summary = "Unblocks a client that is waiting in a blocking command.",
       .since = "5.0.0",
       .complexity = "O(log N), where N is the number of client connections",
       .arguments = kUnblockArguments,
       .audited = true},
      {.name = "pause",
       .arity = -3,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_pause,
       .group = "connection",
       .summary = "Pauses the clients of this node, either for all commands or only for writes.",
       .since = "2.9.50",
       .complexity = "O(1)",
       .arguments = kPauseArguments,
       .remark = "Keys continue to expire during the pause. "
                 "As in Redis, `ALL` mode also blocks `CLIENT UNPAUSE`.",
       .audited = true},
      {.name = "unpause",
       .arity = 2,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_unpause,
       .group = "connection",
       .summary = "Resumes this node's clients after CLIENT PAUSE.",
       .since = "6.2.0",
       .complexity = "O(N), where N is the number of paused clients",
       .audited = true},
      {.name = "no-evict",
       .arity = 3,
       .flags = kOtherClientsFlags,
       .keys = {},
       .local = client_no_evict,
       .group = "connection",
       .summary = "Controls whether this connection is exempt from client eviction.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kOnOffArguments},
      {.name = "no-touch",
       .arity = 3,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_no_touch,
       .group = "connection",
       .summary = "Controls whether commands on this connection update the LRU/LFU data of keys.",
       .since = "7.2.0",
       .complexity = "O(1)",
       .arguments = kOnOffArguments,
       .remark = "Followers still update this data for the keys of each write that they replay."},
      {.name = "reply",
       .arity = 3,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_reply,
       .group = "connection",
       .summary = "Turns replies on or off, or skips the next reply.",
       .since = "3.2.0",
       .complexity = "O(1)",
       .arguments = kReplyArguments},
      {.name = "tracking",
       .arity = -3,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_tracking,
       .group = "connection",
       .summary = "Turns invalidation messages for client-side caching on or off.",
       .since = "6.0.0",
       .complexity = "O(N), where N is the number of prefixes",
       .arguments = kTrackingArguments,
       .remark = "Each node sends invalidations for the keys that were read from it. "
                 "A client is told to flush its entire cache when the node loses contact with "
                 "the leader or receives a snapshot."},
      {.name = "caching",
       .arity = 3,
       .flags = kOwnClientFlags | kOvertakes,
       .keys = {},
       .local = client_caching,
       .group = "connection",
       .summary = "Specifies whether the keys read by the next command are tracked.",
       .since = "6.0.0",
       .complexity = "O(1)",
       .arguments = kCachingArguments},
      {.name = "getredir",
       .arity = 2,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_getredir,
       .group = "connection",
       .summary = "Returns the ID of the client to which invalidations are redirected.",
       .since = "6.0.0",
       .complexity = "O(1)"},
      {.name = "trackinginfo",
       .arity = 2,
       .flags = kOwnClientFlags,
       .keys = {},
       .local = client_trackinginfo,
       .group = "connection",
       .summary = "Returns the client's tracking settings.",
       .since = "6.2.0",
       .complexity = "O(1)"},
      help_subcommand("connection", "5.0.0", kKeepsClientCaching),
  };
  return {.name = "client",
          .arity = -2,
          .flags = 0,
          .keys = {},
          .group = "connection",
          .summary = "Manages client connections.",
          .since = "2.4.0",
          .complexity = "Depends on the subcommand.",
          .subcommands = kSubcommands};
}

}  // namespace raftkv::server
