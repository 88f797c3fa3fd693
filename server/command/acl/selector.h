// A set of permissions: commands, keys and channels. One selector of a user must permit all that a
// call needs.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/acl/categories.h"
#include "server/command/args/glob.h"

namespace raftkv::server::acl {

// The error is the reason alone, in Redis's words.
using RuleResult = std::expected<void, std::string>;

// A rule from the log may name a command of another release. It is kept, and matches nothing.
enum class UnknownNames : uint8_t { kRefused, kKept };

enum KeyRight : uint8_t { kMayRead = 1, kMayWrite = 2, kMayReadAndWrite = 3 };

// True if the text can't be one word in a line of rules.
bool has_blanks(std::string_view text);

class Selector {
 public:
  // Applies one rule of ACL SETUSER, such as "~cache:*" or "+@read".
  RuleResult apply(std::string_view rule, UnknownNames unknown);

  bool permits_all() const { return all_keys_ && all_channels_ && all_commands_ && rules_.empty(); }
  bool permits_command(const CommandSpec& command, Args args) const;
  // `rights`: KeyRight bits, which one pattern must have. 0: any pattern will do.
  bool permits_key(std::string_view key, uint8_t rights) const;
  bool permits_all_keys() const { return all_keys_; }
  bool reads_all_keys() const;
  // A pattern of PSUBSCRIBE must be among the selector's patterns, literally.
  bool permits_channel(std::string_view name, bool is_pattern) const;

  // As ACL GETUSER shows them.
  std::string commands_text() const;
  std::string keys_text() const;
  std::string channels_text() const;
  // The rules that make this selector from an empty one, separated by spaces.
  std::string text() const;

 private:
  struct Pattern {
    std::string text;
    Glob glob;
    uint8_t rights = 0;  // for keys
  };
  // Kept by name, and not as a set of commands: "+@read" may mean more in the next release.
  struct CommandRule {
    bool allows = false;
    std::string name{};  // "@read", "get", "client|list", "select|0"
    uint32_t category = 0;
    const CommandSpec* command = nullptr;
    std::string first_argument{};  // empty: any
  };

  static std::expected<Pattern*, std::string> find_or_add(std::vector<Pattern>& patterns,
                                                          std::string_view text);
  static RuleResult resolve(CommandRule& rule);
  RuleResult add_key_pattern(std::string_view rule);
  RuleResult add_channel_pattern(std::string_view text);
  RuleResult add_command_rule(std::string_view text, UnknownNames unknown);

  bool all_keys_ = false;
  bool all_channels_ = false;
  bool all_commands_ = false;       // unless one of rules_ matches
  std::vector<CommandRule> rules_;  // the last one that matches decides
  std::vector<Pattern> keys_;
  std::vector<Pattern> channels_;
};

}  // namespace raftkv::server::acl
