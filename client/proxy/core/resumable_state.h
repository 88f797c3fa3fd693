// The subscriptions and watched keys of one client connection, and the checkpoint from which the
// next link continues them (docs/internals/sidecar-proxy.md).
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "client/proxy/core/byte_queue.h"
#include "resp/sidecar_protocol.h"

namespace raftkv::client::proxy {

class ResumableState {
 public:
  // For kMessage, kCheckpoint, kSubscribed and kWatched. Appends completed messages to `to_client`.
  void on_frame(const resp::sidecar::Frame& frame, ByteQueue& to_client);
  // `request` is the one that was answered.
  void on_reply(std::string_view request, bool watching);
  void on_link_lost();
  void forget_checkpoint() { checkpoint_.clear(); }
  // Appends the directives for a new link, if there is a checkpoint.
  void resume(ByteQueue& to_leader) const;

  bool subscribes() const { return name_bytes_ != 0; }
  bool has_checkpoint() const { return !checkpoint_.empty(); }
  // True from the loss of a link until the next link has sent a message or a checkpoint.
  bool is_suspended() const { return suspended_ && has_checkpoint(); }
  size_t memory() const;

 private:
  // What takes effect with the next reply.
  struct Announced {
    std::optional<std::string> checkpoint{};
    std::string watches{};
    bool subscriptions = false;
  };

  void change_subscriptions(std::string_view request);

  std::array<std::set<std::string>, resp::sidecar::kSubscribeCommands.size()> names_;
  size_t name_bytes_ = 0;
  std::string watches_;  // REWATCH directives
  std::string checkpoint_;
  ByteQueue messages_;  // that follow the checkpoint, so the next link would send them again
  Announced announced_;
  bool suspended_ = false;
};

}  // namespace raftkv::client::proxy
