// A scalable Bloom filter, bit for bit as in RedisBloom: a chain of filters, of which the last one
// takes new items.
//
// One tree has all of it: a record for the chain, one for each filter, and then the bitmaps in
// short records. So an item changes a few records, however large the filter is. The first records
// together are the header of BF.SCANDUMP.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/data/container.h"

namespace raftkv::data {

class Bloom {
 public:
  static constexpr Type kType = Type::kBloom;
  class Editor;

  // Of all bitmaps together: as much as a string may have.
  static constexpr uint64_t kBytesMax = uint64_t{512} << 20;
  // Each filter has half the error rate of the one before, and one more hash function. A double can
  // be halved only so often.
  static constexpr uint32_t kFiltersMax = 1075;
  static constexpr uint32_t kHashesMax = 1075;

  // The next two structures have the layout of BF.SCANDUMP.
  struct [[gnu::packed]] Chain {
    // Options. RedisBloom has set both kExactSize and kWideHash since 2.2.
    static constexpr uint32_t kExactSize = 1;
    static constexpr uint32_t kWideHash = 4;
    static constexpr uint32_t kNonScaling = 8;

    uint64_t items = 0;
    uint32_t filters = 0;
    uint32_t options = kExactSize | kWideHash;
    uint32_t expansion = 0;  // a new filter has this many times the capacity of the last one

    bool scales() const { return (options & kNonScaling) == 0; }
  };
  struct [[gnu::packed]] Filter {
    uint64_t bytes = 0;
    uint64_t bits = 0;
    uint64_t items = 0;
    double error = 0;
    double bits_per_item = 0;
    uint32_t hashes = 0;
    uint64_t capacity = 0;
    uint8_t power_of_two = 0;  // only without kExactSize
  };

  // Why a header from outside is not accepted.
  enum class Problem : uint8_t { kDamaged, kOldFormat, kTooLarge };

  struct Header {
    Chain chain;
    std::vector<Filter> filters;

    static std::expected<Header, Problem> parse(std::string_view bytes);
    std::string serialize() const;
    // Nothing if the commands can rely on it.
    std::optional<Problem> problem() const;
    uint64_t bytes() const;  // of the bitmaps
    // How many bytes the filter has from this offset in the bitmaps on; 0 beyond the last filter.
    uint64_t bytes_from(uint64_t offset) const;
  };

  // An item with its two hashes, from which all of its bits follow.
  struct Item {
    explicit Item(std::string_view item);
    uint64_t bit(uint32_t number, const Filter& filter) const {
      return (first + number * step) % filter.bits;
    }

    std::string_view text;
    uint64_t first;
    uint64_t step;
  };

  // The number of hash functions that is best for this size.
  static double hashes_for(double bits_per_item);

  explicit Bloom(std::span<const BTree> trees) : records_(trees.front()) {}

  // All of these need a key that exists.
  Chain chain() const;
  Filter last_filter() const;
  Header header() const;
  bool may_contain(const Item& item) const;
  // Offsets count through the bitmaps of all filters. The bytes must exist.
  std::string read(uint64_t offset, uint64_t size) const;

 private:
  struct Place {
    uint64_t rank;  // of a record
    size_t index;   // in it
  };
  Place place_of(uint64_t offset) const;

  const BTree& records_;
};

class Bloom::Editor : public Bloom {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue&) : Bloom(trees), tree_(trees.front()) {}

  // Begins a chain with the options and expansion of `like`. It needs a filter next.
  void create(const Chain& like);
  // Appends a filter with a bitmap of zeros.
  void append_filter(const Filter& filter);
  // These two append a filter in steps: its header, and then all bytes of its bitmap, in any parts.
  // `done`: how many of them it has already.
  void append_header(const Filter& filter);
  void append_bits(uint64_t done, std::string_view bytes);
  // Adds to the count of the last filter.
  void count_items(uint64_t items);
  // Adds an item that the chain does not contain to the last filter, which must have room.
  void add(const Item& item);
  // The counterpart of read().
  void write(uint64_t offset, std::string_view bytes);

 private:
  BTree& tree_;
};

}  // namespace raftkv::data
