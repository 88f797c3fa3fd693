#include "server/command/stream/read_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "server/command/args/container_args.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::stream {
namespace {

std::string xreadgroup_only_error(std::string_view option) {
  return fmt::format("ERR The {} option is only supported by XREADGROUP. You called XREAD instead.",
                     option);
}

// Each parse_*_option() parses one option's arguments into `call`, and returns the error message or
// null.
const char* parse_block_option(std::string_view text, ReadCall& call) {
  const auto timeout = parse_integer(text);
  if (!timeout) return "ERR timeout is not an integer or out of range";
  if (*timeout < 0) return "ERR timeout is negative";
  call.block_ms = static_cast<uint64_t>(*timeout);
  return nullptr;
}

const char* parse_count_option(std::string_view text, ReadCall& call) {
  const auto count = parse_integer(text);
  if (!count) return kNotAnInteger;
  call.count = static_cast<uint64_t>(std::max<int64_t>(*count, 0));
  return nullptr;
}

const char* parse_claim_option(std::string_view text, ReadCall& call) {
  const auto idle_ms = parse_integer(text);
  if (!idle_ms) return "ERR min-idle-time is not an integer or out of range";
  if (*idle_ms < 0) return "ERR min-idle-time must be a positive integer";
  call.claim_idle_ms = static_cast<uint64_t>(*idle_ms);
  return nullptr;
}

const char* parse_streams_option(Args streams, ReadCall& call) {
  if (streams.size() % 2 != 0) {
    return call.in_group ? "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID "
                           "or '>' must be specified."
                         : "ERR Unbalanced 'xread' list of streams: for each stream key an ID or "
                           "'$' must be specified.";
  }
  call.keys = streams.first(streams.size() / 2);
  call.ids = streams.subspan(streams.size() / 2);
  if (call.claim_idle_ms &&
      std::set(call.keys.begin(), call.keys.end()).size() != call.keys.size()) {
    return "ERR a call with CLAIM can read each stream only once";
  }
  const bool endless = repeats_too_often(std::vector(call.keys.begin(), call.keys.end()));
  return endless ? "ERR a call can read the same stream 16 times at most" : nullptr;
}

}  // namespace

bool has_claim(Args args) {
  for (size_t i = 1; i < args.size() && !same_word(args[i], "STREAMS"); ++i) {
    if (same_word(args[i], "CLAIM")) return true;
    if (same_word(args[i], "GROUP")) i += 2;
  }
  return false;
}

std::expected<ReadCall, std::string> parse_read_call(Args args) {
  const bool in_group = CommandTable::instance().resolve(args)->is_write();
  ReadCall call;
  call.in_group = in_group;
  bool has_group = false;
  for (size_t i = 1; i < args.size() && call.keys.empty(); ++i) {
    const size_t more = args.size() - 1 - i;
    const char* error = nullptr;
    if (more != 0 && same_word(args[i], "BLOCK")) {
      error = parse_block_option(args[++i], call);
    } else if (more != 0 && same_word(args[i], "COUNT")) {
      error = parse_count_option(args[++i], call);
    } else if (more != 0 && same_word(args[i], "STREAMS")) {
      error = parse_streams_option(args.subspan(i + 1), call);
    } else if (more >= 2 && same_word(args[i], "GROUP")) {
      if (!in_group) return std::unexpected(xreadgroup_only_error("GROUP"));
      call.group = args[++i];
      call.consumer = args[++i];
      has_group = true;
    } else if (more != 0 && same_word(args[i], "CLAIM")) {
      if (!in_group) return std::unexpected(xreadgroup_only_error("CLAIM"));
      error = parse_claim_option(args[++i], call);
    } else if (same_word(args[i], "NOACK")) {
      if (!in_group) return std::unexpected(xreadgroup_only_error("NOACK"));
      call.no_ack = true;
    } else {
      error = kSyntaxError;
    }
    if (error != nullptr) return std::unexpected(error);
  }
  if (call.keys.empty()) return std::unexpected(kSyntaxError);
  if (in_group && !has_group) return std::unexpected("ERR Missing GROUP option for XREADGROUP");
  return call;
}

}  // namespace raftkv::server::stream
