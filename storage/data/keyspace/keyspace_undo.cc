// The records that a keyspace puts into the undo log.
//
// A snapshot scan has seen each key before its first change, and it began before the oldest record.
// So it needs nothing that a rollback changes. Entries that return are new to it, and it skips
// them.
#include <string>
#include <utility>

#include "storage/data/keyspace/keyspace_impl.h"

namespace raftkv::data {

// Restores a key, whatever has happened to it since.
class Keyspace::Impl::WholeKeyRecord : public UndoLog::Record {
 public:
  explicit WholeKeyRecord(Impl& impl) : impl_(impl) {}
  bool is_for_key(const Impl& impl, std::string_view other) const {
    return &impl == &impl_ && other == key();
  }

 protected:
  virtual std::string_view key() const = 0;
  // Deletes the key's current entry, if any, and returns the hash of the key.
  uint64_t remove_current() {
    const uint64_t hash = impl_.live->table.hash(key());
    if (Entry* current = impl_.unlink(key(), hash)) Entry::destroy(current);
    return hash;
  }

  Impl& impl_;
};

// Undoes the creation of a key by deleting it.
class Keyspace::Impl::AbsentRecord final : public WholeKeyRecord {
 public:
  AbsentRecord(Impl& impl, std::string_view key) : WholeKeyRecord(impl), key_(key) {}
  void undo() override { remove_current(); }

 private:
  std::string_view key() const override { return key_; }

  const std::string key_;
};

// Undoes an overwrite or a deletion by putting the old entry back.
class Keyspace::Impl::EntryRecord final : public WholeKeyRecord {
 public:
  EntryRecord(Impl& impl, Entry* old) : WholeKeyRecord(impl), old_(old) { old->set_marks(0); }
  ~EntryRecord() override {
    if (old_ != nullptr) Entry::destroy(old_);
  }
  void undo() override {
    const uint64_t hash = remove_current();
    impl_.link(std::exchange(old_, nullptr), hash);
  }
  void commit() override {
    if (old_->type() != Type::kString) old_->free_value_lazily(impl_.lazy_free);
  }

 private:
  std::string_view key() const override { return old_->key(); }

  Entry* old_;
};

// Base of the undo records that restore only a part of an entry. Also restores the entry's layout,
// if the change has reallocated it.
class Keyspace::Impl::PartialEntryRecord : public UndoLog::Record {
 public:
  PartialEntryRecord(Impl& impl, const Entry& entry)
      : impl_(impl),
        key_(entry.key()),
        room_(static_cast<uint32_t>(entry.room())),
        has_expiry_slot_(entry.has_expiry_slot()) {}
  void undo() final {
    const uint64_t hash = impl_.live->table.hash(key_);
    Entry** slot = impl_.must_find(key_, hash);
    restore(**slot, hash);
    if ((*slot)->room() != room_ || (*slot)->has_expiry_slot() != has_expiry_slot_) {
      impl_.reallocate_entry(slot, hash, room_, has_expiry_slot_);
    }
  }

 protected:
  virtual void restore(Entry& entry, uint64_t hash) = 0;

  Impl& impl_;

 private:
  const std::string key_;
  const uint32_t room_;
  const bool has_expiry_slot_;
};

class Keyspace::Impl::ExpiryRecord final : public PartialEntryRecord {
 public:
  ExpiryRecord(Impl& impl, const Entry& entry)
      : PartialEntryRecord(impl, entry), expiry_(entry.expiry()) {}

 private:
  void restore(Entry& entry, uint64_t hash) override { impl_.change_expiry(&entry, hash, expiry_); }

  const TimeMs expiry_;
};

// Undoes a write into a long string from a copy of the overwritten bytes. Sharing the string
// copy-on-write instead would make each write copy all of it.
class Keyspace::Impl::RangeRecord final : public PartialEntryRecord {
 public:
  RangeRecord(Impl& impl, const Entry& entry, size_t offset, std::string_view bytes)
      : PartialEntryRecord(impl, entry),
        offset_(offset),
        length_(entry.string_length()),
        bytes_(bytes) {}

 private:
  void restore(Entry& entry, uint64_t) override {
    impl_.change(&entry, [&](Entry& it) { it.restore_range(offset_, bytes_, length_); });
  }

  const size_t offset_;
  const size_t length_;  // of the whole string
  const std::string bytes_;
};

class Keyspace::Impl::EditRecord final : public PartialEntryRecord {
 public:
  EditRecord(Impl& impl, const Entry& entry, OldRecords old)
      : PartialEntryRecord(impl, entry), old_(std::move(old)) {}
  void commit() override { old_.free_lazily(impl_.lazy_free); }

 private:
  void restore(Entry& entry, uint64_t) override {
    impl_.change(&entry, [&](Entry& it) {
      Trees trees;
      it.swap_trees(trees);
      old_.restore(trees);
      it.swap_trees(trees);
    });
  }

  OldRecords old_;
};

// Undoes clear() by keeping the whole old table, which a snapshot scan may still be walking.
class Keyspace::Impl::ContentsRecord final : public UndoLog::Record {
 public:
  ContentsRecord(Impl& impl, std::unique_ptr<Contents> old) : impl_(impl), old_(std::move(old)) {}
  void undo() override {
    impl_.note_memory_change();
    impl_.live = std::move(old_);
    impl_.update_scan_state();
  }
  void commit() override { impl_.retire(std::move(old_)); }

 private:
  Impl& impl_;
  std::unique_ptr<Contents> old_;
};

bool Keyspace::Impl::count_change_if_key_saved(std::string_view key, uint64_t hash) {
  const auto* saved = static_cast<const WholeKeyRecord*>(undo->saved_key(hash));
  if (saved == nullptr || !saved->is_for_key(*this, key)) return false;
  undo->saved_key_changed(hash);
  return true;
}

void Keyspace::Impl::record_absent(std::string_view key, uint64_t hash) {
  undo->append(std::make_unique<AbsentRecord>(*this, key), key.size());
  undo->key_saved(hash);
}

void Keyspace::Impl::record_entry(Entry* old, uint64_t hash, size_t bytes) {
  undo->append(std::make_unique<EntryRecord>(*this, old), bytes);
  undo->key_saved(hash);
}

void Keyspace::Impl::record_expiry(const Entry& entry, uint64_t hash) {
  undo->append(std::make_unique<ExpiryRecord>(*this, entry), entry.key().size());
  undo->key_changed(hash);
}

void Keyspace::Impl::record_range(const Entry& entry, uint64_t hash, size_t offset, size_t size) {
  IntBuffer unused;
  const std::string_view all = entry.string(unused);
  offset = std::min(offset, all.size());
  const std::string_view bytes = all.substr(offset, size);
  undo->append(std::make_unique<RangeRecord>(*this, entry, offset, bytes),
               entry.key().size() + bytes.size());
  undo->key_changed(hash);
}

bool Keyspace::Impl::record_edit(const Entry& entry, uint64_t hash, Journal& journal) {
  const size_t bytes = entry.key().size() + journal.bytes();
  OldRecords old = journal.take();
  if (old.empty()) return false;
  if (count_change_if_key_saved(entry.key(), hash)) {
    old.free_lazily(lazy_free);
  } else {
    undo->append(std::make_unique<EditRecord>(*this, entry, std::move(old)), bytes);
    undo->key_changed(hash);
  }
  return true;
}

void Keyspace::Impl::record_contents(std::unique_ptr<Contents> old) {
  const size_t bytes = old->memory();
  undo->append(std::make_unique<ContentsRecord>(*this, std::move(old)), bytes);
  undo->all_keys_changed();
  update_scan_state();
}

}  // namespace raftkv::data
