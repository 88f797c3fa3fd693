// Key events and slow commands of the time while another thread uses the dataset. They are kept
// here until the dataset is back, because their receivers may be called only in the loop's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/inspection/command_timing.h"
#include "server/command/table/key_events.h"

namespace raftkv::server {

// A listener that can be told of an event later, when the settings may have changed.
class LateKeyListener : public KeyListener {
 public:
  // `wanted`: the events that subscribers were to get at the time of this one.
  virtual void happened_under(const EventClasses& wanted, uint32_t database, EventClass event_class,
                              std::string_view event, std::string_view key) = 0;

 protected:
  ~LateKeyListener() = default;
};

class LentNotes final : public KeyListener {
 public:
  // `wanted`: the setting as the other thread sees it. It must outlive this object.
  explicit LentNotes(const EventClasses& wanted) : wanted_(wanted) {}

  // `listens`: there is a listener. `tracked`: it wants events whatever the setting says.
  void begin(bool listens, bool tracked, uint64_t slow_from_ns) {
    listens_ = listens;
    tracked_ = tracked;
    slow_from_ns_ = slow_from_ns;
  }

  bool wants_events() const { return listens_ && (tracked_ || wanted_.any()); }
  void happened(uint32_t database, EventClass event_class, std::string_view event,
                std::string_view key) override {
    events_.push_back({wanted_, database, event_class, std::string(event), std::string(key)});
  }
  void all_changed() override { all_changed_ = true; }

  // Does not copy the arguments and the client's state: they must exist until tell_slow().
  void see(const CommandSpec& spec, Args args, uint64_t took_ns, const ClientState* client) {
    if (took_ns < slow_from_ns_) return;
    if (slow_.size() == kSlowMax) slow_.pop_front();
    slow_.push_back({&spec, {args.begin(), args.end()}, took_ns, client});
  }

  // Passes on the events in the order in which they happened, and forgets them.
  void tell_events(LateKeyListener& listener) {
    if (std::exchange(all_changed_, false)) listener.all_changed();
    for (const Event& one : std::exchange(events_, {})) {
      listener.happened_under(one.wanted, one.database, one.event_class, one.event, one.key);
    }
  }
  void tell_slow(CommandTiming& timing) {
    for (const Slow& one : std::exchange(slow_, {})) {
      timing.see(*one.spec, one.args, one.took_ns, one.client);
    }
  }

 private:
  // A transaction may have a million commands, and the slow log may be set to record all of them.
  static constexpr size_t kSlowMax = 1000;

  struct Event {
    EventClasses wanted;
    uint32_t database;
    EventClass event_class;
    std::string event;
    std::string key;
  };
  struct Slow {
    const CommandSpec* spec;
    std::vector<std::string_view> args;
    uint64_t took_ns;
    const ClientState* client;
  };

  const EventClasses& wanted_;
  bool listens_ = false;
  bool tracked_ = false;
  uint64_t slow_from_ns_ = UINT64_MAX;
  std::vector<Event> events_;
  bool all_changed_ = false;
  std::deque<Slow> slow_;
};

}  // namespace raftkv::server
