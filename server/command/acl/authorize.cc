#include "server/command/acl/authorize.h"

#include <fmt/format.h>

#include <tuple>

#include "server/command/acl/user.h"
#include "server/command/args/exec_conditions.h"
#include "server/command/core/describe.h"
#include "server/command/pubsub/handlers.h"

namespace raftkv::server::acl {
namespace {

using Reason = Denial::Reason;

// The reason of a denial, with the argument index of the forbidden key or channel.
struct IndexedDenial {
  Reason reason = Reason::kNone;
  size_t index = 0;
};

// Returns the KeyRight bits needed for a key with the key-spec flags `access`. Unlike in Redis,
// PFDEBUG needs the right to write, too: it changes the encoding of a value.
uint8_t required_key_rights(const CommandSpec& spec, uint32_t access) {
  const bool writes = (access & (kKeyUpdate | kKeyInsert | kKeyDelete)) != 0 ||
                      ((access & kKeyRw) != 0 && spec.is_write());
  return ((access & kKeyAccess) != 0 ? kMayRead : 0) | (writes ? kMayWrite : 0);
}

// Returns the index of the first key that is not permitted; 0 if there is none.
size_t forbidden_key(const Selector& selector, const CommandSpec& spec, Args args) {
  if ((spec.flags & kEndsMulti) != 0) {
    for (const ExecCondition& one : parse_exec_conditions(args).value_or(ExecConditions())) {
      if (!selector.permits_key(args[one.key_index], kMayRead)) return one.key_index;
    }
  }
  if (selector.permits_all_keys() || spec.keys.empty()) return 0;
  struct {
    const Selector& selector;
    const CommandSpec& spec;
    Args args;
    size_t found = 0;
  } call{selector, spec, args};  // one reference fits into a std::function without an allocation
  for_each_key_index(spec, args, [&call](size_t index, uint32_t access) {
    if (call.found != 0 || (access & kKeyNotKey) != 0) return;
    const uint8_t rights = required_key_rights(
        call.spec, key_access_for_call(call.spec, access, call.args.subspan(index)));
    if (!call.selector.permits_key(call.args[index], rights)) call.found = index;
  });
  return call.found;
}

size_t forbidden_channel(const Selector& selector, const CommandSpec& spec, Args args) {
  if ((spec.flags & kPubsub) == 0) return 0;
  const bool patterns = (spec.flags & kSubscribesToPatterns) != 0;
  const size_t end = is_publish(spec) ? 2 : is_subscribe(spec) ? args.size() : 0;
  for (size_t index = 1; index < end; ++index) {
    if (!selector.permits_channel(args[index], patterns)) return index;
  }
  return 0;
}

IndexedDenial check_selector(const Selector& selector, const CommandSpec& spec, Args args) {
  if (!selector.permits_command(spec, args)) return {Reason::kCommand};
  if (!arity_fits(spec, args.size())) return {};  // it fails with an arity error anyway
  if (const size_t index = forbidden_key(selector, spec, args)) return {Reason::kKey, index};
  if (const size_t index = forbidden_channel(selector, spec, args)) {
    return {Reason::kChannel, index};
  }
  if (spec.reads_any_key != nullptr && !selector.reads_all_keys() && spec.reads_any_key(args)) {
    return {Reason::kAllKeys};
  }
  return {};
}

// Returns the command whose permission `spec` needs: CONFIG SET for RAFT.SETTING, which is CONFIG
// SET's form in the log; RAFT.SESSION OPEN for RAFT.PROXY; else `spec` itself.
const CommandSpec& authorized_as(const CommandSpec& spec) {
  if (spec.concerns_proxies()) [[unlikely]]
    return *find_by_full_name(CommandTable::instance(), "raft.session|open").spec;
  // NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): the command table owns all specs
  if (spec.operation != StateOperation::kChangeSettings) return spec;
  return *find_by_full_name(CommandTable::instance(), "config|set").spec;
}

std::string_view denied_object_kind(const Denial& denial) {
  return denial.reason == Reason::kChannel ? "channel" : "key";
}

bool is_option_denial(const Denial& denial) {
  return denial.reason == Reason::kAllKeys && !denial.object.empty();
}

std::string denial_summary(const Denial& denial, std::string_view user) {
  if (denial.reason == Reason::kCommand || denial.reason == Reason::kAllKeys) {
    return denial_details(denial, user);
  }
  return fmt::format("No permissions to access a {}", denied_object_kind(denial));
}

}  // namespace

Denial authorize(const User& user, const CommandSpec& spec, Args args) {
  if ((spec.flags & kNoAuth) != 0) return {};
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr) return {};  // CommandSpec::validate rejects it
  const CommandSpec& command = authorized_as(*call.spec);
  IndexedDenial worst;
  for (const Selector& selector : user.selectors()) {
    const IndexedDenial one = check_selector(selector, command, call.args);
    if (one.reason == Reason::kNone) return {};
    if (std::tie(one.reason, one.index) > std::tie(worst.reason, worst.index)) worst = one;
  }
  const std::string_view object =
      worst.reason == Reason::kAllKeys ? command.reads_any_key(call.args) : call.args[worst.index];
  return {worst.reason, &command, object};
}

std::string denial_details(const Denial& denial, std::string_view user) {
  const std::string_view command = CommandTable::instance().full_name(*denial.command);
  if (denial.reason == Reason::kCommand) {
    return fmt::format("User {} has no permissions to run the '{}' command", user, command);
  }
  if (is_option_denial(denial)) {
    return fmt::format("{} option of SORT denied due to insufficient ACL permissions.",
                       denial.object);
  }
  if (denial.reason == Reason::kAllKeys) {
    return fmt::format("User {} has no permissions to read all keys, which '{}' requires", user,
                       command);
  }
  return fmt::format("User {} has no permissions to access the '{}' {}", user, denial.object,
                     denied_object_kind(denial));
}

std::string denial_error(const Denial& denial, std::string_view user) {
  return (is_option_denial(denial) ? "ERR " : "NOPERM ") + denial_summary(denial, user);
}

std::string denial_error_in_script(const Denial& denial, std::string_view user) {
  if (is_option_denial(denial)) return denial_error(denial, user);
  return "ERR ACL failure in script: " + denial_summary(denial, user);
}

std::string denial_error_in_exec(const Denial& denial, std::string_view user) {
  if (denial.reason == Reason::kAllKeys) return denial_error(denial, user);
  return fmt::format(
      "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "
      "call. This command is no longer allowed for the following reason: no permission to {}",
      denial.reason == Reason::kCommand ? "execute the command or subcommand"
      : denial.reason == Reason::kKey   ? "touch the specified keys"
                                        : "access one of the channels used as arguments");
}

}  // namespace raftkv::server::acl
