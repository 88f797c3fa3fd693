// How to read and change containers. Each type has a view of its pages (type/hash.h and others):
//
//   struct Hash {
//     static constexpr Type kType = Type::kHash;
//     explicit Hash(std::span<const BTree> trees);      // to read
//     class Editor : public Hash {                      // to change
//       Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free);
//     };
//     class Builder;                                    // to load
//   };
//
// A builder creates a container from all its elements (btree/tree_builder.h). The encoding and the
// order must be those that the editor produces from the same calls, because older releases replay
// RESTORE with the editor.
//
// A tree of pages has no form until the editor gives it one:
// `if (!tree.exists()) tree = BTree(...)`.
#pragma once

#include "base/check.h"
#include "storage/data/keyspace.h"

namespace raftkv::data {

// The content of an entry, which must be a T; an empty one if `entry` is null. Valid until the
// entry changes.
template <typename T>
T view_of(const Entry* entry) {
  return T(trees_of(entry, T::kType));
}
// A view of a shared value.
template <typename T>
T view_of(const ValueRef& version) {
  RAFTKV_CHECK(version.type() == T::kType, "a value was accessed as the wrong type");
  return T(version.trees());
}

// A container that is being changed. When this is destroyed, the keyspace records the new size. It
// deletes the key if the container is empty, unless its type may be. Until then nothing else may be
// done to this key, but other keys may be read and changed.
template <typename T>
class Edit {
 public:
  Edit(Keyspace& keyspace, std::string_view key)
      : edit_scope_(keyspace, key, T::kType),
        editor_(edit_scope_.trees(), edit_scope_.lazy_free()) {}
  Edit(const Edit&) = delete;
  Edit& operator=(const Edit&) = delete;

  typename T::Editor* operator->() { return &editor_; }
  typename T::Editor& operator*() { return editor_; }

 private:
  Keyspace::EditScope edit_scope_;
  typename T::Editor editor_;
};

template <typename T>
Edit<T> Keyspace::edit(std::string_view key) {
  return Edit<T>(*this, key);
}

}  // namespace raftkv::data
