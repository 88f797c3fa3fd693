// The index of keys with a TTL, sorted by expiry and then by the hash of the key. Keys with
// the same expiry expire at the same moment, but are deleted in several steps. With this order
// all replicas delete the same keys first, so that they always have the same number of keys.
#pragma once

#include <absl/container/btree_set.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "base/check.h"
#include "storage/data/entry.h"
#include "storage/data/keyspace.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {

// Counts the bytes that a container allocates. The counter must outlive it.
template <typename T>
class CountingAllocator {
 public:
  using value_type = T;

  explicit CountingAllocator(size_t* bytes) : bytes_(bytes) {}
  template <typename U>
  CountingAllocator(const CountingAllocator<U>& other)  // NOLINT(google-explicit-constructor)
      : bytes_(other.bytes()) {}

  T* allocate(size_t count) {
    *bytes_ += count * sizeof(T);
    return static_cast<T*>(data::allocate(count * sizeof(T)));
  }
  void deallocate(T* memory, size_t count) {
    *bytes_ -= count * sizeof(T);
    data::deallocate(memory, count * sizeof(T));
  }
  size_t* bytes() const { return bytes_; }
  friend bool operator==(const CountingAllocator& a, const CountingAllocator& b) {
    return a.bytes_ == b.bytes_;
  }

 private:
  size_t* bytes_;
};

class ExpiryIndex {
 public:
  ExpiryIndex() : set_(CountingAllocator<Item>(&bytes_)), parked_(set_.get_allocator()) {}
  ExpiryIndex(const ExpiryIndex&) = delete;
  ExpiryIndex& operator=(const ExpiryIndex&) = delete;

  // Indexes `entry` under `expiry`; does nothing for kNoExpiry. `hash` is the hash of its key.
  void add(TimeMs expiry, Entry* entry, uint64_t hash);
  void remove(TimeMs expiry, Entry* entry, uint64_t hash);
  // Keeps an entry out of first(), due(), after(), sample() and earliest() until it changes, or
  // until unpark_all().
  void park(TimeMs expiry, Entry* entry, uint64_t hash);
  void unpark_all() {
    if (parked_.size() > set_.size()) set_.swap(parked_);  // the smaller tree is moved
    set_.merge(parked_);
  }

  // For a load. Inserting at random positions misses the cache at each level of the tree, so these
  // entries are sorted first. Only memory() reflects them until merge_deferred() has indexed them.
  void add_deferred(TimeMs expiry, Entry* entry, uint64_t hash);
  // Indexes up to `count` deferred entries.
  void merge_deferred(size_t count);
  bool has_deferred() const { return unsorted_ != nullptr || !runs_.empty(); }

  // Calls move(), which returns a new address of `entry`, and indexes that instead. To remove and
  // add the entry would take longer, and split full nodes.
  template <typename Move>
  Entry* relocate(TimeMs expiry, Entry* entry, uint64_t hash, Move move) {
    if (expiry == kNoExpiry) return move();
    auto at = set_.find(Item(expiry, entry, hash));
    if (at == set_.end()) {
      at = parked_.find(Item(expiry, entry, hash));
      RAFTKV_CHECK(at != parked_.end(), "an entry with a TTL is missing from the expiry index");
    }
    entry = move();
    at->tagged = Item(expiry, entry, hash).tagged;
    return entry;
  }

  // An entry with the earliest expiry, null if there is none.
  Entry* first() const { return set_.empty() ? nullptr : set_.begin()->entry(); }
  // Fills `entries` with the first ones that are due at `time`, and returns the part that is
  // filled.
  std::span<Entry*> due(TimeMs time, std::span<Entry*> entries) const;
  // An entry with the earliest expiry later than `time`, null if there is none.
  Entry* after(TimeMs time) const {
    const auto at = set_.upper_bound(time);
    return at == set_.end() ? nullptr : at->entry();
  }
  // See Keyspace::sample_expiring().
  void sample(size_t count, size_t window, uint64_t random,
              const std::function<void(const Entry&)>& visit) const;
  TimeMs earliest() const { return set_.empty() ? kNoExpiry : set_.begin()->expiry; }

  size_t size() const { return set_.size() + parked_.size(); }
  TimeMs average_ttl(TimeMs now) const;
  size_t memory() const { return bytes_; }

  // Forgets up to `count` entries, without looking at them.
  void drain(size_t count);

 private:
  // The upper 16 bits of an address are 0, so they hold the upper 16 bits of the hash. An item is
  // no larger for that, and keys are compared only if these bits are equal.
  struct Item {
    static constexpr unsigned kAddressBits = 48;

    Item(TimeMs time, Entry* of, uint64_t hash)
        : expiry(time),
          tagged((hash >> kAddressBits) << kAddressBits | reinterpret_cast<uintptr_t>(of)) {}
    Entry* entry() const {
      return reinterpret_cast<Entry*>(tagged & ((uint64_t{1} << kAddressBits) - 1));
    }
    uint64_t tag() const { return tagged >> kAddressBits; }

    TimeMs expiry;
    mutable uint64_t tagged;  // the order does not depend on the address
  };
  struct Before {
    using is_transparent = void;
    bool operator()(const Item& a, const Item& b) const {
      if (a.expiry != b.expiry) return a.expiry < b.expiry;
      if (a.tag() != b.tag()) return a.tag() < b.tag();
      return a.tagged != b.tagged && a.entry()->key() < b.entry()->key();
    }
    bool operator()(TimeMs time, const Item& item) const { return time < item.expiry; }
    bool operator()(const Item& item, TimeMs time) const { return item.expiry < time; }
  };

  // A deque frees its memory while it is consumed, so the tree can reuse that.
  using Items = std::deque<Item, CountingAllocator<Item>>;
  struct SortedRun {
    // Reversed, so that the run with the earliest item is at the top of a heap.
    bool operator<(const SortedRun& other) const { return Before()(other.first, first); }

    Item first;
    std::unique_ptr<Items> rest;
  };

  static Item checked_item(TimeMs expiry, Entry* entry, uint64_t hash);
  void end_run();

  size_t bytes_ = 0;
  std::unique_ptr<Items> unsorted_;  // deferred items; never empty
  std::vector<SortedRun> runs_;      // a heap of the other deferred items
  absl::btree_set<Item, Before, CountingAllocator<Item>> set_;
  decltype(set_) parked_;
  __int128 sum_ = 0;  // of the expiry times
};

}  // namespace raftkv::data
