// Delivers messages to the subscribers of this node, and records them in the history. Main thread
// only.
#pragma once

#include <cstddef>
#include <vector>

#include "server/command/pubsub/subscriptions.h"
#include "server/replica/observers/event_history.h"

namespace raftkv::server {

// One message may reach a subscriber in several pushes. This reports when they are complete.
class DeliveryObserver {
 public:
  virtual void on_delivered(bool logged) = 0;

 protected:
  ~DeliveryObserver() = default;
};

class LocalDelivery {
 public:
  explicit LocalDelivery(EventHistory& history) : history_(history) {}

  Subscriptions& subscriptions() { return subscriptions_; }
  bool wants_messages() const { return !subscriptions_.empty() || history_.active(); }

  // For a message that every node derives from the log. `record`: EventHistory::active() at the
  // moment of the message.
  void deliver_logged(Publication&& publication, bool record);
  // For a message of the bus, or a key miss.
  void deliver_unlogged(const Publication& publication);
  // Disconnects all subscribers because a message was lost, and returns their number.
  size_t report_loss();
  // While this is set, logged messages are only recorded.
  void set_muted(bool muted) { muted_ = muted; }

  // True in a Subscriber::push() that belongs to a message. The subscriber may then call observe().
  bool in_progress() const { return in_progress_; }
  void observe(DeliveryObserver& observer) { observers_.push_back(&observer); }

 private:
  void push(const Publication& publication);
  void notify_observers(bool logged);

  EventHistory& history_;
  Subscriptions subscriptions_;
  std::vector<DeliveryObserver*> observers_;  // of the current message
  bool in_progress_ = false;
  bool muted_ = false;
};

}  // namespace raftkv::server
