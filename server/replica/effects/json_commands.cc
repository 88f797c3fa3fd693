#include "server/replica/effects/json_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <string>
#include <vector>

namespace raftkv::server {
namespace {

using JsonChange = data::json::Patch::Change;

// With these, the deepest path stays below Valkey's limit of 128 KiB.
constexpr size_t kPortableNameBytesMax = 1000;

// The modules do not agree on escapes in a path, nor on the empty name.
bool is_portable_name(std::string_view quoted) {
  return quoted != "\"\"" && quoted.size() <= kPortableNameBytesMax && !quoted.contains('\\');
}

// Valkey reads the name of a new member as a JSON Pointer: "a/b" becomes two levels.
bool is_misread_by_valkey(std::string_view new_name) {
  return new_name.find_first_of("/~") != new_name.npos;
}

class JsonPatchWriter {
 public:
  using Value = data::json::Value;

  JsonPatchWriter(RecordingWriter& out, uint32_t database, std::string_view key)
      : out_(out), database_(database), key_(key) {}

  // Sends the changed container or scalar `now`. True if it is sent as a whole.
  bool send_changed(const std::string& path, const JsonChange& change, const Value& now) {
    if (!change.replacement.empty() || is_sent_whole(path, change)) {
      set(path, now);
      return true;
    }
    // Members are added before others go: Redis deletes a key whose root JSON.DEL leaves empty.
    if (now.is_object()) {
      for (const Value& member : change.inserted) {
        if (is_misread_by_valkey(member.name()))
          out_.add_obstacle(ReplicationObstacle::json_member_name(key_));
        set(fmt::format("{}[{}]", path, member.name()), member);
      }
    }
    data::json::Children at(now);
    uint32_t erased = 0;
    for (const auto& [old_index, child] : change.children) {
      if (!change.keeps(old_index)) continue;
      const uint32_t index = old_index - erased;
      const std::string child_path =
          fmt::format("{}[{}]", path, child.name.empty() ? std::to_string(index) : child.name);
      if (child.erased) {
        out_.add(database_, {"JSON.DEL", key_, child_path});
        ++erased;
        continue;
      }
      const size_t inserted = old_index >= change.insert_at ? change.inserted.size() : 0;
      at.skip(index + inserted - change.keep_begin - at.index());
      send_changed(child_path, child, *at);
    }
    if (now.is_array() && !change.inserted.empty()) insert(path, change);
    if (change.trims()) {
      out_.add(database_, {"JSON.ARRTRIM", key_, path, std::to_string(change.keep_begin),
                           std::to_string(change.keep_end - 1)});
    }
    return false;
  }

  void set(const std::string& path, const Value& value) {
    if (out_.has_room_for(value.text_bytes()))
      out_.add(database_, {"JSON.SET", key_, path, value.text()});
  }

 private:
  // True if no path can name a changed child, or if repeating the key and the path for each would
  // take more bytes than the container has.
  bool is_sent_whole(const std::string& path, const JsonChange& container) const {
    constexpr size_t kBytesPerCommand = 32;
    const bool adds_members = !container.inserted.empty() && !container.inserted[0].name().empty();
    const size_t commands =
        container.children.size() + (adds_members ? container.inserted.size() : 0);
    return (commands > 1 &&
            commands * (kBytesPerCommand + key_.size() + path.size()) > container.old_bytes) ||
           !std::ranges::all_of(container.inserted, is_portable_name, &Value::name) ||
           (out_.expects_valkey() &&
            std::ranges::any_of(container.inserted, is_misread_by_valkey, &Value::name)) ||
           !std::ranges::all_of(container.children | std::views::values, is_portable_name,
                                &JsonChange::name);
  }

  void insert(const std::string& path, const JsonChange& array) {
    const bool appends = array.insert_at == data::json::Patch::kEnd;
    const std::string index = std::to_string(array.insert_at);
    std::vector<std::string_view> words = {appends ? "JSON.ARRAPPEND" : "JSON.ARRINSERT", key_,
                                           path};
    if (!appends) words.push_back(index);
    for (const Value& element : array.inserted) words.push_back(element.packed_text());
    out_.add(database_, words);
  }

  RecordingWriter& out_;
  const uint32_t database_;
  const std::string_view key_;
};

}  // namespace

bool add_json_commands(RecordingWriter& out, uint32_t database, std::string_view key,
                       const data::Json& document, const data::json::Patch* patch) {
  JsonPatchWriter writer(out, database, key);
  const data::json::Value root = document.root();
  if (patch != nullptr && data::json::Children(root))
    return writer.send_changed("$", patch->root(), root);
  writer.set("$", root);
  return true;
}

}  // namespace raftkv::server
