#include "storage/data/json/patch.h"

#include <set>

#include "base/memory_ceiling.h"
#include "storage/data/json/text.h"

namespace raftkv::data::json {
namespace {

uint64_t count_of(const Patch::Change& change) {
  if (change.erased || !change.replacement.empty()) return 1;
  uint64_t count = 0;
  for (const auto& [index, child] : change.children) count += count_of(child);
  return count;
}

// By how many bytes the text grows at most.
int64_t growth_of(const Patch::Change& change) {
  if (change.erased) return -int64_t{change.old_bytes};
  if (!change.replacement.empty()) return std::ssize(change.replacement) - change.old_bytes;
  int64_t growth = 0;
  for (const auto& [index, child] : change.children) growth += growth_of(child);
  for (const Value& child : change.inserted) growth += child.extent().bytes;
  return growth;
}

}  // namespace

Patch::Change& Patch::change_of(const Node& node) {
  MemoryCeiling::time_check_point();  // a repeated change allocates nothing
  Change& change = node.parent == nullptr ? root_ : change_of(*node.parent).children[node.index];
  if (change.old_bytes == 0) {
    change.name = node.value.name();
    change.rank = node.value.rank();
    change.old_bytes = static_cast<uint32_t>(node.value.text_bytes());
  }
  empty_ = false;
  return change;
}

void Patch::insert(const Node& array, uint32_t index, std::span<const Value> elements) {
  Change& change = change_of(array);
  change.insert_at = index;
  change.inserted.assign(elements.begin(), elements.end());
}

void Patch::trim(const Node& array, uint32_t begin, uint32_t end) {
  Change& change = change_of(array);
  change.keep_begin = begin;
  change.keep_end = end;
}

void Patch::add_members(const Node& object, std::span<const Value> members) {
  std::vector<Value>& inserted = change_of(object).inserted;
  std::set<std::string_view> earlier;
  for (const Value& member : inserted) earlier.insert(member.name());
  for (const Value& member : members) {
    if (!earlier.contains(member.name())) inserted.push_back(member);
  }
}

uint64_t Patch::count() const {
  return count_of(root_);
}

bool Patch::fits() const {
  return root_.old_bytes + growth_of(root_) <= static_cast<int64_t>(kTextBytesMax);
}

}  // namespace raftkv::data::json
