// Moves the entries of a keyspace, and their values, out of sparse slabs.
#include <algorithm>

#include "storage/data/keyspace/keyspace_impl.h"

namespace raftkv::data {

// The pass goes from the last bucket to the first, because a table that shrinks moves its keys in
// that direction.
bool Keyspace::defragment(Relocator& relocator) {
  Impl::DefragmentPosition& position = impl_->defragmenting;
  Table& table = impl_->live->table;
  impl_->note_memory_change();
  if (!position.containers.empty()) {
    impl_->defragment_container(relocator);
    return true;
  }
  const size_t left = std::min(position.buckets_left.value_or(SIZE_MAX), table.bucket_count());
  if (left == 0) {
    position = {};
    return false;
  }
  position.buckets_left = left - 1;
  table.defragment(left - 1, relocator,
                   [&](Entry*& slot) { impl_->defragment_entry(slot, relocator); });
  return true;
}

void Keyspace::Impl::defragment_entry(Entry*& slot, Relocator& relocator) {
  if (relocator.should_move(slot, slot->own_memory())) {
    const uint64_t hash = live->table.hash(slot->key());
    const TimeMs field_expiry =
        has_field_ttls(*slot) ? Hash(slot->trees()).earliest_expiry() : kNoExpiry;
    const auto move = [&] { return relocator.move(slot, slot->own_memory()); };
    slot = live->expiry.relocate(slot->expiry(), slot, hash, [&] {
      return live->field_expiry.relocate(field_expiry, slot, hash, move);
    });
  }
  live->entry_bytes -= slot->memory();
  slot->defragment_string(relocator);
  bool is_large = false;
  for (BTree& tree : slot->trees()) is_large |= tree.defragment(0, relocator) < tree.size();
  live->entry_bytes += slot->memory();
  if (is_large) defragmenting.containers.emplace_back(slot->key());
}

// Since the last step the key may have got another value, or none.
void Keyspace::Impl::defragment_container(Relocator& relocator) {
  auto& [buckets_left, containers, tree, rank] = defragmenting;
  Entry** slot = live->table.find(containers.back(), live->table.hash(containers.back()));
  if (slot == nullptr || tree >= (*slot)->trees().size()) {
    containers.pop_back();
    tree = rank = 0;
    return;
  }
  BTree& pages = (*slot)->trees()[tree];
  live->entry_bytes -= pages.memory();
  rank = pages.defragment(rank, relocator);
  live->entry_bytes += pages.memory();
  if (rank < pages.size()) return;
  ++tree;
  rank = 0;
}

}  // namespace raftkv::data
