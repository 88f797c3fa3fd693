#include "storage/data/btree/journal.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "storage/data/primitives/allocate.h"

namespace raftkv::data {
namespace {

bool is_addressed_by_rank(const BTree& tree) {
  return tree.form().order == Order::kRank || tree.form().order == Order::kInserted;
}

size_t memory_of_trees(const Trees& trees) {
  size_t bytes = 0;
  for (const BTree& tree : trees) bytes += tree.memory();
  return bytes;
}

}  // namespace

void OldRecords::restore(Trees& trees) {
  if (shared_) trees = *std::exchange(shared_, std::nullopt);
  for (std::string_view rest = entries_; !rest.empty();) {
    UndoEntry entry;
    std::memcpy(&entry, rest.data() + rest.size() - sizeof entry, sizeof entry);
    const size_t begin = rest.size() - sizeof entry - entry.value_bytes - entry.key_bytes;
    const Record record{rest.substr(begin, entry.key_bytes),
                        rest.substr(begin + entry.key_bytes, entry.value_bytes)};
    undo(entry, record, trees[entry.tree]);
    rest = rest.substr(0, begin);
  }
}

void OldRecords::undo(const UndoEntry& entry, const Record& record, BTree& tree) {
  const bool by_rank = is_addressed_by_rank(tree);
  if (entry.kind == UndoEntry::Kind::kInserted) {
    tree.erase(by_rank ? tree.at(entry.rank) : tree.find(record.key));
  } else if (!by_rank) {
    tree.put(record);
  } else if (entry.kind == UndoEntry::Kind::kErased) {
    tree.insert(entry.rank, record);
  } else {
    tree.replace(tree.at(entry.rank), record);
  }
}

void OldRecords::free_lazily(LazyFreeQueue& lazy_free) {
  if (!shared_) return;
  for (BTree& tree : *shared_) tree.free_lazily(lazy_free);
}

Journal::Journal(Trees& trees) : trees_(trees), older_(std::exchange(newest_, this)) {}

Journal::~Journal() {
  Journal** link = &newest_;
  while (*link != this) link = &(*link)->older_;
  *link = older_;
}

Journal* Journal::search(const BTree& tree) {
  for (Journal* journal = newest_; journal != nullptr; journal = journal->older_) {
    for (const BTree& own : journal->trees_) {
      if (&own == &tree) return journal->old_.shared_ ? nullptr : journal;
    }
  }
  return nullptr;
}

// Once the trees are shared copy-on-write, counts only the pages dropped or copied since then.
size_t Journal::bytes() const {
  if (!old_.shared_) return old_.entries_.capacity();
  const size_t shared = memory_of_trees(*old_.shared_);
  const size_t at_most = shared + (bytes_allocated() - allocated_at_share_);
  return old_.entries_.capacity() +
         std::min(shared, at_most - std::min(at_most, memory_of_trees(trees_)));
}

void Journal::share_trees() {
  Trees shared;
  std::ranges::transform(trees_, shared.begin(), &BTree::share);
  old_.shared_ = std::move(shared);
  allocated_at_share_ = bytes_allocated();
}

bool Journal::log_change(UndoEntry::Kind kind, const BTree& tree, const Cursor& at,
                         const Record& record) {
  std::string& entries = old_.entries_;
  const size_t size = entries.size() + record.key.size() + record.value.size() + sizeof(UndoEntry);
  if (size > kEntriesBytesMax) {
    share_trees();
    return false;
  }
  const UndoEntry entry{.rank = is_addressed_by_rank(tree) ? at.rank() : 0,
                        .key_bytes = static_cast<uint16_t>(record.key.size()),
                        .value_bytes = static_cast<uint16_t>(record.value.size()),
                        .tree = static_cast<uint8_t>(&tree - trees_.data()),
                        .kind = kind};
  constexpr size_t kInitialBytes = 127;  // a few short records, in one allocation
  entries.reserve(std::max(size, kInitialBytes));
  entries.append(record.key).append(record.value);
  entries.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  return true;
}

void Journal::inserting(const BTree& tree, const Cursor& at, std::string_view key) {
  log_change(UndoEntry::Kind::kInserted, tree, at, {is_addressed_by_rank(tree) ? "" : key});
}

void Journal::replacing(const BTree& tree, const Cursor& at) {
  log_change(UndoEntry::Kind::kReplaced, tree, at, at.record());
}

// Logs the erasure of a range as `number` single erasures, each at the rank of `first`. For a long
// range it keeps a copy-on-write copy of the trees instead.
void Journal::erasing(const BTree& tree, const Cursor& first, uint64_t number) {
  if (number > kRangeRecordsMax) return share_trees();
  const size_t before = old_.entries_.size();
  for (Cursor at = first; log_change(UndoEntry::Kind::kErased, tree, first, at.record());
       at.next()) {
    if (--number == 0) return;
  }
  old_.entries_.resize(before);  // the shared trees have the whole range
}

}  // namespace raftkv::data
