// How a record is packed into the bytes of a leaf (leaf_page.h), for the files of this folder.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <new>
#include <string_view>

#include "base/check.h"
#include "storage/data/btree/packed_number.h"
#include "storage/data/btree/record.h"
#include "storage/data/primitives/allocate.h"
#include "storage/data/primitives/references.h"

namespace raftkv::data {

// A record too long for a leaf, in its own allocation. Copies of the leaf share it.
struct OutsideRecord {
  static constexpr size_t kUnitBytes = 64;

  References references;
  uint32_t units;  // size of the allocation, in units of kUnitBytes
  size_t size;

  char* data() { return reinterpret_cast<char*>(this + 1); }
  std::string_view view() const { return {reinterpret_cast<const char*>(this + 1), size}; }
};

// Returns the size of `length` as a varint (LEB128), the form in which it precedes a key.
inline size_t length_bytes(size_t length) {
  size_t bytes = 1;
  for (; length >= 0x80; length >>= 7) ++bytes;
  return bytes;
}

inline char* write_length(char* to, size_t length) {
  for (; length >= 0x80; length >>= 7) *to++ = static_cast<char>(length | 0x80);
  *to++ = static_cast<char>(length);
  return to;
}

inline size_t packed_size(const Record& record, Form form) {
  const size_t size = record.key.size() + record.value.size();
  return form.value == ValueForm::kAny ? length_bytes(record.key.size()) + size : size;
}

inline void pack(char* to, const Record& record, Form form) {
  if (form.value == ValueForm::kAny) to = write_length(to, record.key.size());
  if (!record.key.empty()) std::memcpy(to, record.key.data(), record.key.size());
  if (record.value.empty()) return;
  std::memcpy(to + record.key.size(), record.value.data(), record.value.size());
}

inline bool fits(std::string_view value, ValueForm form) {
  switch (form) {
    case ValueForm::kNone:
    case ValueForm::kNoneWithIntegerKey:
      return value.empty();
    case ValueForm::kNumber:
      return !value.empty() && value.size() == PackedNumber::size_from_last_byte(value.back());
    case ValueForm::kAny:
      return true;
  }
  return false;
}

inline OutsideRecord* make_outside(const Record& record, Form form, size_t packed) {
  constexpr size_t kUnit = OutsideRecord::kUnitBytes;
  const size_t size = sizeof(OutsideRecord) + packed;
  const size_t rounded = size_for_value(size, kUnit);
  RAFTKV_CHECK(rounded % kUnit == 0 && rounded / kUnit <= UINT32_MAX,
               "a record's memory size is misaligned or too large");
  auto* outside =
      new (allocate(rounded)) OutsideRecord{{}, static_cast<uint32_t>(rounded / kUnit), packed};
  pack(outside->data(), record, form);
  return outside;
}

inline void release(OutsideRecord* record) {
  if (record->references.drop()) deallocate(record, OutsideRecord::kUnitBytes * record->units);
}

}  // namespace raftkv::data
