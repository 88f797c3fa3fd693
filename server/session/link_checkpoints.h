// Carries the subscriptions and watches of a sidecar proxy's client from one link to the next
// (docs/internals/sidecar-proxy.md). A checkpoint is a position in the EventHistory up to which the
// client has received all its messages. Only servers interpret it. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "resp/sidecar_protocol.h"
#include "server/replica/execute/sidecar_links.h"
#include "server/replica/observers/local_delivery.h"
#include "server/session/session_context.h"
#include "server/session/transaction.h"

namespace raftkv::server {

// As SubscriberCutoff::connection: all connections of that proxy. It is part of the log's format.
inline constexpr uint64_t kEveryProxyConnection = UINT64_MAX;

// A proxy passes it from one node to another, so its format is frozen.
struct LinkCheckpoint {
  uint64_t session = 0;  // the history has no gaps while this session exists
  raft::Term term = 0;
  EventPosition position{};
  bool watches_intact = false;

  std::string encode() const;
  static std::optional<LinkCheckpoint> decode(std::string_view bytes);
};

class LinkCheckpoints final : private DeliveryObserver {
 public:
  LinkCheckpoints(SessionContext& context, Transaction& transaction, LinkId id, raft::Term term)
      : context_(context), transaction_(transaction), id_(id), term_(term) {}

  // --- restoring the previous link's state

  // True for RESUME, RESUBSCRIBE and REWATCH.
  static bool is_directive(Args args);
  // Follows such a directive. Returns nothing if it is malformed, or its subscription is refused.
  std::optional<Execution> restore(Args directive);
  // True between RESUME and start(), which both need a leader that has applied its log.
  bool is_resuming() const { return previous_.has_value(); }
  // Sends the missed messages, and breaks the watch unless its keys are unchanged. False if the
  // subscriptions cannot continue. `features`: resp::sidecar::Feature bits.
  bool start(uint64_t features, bool was_watching);

  // --- reporting this link's state

  bool has(resp::sidecar::Feature feature) const { return (features_ & feature) != 0; }
  // Call this before a command runs outside of MULTI.
  void begin_command(const CommandSpec& spec);
  void on_reset();
  // The frames that precede the next reply, which waits for `gate`.
  std::string frames_for_reply(bool failed, Gate gate);
  // The frame for a push; nothing if the push must be dropped.
  std::optional<resp::sidecar::FrameKind> frame_for_push();
  void refresh(raft::Index index);
  // Call this before the link's subscriptions stop counting, unless its client has ended them.
  void stop();
  bool stopped() const { return stopped_; }

 private:
  enum class Change : uint8_t { kNone, kSubscriptions, kWatches };

  Verdict admit(Args command) const;
  bool resubscribe(Args command);
  bool send_missed_messages(const LinkCheckpoint& from);
  void on_delivered(bool logged) override;
  bool subscribes() const;
  std::string checkpoint() const;
  void push_checkpoint();

  SessionContext& context_;
  Transaction& transaction_;
  Watches& watches_ = transaction_.watches();
  const LinkId id_;
  const raft::Term term_;
  std::optional<LinkCheckpoint> previous_;
  uint64_t features_ = 0;
  BatchNumber batch_ = 0;          // the link's further output follows the commit of this batch
  Change change_ = Change::kNone;  // by the current command
  size_t watched_before_ = 0;      // that command
  raft::Index refreshed_index_ = 0;
  bool in_message_ = false;
  bool got_unlogged_ = false;  // so the client probably expects more such messages
  bool stopped_ = false;
};

}  // namespace raftkv::server
