// The hash table of the keyspace: linear hashing (Litwin, 1980). The table grows and shrinks by one
// bucket at a time: an insertion splits at most one bucket, a removal merges at most one. So no
// command waits for a resize, and the memory never doubles for one.
//
// With 2^level + split buckets, a key is in bucket (hash mod 2^(level+1)) if that bucket exists,
// and else in (hash mod 2^level). Bucket `split` is the next one to be split, into itself and the
// new last one.
//
// A bucket is one cache line: seven entries with a byte of hash each. So a lookup usually reads one
// line here and then the right entry. Full buckets have overflow buckets. Buckets are stored in
// segments of a fixed size, so that growing never copies or zeroes more than one segment.
#pragma once

#define XXH_INLINE_ALL  // most keys are short: a call would cost as much as the hash
#include <xxhash.h>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "base/prefetch.h"
#include "storage/data/bucket.h"
#include "storage/data/entry.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {

// Owns its entries, and destroys them with itself.
class Table {
 public:
  explicit Table(uint64_t seed);
  ~Table();
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // How many bytes the table uses for an entry on average, as reported to users.
  static constexpr size_t kBytesPerEntry = 15;

  uint64_t hash(std::string_view key) const {
    return XXH3_64bits_withSeed(key.data(), key.size(), seed_);
  }

  // The slot of the entry of `key`, or null. `hash` is always hash(key). The caller may replace the
  // entry by another one with the same key. Valid until the next insert() or take().
  Entry** find(std::string_view key, uint64_t hash) { return find_slot(key, hash); }
  const Entry* find(std::string_view key, uint64_t hash) const {
    Entry** slot = find_slot(key, hash);
    return slot == nullptr ? nullptr : *slot;
  }

  // The key of `entry` must be absent. The table owns the entry from now on.
  void insert(Entry* entry, uint64_t hash);
  // Removes the entry of `key` and returns it; the caller owns it then. Null if there is none.
  Entry* take(std::string_view key, uint64_t hash);

  size_t size() const { return size_; }
  size_t bucket_count() const { return (size_t{1} << level_) + split_; }
  size_t memory() const { return memory_ + directory_.capacity() * sizeof(void*); }

  // Hints to the processor, before a find(): first the bucket, then, when that has had time to
  // arrive, the entry.
  void prefetch_bucket(uint64_t hash) const;
  void prefetch_entry(uint64_t hash) const;

  // Visits the entries of a few buckets, at least `count` entries unless it reaches the end, and
  // returns the next cursor, 0 at the end. The cursor counts through the hash values modulo
  // 2^level, with the highest bit of the bucket number counted first. So the hash values after a
  // cursor do not depend on the level, and a cursor stays valid when the table grows or shrinks.
  uint64_t scan(uint64_t cursor, size_t count,
                const std::function<void(const Entry&)>& visit) const;
  void for_each(const std::function<void(const Entry&)>& visit) const;

  // A walk in the same order, for callers that must know whether the walk has passed a key. It
  // visits the hashes by their positions, from the lowest on. walk() calls visit(Entry&) for the
  // entries of one bucket, or of a pair, whose positions are at least `position`. It returns the
  // position that the walk has reached, 0 at the end. The walk has passed a key if the key's
  // position is lower, even if the table grows or shrinks. `visit` must not change the table.
  static uint64_t position_of(uint64_t hash) { return reverse_bits(hash); }
  template <typename Visit>
  uint64_t walk(uint64_t position, Visit visit);

  // Moves the overflow buckets of bucket number `index` out of sparse slabs, and calls
  // visit(Entry*&) for each of its slots. `visit` may replace the entry by one with the same key.
  template <typename Visit>
  void defragment(size_t index, Relocator& relocator, Visit visit) {
    for (Bucket* b = &bucket(index);; b = b->next()) {
      for (unsigned i = 0; i < b->count(); ++i) visit(b->slots[i]);
      if (!b->chained()) return;
      if (relocator.should_move(b->next(), sizeof(Bucket))) {
        b->chain(relocator.move(b->next(), sizeof(Bucket)));
      }
    }
  }

  // Makes room for this many entries at once. The table must be empty.
  void reserve(size_t entries);
  // Shrinks the table to the size that inserting its entries would have given it.
  void shrink_to_fit();

  // `draw` is a random number. Null if the table is empty.
  const Entry* random(uint64_t draw) const;

  // Destroys the entries of at most `buckets` buckets and returns how many bytes they used. Large
  // containers go to `lazy_free`. After the first call, the table must not be used for anything
  // else.
  size_t drain(size_t buckets, LazyFreeQueue& lazy_free);
  bool drained() const { return directory_.empty(); }

 private:
  // 8 KiB. From 16 KiB on, jemalloc adds a page to each allocation.
  static constexpr size_t kSegmentBits = 7;
  static constexpr size_t kSegmentBuckets = size_t{1} << kSegmentBits;
  static constexpr unsigned kLevelMin = 2;
  static constexpr size_t kBucketsMin = size_t{1} << kLevelMin;
  static constexpr size_t kDirectoryMin = 8;

  size_t index_of(uint64_t hash) const {
    const size_t index = hash & ((size_t{2} << level_) - 1);
    return index < bucket_count() ? index : index - (size_t{1} << level_);
  }
  Bucket& bucket(size_t index) const {
    return directory_[index >> kSegmentBits][index & (kSegmentBuckets - 1)];
  }

  static uint64_t reverse_bits(uint64_t value) {
    uint64_t reversed = __builtin_bswap64(value);
    reversed = ((reversed >> 4) & 0x0f0f0f0f0f0f0f0f) | ((reversed & 0x0f0f0f0f0f0f0f0f) << 4);
    reversed = ((reversed >> 2) & 0x3333333333333333) | ((reversed & 0x3333333333333333) << 2);
    return ((reversed >> 1) & 0x5555555555555555) | ((reversed & 0x5555555555555555) << 1);
  }
  // The bits of a position that do not choose the bucket (of 2^level).
  uint64_t within_bucket_mask() const { return ~uint64_t{0} >> level_; }
  // Visits the bucket at `position`, and the one that was split off from it, if there is one.
  template <typename Visit>
  void visit_buckets(uint64_t position, Visit visit) const {
    const size_t index = reverse_bits(position) & ((size_t{1} << level_) - 1);
    visit(bucket(index));
    if (index < split_) visit(bucket(index + (size_t{1} << level_)));
  }

  // Neighbours in a walk are far apart in memory. So while the entries of a bucket are visited, the
  // entries of the next bucket and the bucket after it are fetched.
  void prefetch_ahead(uint64_t next, uint64_t after_next) const {
    visit_buckets(after_next, [](const Bucket& b) { prefetch(&b); });
    prefetch_entries(next);
  }
  void prefetch_entries(uint64_t position) const {
    visit_buckets(position, [](const Bucket& b) {
      Bucket::visit_chain(b, [](Entry* entry, uint8_t) {
        prefetch(entry);
        prefetch(reinterpret_cast<const char*>(entry) + sizeof(Bucket));
      });
    });
  }

  Entry** find_slot(std::string_view key, uint64_t hash) const;
  void add(Bucket& head, Entry* entry, uint8_t tag);
  Entry* remove(Bucket& head, Bucket& holder, unsigned slot);
  void shorten_chain(Bucket& head);
  Bucket* new_overflow();
  void free_chain(Bucket* overflow);

  void split_one();
  void merge_one();
  void decrement_bucket_count();  // to the state with one bucket less
  void append_bucket();
  void drop_last_bucket();
  void resize_first_segment(size_t buckets);
  void resize_directory(size_t capacity);

  uint64_t seed_;
  unsigned level_ = kLevelMin;
  size_t split_ = 0;
  size_t size_ = 0;
  size_t memory_ = 0;  // of segments and overflow buckets
  // The first segment grows in steps, so that a small table needs little memory.
  size_t first_segment_buckets_ = 0;
  std::vector<Bucket*> directory_;
};

// Inline, because every command looks up a key.
inline Entry** Table::find_slot(std::string_view key, uint64_t hash) const {
  const uint8_t tag = Bucket::tag_of(hash);
  Bucket* b = &bucket(index_of(hash));
  while (true) {
    for (uint64_t matches = b->matches(tag); matches != 0; matches &= matches - 1) {
      Entry*& slot = b->slots[std::countr_zero(matches) / 8];
      if (slot->key() == key) return &slot;
    }
    if (!b->chained()) return nullptr;
    b = b->next();
  }
}

template <typename Visit>
uint64_t Table::walk(uint64_t position, Visit visit) {
  const uint64_t rest = within_bucket_mask();
  const uint64_t next = (position | rest) + 1;
  prefetch_ahead(next, (next | rest) + 1);
  // After the table has shrunk, the first bucket may have entries that the walk has already passed.
  const bool all = (position & rest) == 0;
  visit_buckets(position, [&](const Bucket& b) {
    Bucket::visit_chain(b, [&](Entry* entry, uint8_t) {
      if (all || position_of(hash(entry->key())) >= position) visit(*entry);
    });
  });
  return next;
}

}  // namespace raftkv::data
