// Counts the bytes that a stream command's reply would repeat (entries, consumer names), so that a
// short call can't exhaust the memory of every replica. The count depends only on the stream's
// content, so all replicas refuse the same calls. RepeatedValues has the same limit, but measures
// the finished reply, which is too late for a write.
#pragma once

#include <cstdint>
#include <string_view>

#include "storage/data/type/stream.h"

namespace raftkv::server::stream {

// RepeatedValues has the same limit, but looks at the finished reply. That is too late for a write.
class RepeatedBytesBudget {
 public:
  static constexpr char kError[] = "ERR reply would contain more than 32 MB of repeated values";

  // Counts an entry that the call asks for again. If the entry does not exist, only its ID counts.
  void add_entry(const data::Stream::Iterator& entry) {
    bytes_ += kIdBytes;
    if (!entry) return;
    for (data::Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const data::Stream::Field field = fields.next();
      bytes_ += field.name.size() + field.value.size() + data::Stream::kFieldBytes;
    }
  }
  // Counts `count` entries, from `rank` on, as repeated.
  void add_entries(const data::Stream& stream, uint64_t rank, uint64_t count) {
    for (auto entry = stream.at(rank); count != 0 && !too_many(); --count, entry.next()) {
      add_entry(entry);
    }
  }
  // Counts a consumer's name, which the reply repeats for each pending entry. Short names are free.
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
