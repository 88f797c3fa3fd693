// The leader's end of one client connection of a sidecar proxy (docs/internals/sidecar-proxy.md).
// It numbers the requests, frames the replies, and logs a receipt with each write: the replies up
// to that write, which the proxy may not have received yet. Main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/session/link_checkpoints.h"
#include "server/session/session_context.h"
#include "server/session/transaction.h"

namespace raftkv::server {

class BlockedCommand;

class SidecarLink final : private ReplyFramer, private ReceiptWriter, private AttachedLink {
 public:
  // Takes over the session's output. `key` identifies the proxy, which has chosen `connection`.
  SidecarLink(SessionContext& context, Transaction& transaction, uint64_t key, uint64_t connection);
  SidecarLink(const SidecarLink&) = delete;
  SidecarLink& operator=(const SidecarLink&) = delete;
  // Call this when the session closes. A paused script may still log its receipt afterwards.
  void close();

  // Call this first for each request. Returns a result if it was a directive, or must be ignored.
  // Otherwise execute the request, and pass the result through end_request().
  std::optional<Execution> begin_request(Args args);
  Execution end_request(Execution execution);
  // For an admitted command. Returns nothing if it may run.
  std::optional<Execution> intercept(const Verdict& verdict, Args args);
  void on_blocked(BlockedCommand& command, Gate gate);
  void on_reset();
  void on_protocol_error(std::string_view error);

  bool logs_messages() const override;
  LinkCheckpoints& checkpoints() { return checkpoints_; }
  size_t memory() const;

 private:
  enum class Mode : uint8_t { kReplaying, kRefused, kServing, kIgnoring };
  struct Unacknowledged {
    size_t bytes = 0;    // charged to the window
    std::string frames;  // empty if a receipt has them
  };

  void fence() override { context_.client.subscriber->disconnect(); }
  void refresh_checkpoint(raft::Index index) override { checkpoints_.refresh(index); }
  Execution restore(Args directive);
  bool follow_directive(Args args);
  void start(uint64_t number, uint64_t status, uint64_t blocked_ms, uint64_t features);
  void acknowledge(uint64_t number);
  std::optional<std::string> frame_reply(const resp::ReplyBuffer& reply, bool silent,
                                         Gate gate) override;
  void check_replayed(std::string_view reply);
  void write_receipt(Item& item) override;
  std::string reply_for_receipt(Item& item) const;
  bool stays_in_multi() const;
  uint8_t status() const;
  std::string changed_settings() const;
  size_t receipt_bytes_max() const;
  size_t window_bytes_max() const;

  SessionContext& context_;
  const Watches& watches_;
  const uint64_t key_;
  const uint64_t connection_;
  const uint64_t term_;
  LinkCheckpoints checkpoints_;
  uint64_t session_ = 0;

  Mode mode_ = Mode::kReplaying;
  uint64_t announced_ = 0;  // requests that come before the next directive
  bool executing_ = false;  // between begin_request() and end_request()
  uint64_t blocked_ms_ = 0;

  uint64_t next_ = 0;          // the number of the request whose reply comes next
  uint64_t acknowledged_ = 0;  // the proxy has the replies below this
  uint64_t stored_end_ = 0;    // the end of the last receipt
  // The replies right before next_. A write may run only if the proxy has all earlier ones.
  std::vector<Unacknowledged> window_;
  size_t window_bytes_ = 0;

  std::string settings_;     // the last frame of this kind
  std::string login_;        // the frame to send if the current command succeeds
  bool is_private_ = false;  // the current command's reply must stay out of the log
  bool pinned_ = false;
  bool watched_at_close_ = false;
  bool settings_expire_ = false;  // one of them applies only to the next command
};

// Executes the subcommands of RAFT.PROXY.
Execution run_proxy_command(SessionContext& context, Transaction& transaction,
                            const CommandSpec& spec, Args args);

}  // namespace raftkv::server
