#include "storage/data/btree/journal.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "storage/data/allocate.h"

namespace raftkv::data {
namespace {

bool goes_by_rank(const BTree& tree) {
  return tree.form().order == Order::kPlace || tree.form().order == Order::kInserted;
}

size_t memory_of_all(const Trees& trees) {
  size_t bytes = 0;
  for (const BTree& tree : trees) bytes += tree.memory();
  return bytes;
}

}  // namespace

void OldRecords::restore(Trees& trees) {
  if (held_) trees = *std::exchange(held_, std::nullopt);
  for (std::string_view rest = notes_; !rest.empty();) {
    Note note;
    std::memcpy(&note, rest.data() + rest.size() - sizeof note, sizeof note);
    const size_t begin = rest.size() - sizeof note - note.value_bytes - note.key_bytes;
    const Record record{rest.substr(begin, note.key_bytes),
                        rest.substr(begin + note.key_bytes, note.value_bytes)};
    undo(note, record, trees[note.tree]);
    rest = rest.substr(0, begin);
  }
}

void OldRecords::undo(const Note& note, const Record& record, BTree& tree) {
  const bool by_rank = goes_by_rank(tree);
  if (note.kind == Note::Kind::kInserted) {
    tree.erase(by_rank ? tree.at(note.rank) : tree.find(record.key));
  } else if (!by_rank) {
    tree.put(record);
  } else if (note.kind == Note::Kind::kErased) {
    tree.insert(note.rank, record);
  } else {
    tree.replace(tree.at(note.rank), record);
  }
}

void OldRecords::throw_away(LazyFreeQueue& lazy_free) {
  if (!held_) return;
  for (BTree& tree : *held_) tree.throw_away(lazy_free);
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
      if (&own == &tree) return journal->old_.held_ ? nullptr : journal;
    }
  }
  return nullptr;
}

// Of held trees, only the pages count that were dropped or copied since.
size_t Journal::bytes() const {
  if (!old_.held_) return old_.notes_.capacity();
  const size_t held = memory_of_all(*old_.held_);
  const size_t at_most = held + (bytes_allocated() - allocated_at_hold_);
  return old_.notes_.capacity() +
         std::min(held, at_most - std::min(at_most, memory_of_all(trees_)));
}

void Journal::hold_trees() {
  Trees held;
  std::ranges::transform(trees_, held.begin(), &BTree::hold);
  old_.held_ = std::move(held);
  allocated_at_hold_ = bytes_allocated();
}

bool Journal::note(Note::Kind kind, const BTree& tree, const Cursor& at, const Record& record) {
  std::string& notes = old_.notes_;
  const size_t size = notes.size() + record.key.size() + record.value.size() + sizeof(Note);
  if (size > kNotesBytesMax) {
    hold_trees();
    return false;
  }
  const Note note{.rank = goes_by_rank(tree) ? at.rank() : 0,
                  .key_bytes = static_cast<uint16_t>(record.key.size()),
                  .value_bytes = static_cast<uint16_t>(record.value.size()),
                  .tree = static_cast<uint8_t>(&tree - trees_.data()),
                  .kind = kind};
  constexpr size_t kUsualBytes = 127;  // a few short records, in one allocation
  notes.reserve(std::max(size, kUsualBytes));
  notes.append(record.key).append(record.value);
  notes.append(reinterpret_cast<const char*>(&note), sizeof note);
  return true;
}

void Journal::inserting(const BTree& tree, const Cursor& at, std::string_view key) {
  note(Note::Kind::kInserted, tree, at, {goes_by_rank(tree) ? "" : key});
}

void Journal::replacing(const BTree& tree, const Cursor& at) {
  note(Note::Kind::kReplaced, tree, at, at.record());
}

// The notes are those of erasing one record after the other, each at the rank of the first.
void Journal::erasing(const BTree& tree, const Cursor& first, uint64_t number) {
  if (number > kRangeRecordsMax) return hold_trees();
  const size_t before = old_.notes_.size();
  for (Cursor at = first; note(Note::Kind::kErased, tree, first, at.record()); at.next()) {
    if (--number == 0) return;
  }
  old_.notes_.resize(before);  // the held trees have the whole range
}

}  // namespace raftkv::data
