// Limits what the local commands of one transaction may cost. They all run at EXEC, in the loop,
// and a few bytes such as COMMAND DOCS or CLIENT LIST ask for much work and a long reply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "resp/reply_writer.h"
#include "server/command/table/command.h"

namespace raftkv::server {

class LocalBudget {
 public:
  static constexpr size_t kReplyBytesMax = size_t{32} << 20;
  static constexpr uint64_t kNsMax = 100'000'000;

  // `clock_ns` may be null. Then only bytes count.
  explicit LocalBudget(uint64_t (*clock_ns)()) : clock_ns_(clock_ns) {}

  // Calls execute(), which writes to the empty `reply`. If the budget is spent, replies with an
  // error instead. Cheap commands always run: the commands after a SELECT depend on it.
  template <typename Execute>
  void run(const CommandSpec& spec, resp::ReplyBuffer& reply, Execute execute) {
    if (spec.local == nullptr || (spec.flags & (kFast | kOvertakes)) != 0) return execute();
    if (bytes_ >= kReplyBytesMax || ns_ >= kNsMax) return resp::ReplyWriter(reply).error(kSpent);
    const uint64_t began_ns = now_ns();
    execute();
    ns_ += now_ns() - began_ns;
    bytes_ += reply.size();
  }

 private:
  static constexpr std::string_view kSpent =
      "ERR not executed: commands about the server have taken 100 ms or 32 MiB of replies in this "
      "transaction; send them outside of MULTI";

  uint64_t now_ns() const { return clock_ns_ != nullptr ? clock_ns_() : 0; }

  uint64_t (*clock_ns_)();
  size_t bytes_ = 0;
  uint64_t ns_ = 0;
};

}  // namespace raftkv::server
