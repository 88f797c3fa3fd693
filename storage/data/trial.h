// Changes that are tried and undone: keeps the state of each entry before its first change.
//
// The kept state shares long values with the entry, so large values take no longer than small ones.
// But a write into a shared string copies all of it. So of a long string only the bytes are kept
// that a write replaces, as long as nothing else happens to its key.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/data/entry.h"

namespace raftkv::data {

class Trial {
 public:
  // The mark of an entry whose earlier state is kept, or that did not exist before the trial. (The
  // other marks belong to cuts.)
  static constexpr unsigned kMark = 1u << 2;

  // A part of a long string as it was, and the other facts of its entry.
  struct Part {
    size_t offset = 0;
    std::string bytes;
    size_t length = 0;  // of the whole string
    TimeMs expiry = kNoExpiry;
    uint32_t access = 0;
  };
  // An entry as it was, or a part of the entry of `key`. Neither: there was no entry with this key.
  struct Before {
    Entry* entry = nullptr;
    std::string key;
    std::unique_ptr<Part> part{};
  };

  Trial() = default;
  Trial(const Trial&) = delete;
  Trial& operator=(const Trial&) = delete;
  ~Trial() {
    for (const Before& before : kept_) {
      if (before.entry != nullptr) Entry::destroy(before.entry);
    }
  }

  bool runs() const { return runs_; }
  void begin() {
    runs_ = true;
    cleared_ = false;
    changes_ = 0;
  }
  // Ends the trial. The states are in the order of the changes: undo them from the last one on.
  std::vector<Before> end() {
    runs_ = false;
    return std::exchange(kept_, {});
  }

  // --- while it runs ----------------------------------------------------------------------------
  void before_change(Entry& entry) {
    ++changes_;
    if (cleared_ || (entry.marks() & kMark) != 0) return;
    kept_.push_back({Entry::create_copy(entry, entry.key()), {}});
    entry.set_marks(entry.marks() | kMark);
  }
  // Before a write of these bytes of a string, or (with no bytes) a change of the deadline. False
  // if before_change() is needed instead.
  bool keep_part(const Entry& entry, size_t offset, size_t size) {
    if (!runs_ || cleared_ || (entry.marks() & kMark) != 0 || entry.type() != Type::kString ||
        entry.string_length() < Keyspace::kLargeBytes || entry.copies_string(offset + size)) {
      return false;
    }
    ++changes_;
    IntBuffer unused;
    const std::string_view all = entry.string(unused);
    offset = std::min(offset, all.size());
    kept_.push_back({nullptr, std::string(entry.key()),
                     std::make_unique<Part>(offset, std::string(all.substr(offset, size)),
                                            all.size(), entry.expiry(), entry.access())});
    return true;
  }
  void created(Entry& entry) {
    ++changes_;
    if (cleared_) return;
    kept_.push_back({nullptr, std::string(entry.key())});
    entry.set_marks(entry.marks() | kMark);
  }
  // All contents were put aside, and will return as a whole. Later changes need not be undone.
  void cleared() {
    ++changes_;
    cleared_ = true;
  }
  // Grows with each change.
  size_t changes() const { return changes_; }

 private:
  bool runs_ = false;
  bool cleared_ = false;
  size_t changes_ = 0;
  std::vector<Before> kept_;
};

}  // namespace raftkv::data
