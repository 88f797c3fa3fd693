// A leaf of the B+ tree, in one allocation:
//
//   header 8 | the length of each record, 1 byte each | a byte of hash for each, by Form | records
//   | footer 8, only if needed
//
// A record is its key followed by its value. If values can have any length, the length of the key
// comes first. A key is found by comparing the bytes of hash, many at a time. Long records are
// outside of the page, in allocations of their own, so that the page stays small.
//
// A record begins where the lengths before it end. Eight lengths are added at a time, which takes a
// few nanoseconds. An array of offsets would need another byte for each record.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/data/btree/page.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {

struct OutsideRecord;

// Returns the bytes per record in the arrays at the front of a leaf: one for the length, and one
// for the hash tag if the form has tags.
constexpr size_t index_bytes(Form form) {
  return form.has_tags() ? 2 : 1;
}
// By how many bytes the record makes a leaf grow.
size_t bytes_in_leaf(const Record& record, Form form);
// Splits the bytes of a record into key and value. The form must have values.
Record unpack_record(std::string_view packed, Form form);

class LeafPage : public Page {
 public:
  // A larger page must be split.
  static constexpr size_t kSizeMax = 1536;
  // A longer record gets its own allocation (OutsideRecord), and the leaf stores a pointer to it.
  static constexpr size_t kRecordBytesMax = 254;

  // Where a record is. Valid until the page changes.
  struct Position {
    uint32_t index = 0;
    uint32_t begin = 0;  // of its bytes, counted from the beginning of the page
  };

  // An empty page that can grow to this size without another allocation.
  static LeafPage* create(Form form, size_t size);
  // Returns a new leaf with `number` records of `from`, from `first` on. OutsideRecords are shared.
  static LeafPage* copy(const LeafPage& from, unsigned first, unsigned number);
  static LeafPage* join(const LeafPage& left, const LeafPage& right);
  static void destroy(LeafPage* page);
  // Returns the page that replaces `page`. Also moves its OutsideRecords.
  static LeafPage* defragment(LeafPage* page, Relocator& relocator);

  // --- changes. The page must have one reference. The returned page replaces it.
  static LeafPage* insert(LeafPage* page, Position at, const Record& record, uint8_t tag);
  // Replaces the record at `at`. If the page has hash tags, the key must stay the same.
  static LeafPage* replace(LeafPage* page, Position at, const Record& record);
  static LeafPage* erase(LeafPage* page, unsigned first, unsigned number);

  // --- positions. end() is the one after the last record.
  Position first() const { return {0, static_cast<uint32_t>(begin_of_records(form(), count))}; }
  Position end() const { return {count, size_}; }
  Position at(unsigned index) const {
    // Only the lengths between the record and the nearer end are added.
    if (2 * index <= count) return forward(first(), index);
    return {index, size_ - length_of(index, count)};
  }
  Position forward(Position from, unsigned records) const {
    return {from.index + records, from.begin + length_of(from.index, from.index + records)};
  }
  Position next(Position at) const {
    at.begin += length(at.index);
    ++at.index;
    return at;
  }
  Position previous(Position at) const { return {at.index - 1, at.begin - length(at.index - 1)}; }

  // Returns the bytes that a record takes in the page: only a pointer for an OutsideRecord.
  uint32_t length(unsigned index) const {
    return lengths()[index] == kOutside ? uint32_t{sizeof(OutsideRecord*)} : lengths()[index];
  }

  // --- lookup
  Record record(const Position& at) const {
    const uint8_t length = lengths()[at.index];
    const std::string_view packed =
        length == kOutside ? packed_outside(at) : std::string_view(data() + at.begin, length);
    return form().has_values() ? unpack_record(packed, form()) : Record{packed};
  }
  // The position of the record with this key, end() if there is none. The page must have bytes of
  // hash.
  Position find(const Probe& probe) const;

  size_t size() const { return size_; }
  // The size with one more record.
  size_t size_with(const Record& record) const { return size_ + bytes_in_leaf(record, form()); }
  // The size of a page with only this record.
  static size_t size_with(const Record& record, Form form) {
    return sizeof(LeafPage) + bytes_in_leaf(record, form);
  }
  // The index that divides the records into two halves of about the same size.
  unsigned middle() const;
  // Where the records begin in a page with `records` records.
  static size_t begin_of_records(Form form, size_t records) {
    return sizeof(LeafPage) + records * index_bytes(form);
  }
  size_t memory() const {
    if (!has_footer_) return good_size(size_);
    const Footer last = footer();
    return last.capacity + kOutsideMemoryUnitBytes * last.outside_memory_units;
  }

 private:
  friend class RecordBatch;

  static constexpr uint8_t kOutside = 255;  // as a length: the record is a pointer
  static constexpr size_t kOutsideMemoryUnitBytes = 64;

  // Comes after the records. Most pages need no footer: no record is outside, and the allocation is
  // good_size(size()).
  struct Footer {
    uint32_t
        outside_memory_units;  // memory of the records outside, in units of kOutsideMemoryUnitBytes
    uint32_t capacity;         // bytes of the allocation
  };

  explicit LeafPage(Form form) : Page(form) {}
  static constexpr size_t size_with_footer(size_t size, uint32_t outside_memory_units) {
    return size + (outside_memory_units == 0 ? 0 : sizeof(Footer));
  }
  // A page whose records are still to be filled in.
  static LeafPage* create(Form form, unsigned count, size_t size, uint32_t outside_memory_units);
  // Gives the page another size. Call this before the records grow, or after they have shrunk.
  static LeafPage* resize(LeafPage* page, size_t size, uint32_t outside_memory_units);
  Footer footer() const;
  uint32_t outside_memory_units() const { return has_outside_ ? footer().outside_memory_units : 0; }
  void set_size(size_t size, Footer footer);

  char* data() { return reinterpret_cast<char*>(this); }
  const char* data() const { return reinterpret_cast<const char*>(this); }
  uint8_t* lengths() { return reinterpret_cast<uint8_t*>(this + 1); }
  const uint8_t* lengths() const { return reinterpret_cast<const uint8_t*>(this + 1); }
  uint8_t* tags() { return lengths() + count; }
  const uint8_t* tags() const { return lengths() + count; }
  // Returns the bytes that the records with indexes in [first, end) take in the page.
  uint32_t length_of(unsigned first, unsigned end) const;

  std::string_view packed_outside(const Position& at) const;
  OutsideRecord* outside(Position at) const;
  // Visit, add a reference to, or release the OutsideRecords among `number` records from `first`
  // on. Each returns their memory, in units of kOutsideMemoryUnitBytes.
  template <typename Visit>
  uint32_t visit_outside_records(Position first, unsigned number, Visit visit) const;
  uint32_t share_outside_records(Position first, unsigned number) const;
  uint32_t release_outside_records(Position first, unsigned number);
  void defragment_outside_records(Relocator& relocator);

  // Makes a gap of `bytes` for a new record. The page had `old_size` before resize().
  Position open(Position at, size_t old_size, size_t bytes, uint8_t tag);
  void write(Position at, const Record& record, size_t packed, OutsideRecord* outside);
  // Copies records of another page to the positions from `at` on, which are included in `count`
  // already.
  void fill(Position at, const LeafPage& from, Position first, unsigned number);
};
static_assert(sizeof(LeafPage) == sizeof(Page));

inline LeafPage& as_leaf(Page& page) {
  return static_cast<LeafPage&>(page);
}
inline const LeafPage& as_leaf(const Page& page) {
  return static_cast<const LeafPage&>(page);
}

}  // namespace raftkv::data
