#include "server/replica/feed/backlog.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "base/check.h"

namespace raftkv::server {

bool merge_recordings(Recording& last, const Recording& next) {
  constexpr size_t kMergedBytesMax = size_t{64} << 10;
  if (!std::ranges::equal(std::views::keys(last.obstacles), std::views::keys(next.obstacles)))
    return false;
  if (last.bytes.size() + next.bytes.size() > kMergedBytesMax) return false;
  last.bytes += next.bytes;
  return true;
}

void Backlog::append(Recording recording) {
  const uint64_t offset = std::exchange(end_, end_ + recording.bytes.size());
  if (offset == end_) return;
  if (!chunks_.empty()) {
    if (merge_recordings(chunks_.back().recording, recording)) return;
    chunks_.back().recording.bytes.shrink_to_fit();
  }
  chunks_.push_back({offset, std::move(recording)});
}

void Backlog::drop_before(uint64_t offset) {
  while (!chunks_.empty() && begin() + chunks_.front().recording.bytes.size() <= offset) {
    chunks_.pop_front();
  }
}

Backlog::Slice Backlog::at(uint64_t offset) const {
  RAFTKV_CHECK(begin() <= offset && offset < end_,
               "a reader's offset is outside the replication backlog");
  const Chunk& chunk = *std::prev(std::ranges::upper_bound(chunks_, offset, {}, &Chunk::offset));
  return {std::string_view(chunk.recording.bytes).substr(offset - chunk.offset),
          chunk.recording.obstacles};
}

}  // namespace raftkv::server
