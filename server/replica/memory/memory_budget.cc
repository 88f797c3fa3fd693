#include "server/replica/memory/memory_budget.h"

#include <algorithm>
#include <utility>

#include "server/replica/memory/headroom.h"

namespace raftkv::server {

namespace {

constexpr size_t kFragmentedMaxMin = size_t{24} << 20;
constexpr size_t kTableBytesMin = size_t{32} << 20;
constexpr size_t kSlackMin = size_t{16} << 20;
// Small commands always run: clients must be able to delete keys, whatever takes the memory.
constexpr size_t kAllowanceMin = size_t{256} << 10;

size_t add_saturating(size_t one, size_t other) {
  return one + std::min(other, SIZE_MAX - one);
}

size_t bytes_over(size_t bytes, size_t over) {
  return bytes - std::min(bytes, over);
}

// Owns the bytes of a reply, and counts them for as long as it exists.
class CountedReply {
 public:
  CountedReply(resp::ReplyBuffer reply, std::shared_ptr<size_t> total)
      : reply_(std::move(reply)), total_(std::move(total)) {
    *total_ += reply_.memory();
  }
  ~CountedReply() { *total_ -= reply_.memory(); }
  CountedReply(const CountedReply&) = delete;
  CountedReply& operator=(const CountedReply&) = delete;

  const resp::ReplyBuffer& reply() const { return reply_; }

 private:
  const resp::ReplyBuffer reply_;
  const std::shared_ptr<size_t> total_;
};

}  // namespace

size_t MemoryBudget::headroom() const {
  return headroom_above(limits_.smallest());
}

size_t MemoryBudget::max_used_after(MemoryClass write) const {
  const size_t limit = limits_.smallest();
  if (write == MemoryClass::kAllowOom) return add_saturating(limit, headroom());
  return add_saturating(limit, std::max(limit / 4, write == MemoryClass::kSlack ? kSlackMin : 0));
}

size_t MemoryBudget::table_bytes_max() const {
  return limits_.smallest() == 0 ? SIZE_MAX
                                 : std::max<size_t>(limits_.smallest() / 8, kTableBytesMin);
}

size_t MemoryBudget::total_charged_bytes() const {
  const data::Databases& databases = state_.databases();
  const size_t stored = databases.memory_used();
  const size_t old =
      std::max(databases.undo().bytes(), bytes_over(ports_.dataset_heap_bytes(), stored));
  // Caps the data at their limit, which they exceed after `maxmemory` was lowered. Otherwise no
  // memory would be left for reads.
  const size_t data = std::min(stored + table_bytes(), max_used_after(MemoryClass::kLimited));
  return data + old + *reply_bytes_ + excess_fragmented_bytes_;
}

// Follows this node's own setting, because the holes take only this node's memory.
size_t MemoryBudget::fragmented_max() const {
  return limits_.own() == 0 ? SIZE_MAX : std::max<size_t>(limits_.own() / 8, kFragmentedMaxMin);
}

void MemoryBudget::set_fragmentation(size_t bytes) {
  excess_fragmented_bytes_ = bytes_over(bytes, fragmented_max());
}

bool MemoryBudget::waits_for_garbage() const {
  // Flushed keys are freed only after a running snapshot or digest has scanned them.
  const bool has_flushed_keys = state_.databases().memory_used() > state_.databases().live_memory();
  return (freeing_ || has_flushed_keys) && allowance() < kHeadroomMin / 2;
}

size_t MemoryBudget::allowance() const {
  if (limits_.smallest() == 0) return SIZE_MAX;
  return std::max(bytes_over(max_used_after(MemoryClass::kAllowOom), total_charged_bytes()),
                  kAllowanceMin);
}

size_t MemoryBudget::excess_reply_bytes(bool leads) const {
  if (limits_.smallest() == 0) return 0;
  if (!leads) return bytes_over(*reply_bytes_, headroom() / 4);
  return std::min(*reply_bytes_,
                  bytes_over(total_charged_bytes(), max_used_after(MemoryClass::kAllowOom)));
}

size_t MemoryBudget::allowance_during_replay() const {
  if (limits_.smallest() == 0) return SIZE_MAX;
  const size_t share = headroom() / 4;
  return std::max(bytes_over(share, *reply_bytes_), kAllowanceMin);
}

size_t MemoryBudget::retained() const {
  const data::Databases& databases = state_.databases();
  return bytes_over(ports_.dataset_heap_bytes(),
                    databases.memory_used() + databases.undo().bytes());
}

void MemoryBudget::append_message(PushMessage& message, resp::ReplyBuffer& to) {
  if (message.bytes.size() < kCountedReplyBytes) {
    to.text().append(message.bytes);
    return;
  }
  if (message.copy == nullptr) {
    resp::ReplyBuffer text;
    text.text() = message.bytes;
    const auto copy = std::make_shared<const CountedReply>(std::move(text), reply_bytes_);
    message = {copy->reply().text(), copy};
  }
  to.append_shared(message.copy, message.bytes);
}

void MemoryBudget::count_large_reply(resp::ReplyBuffer& reply) {
  // A reply of more shared pieces is left to its client's own accounting, because a second list of
  // the pieces could be larger than the reply.
  constexpr size_t kPiecesMax = 1024;
  if (reply.shared_count() > kPiecesMax) return;
  const auto owner = std::make_shared<CountedReply>(std::exchange(reply, {}), reply_bytes_);
  owner->reply().for_each_piece([&](std::string_view piece) {
    reply.append_shared(owner, piece);
    return true;
  });
}

}  // namespace raftkv::server
