// Generates the commands that give an external replica the current state of one key, or of some of
// its elements. They depend neither on the command that has made the change, nor on the replica's
// clock or version.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/core/command.h"
#include "server/replica/effects/recording.h"
#include "storage/data/primitives/stream_id.h"

namespace raftkv::server {

// The edits of one key, as reported to data::EditWatcher.
struct EditedKey {
  std::string key;
  bool created = false;  // by this write
  std::vector<std::string> elements{};
  size_t element_bytes = 0;  // of their memory
  std::vector<data::StreamId> added{};
  std::vector<data::StreamId> erased{};
  // Changes of stream consumer groups, by group number. `moved`: the last delivered ID has changed.
  std::vector<uint64_t> groups{};
  std::vector<uint64_t> moved{};
  struct Consumer {
    uint64_t group = 0;
    std::string name;
    bool added = false;
  };
  std::vector<Consumer> consumers{};  // whose times have changed
  std::vector<std::pair<uint64_t, data::StreamId>> pending{};
  // The state of XADD IDMP.
  struct Message {
    std::string producer;
    std::string name;
    data::StreamId id;
  };
  std::vector<Message> messages{};
  bool messages_cleared = false;
  bool duplicate_counted = false;
  // The commands for a JSON document are written while it changes.
  bool json_changed = false;
  bool json_root_set = false;
};

// Writes the commands that bring one key up to date on an external replica; DEL if it is absent.
class KeyPropagator {
 public:
  // `context`: that of the write that has just run. The keyspace must not change meanwhile.
  KeyPropagator(const DataContext& context, uint32_t database, std::string_view key,
                RecordingWriter& out);

  void send_value();
  void send_ttl();
  // `trimmed`: the oldest entries of the stream were removed.
  void send_elements(const EditedKey& edited, bool trimmed);

 private:
  using Words = std::vector<std::string_view>;

  void send(std::initializer_list<std::string_view> words) { out_.add(database_, words); }
  void send_if_known(ReplicationObstacle obstacle, std::initializer_list<std::string_view> words);
  void send_each(std::string_view command, Words words);
  void send_in_slices(std::string_view command, const Words& words, size_t words_per_element = 1);
  std::string unix_text(data::TimeMs time) const { return std::to_string(context_.to_unix(time)); }

  void send_string();
  void send_container();
  void send_stream(const data::ValueRef& value, bool released);
  void send_fields(const Words& fields);
  void send_members(const Words& members);
  void send_scores(const Words& members);
  void send_entries(const EditedKey& edited, bool trimmed);
  void send_messages(const EditedKey& edited);
  void send_groups(const EditedKey& edited);
  void send_delivery(uint64_t group, data::StreamId id);
  void send_consumer_times(const EditedKey::Consumer& consumer);

  const DataContext& context_;
  const uint32_t database_;
  const std::string_view key_;
  RecordingWriter& out_;
  const data::Entry* entry_;
};

}  // namespace raftkv::server
