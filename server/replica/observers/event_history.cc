#include "server/replica/observers/event_history.h"

#include <algorithm>
#include <iterator>
#include <vector>

namespace raftkv::server {

namespace {

constexpr size_t kHistoryEntriesMax = size_t{32} << 10;
constexpr size_t kHistoryMessageBytesMin = size_t{1} << 20;
constexpr size_t kUnloggedBytesMax = size_t{1} << 20;
constexpr size_t kHistoryOverheadBytes = 96;  // for each message or channel

size_t bytes_in_history(const EventHistory::Message& message) {
  const auto* published = std::get_if<Publication>(&message);
  return kHistoryOverheadBytes +
         (published != nullptr ? published->channel.size() + published->message.size() : 0);
}

}  // namespace

EventHistory::EventHistory(const StateMachine& state, const Gates& gates, size_t maxmemory)
    : state_(state),
      gates_(gates),
      message_bytes_max_(
          maxmemory == 0 ? kMessageBytesMax
                         : std::clamp(maxmemory / 16, kHistoryMessageBytesMin, kMessageBytesMax)) {}

void EventHistory::EntryEnds::add(raft::Index index, uint64_t count) {
  if (count == last_count()) return;
  if (ends_.size() == kHistoryEntriesMax) ends_.pop_front();
  ends_.push_back({index, count});
  ++added_;
}

uint64_t EventHistory::EntryEnds::turnover() const {
  return added_ / (kHistoryEntriesMax / 8);
}

std::optional<uint64_t> EventHistory::EntryEnds::count_after(raft::Index index, uint64_t further,
                                                             uint64_t total) const {
  const auto later = std::ranges::upper_bound(ends_, index, {}, &End::index);
  if (later == ends_.begin()) return std::nullopt;
  const uint64_t after_entry = total - std::prev(later)->count;
  return further <= after_entry ? std::optional(after_entry - further) : std::nullopt;
}

// --- recording -----------------------------------------------------------------------------------

EventHistory::BatchEnd& EventHistory::extend_batch() {
  const BatchNumber batch = gates_.push_gate().batch;
  if (uncommitted_.empty() || uncommitted_.back().batch < batch) uncommitted_.push_back({batch});
  uncommitted_.back().counts = total_;
  return uncommitted_.back();
}

void EventHistory::add_message(Message&& message) {
  const size_t bytes = bytes_in_history(messages_.emplace_back(std::move(message)));
  message_bytes_ += bytes;
  total_message_bytes_ += bytes;
  for (; message_bytes_ > message_bytes_max_; messages_.pop_front())
    message_bytes_ -= bytes_in_history(messages_.front());
  ++total_.messages;
  extend_batch();
}

void EventHistory::add_changes(std::span<const size_t> key_hashes) {
  for (const size_t hash : key_hashes) {
    if (changes_.size() == kChangesMax) changes_.pop_front();
    changes_.push_back(hash);
  }
  total_.changes += key_hashes.size();
  extend_batch();
}

void EventHistory::add_swap_of_databases() {
  extend_batch().swaps = true;
}

void EventHistory::add_unlogged(const Publication& publication) {
  if (unlogged_.insert_or_assign({publication.to_shard, publication.channel}, applied_).second)
    unlogged_bytes_ += kHistoryOverheadBytes + publication.channel.size();
  if (unlogged_bytes_ > kUnloggedBytesMax) add_unlogged_of_unknown_channel();
}

void EventHistory::add_unlogged_of_unknown_channel() {
  unlogged_.clear();
  unlogged_bytes_ = 0;
  unlogged_known_from_ = applied_ + 1;
}

void EventHistory::entry_applied(raft::Index index) {
  applied_ = index;
  for (; !uncommitted_.empty() && gates_.is_open({.batch = uncommitted_.front().batch});
       uncommitted_.pop_front()) {
    message_ends_.add(index, uncommitted_.front().counts.messages);
    change_ends_.add(index, uncommitted_.front().counts.changes);
    if (uncommitted_.front().swaps) last_swap_ = index;
  }
  const bool uses_memory =
      message_ends_.has_events() || change_ends_.has_events() || !unlogged_.empty();
  if (uses_memory && !active() && uncommitted_.empty()) restart_after(index);
}

void EventHistory::roll_back() {
  const Counts kept = committed();
  for (; total_.messages > kept.messages && !messages_.empty(); --total_.messages) {
    message_bytes_ -= bytes_in_history(messages_.back());
    messages_.pop_back();
  }
  changes_.resize(changes_.size() - std::min(changes_.size(), total_.changes - kept.changes));
  total_ = kept;
  uncommitted_.clear();
}

void EventHistory::restart_after(raft::Index index) {
  messages_.clear();
  changes_.clear();
  uncommitted_.clear();
  unlogged_.clear();
  message_bytes_ = unlogged_bytes_ = 0;
  message_ends_.restart(index, total_.messages);
  change_ends_.restart(index, total_.changes);
  applied_ = index;
}

// --- reading -------------------------------------------------------------------------------------

EventPosition EventHistory::position(BatchNumber batch) const {
  const auto later = std::ranges::upper_bound(uncommitted_, batch, {}, &BatchEnd::batch);
  const Counts base = committed();
  const Counts& end = later == uncommitted_.begin() ? base : std::prev(later)->counts;
  return {applied_, end.messages - base.messages, end.changes - base.changes};
}

uint64_t EventHistory::message_turnover() const {
  return total_message_bytes_ / (message_bytes_max_ / 8) + message_ends_.turnover();
}

uint64_t EventHistory::change_turnover() const {
  return total_.changes / (kChangesMax / 8) + change_ends_.turnover();
}

bool EventHistory::may_have_changed(const EventPosition& since,
                                    std::span<const DatabaseKeyView> keys) const {
  const auto count = change_ends_.count_after(since.index, since.changes, total_.changes);
  if (since.index > applied_ || !count || *count > changes_.size()) return true;
  if (since.index < last_swap_ || std::ranges::any_of(uncommitted_, &BatchEnd::swaps)) return true;
  std::vector<size_t> hashes(keys.size());
  std::ranges::transform(keys, hashes.begin(), DatabaseKeyHash());
  std::ranges::sort(hashes);
  return std::any_of(changes_.end() - static_cast<ptrdiff_t>(*count), changes_.end(),
                     [&hashes](size_t hash) { return std::ranges::binary_search(hashes, hash); });
}

bool EventHistory::visit_messages(const EventPosition& since,
                                  const std::function<bool(const Message&)>& visit) const {
  const auto count = message_ends_.count_after(since.index, since.messages, total_.messages);
  if (since.index > applied_ || !count || *count > messages_.size()) return false;
  return std::all_of(messages_.end() - static_cast<ptrdiff_t>(*count), messages_.end(), visit);
}

bool EventHistory::visit_unlogged(const EventPosition& since,
                                  const std::function<bool(const Publication&)>& visit) const {
  if (since.index < unlogged_known_from_) return false;
  return std::ranges::all_of(unlogged_, [&](const auto& entry) {
    const auto& [channel, index] = entry;
    return index < since.index || visit({channel.first, channel.second, ""});
  });
}

}  // namespace raftkv::server
