// A JSON document. storage/data/json/value.h describes its records.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "storage/data/container.h"
#include "storage/data/json/patch.h"
#include "storage/data/json/value.h"

namespace raftkv::data {

class Json {
 public:
  static constexpr Type kType = Type::kJson;
  class Editor;

  explicit Json(std::span<const BTree> trees) : records_(trees.front()) {}

  // False for the view of an absent key, which has no root.
  bool exists() const { return records_.size() != 0; }
  json::Value root() const { return {records_, 0, false}; }

 private:
  const BTree& records_;
};

class Json::Editor : public Json {
 public:
  Editor(std::span<BTree> trees, LazyFreeQueue& lazy_free)
      : Json(trees), records_(trees.front()), lazy_free_(lazy_free) {}

  // Makes this canonical text the whole document.
  void assign(std::string_view text);
  // The patch must be for the present content. Erasing the root leaves no document.
  void apply(const json::Patch& patch);

 private:
  using Change = json::Patch::Change;

  // These return how the extent of the container around the value has changed.
  json::Extent apply(const Change& change);
  json::Extent insert(uint32_t rank, std::string_view name, std::string_view& text);
  json::Extent trim(const Change& change);

  void change_children(const Change& change, const json::Value& old);
  void replace(const json::Value& old, std::string_view name, std::string_view text);
  json::Value value_of(const Change& change) const {
    return {records_, change.rank, !change.name.empty()};
  }
  // Valid until the next call.
  Record record(std::string_view name, std::string_view text);
  Record header(std::string_view name, char bracket, const json::Extent& content);

  BTree& records_;
  LazyFreeQueue& lazy_free_;
  std::string scratch_;
};

}  // namespace raftkv::data
