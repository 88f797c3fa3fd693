#include "server/command/core/local_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "base/parse_number.h"
#include "server/command/core/host.h"
#include "server/command/core/subcommand_text.h"

namespace raftkv::server {

void append_arguments(std::string& out, std::span<const ArgDoc> arguments) {
  for (const ArgDoc& argument : arguments) {
    const ArgType type = argument.type;
    std::string text = argument.token ? argument.token : "";
    if (type == ArgType::kOneOf || type == ArgType::kBlock) {
      std::string choices;
      for (const ArgDoc& child : argument.children) {
        std::string one;
        append_arguments(one, {&child, 1});
        if (!choices.empty()) choices += type == ArgType::kOneOf ? "|" : " ";
        choices += one.substr(1);
      }
      text += (text.empty() ? "" : " ") + choices;
    } else if (type != ArgType::kPureToken) {
      text += (text.empty() ? "<" : " <") + std::string(argument.name) + ">";
    }
    if (argument.flags & ArgDoc::kMultiple) text += " [...]";
    out += argument.flags & ArgDoc::kOptional ? " [" + text + "]" : " " + text;
  }
}

bool has_any_word(std::span<const std::string_view> args,
                  std::initializer_list<std::string_view> words) {
  return std::ranges::find_first_of(args, words, same_word) != args.end();
}

std::optional<int64_t> parse_integer(std::string_view text) {
  if (text.size() == 1 && text[0] >= '0' && text[0] <= '9') return text[0] - '0';
  const std::string_view digits = text.starts_with('-') ? text.substr(1) : text;
  // No sign alone, no leading zero; "-0" is not canonical either.
  if (digits.empty() || (digits.front() == '0' && text.size() > 1)) return std::nullopt;
  int64_t value = 0;
  if (!parse_number(text, value)) return std::nullopt;
  return value;
}

Result<uint32_t> parse_database(std::string_view text, uint32_t count) {
  constexpr int64_t kMin = std::numeric_limits<int32_t>::min();
  constexpr int64_t kMax = std::numeric_limits<int32_t>::max();
  const std::optional<int64_t> number = parse_integer(text);
  if (!number) return std::unexpected(kNotAnInteger);
  if (*number < kMin || *number > kMax) {
    return std::unexpected(
        fmt::format("ERR value is out of range, value must between {} and {}", kMin, kMax));
  }
  if (*number < 0 || *number >= count) return std::unexpected(kNoSuchDatabase);
  return static_cast<uint32_t>(*number);
}

HostPort split_address(std::string_view address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return {address, {}};
  std::string_view host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return {host, address.substr(colon + 1)};
}

std::string unknown_arguments(Args args) {
  return fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
                     args[1], upper_word(args[0]));
}

std::string refuse_leader_record(Args) {
  return "ERR this command is internal to the Raft log and cannot be sent by clients";
}

void reply_too_many_arguments(LocalContext& context) {
  context.reply.error(unknown_arguments(context.args));
}

void text_field(resp::ReplyWriter& reply, std::string_view name, std::string_view value) {
  reply.bulk(name);
  reply.bulk(value);
}

void number_field(resp::ReplyWriter& reply, std::string_view name, uint64_t value) {
  reply.bulk(name);
  reply.integer(static_cast<int64_t>(value));
}

void reply_help(LocalContext& context) {
  reply_help_of(*CommandTable::instance().find(context.args[0]), context.reply);
}

void reply_help_of(const CommandSpec& container, resp::ReplyWriter& reply) {
  reply.array((container.internal ? 2 : 1) + 2 * container.subcommands.size());
  if (container.internal) {
    reply.simple(upper_word(container.name) +
                 " is an internal command and may change in any release. "
                 "Applications must not call it.");
  }
  reply.simple(upper_word(container.name) +
               " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const CommandSpec& subcommand : container.subcommands) {
    std::string line = upper_word(subcommand.name);
    append_arguments(line, subcommand.arguments);
    reply.simple(line);
    reply.simple(std::string("    ") + subcommand.summary);
  }
}

}  // namespace raftkv::server
