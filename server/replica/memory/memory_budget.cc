#include "server/replica/memory/memory_budget.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {

namespace {

// While garbage is being freed, writes wait unless they may allocate this much.
constexpr size_t kAllowanceBesideGarbage = size_t{32} << 20;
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

size_t MemoryBudget::max_used_after(MemoryClass write) const {
  const size_t limit = limits_.smallest();
  if (write == MemoryClass::kAllowOom) return add_saturating(limit, headroom());
  const size_t excess = std::max(limit / 4, write == MemoryClass::kSlack ? kSlackMin : 0);
  return add_saturating(limit, std::min(excess, headroom()));
}

size_t MemoryBudget::table_bytes_max() const {
  return limits_.smallest() == 0 ? SIZE_MAX
                                 : std::max<size_t>(limits_.smallest() / 8, kTableBytesMin);
}

size_t MemoryBudget::receipt_bytes_max() const {
  return limits_.smallest() == 0 ? SIZE_MAX : std::min(table_bytes_max(), headroom() / 2);
}

size_t MemoryBudget::default_entry_bytes() const {
  const MemoryPlan& plan = limits_.common_plan();
  return state_.cluster_version() >= kLargerEntriesVersion ? plan.entry_bytes
                                                           : plan.base_entry_bytes;
}

size_t MemoryBudget::entry_bytes_with_evictions(size_t bytes) const {
  const size_t base = limits_.common_plan().base_entry_bytes;
  return std::max(base, bytes + base / 8);
}

std::string MemoryBudget::advice_for_entry(size_t bytes) const {
  const MemoryPlan& plan = limits_.common_plan();
  if (options_.derives_entry_limit && bytes <= plan.entry_bytes) {
    return fmt::format("run 'raftkv-cli upgrade finish', which raises the limit to {}",
                       plan.entry_bytes);
  }
  if (limits_.has_unknown_member() && bytes > plan.base_entry_bytes)
    return "start and upgrade every node before you increase the limit";
  if (bytes > plan.affordable_entry_bytes)
    return "add memory to every node before you increase the limit";
  return fmt::format("increase the limit on every node, to at most {}",
                     plan.affordable_entry_bytes);
}

// Caps the data at their limit, which they exceed after `maxmemory` was lowered. Otherwise no
// memory would be left for reads.
size_t MemoryBudget::lasting_bytes() const {
  return std::min(used(), max_used_after(MemoryClass::kLimited)) + state_.once().receipt_bytes() +
         excess_fragmented_bytes_;
}

// Every command calls this, so it measures the dataset only once instead of using lasting_bytes().
size_t MemoryBudget::total_charged_bytes() const {
  const data::Databases& databases = state_.databases();
  const size_t stored = databases.memory_used();
  const size_t live = databases.live_memory();
  const size_t receipts = state_.once().receipt_bytes();
  const size_t data =
      std::min(live + table_bytes() - receipts, max_used_after(MemoryClass::kLimited));
  const size_t old =
      std::max(databases.undo().bytes(), bytes_over(ports_.dataset_heap_bytes(), stored));
  return data + receipts + excess_fragmented_bytes_ + (stored - live) + old + *reply_bytes_ +
         entry_charge_;
}

// Follows this node's own setting, because the holes take only this node's memory.
size_t MemoryBudget::fragmented_max() const {
  return limits_.own() == 0 ? SIZE_MAX : limits_.own_plan().fragmented_max;
}

void MemoryBudget::set_fragmentation(size_t bytes) {
  excess_fragmented_bytes_ = bytes_over(bytes, fragmented_max());
}

bool MemoryBudget::has_garbage() const {
  // Flushed keys are freed only after a running snapshot or digest has scanned them.
  return freeing_ || state_.databases().memory_used() > state_.databases().live_memory();
}

bool MemoryBudget::waits_for_garbage() const {
  return has_garbage() && allowance() < std::min(kAllowanceBesideGarbage, headroom() / 2);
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

size_t MemoryBudget::drained_allowance(bool during_replay) const {
  if (limits_.smallest() == 0) return SIZE_MAX;
  return std::max(during_replay ? headroom() / 4 : bytes_over(ceiling(), lasting_bytes()),
                  kAllowanceMin);
}

bool MemoryBudget::drains_slowly() const {
  return *reply_bytes_ > headroom() / 32 || retained() > retained_max() || has_garbage() ||
         entry_charge_ != 0;
}

size_t MemoryBudget::without_reserved(size_t allowance) const {
  return std::max(bytes_over(allowance, reserved_), kAllowanceMin);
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
