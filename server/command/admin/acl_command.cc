// The subcommands of ACL. Those that change users are in changes.cc.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/rand.h>

#include <algorithm>

#include "base/check.h"
#include "server/command/acl/acl_file.h"
#include "server/command/acl/changes.h"
#include "server/command/args/arg_reader.h"
#include "server/command/config/one_node.h"
#include "server/command/connection/access.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/local_text.h"
#include "server/command/core/secrets.h"
#include "server/command/core/subcommand_text.h"
#include "server/command/inspection/introspection_command.h"

namespace raftkv::server::acl {
namespace {

const Accounts& accounts_of(const LocalContext& context) {
  return *context.host.services.access().accounts();
}

// Returns the flags that ACL LIST and GETUSER show. `nopass` is left out for `default` if this
// node's `requirepass` gives it a password.
std::vector<std::string_view> shown_flags(const Accounts& accounts, const User& user) {
  std::vector<std::string_view> flags = user.flags();
  if (!accounts.accepts_any_password(user)) std::erase(flags, "nopass");
  return flags;
}

void whoami(LocalContext& context) {
  context.reply.bulk(context.client.login.user);
}

void acl_users(LocalContext& context) {
  const UserSet::ByName& users = accounts_of(context).users().all();
  context.reply.array(users.size());
  for (const auto& [name, user] : users) context.reply.bulk(name);
}

void acl_list(LocalContext& context) {
  const Accounts& accounts = accounts_of(context);
  context.reply.array(accounts.users().all().size());
  for (const auto& [name, user] : accounts.users().all()) {
    context.reply.bulk(acl_file_line(*user, shown_flags(accounts, *user)));
  }
}

void save(LocalContext& context) {
  if (refuse_at_standalone_port(context, "ACL SAVE")) return;
  std::string text;
  for (const auto& [name, user] : accounts_of(context).users().all()) {
    if (!survives_acl_file(*user)) {
      return context.reply.error(
          fmt::format("ERR could not save the ACL file: user '{}' has rules that cannot be "
                      "represented in an ACL file; modify or delete that user",
                      name));
    }
    text += acl_file_line(*user, user->flags()) + "\n";
  }
  const auto written = context.host.settings.write_acl_file(text);
  written ? context.reply.ok() : context.reply.error("ERR " + written.error().text);
}

// Writes the map entries "commands", "keys" and "channels" of ACL GETUSER, without a map header.
void reply_selector(resp::ReplyWriter& reply, const Selector& selector) {
  reply.bulk("commands");
  reply.bulk(selector.commands_text());
  reply.bulk("keys");
  reply.bulk(selector.keys_text());
  reply.bulk("channels");
  reply.bulk(selector.channels_text());
}

void getuser(LocalContext& context) {
  resp::ReplyWriter& reply = context.reply;
  const UserRef user = accounts_of(context).users().find(context.args[2]);
  if (user == nullptr) return reply.null();
  const std::vector<std::string_view> flags = shown_flags(accounts_of(context), *user);
  reply.map(6);
  reply.bulk("flags");
  reply.set(flags.size());
  for (const std::string_view flag : flags) reply.bulk(flag);
  reply.bulk("passwords");
  reply.array(user->password_hashes().size());
  for (const std::string& hash : user->password_hashes()) reply.bulk(hash);
  reply_selector(reply, user->selectors().front());
  reply.bulk("selectors");
  reply.array(user->selectors().size() - 1);
  for (const Selector& selector : user->selectors().subspan(1)) {
    reply.map(3);
    reply_selector(reply, selector);
  }
}

void add_commands_of(uint32_t category, const CommandSpec& spec,
                     std::vector<std::string_view>& names) {
  if ((categories_of(spec) & category) != 0) {
    names.push_back(CommandTable::instance().full_name(spec));
  }
  for (const CommandSpec& subcommand : spec.subcommands) {
    add_commands_of(category, subcommand, names);
  }
}

void cat(LocalContext& context) {
  if (context.args.size() > 3) return reply_too_many_arguments(context);
  std::vector<std::string_view> names;
  if (context.args.size() == 2) {
    names.assign(all_categories().begin(), all_categories().end());
  } else if (const uint32_t category = category_bit(context.args[2])) {
    for (const CommandSpec* command : CommandTable::instance().all()) {
      add_commands_of(category, *command, names);
    }
  } else {
    return context.reply.error(
        fmt::format("ERR Unknown category '{}'", context.args[2].substr(0, 128)));
  }
  context.reply.array(names.size());
  for (const std::string_view name : names) context.reply.bulk(name);
}

// Reads the optional number after the subcommand. `args`: the whole call.
int64_t read_optional_number(ArgReader& in, Args args, int64_t default_value) {
  if (in.left() > 1) in.fail(unknown_arguments(args));
  return in.more() ? in.integer() : default_value;
}

void genpass(LocalContext& context) {
  constexpr int64_t kBitsMax = 4096;
  ArgReader in(context.args, 2);
  const int64_t bits = read_optional_number(in, context.args, 256);
  if (in.failed()) return context.reply.error(in.error());
  if (bits <= 0 || bits > kBitsMax) {
    return context.reply.error(fmt::format(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
        "number up to {}",
        kBitsMax));
  }
  unsigned char bytes[kBitsMax / 8];
  RAFTKV_CHECK(RAND_bytes(bytes, sizeof bytes) == 1, "could not obtain random bytes");
  const std::string digits = fmt::format("{:02x}", fmt::join(bytes, ""));
  context.reply.bulk(std::string_view(digits).substr(0, static_cast<size_t>(bits + 3) / 4));
}

void acl_log(LocalContext& context) {
  DenialLog& denials = context.host.services.access().denials();
  if (context.args.size() == 3 && same_word(context.args[2], "reset")) {
    if (context.host.services.access().may_lack_changes() &&
        context.client.login.user_id != acl::kOperatorId) {
      return context.reply.error(acl::kUsersOutdated);
    }
    denials.clear();
    context.host.services.access().audit().command(Audit::describe(context.client, context.args));
    return context.reply.ok();
  }
  ArgReader in(context.args, 2);
  const int64_t count = read_optional_number(in, context.args, 10);
  if (in.failed()) return context.reply.error(in.error());
  denials.reply(context.reply, static_cast<size_t>(std::max<int64_t>(count, 0)),
                context.host.node.wall_us() / 1000);
}

void dryrun(LocalContext& context) {
  const UserRef user = accounts_of(context).users().find(context.args[2]);
  if (user == nullptr) {
    return context.reply.error(fmt::format("ERR User '{}' not found", context.args[2]));
  }
  const Args call = context.args.subspan(3);
  const CommandSpec* spec = nullptr;
  const std::string error = CommandTable::instance().lookup_error(call, &spec);
  if (spec == nullptr) {
    return context.reply.error(fmt::format("ERR Command '{}' not found", call[0]));
  }
  if (!error.empty()) return context.reply.error(error);
  const Denial denial = authorize(*user, *spec, call);
  denial ? context.reply.bulk(denial_details(denial, user->name())) : context.reply.ok();
}

constexpr ArgDoc kUsername = arg::string("username");
constexpr ArgDoc kCatArguments[] = {arg::string("category").optional()};
constexpr ArgDoc kGetuserArguments[] = {kUsername};
constexpr ArgDoc kSetuserArguments[] = {kUsername, arg::string("rule").optional().multiple()};
constexpr ArgDoc kDeluserArguments[] = {arg::string("username").multiple()};
constexpr ArgDoc kDryrunArguments[] = {kUsername, arg::string("command"),
                                       arg::string("arg").optional().multiple()};
constexpr ArgDoc kGenpassArguments[] = {arg::integer("bits").optional()};
constexpr ArgDoc kCountOrReset[] = {arg::integer("count"), arg::token("reset", "RESET")};
constexpr ArgDoc kLogArguments[] = {arg::one_of("operation", kCountOrReset).optional()};

constexpr CommandFlags kAclBaseFlags = kNoScript | kLoading | kStale;
constexpr CommandFlags kUserChangeFlags = kAclBaseFlags | kAdmin | kStateMachine | kHiddenWrite;
constexpr char kPerUserComplexity[] = "O(N), where N is the number of users";
constexpr char kPerRuleComplexity[] = "O(N), where N is the number of rules for the user";

constexpr CommandSpec kSubcommands[] = {
    {.name = "setuser",
     .arity = -3,
     .flags = kUserChangeFlags,
     .keys = {},
     .operation = StateOperation::kChangeUsers,
     .group = "server",
     .summary = "Creates a user or modifies its rules.",
     .since = "6.0.0",
     .complexity = kPerRuleComplexity,
     .arguments = kSetuserArguments,
     .remark = "The change is replicated to all nodes and survives restarts. "
               "See [security.md](../operating/security.md#users).",
     .secret = is_secret_of_user_change},
    {.name = "deluser",
     .arity = -3,
     .flags = kUserChangeFlags,
     .keys = {},
     .operation = StateOperation::kChangeUsers,
     .group = "server",
     .summary = "Deletes users and closes their connections.",
     .since = "6.0.0",
     .complexity = "O(1) per user",
     .arguments = kDeluserArguments,
     .remark = "The change is replicated to all nodes and survives restarts.",
     .secret = is_secret_of_user_change},
    {.name = "load",
     .arity = 2,
     .flags = kUserChangeFlags,
     .keys = {},
     .operation = StateOperation::kChangeUsers,
     .group = "server",
     .summary = "Replaces all users with the users defined in the `aclfile`.",
     .since = "6.0.0",
     .complexity = kPerUserComplexity,
     .remark =
         "The leader reads its own copy of the file and replicates the users to all nodes. Not "
         "allowed through the standalone port of a follower, or on any shard but shard 1.",
     .secret = is_secret_of_user_change},
    {.name = "save",
     .arity = 2,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = save,
     .group = "server",
     .summary = "Saves the users to this node's `aclfile`.",
     .since = "6.0.0",
     .complexity = kPerUserComplexity,
     .remark = "Users are persisted even without this command. "
               "Not allowed on the standalone port (`--standalone_listen`).",
     .audited = true},
    {.name = "getuser",
     .arity = 3,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = getuser,
     .group = "server",
     .summary = "Returns a user's flags, password hashes and permissions.",
     .since = "6.0.0",
     .complexity = kPerRuleComplexity,
     .arguments = kGetuserArguments,
     .remark = "Changes made earlier in the same transaction are not visible, because they are "
               "not yet committed. The same applies to `ACL LIST`, `ACL USERS` and `ACL DRYRUN`."},
    {.name = "whoami",
     .arity = 2,
     .flags = kAclBaseFlags,
     .keys = {},
     .local = whoami,
     .group = "server",
     .summary = "Shows which user this client is logged in as.",
     .since = "6.0.0",
     .complexity = "O(1)"},
    {.name = "users",
     .arity = 2,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = acl_users,
     .group = "server",
     .summary = "Lists all usernames.",
     .since = "6.0.0",
     .complexity = kPerUserComplexity},
    {.name = "list",
     .arity = 2,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = acl_list,
     .group = "server",
     .summary = "Lists all users with their rules.",
     .since = "6.0.0",
     .complexity = kPerUserComplexity,
     .remark = "Passwords set with `requirepass` or `requirepass_file` are not shown."},
    {.name = "cat",
     .arity = -2,
     .flags = kAclBaseFlags,
     .keys = {},
     .local = cat,
     .group = "server",
     .summary = "Shows which categories ACL rules can name, or what one contains.",
     .since = "6.0.0",
     .complexity = "O(N), where N is the number of commands",
     .arguments = kCatArguments},
    {.name = "dryrun",
     .arity = -4,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = dryrun,
     .group = "server",
     .summary = "Checks whether a user is allowed to run a command, without running it.",
     .since = "7.0.0",
     .complexity = kPerRuleComplexity,
     .arguments = kDryrunArguments,
     .remark = "Also checks the `BY` and `GET` options of `SORT`.",
     .secret = is_secret_of_quoted_call<3>},
    {.name = "genpass",
     .arity = -2,
     .flags = kAclBaseFlags,
     .keys = {},
     .local = genpass,
     .group = "server",
     .summary = "Generates a random password.",
     .since = "6.0.0",
     .complexity = "O(1)",
     .arguments = kGenpassArguments},
    {.name = "log",
     .arity = -2,
     .flags = kAclBaseFlags | kAdmin,
     .keys = {},
     .local = acl_log,
     .group = "server",
     .summary = "Shows or clears this node's log of failed logins and denied commands.",
     .since = "6.0.0",
     .complexity = "O(N), where N is the number of entries shown",
     .arguments = kLogArguments},
    help_subcommand("server", "6.0.0"),
};

}  // namespace
}  // namespace raftkv::server::acl

std::span<const raftkv::server::CommandSpec> raftkv::server::acl_subcommands() {
  return acl::kSubcommands;
}
