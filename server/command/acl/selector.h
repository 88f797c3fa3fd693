// A set of permissions: commands, keys and channels. One selector of a user must permit all that a
// call needs.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/pattern/glob.h"
#include "server/command/acl/categories.h"

namespace raftkv::server::acl {

inline constexpr char kNoRoles[] =
    "Roles are not supported; add the rules of the role to each of its users, in parentheses";

// The result of applying an ACL rule. The error is Redis's reason, without "ERR" or the rule.

// What to do with an ACL rule that names an unknown command or category. A client's rule is
// refused. A logged one may come from another release, so it is kept, and matches nothing.
enum class UnknownNamePolicy : uint8_t { kRefused, kKept };

enum KeyRight : uint8_t { kMayRead = 1, kMayWrite = 2, kMayReadAndWrite = 3 };

// True if `text` contains whitespace or a NUL byte, and so can't be one word of an ACL rule list.
bool has_blanks(std::string_view text);

class Selector {
 public:
  // Applies one rule of ACL SETUSER, such as "~cache:*" or "+@read".
  Result<> apply(std::string_view rule, UnknownNamePolicy unknown);

  bool permits_all() const { return all_keys_ && all_channels_ && all_commands_ && rules_.empty(); }
  bool permits_command(const CommandSpec& command, Args args) const;
  // True if a single key pattern matches `key` and grants all KeyRight bits in `rights`.
  bool permits_key(std::string_view key, uint8_t rights) const;
  bool permits_all_keys() const { return all_keys_; }
  bool reads_all_keys() const;
  // True if a channel pattern of the selector matches `name`. If `is_pattern` (PSUBSCRIBE), it must
  // equal `name` literally.
  bool permits_channel(std::string_view name, bool is_pattern) const;

  // The selector's command, key and channel rules, as ACL GETUSER shows them.
  std::string commands_text() const;
  std::string keys_text() const;
  std::string channels_text() const;
  // The rules that make this selector from an empty one, separated by spaces.
  std::string text() const;

 private:
  struct Pattern {
    std::string text;
    Glob glob;
    uint8_t rights = 0;  // KeyRight bits; unused for channel patterns
  };
  // A rule such as "+get" or "-@read". It is kept by name, and not expanded into a set of commands,
  // because a category may have more commands in the next release.
  struct CommandRule {
    bool allows = false;
    std::string name{};  // "@read", "get", "client|list", "select|0"
    uint32_t category = 0;
    const CommandSpec* command = nullptr;
    std::string first_argument{};  // the "0" of "select|0"; empty: any argument
  };

  static Result<Pattern*> find_or_add(std::vector<Pattern>& patterns, std::string_view text);
  static Result<> resolve(CommandRule& rule);
  Result<> add_key_pattern(std::string_view rule);
  Result<> add_channel_pattern(std::string_view text);
  Result<> add_command_rule(std::string_view text, UnknownNamePolicy unknown);

  bool all_keys_ = false;
  bool all_channels_ = false;
  bool all_commands_ = false;       // the verdict for commands that no rule matches
  std::vector<CommandRule> rules_;  // the last one that matches decides
  std::vector<Pattern> keys_;
  std::vector<Pattern> channels_;
};

}  // namespace raftkv::server::acl
