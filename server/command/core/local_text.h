// Helpers for the handlers of local commands: case-insensitive words, numbers, standard errors.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/ascii.h"
#include "base/error.h"

namespace raftkv::resp {
class ReplyWriter;
}

namespace raftkv::server {

struct CommandSpec;
struct LocalContext;

inline constexpr char kSyntaxError[] = "ERR syntax error";
inline constexpr char kNoSuchDatabase[] = "ERR DB index is out of range";
inline constexpr char kNotAnInteger[] = "ERR value is not an integer or out of range";

// True if one of `args` is one of `words`, in any case.
bool has_any_word(std::span<const std::string_view> args,
                  std::initializer_list<std::string_view> words);

// The whole text as a decimal number in canonical form ("-1", "0", "17"; not "+1", "01", " 1").
std::optional<int64_t> parse_integer(std::string_view text);

// The number of one of `count` databases. The error is Redis's.
Result<uint32_t> parse_database(std::string_view text, uint32_t count);

// "<host>:<port>" split at its last colon; the port as text. An IPv6 host keeps no brackets.
struct HostPort {
  std::string_view host;
  std::string_view port;
};
HostPort split_address(std::string_view address);

// These write one entry of a map reply.
void number_field(resp::ReplyWriter& reply, std::string_view name, uint64_t value);
void text_field(resp::ReplyWriter& reply, std::string_view name, std::string_view value);

// The validator of commands that only the leader writes to the log.
std::string refuse_leader_record(std::span<const std::string_view> args);

// Replies with Redis's error for a subcommand that got more arguments than it takes.
void reply_too_many_arguments(LocalContext& context);

// The handler of a container's HELP: one line a subcommand with its arguments, one with its
// summary.
void reply_help(LocalContext& context);
void reply_help_of(const CommandSpec& container, resp::ReplyWriter& reply);

}  // namespace raftkv::server
