#include "storage/data/btree/tree_builder.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/btree/inner_page.h"

namespace raftkv::data {
namespace {

bool key_precedes(const Probe& a, const Probe& b) {
  return a.key_hint != b.key_hint ? a.key_hint < b.key_hint : a.key < b.key;
}

Probe last_key_of(const LeafPage& leaf) {
  return {leaf.form().order, leaf.record(leaf.previous(leaf.end())).key};
}

// Consumes a sorted run of leaves.
class RunReader {
 public:
  explicit RunReader(std::span<PageRef> leaves)
      : leaves_(leaves), at_(leaf().first()), key_(read_key()) {}

  const Probe& key() const { return key_; }
  // Moves the first record to `batch`. False if it was the last one.
  bool move_record(RecordBatch& batch) {
    batch.add(leaf(), at_, key_.key_hint);
    at_ = leaf().next(at_);
    if (at_.index == leaf().count) {
      leaves_.front().reset();
      leaves_ = leaves_.subspan(1);
      if (leaves_.empty()) return false;
      at_ = leaf().first();
    }
    key_ = read_key();
    return true;
  }

 private:
  const LeafPage& leaf() const { return as_leaf(*leaves_.front()); }
  Probe read_key() const { return {leaf().form().order, leaf().record(at_).key}; }

  std::span<PageRef> leaves_;
  LeafPage::Position at_;
  Probe key_;
};

// Distributes the pages evenly among as few parents as possible.
std::vector<PageRef> make_parents(std::span<PageRef> pages) {
  std::vector<PageRef> parents((pages.size() - 1) / InnerPage::kChildrenMax + 1);
  for (size_t i = 0; i < parents.size(); ++i) {
    const auto count = static_cast<unsigned>(pages.size() / (parents.size() - i));
    const MemoryCeiling::UninterruptibleScope uninterruptible(0);
    InnerPage* parent = InnerPage::create(pages[0]->level + 1u, pages[0]->form(), count);
    for (unsigned at = 0; at < count; ++at)
      parent = InnerPage::insert(parent, at, pages[at].release());
    parents[i].reset(parent);
    pages = pages.subspan(count);
  }
  return parents;
}

}  // namespace

void TreeBuilder::set_form(Form form) {
  RAFTKV_CHECK(batch_.form().order == Order::kInserted && form.has_tags(),
               "a tree that is being built cannot change to this form");
  batch_.set_form(form);
}

void TreeBuilder::add(const Record& record) {
  ++size_;
  if (has_duplicates_) return;
  batch_.add(record);
  if (!batch_.full()) return;
  RAFTKV_CHECK(form().order != Order::kInserted, "a tree in insertion order is too large");
  flush();
}

void TreeBuilder::flush() {
  if (has_duplicates_ || batch_.empty()) return;
  has_duplicates_ = !batch_.sort();
  if (form().order != Order::kRank && !leaves_.empty() &&
      !key_precedes(last_key_of(as_leaf(*leaves_.back())), batch_.first_key())) {
    run_ends_.push_back(leaves_.size());
  }
  batch_.move_to(leaves_);
}

void TreeBuilder::merge_runs() {
  run_ends_.push_back(leaves_.size());
  std::vector<PageRef> input = std::exchange(leaves_, {});
  std::vector<RunReader> runs;
  runs.reserve(run_ends_.size());
  std::vector<RunReader*> heap;
  for (size_t begin = 0; const size_t end : std::exchange(run_ends_, {})) {
    heap.push_back(&runs.emplace_back(std::span(input).subspan(begin, end - begin)));
    begin = end;
  }
  const auto later = [](const RunReader* a, const RunReader* b) {
    return key_precedes(b->key(), a->key());
  };
  std::ranges::make_heap(heap, later);
  while (!heap.empty() && !has_duplicates_) {
    std::ranges::pop_heap(heap, later);
    if (heap.back()->move_record(batch_)) {
      std::ranges::push_heap(heap, later);
    } else {
      heap.pop_back();
    }
    if (batch_.full() || heap.empty()) flush();
  }
  // The merged keys stop ascending only where a batch begins with the last key of the one before.
  has_duplicates_ |= !run_ends_.empty();
}

bool TreeBuilder::finish(BTree& tree) {
  flush();
  if (!run_ends_.empty()) merge_runs();
  if (has_duplicates_) return false;
  std::vector<PageRef> level = std::move(leaves_);
  while (level.size() > 1) level = make_parents(level);
  if (!level.empty()) tree = BTree(level.front().release());
  return true;
}

}  // namespace raftkv::data
