// Limits what the reply to a stream command has more than once. Otherwise a short call could need
// more memory than there is, and a write would do so on every replica. The count depends only on
// the content of the stream, so all replicas refuse the same calls.
#pragma once

#include <cstdint>
#include <string_view>

#include "storage/data/type/stream.h"

namespace raftkv::server::stream {

// RepeatedValues has the same limit, but looks at the finished reply. That is too late for a write.
class Repeats {
 public:
  static constexpr char kError[] = "ERR the reply would have more than 32 MB of repeated values";

  // An entry that the call asks for again. It may be one that does not exist.
  void add_entry(const data::Stream::Iterator& entry) {
    bytes_ += kIdBytes;
    if (!entry) return;
    for (data::Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const data::Stream::Field field = fields.next();
      bytes_ += field.name.size() + field.value.size() + data::Stream::kFieldBytes;
    }
  }
  // `count` entries from this rank on.
  void add_entries(const data::Stream& stream, uint64_t rank, uint64_t count) {
    for (auto entry = stream.at(rank); count != 0 && !too_many(); --count, entry.next()) {
      add_entry(entry);
    }
  }
  // The name of a consumer beside one of its pending entries. Short names do not count.
  void add_consumer(std::string_view name) {
    if (name.size() > kShortNameBytesMax) bytes_ += name.size();
  }

  bool too_many() const { return bytes_ > kBytesMax; }

 private:
  static constexpr uint64_t kBytesMax = uint64_t{32} << 20;
  static constexpr uint64_t kIdBytes = 32;
  static constexpr uint64_t kShortNameBytesMax = 256;

  uint64_t bytes_ = 0;
};

}  // namespace raftkv::server::stream
