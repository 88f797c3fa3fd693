// Tells the clients of this node what happens to keys: those that subscribe to keyspace
// notifications, and those that cache keys (CLIENT TRACKING).
//
// Each node tells its own clients, when it applies an entry or answers a read. So clients hear of a
// change once it is committed, in the order of the log, and the nodes need no messages for it.
#pragma once

#include "server/command/connection/tracking.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/table/key_events.h"
#include "server/replica/state/lent_notes.h"
#include "server/replica/state/shared_settings.h"

namespace raftkv::server {

class KeyNotifier final : public LateKeyListener {
 public:
  // The references must outlive the notifier.
  KeyNotifier(const SharedSettings& settings, const Subscriptions& subscriptions,
              Tracking& tracking)
      : settings_(settings), subscriptions_(subscriptions), tracking_(tracking) {}

  // `client_id`: the client of this node whose command runs now; 0: there is none.
  void set_author(uint64_t client_id) { author_ = client_id; }

  void happened(uint32_t database, EventClass event_class, std::string_view event,
                std::string_view key) override {
    happened_under(settings_.events, database, event_class, event, key);
  }
  void happened_under(const EventClasses& wanted, uint32_t database, EventClass event_class,
                      std::string_view event, std::string_view key) override;
  void all_changed() override { tracking_.all_changed(); }

 private:
  const SharedSettings& settings_;
  const Subscriptions& subscriptions_;
  Tracking& tracking_;
  uint64_t author_ = 0;
};

}  // namespace raftkv::server
