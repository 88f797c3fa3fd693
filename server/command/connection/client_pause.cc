#include "server/command/connection/client_pause.h"

#include <limits>

#include "server/command/args/arg_reader.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

void client_pause(LocalContext& context) {
  ArgReader in(context.args, 3);
  if (in.left() > 1) return reply_too_many_arguments(context);
  const bool writes = !in.option("ALL") && in.option("WRITE");
  in.expect_end("ERR CLIENT PAUSE mode must be WRITE or ALL");
  const int64_t timeout_ms =
      in.require(parse_integer(context.args[2]), "ERR timeout is not an integer or out of range");
  if (timeout_ms < 0) in.fail("ERR timeout is negative");
  if (in.failed()) return context.reply.error(in.error());
  constexpr int64_t kLongestMs = std::numeric_limits<int64_t>::max() / 1'000'000;
  const uint64_t until_us = context.host.node.monotonic_us() +
                            static_cast<uint64_t>(std::min(timeout_ms, kLongestMs)) * 1000;
  ClientPause& pause = context.host.services.client_pause();
  writes ? pause.hold_writes(until_us) : pause.hold_all(until_us);
  context.reply.ok();
}

void client_unpause(LocalContext& context) {
  context.host.services.client_pause().end();
  context.reply.ok();
}

}  // namespace raftkv::server
