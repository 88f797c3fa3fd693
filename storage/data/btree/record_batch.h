// Records that TreeBuilder has collected for its next leaves. They are already packed as in a leaf,
// so a long record is copied only once, however often it is sorted and merged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "storage/data/btree/leaf_page.h"

namespace raftkv::data {

class RecordBatch {
 public:
  // Small enough to be sorted in the processor's cache, and large enough for any small container.
  static constexpr size_t kBytesMax = size_t{128} << 10;

  explicit RecordBatch(Form form) : form_(form) {}
  ~RecordBatch() { clear(); }
  RecordBatch(const RecordBatch&) = delete;
  RecordBatch& operator=(const RecordBatch&) = delete;

  Form form() const { return form_; }
  // The records so far must have the same bytes and key hints in the new form.
  void set_form(Form form) { form_ = form; }
  bool empty() const { return slots_.empty(); }
  bool full() const { return used_ + slots_.size() >= kBytesMax; }
  Probe first_key() const { return {key_of(slots_.front()), slots_.front().key_hint}; }

  void add(const Record& record);
  // Adds a record of a leaf that has the same form.
  void add(const LeafPage& leaf, LeafPage::Position at, uint64_t key_hint);
  // Puts the records into the order of the form. False if two of them have the same key.
  [[nodiscard]] bool sort();
  // Appends leaves with all records to `leaves`, and empties the batch. All but the last are full.
  void move_to(std::vector<PageRef>& leaves);

 private:
  struct Slot {
    uint64_t key_hint;
    uint32_t begin;  // in bytes_
    uint8_t size;
    bool is_outside;  // the bytes are a pointer, and the batch has a reference to the record
  };

  // Returns where the record's `size` bytes must be written.
  char* add_slot(uint64_t key_hint, size_t size, bool is_outside);
  void grow();
  OutsideRecord* outside(const Slot& slot) const;
  std::string_view key_of(const Slot& slot) const;
  bool has_duplicates() const;
  // Returns a leaf with the records from `next` on that fit, and advances `next`.
  PageRef make_leaf(size_t& next) const;
  void clear();

  Form form_;
  std::vector<Slot> slots_;
  std::vector<char> bytes_;
  size_t used_ = 0;  // of bytes_
};

}  // namespace raftkv::data
