#include "storage/data/btree/leaf_page.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <new>
#include <utility>

#include "base/check.h"
#include "storage/data/btree/packed_number.h"
#include "storage/data/btree/packed_record.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {

// --- records -----------------------------------------------------------------------------------

size_t bytes_in_leaf(const Record& record, Form form) {
  const size_t packed = packed_size(record, form);
  return index_bytes(form) + (packed > LeafPage::kRecordBytesMax ? sizeof(OutsideRecord*) : packed);
}

Record unpack_record(std::string_view packed, Form form) {
  if (form.value == ValueForm::kNumber) {
    const size_t key_size = packed.size() - PackedNumber::size_from_last_byte(packed.back());
    return {packed.substr(0, key_size), packed.substr(key_size)};
  }
  size_t key_size = 0;
  size_t at = 0;
  for (unsigned shift = 0;; shift += 7) {
    const auto byte = static_cast<uint8_t>(packed[at++]);
    key_size |= static_cast<size_t>(byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return {packed.substr(at, key_size), packed.substr(at + key_size)};
}

// --- creation and destruction ------------------------------------------------------------------

LeafPage* LeafPage::create(Form form, size_t size) {
  const size_t capacity = good_size(size);
  auto* page = new (allocate(capacity)) LeafPage(form);
  page->set_size(sizeof(LeafPage), {0, static_cast<uint32_t>(capacity)});
  return page;
}

LeafPage* LeafPage::create(Form form, unsigned count, size_t size, uint32_t outside_memory_units) {
  const size_t capacity = good_size(size_with_footer(size, outside_memory_units));
  auto* page = new (allocate(capacity)) LeafPage(form);
  page->count = count & (kLeafSizeLimit - 1);
  page->set_size(size, {outside_memory_units, static_cast<uint32_t>(capacity)});
  return page;
}

LeafPage* LeafPage::copy(const LeafPage& from, unsigned first, unsigned number) {
  const Position begin = from.at(first);
  const size_t size = begin_of_records(from.form(), number) + from.length_of(first, first + number);
  LeafPage* page = create(from.form(), number, size, from.share_outside_records(begin, number));
  page->fill(page->first(), from, begin, number);
  return page;
}

LeafPage* LeafPage::join(const LeafPage& left, const LeafPage& right) {
  const uint32_t outside_memory_units = left.share_outside_records(left.first(), left.count) +
                                        right.share_outside_records(right.first(), right.count);
  LeafPage* page = create(left.form(), left.count + right.count,
                          left.size() + right.size() - sizeof(LeafPage), outside_memory_units);
  page->fill(page->first(), left, left.first(), left.count);
  // Not at(), which may add the lengths of records that are not there yet.
  page->fill(page->forward(page->first(), left.count), right, right.first(), right.count);
  return page;
}

void LeafPage::destroy(LeafPage* page) {
  page->release_outside_records(page->first(), page->count);
  deallocate(page, page->footer().capacity);
}

void LeafPage::fill(Position at, const LeafPage& from, Position first, unsigned number) {
  std::memcpy(lengths() + at.index, from.lengths() + first.index, number);
  if (form().has_tags()) std::memcpy(tags() + at.index, from.tags() + first.index, number);
  std::memcpy(data() + at.begin, from.data() + first.begin,
              from.length_of(first.index, first.index + number));
}

// --- memory ------------------------------------------------------------------------------------

LeafPage::Footer LeafPage::footer() const {
  if (!has_footer_) return {0, static_cast<uint32_t>(good_size(size_))};
  Footer footer;
  std::memcpy(&footer, data() + size_, sizeof(footer));
  return footer;
}

// Sets the page's size, and writes the footer if one is needed. A footer needed only for the
// capacity always fits: the capacity then exceeds good_size(size), and size classes differ by more
// than a footer.
void LeafPage::set_size(size_t size, Footer footer) {
  static_assert(kSizeMax + kRecordBytesMax + index_bytes({Order::kHash, {}}) < kLeafSizeLimit);
  size_ = size & (kLeafSizeLimit - 1);
  has_outside_ = footer.outside_memory_units != 0 ? 1 : 0;
  has_footer_ = has_outside_ || footer.capacity != good_size(size) ? 1 : 0;
  if (has_footer_) std::memcpy(data() + size, &footer, sizeof(footer));
}

LeafPage* LeafPage::resize(LeafPage* page, size_t size, uint32_t outside_memory_units) {
  constexpr size_t kSlack = 64;
  const size_t needed = size_with_footer(size, outside_memory_units);
  if (!page->has_footer_ && outside_memory_units == 0 &&
      good_size(size) == good_size(page->size_)) {
    page->size_ = size & (kLeafSizeLimit - 1);
    return page;
  }
  size_t capacity = page->footer().capacity;
  if (needed > capacity || capacity > 2 * needed + kSlack) {
    page = static_cast<LeafPage*>(reallocate(page, capacity, good_size(needed)));
    capacity = good_size(needed);
  }
  page->set_size(size, {outside_memory_units, static_cast<uint32_t>(capacity)});
  return page;
}

// --- records outside ---------------------------------------------------------------------------

template <typename Visit>
uint32_t LeafPage::visit_outside_records(Position first, unsigned number, Visit visit) const {
  static_assert(kOutsideMemoryUnitBytes == OutsideRecord::kUnitBytes);
  if (!has_outside_) return 0;
  uint32_t units = 0;
  for (Position at = first; at.index != first.index + number; at = next(at)) {
    if (lengths()[at.index] != kOutside) continue;
    OutsideRecord* record = outside(at);
    units += record->units;
    visit(record);
  }
  return units;
}

uint32_t LeafPage::share_outside_records(Position first, unsigned number) const {
  return visit_outside_records(first, number,
                               [](OutsideRecord* record) { record->references.add(); });
}

uint32_t LeafPage::release_outside_records(Position first, unsigned number) {
  return visit_outside_records(first, number, [](OutsideRecord* record) { release(record); });
}

void LeafPage::defragment_outside_records(Relocator& relocator) {
  for (Position at = first(); at.index != count; at = next(at)) {
    if (lengths()[at.index] != kOutside) continue;
    OutsideRecord* record = outside(at);
    const size_t bytes = kOutsideMemoryUnitBytes * record->units;
    if (!relocator.should_move(record, bytes)) continue;
    if (!record->references.unique()) {
      if (!relocator.copies_shared()) continue;
      auto* own = new (allocate(bytes)) OutsideRecord{{}, record->units, record->size};
      std::memcpy(own->data(), record->data(), record->size);
      release(record);
      record = own;
    }
    record = relocator.move(record, bytes);
    std::memcpy(data() + at.begin, &record, sizeof(record));
  }
}

LeafPage* LeafPage::defragment(LeafPage* page, Relocator& relocator) {
  const bool sparse = relocator.should_move(page, page->footer().capacity);
  if (!sparse && !page->has_outside_) return page;
  if (!page->references.unique()) {
    if (!relocator.copies_shared()) return page;
    release(std::exchange(page, copy(*page, 0, page->count)));
  }
  if (page->has_outside_) page->defragment_outside_records(relocator);
  return sparse ? relocator.move(page, page->footer().capacity) : page;
}

// --- changes -----------------------------------------------------------------------------------

LeafPage::Position LeafPage::open(Position at, size_t old_size, size_t bytes, uint8_t tag) {
  const size_t records = first().begin;
  const size_t added = index_bytes(form());
  const unsigned rest = count - at.index;
  // From the end to the beginning, because everything moves up.
  std::memmove(data() + at.begin + added + bytes, data() + at.begin, old_size - at.begin);
  std::memmove(data() + records + added, data() + records, at.begin - records);
  if (form().has_tags()) {
    uint8_t* old_tags = tags();
    uint8_t* new_tags = old_tags + 1;
    std::memmove(new_tags + at.index + 1, old_tags + at.index, rest);
    std::memmove(new_tags, old_tags, at.index);
    new_tags[at.index] = tag;
  }
  std::memmove(lengths() + at.index + 1, lengths() + at.index, rest);
  ++count;
  return {at.index, at.begin + static_cast<uint32_t>(added)};
}

void LeafPage::write(Position at, const Record& record, size_t packed, OutsideRecord* outside) {
  lengths()[at.index] = outside == nullptr ? static_cast<uint8_t>(packed) : kOutside;
  if (outside == nullptr) return pack(data() + at.begin, record, form());
  std::memcpy(data() + at.begin, &outside, sizeof(outside));
}

LeafPage* LeafPage::insert(LeafPage* page, Position at, const Record& record, uint8_t tag) {
  const Form form = page->form();
  RAFTKV_CHECK(fits(record.value, form.value),
               "a record's value does not fit the format of its page");
  const size_t packed = packed_size(record, form);
  OutsideRecord* outside = packed > kRecordBytesMax ? make_outside(record, form, packed) : nullptr;
  const size_t bytes = outside == nullptr ? packed : sizeof(outside);
  const size_t old_size = page->size();
  page = resize(page, old_size + index_bytes(form) + bytes,
                page->outside_memory_units() + (outside == nullptr ? 0 : outside->units));
  page->write(page->open(at, old_size, bytes, tag), record, packed, outside);
  return page;
}

LeafPage* LeafPage::replace(LeafPage* page, Position at, const Record& record) {
  const Form form = page->form();
  RAFTKV_CHECK(fits(record.value, form.value),
               "a record's value does not fit the format of its page");
  const size_t packed = packed_size(record, form);
  OutsideRecord* outside = packed > kRecordBytesMax ? make_outside(record, form, packed) : nullptr;
  const size_t bytes = outside == nullptr ? packed : sizeof(outside);
  const size_t old_bytes = page->length(at.index);
  const size_t old_size = page->size();
  const size_t size = old_size + bytes - old_bytes;
  const uint32_t units = page->outside_memory_units() - page->release_outside_records(at, 1) +
                         (outside == nullptr ? 0 : outside->units);
  if (bytes > old_bytes) page = resize(page, size, units);
  if (bytes != old_bytes) {
    char* old_end = page->data() + at.begin + old_bytes;
    std::memmove(page->data() + at.begin + bytes, old_end, old_size - at.begin - old_bytes);
  }
  page->write(at, record, packed, outside);
  return bytes > old_bytes ? page : resize(page, size, units);
}

LeafPage* LeafPage::erase(LeafPage* page, unsigned first, unsigned number) {
  const Position begin = page->at(first);
  const Position end = page->forward(begin, number);
  const size_t old_size = page->size();
  const uint32_t units =
      page->outside_memory_units() - page->release_outside_records(begin, number);
  const size_t records = page->first().begin;
  const size_t freed = number * index_bytes(page->form());
  const unsigned rest = page->count - end.index;
  char* data = page->data();
  // From the beginning to the end, because everything moves down.
  std::memmove(page->lengths() + first, page->lengths() + end.index, rest);
  if (page->form().has_tags()) {
    uint8_t* old_tags = page->tags();
    uint8_t* new_tags = old_tags - number;
    std::memmove(new_tags, old_tags, first);
    std::memmove(new_tags + first, old_tags + end.index, rest);
  }
  std::memmove(data + records - freed, data + records, begin.begin - records);
  std::memmove(data + begin.begin - freed, data + end.begin, old_size - end.begin);
  page->count -= number;
  return resize(page, old_size - freed - (end.begin - begin.begin), units);
}

// --- lookup -----------------------------------------------------------------------------------

uint32_t LeafPage::length_of(unsigned first, unsigned end) const {
  if (first == end) return 0;
  // The allocation consists of whole words, so they can be read to their ends.
  const auto word_at = [this](unsigned word) {
    uint64_t eight;
    std::memcpy(&eight, lengths() + 8 * word, sizeof(eight));
    return eight;
  };
  // Adds eight one-byte lengths pairwise into four 16-bit lanes. No page can overflow a lane.
  const auto in_pairs = [](uint64_t eight) {
    constexpr uint64_t kEven = 0x00ff'00ff'00ff'00ff;
    return (eight & kEven) + (eight >> 8 & kEven);
  };
  static_assert(kLeafSizeLimit / (sizeof(OutsideRecord*) + 1) * kOutside + kLeafSizeLimit <=
                UINT16_MAX);
  // The first and the last word may have other bytes, too, which are cleared.
  const unsigned last = (end - 1) / 8;
  unsigned word = first / 8;
  uint64_t sums = 0;
  uint64_t eight = word_at(word) & ~uint64_t{0} << (first % 8 * 8);
  for (; word != last; eight = word_at(++word)) sums += in_pairs(eight);
  sums += in_pairs(eight & ~uint64_t{0} >> (7 - (end - 1) % 8) * 8);
  auto length = static_cast<uint32_t>(sums * 0x0001'0001'0001'0001 >> 48);
  if (has_outside_) [[unlikely]] {
    const auto outside = std::count(lengths() + first, lengths() + end, kOutside);
    length -= static_cast<uint32_t>(outside) * (kOutside - uint32_t{sizeof(OutsideRecord*)});
  }
  return length;
}

OutsideRecord* LeafPage::outside(Position at) const {
  OutsideRecord* record;
  std::memcpy(&record, data() + at.begin, sizeof(record));
  return record;
}

std::string_view LeafPage::packed_outside(const Position& at) const {
  return outside(at)->view();
}

LeafPage::Position LeafPage::find(const Probe& probe) const {
  const uint8_t* const begin = tags();
  const uint8_t* const end = begin + count;
  // memchr() compares 16 or 32 bytes at a time.
  for (const uint8_t* tag = begin; tag != end; ++tag) {
    tag =
        static_cast<const uint8_t*>(std::memchr(tag, probe.tag(), static_cast<size_t>(end - tag)));
    if (tag == nullptr) break;
    const Position found = forward(first(), static_cast<unsigned>(tag - begin));
    if (record(found).key == probe.key) return found;
  }
  return this->end();
}

unsigned LeafPage::middle() const {
  const size_t half = (first().begin + size_) / 2;
  Position at = next(first());
  while (at.index + 1 < count && at.begin < half) at = next(at);
  return at.index;
}

}  // namespace raftkv::data
