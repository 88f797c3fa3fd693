#include "server/command/connection/client_pause.h"

#include <limits>

#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

void client_pause(LocalContext& context) {
  const Args args = context.args;
  if (args.size() > 4) return reply_too_many_arguments(context);
  const bool writes = args.size() == 4 && same_word(args[3], "write");
  if (args.size() == 4 && !writes && !same_word(args[3], "all")) {
    return context.reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  }
  const std::optional<int64_t> timeout_ms = parse_integer(args[2]);
  if (!timeout_ms) {
    return context.reply.error("ERR timeout is not an integer or out of range");
  }
  if (*timeout_ms < 0) return context.reply.error("ERR timeout is negative");
  constexpr int64_t kLongestMs = std::numeric_limits<int64_t>::max() / 1'000'000;
  const uint64_t until_us = context.host.node.monotonic_us() +
                            static_cast<uint64_t>(std::min(*timeout_ms, kLongestMs)) * 1000;
  ClientPause& pause = context.host.services.client_pause();
  writes ? pause.hold_writes(until_us) : pause.hold_all(until_us);
  context.reply.ok();
}

void client_unpause(LocalContext& context) {
  context.host.services.client_pause().end();
  context.reply.ok();
}

}  // namespace raftkv::server
