// BLPOP, XREAD with BLOCK and their relatives, after they have found nothing. Their handlers never
// wait. So a blocked command is simply run again, as an item of its own, right after a write has
// made one of its keys ready. Main thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/replica/execute/item.h"
#include "server/replica/observers/key_waits.h"
#include "server/session/reply_queue.h"

namespace raftkv::server {

class Replica;

class BlockedCommand final : private KeyWaiter {
 public:
  // True if `item` has run a blocking command that has found nothing, so the client must block.
  static bool must_block(const CommandSpec& spec, Args args, Item& item);
  static bool found_nothing(Item& item);

  // Blocks the client after must_block(). `tracked`: the client may cache what the command reads.
  // `on_answered` is called when the reply is in `replies`; it must not destroy this object.
  BlockedCommand(Replica& replica, ReplyQueue& replies, const Item& item, const CommandSpec& spec,
                 Args args, bool tracked, std::function<void()> on_answered);
  ~BlockedCommand();
  BlockedCommand(const BlockedCommand&) = delete;
  BlockedCommand& operator=(const BlockedCommand&) = delete;

  bool waiting() const { return ticket_ != 0; }
  size_t memory() const { return bytes_; }
  // The command as it runs again: with IDs in place of the "$" of XREAD.
  Args args() const { return args_; }
  // Accounts for the time for which the command was blocked on an earlier leader.
  void shorten_timeout(uint64_t ms);
  // CLIENT UNBLOCK: ends the blocked command like a timeout, or with an error.
  void unblock(bool with_error);

 private:
  bool serve(const DatabaseKeyView& key) override;
  void time_out() override;
  void redirect() override;

  bool may_find_data_in(const DatabaseKeyView& key, data::TimeMs now) const;
  uint64_t next_deadline_us() const;
  void run(Item& item);
  void finish();

  Replica& replica_;
  ReplyQueue& replies_;
  Requester& requester_;
  const CommandSpec& spec_;
  const bool tracked_;
  const bool has_claim_option_;  // XREADGROUP CLAIM also waits for pending entries to become idle
  uint64_t timeout_at_us_ = UINT64_MAX;
  const uint16_t slot_;
  const std::function<void()> on_answered_;
  std::vector<std::string> owned_args_;
  std::vector<std::string_view> args_;  // of owned_args_
  size_t bytes_ = 0;
  uint64_t tried_in_pass_ = 0;   // KeyWaits::pass()
  KeyWaits::Ticket ticket_ = 0;  // 0: it has ended
};

inline constexpr std::string_view kUnblockedError = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

}  // namespace raftkv::server
