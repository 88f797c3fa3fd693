#include "storage/data/btree/record_batch.h"

#include <algorithm>
#include <bitset>
#include <cstring>
#include <functional>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/btree/packed_record.h"

namespace raftkv::data {

void RecordBatch::grow() {
  constexpr size_t kFirstSlots = 64;
  slots_.reserve(kFirstSlots);
  bytes_.resize(std::max(2 * bytes_.size(), LeafPage::kSizeMax));
}

inline char* RecordBatch::add_slot(uint64_t key_hint, size_t size, bool is_outside) {
  if (used_ + size >= bytes_.size()) grow();
  slots_.emplace_back() = {key_hint, static_cast<uint32_t>(used_), static_cast<uint8_t>(size),
                           is_outside};
  used_ += size;
  return &bytes_[used_ - size];
}

void RecordBatch::add(const Record& record) {
  RAFTKV_CHECK(fits(record.value, form_.value),
               "a record's value does not fit the format of its page");
  const uint64_t key_hint = key_hint_of(form_.order, record.key);
  const size_t packed = packed_size(record, form_);
  if (packed <= LeafPage::kRecordBytesMax)
    return pack(add_slot(key_hint, packed, false), record, form_);
  const MemoryCeiling::UninterruptibleScope uninterruptible(packed);
  const OutsideRecord* const pointer = make_outside(record, form_, packed);
  std::memcpy(add_slot(key_hint, sizeof(pointer), true), &pointer, sizeof(pointer));
}

void RecordBatch::add(const LeafPage& leaf, LeafPage::Position at, uint64_t key_hint) {
  const bool is_outside = leaf.lengths()[at.index] == LeafPage::kOutside;
  const size_t size = leaf.length(at.index);
  std::copy_n(leaf.data() + at.begin, size, add_slot(key_hint, size, is_outside));
  if (is_outside) leaf.outside(at)->references.add();
}

OutsideRecord* RecordBatch::outside(const Slot& slot) const {
  OutsideRecord* record;
  std::memcpy(&record, &bytes_[slot.begin], sizeof(record));
  return record;
}

std::string_view RecordBatch::key_of(const Slot& slot) const {
  const std::string_view packed =
      slot.is_outside ? outside(slot)->view() : std::string_view(&bytes_[slot.begin], slot.size);
  return form_.has_values() ? unpack_record(packed, form_).key : packed;
}

// For the few records of a small container. A filter of their hashes avoids most comparisons.
bool RecordBatch::has_duplicates() const {
  std::bitset<4096> seen;
  for (auto slot = slots_.begin(); slot != slots_.end(); ++slot) {
    const auto same_key = [&](const Slot& other) {
      return other.key_hint == slot->key_hint && key_of(other) == key_of(*slot);
    };
    const size_t bit = slot->key_hint % seen.size();
    if (seen[bit] && std::any_of(slots_.begin(), slot, same_key)) return true;
    seen[bit] = true;
  }
  return false;
}

bool RecordBatch::sort() {
  if (form_.order == Order::kRank) return true;
  if (form_.order == Order::kInserted) return !has_duplicates();
  const auto before = [this](const Slot& a, const Slot& b) {
    return a.key_hint != b.key_hint ? a.key_hint < b.key_hint : key_of(a) < key_of(b);
  };
  const auto ascends = [&] {
    return std::ranges::adjacent_find(slots_, std::not_fn(before)) == slots_.end();
  };
  if (ascends()) return true;
  std::ranges::reverse(slots_);  // an RDB file has the highest score first
  if (ascends()) return true;
  std::ranges::sort(slots_, before);
  return ascends();
}

PageRef RecordBatch::make_leaf(size_t& next) const {
  const Slot* const slots = &slots_[next];
  size_t size = sizeof(LeafPage);
  uint32_t outside_units = 0;
  unsigned count = 0;
  for (; next != slots_.size(); ++next, ++count) {
    const Slot& slot = slots[count];
    const size_t new_size = size + index_bytes(form_) + slot.size;
    const uint32_t new_units = outside_units + (slot.is_outside ? outside(slot)->units : 0);
    if (LeafPage::size_with_footer(new_size, new_units) > LeafPage::kSizeMax) break;
    size = new_size;
    outside_units = new_units;
  }
  const MemoryCeiling::UninterruptibleScope uninterruptible(size);
  LeafPage* leaf = LeafPage::create(form_, count, size, outside_units);
  char* to = leaf->data() + leaf->first().begin;
  for (unsigned i = 0; i < count; ++i) {
    const Slot& slot = slots[i];
    leaf->lengths()[i] = slot.is_outside ? LeafPage::kOutside : slot.size;
    if (form_.has_tags()) leaf->tags()[i] = Probe("", slot.key_hint).tag();
    if (slot.is_outside) outside(slot)->references.add();
    to = std::copy_n(&bytes_[slot.begin], slot.size, to);
  }
  return PageRef(leaf);
}

void RecordBatch::move_to(std::vector<PageRef>& leaves) {
  for (size_t next = 0; next != slots_.size();) leaves.push_back(make_leaf(next));
  clear();
}

void RecordBatch::clear() {
  for (const Slot& slot : slots_) {
    if (slot.is_outside) release(outside(slot));
  }
  slots_.clear();
  used_ = 0;
}

}  // namespace raftkv::data
