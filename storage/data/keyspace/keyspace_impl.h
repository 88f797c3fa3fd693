// The implementation of Keyspace, for the files of this folder.
#pragma once

#include <algorithm>
#include <array>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/access_meter.h"
#include "storage/data/entry.h"
#include "storage/data/keyspace.h"
#include "storage/data/keyspace/expiry_index.h"
#include "storage/data/snapshot_scan.h"
#include "storage/data/table.h"
#include "storage/data/type/hash.h"
#include "storage/data/undo_log.h"

namespace raftkv::data {

// Nothing here is exception safe: whoever changes the contents has a
// MemoryCeiling::UninterruptibleScope.
class Keyspace::Impl {
 public:
  struct Contents {
    explicit Contents(uint64_t hash_seed) : table(hash_seed) {}
    size_t memory() const {
      return table.memory() + entry_bytes + expiry.memory() + field_expiry.memory();
    }

    Table table;
    ExpiryIndex expiry;
    ExpiryIndex field_expiry;  // hashes, by the earliest expiry of their fields
    size_t fields_with_expiry = 0;
    size_t entry_bytes = 0;
  };

  // About as many entries as a bucket has.
  static constexpr size_t kEntriesPerStep = 8;

  Impl(uint64_t hash_seed, UndoLog* undo_log, MemoryTotal* memory_total)
      : seed(hash_seed),
        live(std::make_unique<Contents>(hash_seed)),
        undo(undo_log),
        total(memory_total) {
    note_memory_change();
  }

  size_t memory_used() const {
    size_t bytes = live->memory();
    for (const auto& contents : cleared) bytes += contents->memory();
    return bytes;
  }
  // Call this with each change of memory_used() or of live->memory().
  void note_memory_change() {
    if (total != nullptr && total->changing_ != this) [[unlikely]]
      total->switch_to(*this);
  }

  // --- lookups, which the reply of a command depends on
  uint64_t look_up(std::string_view key) const {
    const uint64_t hash = live->table.hash(key);
    if (undo != nullptr) undo->depend_on_key(hash);
    return hash;
  }
  const Contents& depend_on_all_keys() const {
    if (undo != nullptr) undo->depend_on_all();
    return *live;
  }

  // --- LRU/LFU data (access_meter.h)
  // Keys with the same name in different databases have the same hash.
  uint64_t key_id(uint64_t hash) const { return hash ^ reinterpret_cast<uintptr_t>(this); }
  void mark_used(const Entry& entry, uint64_t hash) const {
    const AccessContext& scope = AccessScope::current();
    entry.set_access(scope.meter->bits_after_access(entry.access(), key_id(hash), scope.now));
  }
  void mark_changed(const Entry& entry, uint64_t hash) const {
    if (AccessScope::current().changes) mark_used(entry, hash);
  }
  void mark_new(const Entry& entry, uint64_t hash) const {
    const AccessContext& scope = AccessScope::current();
    if (scope.meter != nullptr)
      entry.set_access(scope.meter->bits_for_new_key(key_id(hash), scope.now));
  }

  // --- changes. All go through these functions: table, index and byte count agree.
  static bool has_field_ttls(const Entry& entry) {
    return entry.type() == Type::kHash && Hash(entry.trees()).size_with_expiry() != 0;
  }
  void index_fields(Entry* entry) {
    if (!has_field_ttls(*entry)) [[likely]]
      return;
    const Hash hash(entry->trees());
    live->field_expiry.add(hash.earliest_expiry(), entry, live->table.hash(entry->key()));
    live->fields_with_expiry += hash.size_with_expiry();
  }
  // Call this before the entry's value changes, or moves to another entry.
  void unindex_fields(Entry* entry) {
    if (!has_field_ttls(*entry)) [[likely]]
      return;
    const Hash hash(entry->trees());
    live->field_expiry.remove(hash.earliest_expiry(), entry, live->table.hash(entry->key()));
    live->fields_with_expiry -= hash.size_with_expiry();
  }
  // link() and unlink() add and remove an entry without a record in the undo log.
  void link(Entry* entry, uint64_t hash) {
    note_memory_change();
    live->entry_bytes += entry->memory();
    live->expiry.add(entry->expiry(), entry, hash);
    index_fields(entry);
    if (has_running_scan) [[unlikely]]
      notify_scans_of_insert(*entry, hash);
    live->table.insert(entry, hash);
  }
  Entry* unlink(std::string_view key, uint64_t hash) {
    Entry* entry = live->table.take(key, hash);
    if (entry == nullptr) return nullptr;
    note_memory_change();
    notify_scans_of_change(*entry, hash);
    live->expiry.remove(entry->expiry(), entry, hash);
    unindex_fields(entry);
    live->entry_bytes -= entry->memory();
    return entry;
  }
  void add(Entry* entry, uint64_t hash) {
    link(entry, hash);
    if (must_record(entry->key(), hash)) record_absent(entry->key(), hash);
  }
  bool erase(std::string_view key, uint64_t hash) {
    Entry* entry = unlink(key, hash);
    if (entry == nullptr) return false;
    must_record(entry->key(), hash) ? record_entry(entry, hash, entry->memory()) : discard(entry);
    return true;
  }
  // Saves the whole entry in the undo log, and shows it to running snapshot scans. Call this or
  // before_partial_change() before an entry is changed in place or replaced.
  void before_change(Entry& entry, uint64_t hash) {
    preserve(entry, hash);
    mark_changed(entry, hash);
  }
  // Gives the entry's present value to the undo log, and to the scans that have yet to reach it.
  void preserve(Entry& entry, uint64_t hash) {
    if (must_record(entry.key(), hash)) record_entry(Entry::clone(entry), hash, entry.memory());
    notify_scans_of_change(entry, hash);
  }
  // Like before_change(), but the caller writes the undo record, for only the part that changes.
  void before_partial_change(Entry& entry, uint64_t hash) {
    notify_scans_of_change(entry, hash);
    mark_changed(entry, hash);
  }
  // Replaces the entry in `slot` by `fresh`, which has the same key. The old entry used
  // `old_memory` bytes before `fresh` perhaps took over its value.
  void replace(Entry** slot, uint64_t hash, Entry* fresh, size_t old_memory) {
    note_memory_change();
    Entry* old = std::exchange(*slot, fresh);
    live->expiry.remove(old->expiry(), old, hash);
    live->expiry.add(fresh->expiry(), fresh, hash);
    unindex_fields(old);
    index_fields(fresh);
    live->entry_bytes += fresh->memory();
    live->entry_bytes -= old_memory;
    fresh->set_marks(old->marks());
    fresh->set_access(old->access());
    discard(old);
  }
  // Destroys an entry that is not in the table. The pages of a large container are freed lazily.
  void discard(Entry* entry) {
    entry->free_value_lazily(lazy_free);
    Entry::destroy(entry);
  }
  template <typename Change>
  void change(Entry* entry, Change change_value) {
    note_memory_change();
    live->entry_bytes -= entry->memory();
    unindex_fields(entry);
    change_value(*entry);
    index_fields(entry);
    live->entry_bytes += entry->memory();
  }
  void change_expiry(Entry* entry, uint64_t hash, TimeMs expiry) {
    const TimeMs old = entry->expiry();
    if (old == expiry) return;
    note_memory_change();
    live->expiry.remove(old, entry, hash);
    entry->set_expiry(expiry);
    live->expiry.add(expiry, entry, hash);
  }

  // The entry in `slot` if it has `room` bytes, and an expiry slot if needed. Otherwise a
  // new entry replaces it, with the same value.
  Entry* ensure_entry_room(Entry** slot, uint64_t hash, size_t room, bool with_expiry) {
    Entry* old = *slot;
    const bool has_slot = old->has_expiry_slot() || !with_expiry;
    if (old->room() >= room && has_slot) return old;
    return reallocate_entry(slot, hash, std::max(room, old->room_needed()),
                            with_expiry || old->expiry() != kNoExpiry);
  }
  Entry* reallocate_entry(Entry** slot, uint64_t hash, size_t room, bool with_expiry) {
    const size_t old_memory = (*slot)->memory();
    unindex_fields(*slot);
    Entry* fresh = Entry::create_from(**slot, (*slot)->key(), room, with_expiry);
    replace(slot, hash, fresh, old_memory);
    return fresh;
  }

  // Sets `key` to a value that needs `room` bytes in the entry. `set_value` writes the value.
  template <typename SetValue>
  void assign(std::string_view key, size_t room, TimeMs expiry, SetValue set_value) {
    const uint64_t hash = look_up(key);
    Entry** slot = live->table.find(key, hash);
    const bool with_expiry = expiry != kNoExpiry;
    if (slot != nullptr) preserve(**slot, hash);
    if (slot != nullptr && (*slot)->room_is_suitable(room) &&
        ((*slot)->has_expiry_slot() || !with_expiry)) {
      change(*slot, [&](Entry& entry) {
        if (entry.type() != Type::kString) entry.free_value_lazily(lazy_free);
        set_value(entry);
      });
      change_expiry(*slot, hash, expiry);
      return mark_changed(**slot, hash);
    }
    Entry* fresh = Entry::create(key, room, with_expiry);
    set_value(*fresh);
    fresh->set_expiry(expiry);
    if (slot == nullptr) {
      mark_new(*fresh, hash);
      add(fresh, hash);
    } else {
      replace(slot, hash, fresh, (*slot)->memory());
      mark_changed(*fresh, hash);
    }
  }

  // Like assign(), for Keyspace::load_string() and load_container().
  template <typename SetValue>
  bool load(std::string_view key, size_t room, TimeMs expiry, SetValue set_value) {
    const MemoryCeiling::UninterruptibleScope uninterruptible;
    const uint64_t hash = live->table.hash(key);
    live->table.prefetch_bucket(hash);  // arrives while the entry is created
    Entry* fresh = Entry::create(key, room, expiry != kNoExpiry);
    set_value(*fresh);
    if (live->table.find(key, hash) != nullptr) {
      discard(fresh);
      return false;
    }
    mark_new(*fresh, hash);
    link(fresh, hash);  // before it has an expiry, which link() would index
    fresh->set_expiry(expiry);
    live->expiry.add_deferred(expiry, fresh, hash);
    return true;
  }

  Entry** must_find(std::string_view key, uint64_t hash) {
    Entry** slot = live->table.find(key, hash);
    RAFTKV_CHECK(slot != nullptr, "a key that was found earlier is missing");
    return slot;
  }

  // Queues the keys that a flush or a snapshot load has replaced for lazy freeing.
  void retire(std::unique_ptr<Contents> old) {
    note_memory_change();
    cleared.push_back(std::move(old));
    update_scan_state();
  }

  // Frees a part of what clear() left and no scan needs any more, about `steps` buckets. True while
  // there is more.
  bool free_cleared(size_t steps) {
    for (; !lazy_free.empty() && steps != 0; --steps) lazy_free.free_some(1);
    const auto next = [this] {
      return std::ranges::find_if(cleared, [this](const auto& c) { return !needed(*c); });
    };
    auto free = next();
    for (; free != cleared.end() && steps != 0; --steps) {
      Contents& contents = **free;
      note_memory_change();
      contents.entry_bytes -= contents.table.drain(1, lazy_free);
      contents.expiry.drain(kEntriesPerStep);
      contents.field_expiry.drain(kEntriesPerStep);
      if (!contents.table.drained() || contents.expiry.size() + contents.field_expiry.size() != 0)
        continue;
      cleared.erase(free);
      free = next();
    }
    return free != cleared.end() || !lazy_free.empty();
  }

  // --- scans
  SnapshotScan& scan(ScanKind kind) { return scans[static_cast<size_t>(kind)]; }
  void notify_scans_of_change(Entry& entry, uint64_t hash) {
    if (!has_running_scan) [[likely]]
      return;
    for (SnapshotScan& c : scans) {
      if (c.watches(live->table)) c.before_change(entry, hash);
    }
  }
  bool scan_needs(const Entry& entry, uint64_t hash) const {
    return has_running_scan && std::ranges::any_of(scans, [&](const SnapshotScan& c) {
             return c.watches(live->table) && c.has_yet_to_visit(entry, hash);
           });
  }
  void notify_scans_of_insert(Entry& entry, uint64_t hash) {
    for (SnapshotScan& c : scans) {
      if (c.watches(live->table)) c.created(entry, hash);
    }
  }
  bool needed(const Contents& contents) const {
    return std::ranges::any_of(scans,
                               [&](const SnapshotScan& c) { return c.needs(contents.table); });
  }
  // Call this after each step of a scan, and when `live` points to other contents.
  void update_scan_state() {
    has_running_scan =
        std::ranges::any_of(scans, [&](const SnapshotScan& c) { return c.watches(live->table); });
    // An abandoned scan need not remove its marks from flushed contents, which will be freed. It
    // must continue if they are still in the undo log, because a rollback may restore them.
    for (SnapshotScan& c : scans) {
      const auto walked = [&](const auto& contents) { return c.needs(contents->table); };
      if (c.is_clearing_marks() && std::ranges::any_of(cleared, walked)) c.forget_table();
    }
  }

  // --- the undo log (keyspace_undo.cc). Each function records the state before a change.
  class WholeKeyRecord;
  class AbsentRecord;
  class EntryRecord;
  class PartialEntryRecord;
  class ExpiryRecord;
  class RangeRecord;
  class EditRecord;
  class ContentsRecord;
  bool records() const { return undo != nullptr && undo->needs_record(); }
  // True if this change of `key` needs an undo record. False if the undo log is off, or has saved
  // the whole key already; then the change is only counted. Call once per change.
  bool must_record(std::string_view key, uint64_t hash) {
    return records() && !count_change_if_key_saved(key, hash);
  }
  bool count_change_if_key_saved(std::string_view key, uint64_t hash);
  void record_absent(std::string_view key, uint64_t hash);
  // Hands the entry `old` to the undo log. `bytes`: the memory that this keeps alive.
  void record_entry(Entry* old, uint64_t hash, size_t bytes);
  void record_expiry(const Entry& entry, uint64_t hash);
  // Saves the bytes that write_range() will overwrite. Only for an in-place write to a
  // StringBuffer.
  void record_range(const Entry& entry, uint64_t hash, size_t offset, size_t size);
  // False if the edit has changed nothing.
  bool record_edit(const Entry& entry, uint64_t hash, Journal& journal);
  void record_contents(std::unique_ptr<Contents> old);

  // --- defragmentation (keyspace_defragment.cc)
  struct DefragmentPosition {
    std::optional<size_t> buckets_left;   // nothing: no pass has begun
    std::vector<std::string> containers;  // the keys of large ones in the last bucket
    size_t tree = 0;                      // of containers.back()
    uint64_t rank = 0;
  };
  void defragment_entry(Entry*& slot, Relocator& relocator);
  void defragment_container(Relocator& relocator);

  uint64_t seed;
  std::unique_ptr<Contents> live;
  std::deque<std::unique_ptr<Contents>> cleared;  // what clear() left, freed in slices
  LazyFreeQueue lazy_free;  // the pages of deleted containers, freed in slices
  std::array<SnapshotScan, 2> scans{SnapshotScan(ScanKind::kSnapshot),
                                    SnapshotScan(ScanKind::kDigest)};
  UndoLog* const undo;
  MemoryTotal* const total;
  size_t live_in_total = 0;  // its parts of `total`, while another keyspace is changing
  size_t used_in_total = 0;
  DefragmentPosition defragmenting;
  // True if a scan of `live` runs. A single flag, because every write checks it.
  bool has_running_scan = false;
};

}  // namespace raftkv::data
