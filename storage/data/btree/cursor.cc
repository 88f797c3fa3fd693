#include "storage/data/btree/cursor.h"

#include <limits>

#include "base/memory_ceiling.h"
#include "base/prefetch.h"
#include "storage/data/btree/inner_page.h"

namespace raftkv::data {
namespace {

// Negative if `key` comes before the key of `probe`, 0 if they are equal.
int compare(Order order, std::string_view key, const Probe& probe) {
  if (order == Order::kHash) {
    const uint64_t hash = key_hint_of(order, key);
    if (hash != probe.key_hint) return hash < probe.key_hint ? -1 : 1;
  }
  return key.compare(probe.key);
}

bool begins_after(const Page& page, const Probe& probe) {
  const Page* first = &page;
  while (first->level != 0) first = as_inner(*first).children()[0].page;
  return compare(page.form().order, as_leaf(*first).record(as_leaf(*first).first()).key, probe) > 0;
}

// The range of the key hints in a page. Hashes are spread evenly, so interpolation search works.
struct Range {
  uint64_t low = 0;
  uint64_t high = std::numeric_limits<uint64_t>::max();

  // The part of the range that is before `key_hint`, from 0 to less than 1.
  double fraction_before(uint64_t key_hint) const {
    return static_cast<double>(key_hint - low) / (static_cast<double>(high - low) * 1.000001 + 1);
  }
};

// The last child whose key hint is at most `key_hint`, or else the first one.
unsigned last_child_not_above(const InnerPage& page, uint64_t key_hint, const Range& range) {
  const InnerPage::Child* const children = page.children();
  unsigned at = 0;
  if (page.form().order == Order::kHash) {
    // Interpolation costs one cache miss. A binary search costs several, one after the other.
    at = static_cast<unsigned>(range.fraction_before(key_hint) * page.count);
    while (at > 0 && children[at].key_hint > key_hint) --at;
    while (at + 1u < page.count && children[at + 1].key_hint <= key_hint) ++at;
    return at;
  }
  for (unsigned left = page.count; left > 1;) {
    const unsigned half = left / 2;
    at += children[at + half].key_hint <= key_hint ? half : 0;  // branch-free
    left -= half;
  }
  return at;
}

// The child that has the key, or would have it. The first child has everything before the second
// one.
unsigned child_for(const InnerPage& page, const Probe& probe, Range& range) {
  const InnerPage::Child* const children = page.children();
  unsigned at = last_child_not_above(page, probe.key_hint, range);
  // Several children may have the same key hint (hash or key prefix): binary-search their full
  // keys.
  unsigned first = at;
  while (first > 0 && children[first].key_hint == probe.key_hint) --first;
  while (first < at) {
    const unsigned middle = first + (at - first + 1) / 2;
    if (begins_after(*children[middle].page, probe)) {
      at = middle - 1;
    } else {
      first = middle;
    }
  }
  if (at > 0) range.low = children[at].key_hint;
  if (at + 1u < page.count) range.high = children[at + 1].key_hint;
  return at;
}

// Prefetches the cache lines of a leaf that a search will need: its hash tags, and the record's
// estimated position, which is `share` (0 to 1) of the way through the records.
void prefetch_ahead(const InnerPage::Child& leaf, Form form, double share) {
  constexpr size_t kLine = 64;
  const char* const begin = reinterpret_cast<const char*>(leaf.page);
  const size_t records = LeafPage::begin_of_records(form, leaf.records);
  const char* const record =
      begin + records + static_cast<size_t>(share * static_cast<double>(leaf.leaf_size - records));
  for (const char* line : {begin + kLine, begin + 2 * kLine}) prefetch(line);
  for (const char* line : {record - kLine, record, record + kLine}) prefetch(line);
}

LeafPage::Position lower_bound(const LeafPage& page, const Probe& probe) {
  const Order order = page.form().order;
  LeafPage::Position first = page.first();
  for (unsigned left = page.count; left > 0;) {
    const unsigned half = left / 2;
    const LeafPage::Position middle = page.forward(first, half);
    if (compare(order, page.record(middle).key, probe) < 0) {
      first = page.next(middle);
      left -= half + 1;
    } else {
      left = half;
    }
  }
  return first;
}

}  // namespace

const Page* Cursor::child_of(const Page& page) const {
  return as_inner(page).children()[path_[page.level]].page;
}

void Cursor::go_to(uint64_t rank) {
  const Page* page = root_;
  for (; page->level != 0; page = child_of(*page)) {
    const InnerPage::Child* const children = as_inner(*page).children();
    unsigned at = 0;
    while (at + 1u < page->count && rank >= children[at].records) rank -= children[at++].records;
    path_[page->level] = static_cast<uint8_t>(at);
  }
  leaf_ = &as_leaf(*page);
  position_ = leaf_->at(static_cast<unsigned>(rank));
}

void Cursor::go_to_leaf_of(const Probe& probe) {
  const Page* page = root_;
  const InnerPage::Child* child = nullptr;
  for (Range range; page->level != 0; page = child->page) {
    const InnerPage& parent = as_inner(*page);
    const unsigned at = child_for(parent, probe, range);
    path_[page->level] = static_cast<uint8_t>(at);
    child = &parent.children()[at];
    if (page->level == 1)
      prefetch_ahead(*child, parent.form(), range.fraction_before(probe.key_hint));
  }
  leaf_ = &as_leaf(*page);
}

bool Cursor::go_to_key(const Probe& probe) {
  if (root_->form().order == Order::kInserted) return scan_for_key(root_, probe);
  go_to_leaf_of(probe);
  if (root_->form().order == Order::kHash) {
    position_ = leaf_->find(probe);
    if (position_.index != leaf_->count) return true;
  }
  position_ = lower_bound(*leaf_, probe);
  return position_.index != leaf_->count && record().key == probe.key;
}

// Searches the leaves one by one (Order::kInserted). If the key is absent, returns false and stops
// after the last record.
bool Cursor::scan_for_key(const Page* page, const Probe& probe) {
  if (page->level == 0) {
    leaf_ = &as_leaf(*page);
    position_ = leaf_->find(probe);
    return position_.index != leaf_->count;
  }
  for (unsigned i = 0; i < page->count; ++i) {
    path_[page->level] = static_cast<uint8_t>(i);
    if (scan_for_key(child_of(*page), probe)) return true;
  }
  return false;
}

void Cursor::step_page(int direction) {
  MemoryCeiling::time_check_point();
  const Page* turning = nullptr;  // the lowest page that has another child in this direction
  for (const Page* page = root_; page->level != 0; page = child_of(*page)) {
    const unsigned next = path_[page->level] + static_cast<unsigned>(direction);
    if (next < page->count) turning = page;
  }
  leaf_ = nullptr;
  if (turning == nullptr) return;
  path_[turning->level] = static_cast<uint8_t>(path_[turning->level] + direction);
  const Page* page = child_of(*turning);
  const auto edge = [&] { return direction > 0 ? 0u : page->count - 1u; };
  for (; page->level != 0; page = child_of(*page)) {
    path_[page->level] = static_cast<uint8_t>(edge());
  }
  leaf_ = &as_leaf(*page);
  position_ = leaf_->at(edge());
}

uint64_t Cursor::rank() const {
  uint64_t rank = position_.index;
  for (const Page* page = root_; page->level != 0; page = child_of(*page)) {
    const InnerPage::Child* const children = as_inner(*page).children();
    for (unsigned i = 0; i < path_[page->level]; ++i) rank += children[i].records;
  }
  return rank;
}

}  // namespace raftkv::data
