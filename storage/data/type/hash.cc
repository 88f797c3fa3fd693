#include "storage/data/type/hash.h"

#include <cstring>
#include <string>

#include "storage/data/edit_watcher.h"

namespace raftkv::data {

namespace {

constexpr Form kSmallHash{Order::kInserted, ValueForm::kAny};
constexpr Form kFieldTtls{Order::kBytes, ValueForm::kAny};

// The keys in the tree of TTLs. An expiry has its highest byte first.
//
//   0, expiry, field                   without a value
//   1, two bytes of its hash, field    the value is the expiry
constexpr char kByExpiry = 0;
constexpr char kByField = 1;
constexpr size_t kExpiryBytes = sizeof(TimeMs);

std::string key_by_expiry(TimeMs expiry, std::string_view field) {
  const uint64_t big_endian = __builtin_bswap64(static_cast<uint64_t>(expiry));
  std::string key;
  key.reserve(1 + kExpiryBytes + field.size());
  key.push_back(kByExpiry);
  key.append(reinterpret_cast<const char*>(&big_endian), kExpiryBytes).append(field);
  return key;
}

std::string key_by_field(std::string_view field) {
  // Put two bytes of hash before the field: the tree compares the first eight bytes of keys
  // fastest, and fields often share a prefix.
  const uint64_t hash = key_hint_of(Order::kHash, field);
  std::string key{kByField, static_cast<char>(hash >> 56), static_cast<char>(hash >> 48)};
  key.append(field);
  return key;
}

TimeMs expiry_in(std::string_view bytes) {
  uint64_t big_endian = 0;
  std::memcpy(&big_endian, bytes.data(), kExpiryBytes);
  return static_cast<TimeMs>(__builtin_bswap64(big_endian));
}

}  // namespace

constinit const BTree Hash::kNoTtls;

TimeMs Hash::find_expiry(std::string_view field) const {
  const Cursor at = ttls_.find(key_by_field(field));
  return at ? expiry_in(at.value()) : kNoExpiry;
}

// Returns the earliest expiry of a field. Tolerates a half-updated TTL tree, because the keyspace
// also calls this after the memory ceiling has interrupted an edit.
TimeMs Hash::first_expiry() const {
  const Cursor at = ttls_.first();
  return at && at.key().front() == kByExpiry ? expiry_in(at.key().substr(1)) : kNoExpiry;
}

uint64_t Hash::count_due(TimeMs time) const {
  if (!is_due(earliest_expiry(), time)) return 0;
  return ttls_.find_from(key_by_expiry(time + 1, "")).rank();
}

bool LiveHash::is_hidden(std::string_view field) const {
  const TimeMs expiry = all_.expiry(field);
  if (!is_due(expiry, clock_.due_until())) return false;
  if (!is_due(expiry, clock_.settled)) clock_.unsettled = true;
  return true;
}

uint64_t LiveHash::count_hidden() const {
  const uint64_t due = all_.count_due(clock_.due_until());
  if (all_.count_due(clock_.settled) != due) clock_.unsettled = true;
  return due;
}

bool Hash::Editor::set(std::string_view field, std::string_view value) {
  notify_watcher<&EditWatcher::on_element_change>(field);
  if (!fields_.exists()) fields_ = BTree(kSmallHash, {field, value});
  if (field.size() > kSmallBytesMax || value.size() > kSmallBytesMax) make_large();
  const bool added = fields_.put({field, value});
  if (size() > kSmallFieldsMax) make_large();
  return added;
}

void Hash::Editor::make_large() {
  if (!fields_.exists()) fields_ = BTree(kSmallHash);
  if (is_small()) fields_.order_by_hash();
}

bool Hash::Editor::erase(std::string_view field) {
  const Cursor at = find(field);
  if (!at) return false;
  notify_watcher<&EditWatcher::on_element_change>(field);
  fields_.erase(at);
  persist(field);
  return true;
}

// A field TTL converts the hash to the large form: the RDB encodings of small hashes with TTLs
// can't keep the order of insertion.
void Hash::Editor::set_expiry(std::string_view field, TimeMs expiry) {
  const TimeMs old = this->expiry(field);
  if (old == expiry) return;
  notify_watcher<&EditWatcher::on_element_change>(field);
  make_large();
  const std::string key = key_by_expiry(expiry, field);
  if (!ttls_.exists()) ttls_ = BTree(kFieldTtls, {key});
  if (old != kNoExpiry) ttls_.erase(ttls_.find(key_by_expiry(old, field)));
  ttls_.put({key});
  ttls_.put({key_by_field(field), std::string_view(key).substr(1, kExpiryBytes)});
}

bool Hash::Editor::erase_expiry(std::string_view field) {
  const Cursor at = ttls_.find(key_by_field(field));
  if (!at) return false;
  notify_watcher<&EditWatcher::on_element_change>(field);
  if (size_with_expiry() == 1) {
    ttls_ = BTree();
    return true;
  }
  const TimeMs old = expiry_in(at.value());
  ttls_.erase(at);
  ttls_.erase(ttls_.find(key_by_expiry(old, field)));
  return true;
}

void Hash::Editor::erase_earliest() {
  erase(std::string(ttls_.first().key().substr(1 + kExpiryBytes)));
}

Hash::Builder::Builder() : fields_(kSmallHash), ttls_(kFieldTtls) {}

void Hash::Builder::add(std::string_view field, std::string_view value, TimeMs expiry) {
  if (field.size() > kSmallBytesMax || value.size() > kSmallBytesMax ||
      fields_.size() == kSmallFieldsMax || expiry != kNoExpiry) {
    make_large();
  }
  fields_.add({field, value});
  if (expiry == kNoExpiry) return;
  const std::string key = key_by_expiry(expiry, field);
  ttls_.add({key});
  ttls_.add({key_by_field(field), std::string_view(key).substr(1, kExpiryBytes)});
}

void Hash::Builder::make_large() {
  static_assert(kSmallFieldsMax * 2 * (kSmallBytesMax + 1) < RecordBatch::kBytesMax);
  if (fields_.form() == kSmallHash) fields_.set_form({Order::kHash, kSmallHash.value});
}

bool Hash::Builder::finish(Trees& trees) {
  return fields_.finish(trees[0]) && ttls_.finish(trees[1]);
}

}  // namespace raftkv::data
