// A Redis hash. Few and short fields keep the order of insertion, as in Redis. After a
// hash has had more or longer fields once, or a field with a TTL, they are in the order of their
// hashes forever.
//
// A second tree exists while a field has a TTL. It has two records for each such field: one that is
// sorted by the expiry, and one that is found by the field.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "storage/data/btree/tree_builder.h"
#include "storage/data/container.h"

namespace raftkv::data {

// A view of a hash that includes expired fields not yet deleted. Read commands use LiveHash.
class Hash {
 public:
  static constexpr Type kType = Type::kHash;
  // Redis's defaults for hash-max-listpack-entries and hash-max-listpack-value.
  static constexpr uint64_t kSmallFieldsMax = 512;
  static constexpr size_t kSmallBytesMax = 64;
  // The latest expiry of a field that Redis accepts, in the year 4199.
  static constexpr int64_t kExpiryUnixMsMax = (int64_t{1} << 46) - 1;
  class Builder;
  class Editor;

  explicit Hash(std::span<const BTree> trees)
      : fields_(trees.front()), ttls_(trees.size() > 1 ? trees[1] : kNoTtls) {}

  uint64_t size() const { return fields_.size(); }
  // Returns a cursor whose key() is the field and value() its value; false if the field is absent.
  Cursor find(std::string_view field) const { return fields_.find(field); }
  Cursor first() const { return fields_.first(); }
  Cursor at(uint64_t rank) const { return fields_.at(rank); }
  // As BTree::scan().
  template <typename Visit>
  uint64_t scan(uint64_t cursor, uint64_t count, Visit visit) const {
    return fields_.scan(cursor, count, visit);
  }
  bool is_small() const { return !fields_.exists() || fields_.form().order == Order::kInserted; }

  uint64_t size_with_expiry() const { return ttls_.size() / 2; }
  // expiry() and earliest_expiry() return kNoExpiry if the field, or every field, has no TTL.
  TimeMs expiry(std::string_view field) const {
    return ttls_.exists() ? find_expiry(field) : kNoExpiry;
  }
  TimeMs earliest_expiry() const { return ttls_.exists() ? first_expiry() : kNoExpiry; }
  // How many fields are due at `time`. O(log n).
  uint64_t count_due(TimeMs time) const;

 private:
  TimeMs find_expiry(std::string_view field) const;
  TimeMs first_expiry() const;

  static const BTree kNoTtls;

  const BTree& fields_;
  const BTree& ttls_;
};

// The fields of a hash that are not due. As Keyspace::find() does for keys, it sets
// `clock.unsettled` if it hides a field that is due but not settled.
class LiveHash {
 public:
  LiveHash(Hash all, Clock& clock)
      : all_(all), clock_(clock), any_due_(is_due(all.earliest_expiry(), clock.due_until())) {}

  const Hash& all() const { return all_; }
  bool hides(std::string_view field) const { return any_due_ && is_hidden(field); }
  uint64_t size() const { return all_.size() - (any_due_ ? count_hidden() : 0); }
  Cursor find(std::string_view field) const {
    return hides(field) ? all_.at(all_.size()) : all_.find(field);
  }
  template <typename Visit>
  void for_each(Visit visit) const {
    for (Cursor at = all_.first(); at; at.next()) {
      const Record field = at.record();
      if (!hides(field.key)) visit(field);
    }
  }

 private:
  bool is_hidden(std::string_view field) const;
  uint64_t count_hidden() const;

  Hash all_;
  Clock& clock_;
  bool any_due_;
};

class Hash::Editor : public Hash {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue&)
      : Hash(trees), fields_(trees.front()), ttls_(trees[1]) {}

  // True if the field is new. An old one keeps its TTL.
  bool set(std::string_view field, std::string_view value);
  // True if the field was there.
  bool erase(std::string_view field);
  // The field must exist, and `expiry` must not be negative.
  void set_expiry(std::string_view field, TimeMs expiry);
  // Removes the field's TTL. True if it had one.
  bool persist(std::string_view field) { return ttls_.exists() && erase_expiry(field); }
  // Erases the field with the earliest expiry. There must be one.
  void erase_earliest();
  // Converts to the hashtable encoding for good, as if the hash had once had too many fields.
  void make_large();

 private:
  bool erase_expiry(std::string_view field);

  BTree& fields_;
  BTree& ttls_;
};

class Hash::Builder {
 public:
  Builder();

  // `expiry` is kNoExpiry, or not negative.
  void add(std::string_view field, std::string_view value, TimeMs expiry = kNoExpiry);
  void make_large();
  // False if a field was added twice.
  [[nodiscard]] bool finish(Trees& trees);

 private:
  TreeBuilder fields_;
  TreeBuilder ttls_;
};

}  // namespace raftkv::data
