#include "storage/data/type/bloom.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include "base/math/murmur_hash.h"
#include "storage/data/edit_watcher.h"

namespace raftkv::data {
namespace {

// Twelve such records fill a page.
constexpr size_t kBitmapRecordBytes = 126;
using BitmapRecord = std::array<char, kBitmapRecordBytes>;

uint64_t bitmap_records(const Bloom::Filter& filter) {
  return (filter.bytes + kBitmapRecordBytes - 1) / kBitmapRecordBytes;
}

template <typename Packed>
std::string_view packed_bytes(const Packed& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

template <typename Packed>
Packed unpacked(std::string_view bytes) {
  Packed value;
  std::memcpy(&value, bytes.data(), sizeof value);
  return value;
}

// Where a bit of a filter is, if its bitmap begins with the record at `first_rank`.
struct BitPlace {
  BitPlace(uint64_t first_rank, uint64_t bit)
      : rank(first_rank + bit / 8 / kBitmapRecordBytes),
        index(bit / 8 % kBitmapRecordBytes),
        mask(static_cast<char>(1 << bit % 8)) {}
  bool is_set_in(std::string_view record) const { return (record[index] & mask) != 0; }

  uint64_t rank;
  size_t index;
  char mask;
};

// The comparisons are false for NaN.
bool is_sound_filter(const Bloom::Filter& filter) {
  constexpr uint64_t kCapacityMax = uint64_t{1} << 48;  // so that no sum overflows
  return filter.bytes != 0 && filter.bits % 8 == 0 && filter.bits / 8 == filter.bytes &&
         filter.error > 0 && filter.error < 1 && filter.hashes != 0 &&
         filter.hashes <= Bloom::kHashesMax &&
         filter.hashes == Bloom::hashes_for(filter.bits_per_item) && filter.capacity != 0 &&
         filter.capacity <= kCapacityMax && filter.items <= filter.capacity &&
         filter.power_of_two == 0;
}

}  // namespace

// --- the header ----------------------------------------------------------------------------------

std::expected<Bloom::Header, Bloom::Problem> Bloom::Header::parse(std::string_view bytes) {
  if (bytes.size() < sizeof(Chain)) return std::unexpected(Problem::kDamaged);
  Header header{unpacked<Chain>(bytes), {}};
  bytes.remove_prefix(sizeof(Chain));
  if (bytes.size() != header.chain.filters * sizeof(Filter))
    return std::unexpected(Problem::kDamaged);
  for (; !bytes.empty(); bytes.remove_prefix(sizeof(Filter))) {
    header.filters.push_back(unpacked<Filter>(bytes));
  }
  if (const auto problem = header.problem()) return std::unexpected(*problem);
  return header;
}

std::string Bloom::Header::serialize() const {
  std::string bytes(packed_bytes(chain));
  for (const Filter& filter : filters) bytes += packed_bytes(filter);
  return bytes;
}

std::optional<Bloom::Problem> Bloom::Header::problem() const {
  constexpr uint32_t kKnownOptions = 15;
  if (chain.options > kKnownOptions || filters.empty() || filters.size() > kFiltersMax)
    return Problem::kDamaged;
  if ((chain.options & ~Chain::kNonScaling) != Chain().options) return Problem::kOldFormat;
  uint64_t items = 0;
  for (const Filter& filter : filters) {
    if (!is_sound_filter(filter)) return Problem::kDamaged;
    if (filter.bytes > kBytesMax) return Problem::kTooLarge;
    items += filter.items;
  }
  if (items != chain.items) return Problem::kDamaged;
  return bytes() > kBytesMax ? std::optional(Problem::kTooLarge) : std::nullopt;
}

uint64_t Bloom::Header::bytes() const {
  uint64_t sum = 0;
  for (const Filter& filter : filters) sum += filter.bytes;
  return sum;
}

uint64_t Bloom::Header::bytes_from(uint64_t offset) const {
  for (const Filter& filter : filters) {
    if (offset < filter.bytes) return filter.bytes - offset;
    offset -= filter.bytes;
  }
  return 0;
}

// --- reading -------------------------------------------------------------------------------------

Bloom::Item::Item(std::string_view item)
    : text(item), first(murmur_hash(item, 0xC6A4A7935BD1E995)), step(murmur_hash(item, first)) {}

double Bloom::hashes_for(double bits_per_item) {
  constexpr double kLn2 = 0.693147180559945;  // with RedisBloom's number of digits
  return std::ceil(kLn2 * bits_per_item);
}

Bloom::Chain Bloom::chain() const {
  return unpacked<Chain>(records_.first().key());
}

Bloom::Filter Bloom::last_filter() const {
  return unpacked<Filter>(records_.at(chain().filters).key());
}

Bloom::Header Bloom::header() const {
  Header header{chain(), {}};
  header.filters.reserve(header.chain.filters);
  for (Cursor at = records_.at(1); header.filters.size() != header.chain.filters; at.next()) {
    header.filters.push_back(unpacked<Filter>(at.key()));
  }
  return header;
}

// Begins with the last filter, which usually has the most items.
bool Bloom::may_contain(const Item& item) const {
  uint64_t first_rank = records_.size();
  uint32_t left = chain().filters;
  for (Cursor at = records_.at(left); left != 0; at.previous(), --left) {
    const auto filter = unpacked<Filter>(at.key());
    first_rank -= bitmap_records(filter);
    uint32_t found = 0;
    for (; found != filter.hashes; ++found) {
      const BitPlace bit(first_rank, item.bit(found, filter));
      if (!bit.is_set_in(records_.at(bit.rank).key())) break;
    }
    if (found == filter.hashes) return true;
  }
  return false;
}

Bloom::Place Bloom::place_of(uint64_t offset) const {
  const std::vector<Filter> filters = header().filters;
  uint64_t first_rank = 1 + filters.size();
  for (const Filter& filter : filters) {
    if (offset < filter.bytes) break;
    offset -= filter.bytes;
    first_rank += bitmap_records(filter);
  }
  return {first_rank + offset / kBitmapRecordBytes, offset % kBitmapRecordBytes};
}

std::string Bloom::read(uint64_t offset, uint64_t size) const {
  std::string bytes;
  bytes.reserve(size);
  auto [rank, index] = place_of(offset);
  for (Cursor at = records_.at(rank); bytes.size() != size; at.next(), index = 0) {
    bytes += at.key().substr(index, size - bytes.size());
  }
  return bytes;
}

// --- changing ------------------------------------------------------------------------------------

void Bloom::Editor::create(const Chain& like) {
  const Chain empty{.options = like.options, .expansion = like.expansion};
  tree_ = BTree(Form{Order::kRank, ValueForm::kNone}, {packed_bytes(empty)});
  tree_.insert(0, {packed_bytes(empty)});
}

void Bloom::Editor::append_filter(const Filter& filter) {
  static constexpr BitmapRecord kZeros{};
  append_header(filter);
  for (uint64_t done = 0; done < filter.bytes; done += kZeros.size()) {
    append_bits(done, {kZeros.data(), std::min(kZeros.size(), filter.bytes - done)});
  }
}

void Bloom::Editor::append_header(const Filter& filter) {
  Chain longer = chain();
  ++longer.filters;
  longer.items += filter.items;
  tree_.replace(tree_.first(), {packed_bytes(longer)});
  tree_.insert(longer.filters, {packed_bytes(filter)});
}

void Bloom::Editor::append_bits(uint64_t done, std::string_view bytes) {
  if (const size_t used = done % kBitmapRecordBytes; used != 0) {
    const Cursor last = tree_.at(tree_.size() - 1);
    BitmapRecord longer;
    last.key().copy(longer.data(), used);
    const size_t added = bytes.copy(longer.data() + used, longer.size() - used);
    tree_.replace(last, {{longer.data(), used + added}});
    bytes.remove_prefix(added);
  }
  for (size_t at = 0; at < bytes.size(); at += kBitmapRecordBytes) {
    tree_.insert(tree_.size(), {bytes.substr(at, kBitmapRecordBytes)});
  }
}

void Bloom::Editor::count_items(uint64_t items) {
  Chain all = chain();
  Filter last = last_filter();
  all.items += items;
  last.items += items;
  tree_.replace(tree_.first(), {packed_bytes(all)});
  tree_.replace(tree_.at(all.filters), {packed_bytes(last)});
}

void Bloom::Editor::add(const Item& item) {
  notify_watcher<&EditWatcher::on_element_change>(item.text);
  const Filter filter = last_filter();
  const uint64_t first_rank = tree_.size() - bitmap_records(filter);
  for (uint32_t number = 0; number != filter.hashes; ++number) {
    const BitPlace bit(first_rank, item.bit(number, filter));
    const Cursor at = tree_.at(bit.rank);
    if (bit.is_set_in(at.key())) continue;
    BitmapRecord changed;
    const size_t size = at.key().copy(changed.data(), changed.size());
    changed[bit.index] |= bit.mask;
    tree_.replace(at, {{changed.data(), size}});
  }
  count_items(1);
}

void Bloom::Editor::write(uint64_t offset, std::string_view bytes) {
  for (auto [rank, index] = place_of(offset); !bytes.empty(); ++rank, index = 0) {
    const Cursor at = tree_.at(rank);
    BitmapRecord changed;
    const size_t size = at.key().copy(changed.data(), changed.size());
    bytes.remove_prefix(bytes.copy(changed.data() + index, size - index));
    tree_.replace(at, {{changed.data(), size}});
  }
}

}  // namespace raftkv::data
