#include "storage/data/digest.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "storage/data/btree/packed_number.h"
#include "storage/data/entry.h"

namespace raftkv::data {
namespace {

// This many bytes of a string take about as long as one element of a container.
constexpr size_t kElementBytes = 2048;

void set_hash(uint64_t (&to)[2], const XXH128_hash_t& hash) {
  to[0] = hash.low64;
  to[1] = hash.high64;
}

}  // namespace

// Hashes a string, or the elements of a container one by one. The order of elements in a large
// container follows from its content. In a small one, the order is a part of the content.
class DigestSum::Value {
 public:
  explicit Value(ValueRef value) : value_(std::move(value)) { XXH3_128bits_reset(&state_); }

  bool done() const {
    return value_.type() == Type::kString ? rank_ == value_.string().size() : tree_ == tree_count();
  }
  // Hashes up to `elements` elements, and returns the unused rest of that budget.
  uint64_t take(uint64_t elements) {
    return value_.type() == Type::kString ? take_bytes(elements) : take_elements(elements);
  }
  XXH128_hash_t hash() const { return XXH3_128bits_digest(&state_); }

 private:
  // Returns how many trees to hash. A Redis hash without field TTLs has no TTL tree.
  size_t tree_count() const {
    const bool only_fields = value_.type() == Type::kHash && !value_.trees()[1].exists();
    return only_fields ? 1 : traits_of(value_.type()).trees;
  }
  uint64_t take_bytes(uint64_t elements) {
    const std::string_view rest = value_.string().substr(rank_);
    const uint64_t taken = std::min(elements, (rest.size() + kElementBytes - 1) / kElementBytes);
    const std::string_view next = rest.substr(0, taken * kElementBytes);
    XXH3_128bits_update(&state_, next.data(), next.size());
    rank_ += next.size();
    return elements - taken;
  }
  uint64_t take_elements(uint64_t elements) {
    while (elements != 0 && !done()) {
      const BTree& tree = value_.trees()[tree_];
      if (rank_ == 0) begin(tree);
      for (Cursor at = tree.at(rank_); at && elements != 0; at.next(), --elements, ++rank_) {
        add(at.key());
        add_value(at.value(), tree.form().value);
      }
      if (rank_ != tree.size()) break;
      ++tree_;
      rank_ = 0;
    }
    return elements;
  }
  void begin(const BTree& tree) {
    const bool small = tree.exists() && tree.form().order == Order::kInserted;
    add(tree.size());
    const bool integers = small && tree.form().value == ValueForm::kNoneWithIntegerKey;
    add(uint64_t{small} + uint64_t{integers});
  }
  // A number counts as the same eight bytes, however pages pack it. So nodes with different
  // versions of the server agree.
  void add_value(std::string_view value, ValueForm form) {
    if (form != ValueForm::kNumber) return add(value);
    const double number = PackedNumber::read(value);
    add({reinterpret_cast<const char*>(&number), sizeof(number)});
  }
  void add(uint64_t number) { XXH3_128bits_update(&state_, &number, sizeof(number)); }
  void add(std::string_view text) {
    add(text.size());
    XXH3_128bits_update(&state_, text.data(), text.size());
  }

  XXH3_state_t state_;
  ValueRef value_;
  size_t tree_ = 0;
  uint64_t rank_ = 0;  // of the next element, or byte
};

DigestSum::DigestSum(TimeMs now) : now_(now) {}
DigestSum::~DigestSum() = default;
DigestSum::DigestSum(DigestSum&&) noexcept = default;
DigestSum& DigestSum::operator=(DigestSum&&) noexcept = default;

void DigestSum::add(const Entry& entry, uint32_t database) {
  // A value with at most this many elements is hashed at once.
  constexpr uint64_t kAtOnceMax = 128;
  if (is_due(entry.expiry(), now_)) return;
  const std::string_view key = entry.key();
  HashInput input{.type = static_cast<uint32_t>(entry.type()),
                  .database = database,
                  .expiry = static_cast<uint64_t>(entry.expiry()),
                  .key_hash = {},
                  .value_hash = {}};
  set_hash(input.key_hash, XXH3_128bits(key.data(), key.size()));
  if (entry.type() == Type::kString) {
    IntBuffer buffer;
    const std::string_view value = entry.string(buffer);
    if (value.size() > kAtOnceMax * kElementBytes) {
      pending_.push_back({input, std::make_unique<Value>(entry.share())});
      return;
    }
    set_hash(input.value_hash, XXH3_128bits(value.data(), value.size()));
    return add(input);
  }
  Value value(entry.share());
  value.take(kAtOnceMax);
  if (!value.done()) {
    pending_.push_back({input, std::make_unique<Value>(std::move(value))});
    return;
  }
  set_hash(input.value_hash, value.hash());
  add(input);
}

void DigestSum::add(const HashInput& input) {
  const XXH128_hash_t hash = XXH3_128bits(&input, sizeof(input));
  sum_.low += hash.low64;
  sum_.high += hash.high64 + (sum_.low < hash.low64 ? 1 : 0);
}

bool DigestSum::work(uint64_t elements) {
  while (elements != 0 && !pending_.empty()) {
    Pending& next = pending_.front();
    elements = next.value->take(elements);
    if (!next.value->done()) continue;
    set_hash(next.input.value_hash, next.value->hash());
    add(next.input);
    pending_.pop_front();
  }
  return !pending_.empty();
}

const Keyspace::Digest& DigestSum::sum() const {
  RAFTKV_CHECK(pending_.empty(), "a digest was read while values were still pending");
  return sum_;
}

}  // namespace raftkv::data
