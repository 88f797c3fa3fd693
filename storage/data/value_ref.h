// An immutable reference to a key's value at one point in time. A large value is shared
// copy-on-write, so it costs no more than a small one. Any thread may read and release it.
//
// Values that come from outside (a snapshot, RESTORE) are ValueRefs, too.
#pragma once

#include <cstddef>
#include <string_view>
#include <utility>

#include "storage/data/btree/btree.h"
#include "storage/data/primitives/type.h"
#include "storage/data/string_buffer.h"

namespace raftkv::data {

class ValueRef {
 public:
  ValueRef() = default;  // without a value
  explicit ValueRef(std::string_view string)
      : string_(StringBuffer::create(string, string.size())) {}
  // A container. Takes over its trees.
  ValueRef(Type type, Trees trees) : type_(type), trees_(std::move(trees)) {}
  ValueRef(const ValueRef& other)
      : type_(other.type_),
        string_(other.string_ != nullptr ? other.string_->share() : nullptr),
        trees_{other.trees_[0].share(), other.trees_[1].share()} {}
  ValueRef(ValueRef&& other) noexcept
      : type_(other.type_),
        string_(std::exchange(other.string_, nullptr)),
        trees_(std::move(other.trees_)) {}
  ValueRef& operator=(ValueRef other) noexcept {
    std::swap(type_, other.type_);
    std::swap(string_, other.string_);
    std::swap(trees_, other.trees_);
    return *this;
  }
  ~ValueRef() {
    if (string_ != nullptr) StringBuffer::release(string_);
  }

  explicit operator bool() const { return string_ != nullptr || trees_[0].exists(); }
  Type type() const { return type_; }
  // Valid as long as a copy of this object exists.
  std::string_view string() const { return string_ != nullptr ? string_->view() : ""; }
  const Trees& trees() const { return trees_; }
  Trees take_trees() { return std::move(trees_); }

 private:
  friend class Entry;
  explicit ValueRef(StringBuffer* shared) : string_(shared) {}

  Type type_ = Type::kString;
  StringBuffer* string_ = nullptr;
  Trees trees_;
};

}  // namespace raftkv::data
