// Pub/Sub on this node: the subscriptions of its clients, and the delivery of messages.
//
// A message is delivered at most once, as in Redis: a client that is
// not connected misses it. Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/pattern/glob.h"
#include "resp/reply_writer.h"

namespace raftkv::server {

enum class ChannelKind : uint8_t {
  kChannel,  // SUBSCRIBE
  kPattern,  // PSUBSCRIBE: all channels whose names match
  kShard,    // SSUBSCRIBE: channels of SPUBLISH, which have names of their own
};
inline constexpr size_t kChannelKinds = 3;

struct Publication {
  bool to_shard = false;  // by SPUBLISH
  std::string channel;
  std::string message;
};

// A message, or a part of one, for any number of subscribers. The first one may make a copy that
// the others share; then `bytes` refers to that copy.
struct PushMessage {
  std::string_view bytes;
  std::shared_ptr<const void> copy{};
};

// The estimated time to queue one message for one of many subscribers.
inline constexpr uint64_t kPushCostNs = 250;

// A connection that can get messages between its replies.
class Subscriber {
 public:
  struct Subscription {
    std::list<Subscriber*>::iterator position;  // among the name's subscribers, for its removal
    size_t bytes = 0;                           // its part of subscription_bytes()
  };
  using Names = std::map<std::string, Subscription, std::less<>>;  // channels or patterns

  virtual ~Subscriber() = default;
  virtual resp::Protocol push_protocol() const = 0;
  // Sends a message. A client that leaves too many bytes unread is disconnected.
  virtual void push(PushMessage& message) = 0;
  void push_copy(std::string_view bytes) {
    PushMessage message{bytes};
    push(message);
  }
  // Closes the connection after the output queued so far. Called if the client has missed a
  // message.
  virtual void disconnect() = 0;
  // True if it takes no more messages, as after disconnect().
  virtual bool is_closing() const { return false; }
  // True if the client is in a blocking command, or paused by CLIENT PAUSE.
  virtual bool blocked() const { return false; }
  // True while a change of the client's ACL user is executed, but not yet committed.
  virtual bool user_is_changing() const { return false; }
  // True if a key that the client watches was changed.
  virtual bool watched_key_changed() const { return false; }
  // CLIENT UNBLOCK: ends a blocking command as if it had timed out, or with an
  // error. False if the client is not in such a command.
  virtual bool unblock(bool with_error) {
    (void)with_error;
    return false;
  }

  const Names& names(ChannelKind kind) const { return names_[static_cast<size_t>(kind)]; }
  // The number in the replies to SUBSCRIBE and its relatives, which count patterns and channels
  // together, and shard channels separately.
  size_t subscribed(ChannelKind kind) const;
  bool subscribed_to_any() const;
  // The memory of its subscriptions, as if no other subscriber shared them.
  size_t subscription_bytes() const { return subscription_bytes_; }

 private:
  friend class Subscriptions;
  std::array<Names, kChannelKinds> names_;
  size_t subscription_bytes_ = 0;
};

class Subscriptions {
 public:
  // It is fine to add a name that the subscriber has already, or to remove one that it does not
  // have. A pattern must be one that Glob::compile() accepts. `compiled` saves compiling it again.
  void add(Subscriber& subscriber, ChannelKind kind, std::string_view name,
           const Glob* compiled = nullptr);
  void remove(Subscriber& subscriber, ChannelKind kind, std::string_view name);
  // Call it before the subscriber is destroyed.
  void remove_all(Subscriber& subscriber);

  // Unsubscribes all subscribers from the shard channels for which `ends` is true, and tells them.
  void end_shard_channels(const std::function<bool(std::string_view)>& ends);

  // Sends the message to all subscribers on this node, and returns how many times it was sent.
  size_t deliver(const Publication& publication) const;
  // A delivery cannot be stopped or refused. So until the next call, matching patterns and queueing
  // messages may each take about this long. After that, subscribers that would miss a message are
  // disconnected.
  void limit_time(uint64_t ns) { matching_ns_left_ = pushing_ns_left_ = ns; }
  // How many times deliver() would send it.
  size_t subscribers_of(const Publication& publication) const;
  // Disconnects all subscribers that subscribe to anything, and returns their number.
  size_t disconnect_all() const;

  size_t subscribers_of(ChannelKind kind, std::string_view name) const;
  // Calls visit(name) for the names that have subscribers.
  void for_each_name(ChannelKind kind, const std::function<void(std::string_view)>& visit) const;
  size_t names(ChannelKind kind) const { return table(kind).size(); }
  size_t subscriber_count() const { return subscriber_count_; }  // of those with any subscription
  bool empty() const;

 private:
  struct SubscriberGroup {
    size_t size() const { return subscribers.size() + closing.size(); }

    mutable std::list<Subscriber*> subscribers;
    // The entries of closing subscribers move here and become null, so that they cost no more time.
    mutable std::list<Subscriber*> closing;
    std::optional<Glob> pattern;  // the compiled name; only for ChannelKind::kPattern
    size_t bytes = 0;             // without the subscribers
  };
  using Table = std::map<std::string, SubscriberGroup, std::less<>>;
  Table& table(ChannelKind kind) { return tables_[static_cast<size_t>(kind)]; }
  const Table& table(ChannelKind kind) const { return tables_[static_cast<size_t>(kind)]; }
  // Calls visit(group, heading) for the channel and for each pattern that matches. `heading`
  // has the words of the message before its channel, such as "pmessage" and the pattern.
  template <typename Visit>
  void for_each_match(const Publication& publication, Visit visit) const;

  void disconnect_pattern_subscribers() const;

  std::array<Table, kChannelKinds> tables_;
  size_t subscriber_count_ = 0;
  mutable uint64_t matching_ns_left_ = UINT64_MAX;
  mutable uint64_t pushing_ns_left_ = UINT64_MAX;
};

}  // namespace raftkv::server
