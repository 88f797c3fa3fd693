// An observer of which elements of containers a write changes. So a small change of a large
// container can be passed on without the rest of it, whichever command has made it.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

#include "storage/data/primitives/stream_id.h"

namespace raftkv::data {

class Json;
namespace json {
class Patch;
}

// Is notified of all changes of hashes, sets, sorted sets and JSON documents, and of the changes of
// streams below. Each call comes before its change. A call may allocate.
class EditWatcher {
 public:
  // The watcher of this thread. Usually there is none.
  static constinit inline thread_local EditWatcher* current = nullptr;

  // While it exists, changes are not reported: for those of a scratch copy.
  class Pause {
   public:
    Pause() : paused_(std::exchange(current, nullptr)) {}
    ~Pause() { current = paused_; }
    Pause(const Pause&) = delete;
    Pause& operator=(const Pause&) = delete;

   private:
    EditWatcher* const paused_;
  };

  // An edit of `key` begins. The calls up to the next on_edit_begin() concern that key.
  virtual void on_edit_begin(std::string_view key) = 0;
  // A hash field, or a member of a set or sorted set, is about to be added, changed or removed.
  virtual void on_element_change(std::string_view name) = 0;
  virtual void entry_added(StreamId id) = 0;
  // A stream entry is about to be deleted. Not called for trimming (erase_oldest()).
  virtual void entry_erased(StreamId id) = 0;
  virtual void group_added(uint64_t group) = 0;
  // The last delivered ID or entries-read count of consumer group number `group` is about to be
  // set.
  virtual void on_group_position_change(uint64_t group) = 0;
  // The times of a consumer are about to be set. `added`: it is new.
  virtual void consumer_seen(uint64_t group, std::string_view name, bool added) = 0;
  virtual void on_pending_entry_change(uint64_t group, StreamId id) = 0;
  // XADD IDMP is about to remember that the entry `id` is the message `name` of `producer`.
  virtual void message_added(std::string_view producer, std::string_view name, StreamId id) = 0;
  // The remembered messages are about to be dropped, because their settings change.
  virtual void on_messages_cleared() = 0;
  virtual void duplicate_counted() = 0;
  // Unlike the others, this call comes after its change. `patch`: null if the whole document is
  // new.
  virtual void json_changed(const Json* document, const json::Patch* patch) = 0;

 protected:
  ~EditWatcher() = default;
};

template <auto kCall, typename... Arguments>
void notify_watcher(Arguments... arguments) {
  if (EditWatcher::current != nullptr) [[unlikely]]
    (EditWatcher::current->*kCall)(arguments...);
}

}  // namespace raftkv::data
