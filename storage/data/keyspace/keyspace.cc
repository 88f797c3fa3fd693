#include "storage/data/keyspace.h"

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/digest.h"
#include "storage/data/edit_watcher.h"
#include "storage/data/exit.h"
#include "storage/data/keyspace/keyspace_impl.h"

namespace raftkv::data {
namespace {

constexpr size_t kPrefetchBatch = 16;   // about as many lines as a core can wait for at once
constexpr size_t kParkedAtOnce = 2000;  // about half a millisecond

}  // namespace

Keyspace::Keyspace(uint64_t hash_seed, UndoLog* undo, MemoryTotal* total)
    : impl_(std::make_unique<Impl>(hash_seed, undo, total)) {}
Keyspace::~Keyspace() {
#ifndef __SANITIZE_ADDRESS__  // LeakSanitizer would report the keys
  if (process_is_exiting) static_cast<void>(impl_.release());
#endif
}
Keyspace::Keyspace(Keyspace&&) noexcept = default;
Keyspace& Keyspace::operator=(Keyspace&&) noexcept = default;

uint64_t Keyspace::hash_seed() const {
  return impl_->seed;
}

void Keyspace::set_hash_seed(uint64_t hash_seed) {
  RAFTKV_CHECK(size() == 0, "the hash seed was changed on a keyspace that is not empty");
  impl_->seed = hash_seed;
  clear();
}

// --- lookup ------------------------------------------------------------------------------------

const Entry* Keyspace::find(std::string_view key, Clock& clock) const {
  MemoryCeiling::time_check_point();
  const Table& table = impl_->live->table;
  const uint64_t hash = impl_->look_up(key);
  const Entry* entry = table.find(key, hash);
  if (entry == nullptr) return nullptr;
  const TimeMs expiry = entry->expiry();
  if (!is_due(expiry, clock.due_until())) {
    if (AccessScope::current().lookups) impl_->mark_used(*entry, hash);
    return entry;
  }
  if (!is_due(expiry, clock.settled)) clock.unsettled = true;
  return nullptr;
}

const Entry* Keyspace::find_stored(std::string_view key) const {
  return std::as_const(impl_->live->table).find(key, impl_->look_up(key));
}

void Keyspace::prefetch(std::span<const std::string_view> keys) const {
  const Table& table = impl_->live->table;
  uint64_t hashes[kPrefetchBatch];
  while (!keys.empty()) {
    const size_t count = std::min(keys.size(), kPrefetchBatch);
    for (size_t i = 0; i < count; ++i) {
      hashes[i] = table.hash(keys[i]);
      table.prefetch_bucket(hashes[i]);
      if (impl_->undo != nullptr) impl_->undo->prefetch_key(hashes[i]);
    }
    for (size_t i = 0; i < count; ++i) table.prefetch_entry(hashes[i]);
    keys = keys.subspan(count);
  }
}

// --- reading an entry --------------------------------------------------------------------------

std::string_view key_of(const Entry& entry) {
  return entry.key();
}
Type type_of(const Entry& entry) {
  return entry.type();
}
TimeMs expiry_of(const Entry& entry) {
  return entry.expiry();
}
const char* encoding_of(const Entry& entry) {
  return entry.encoding();
}
size_t memory_of(const Entry& entry) {
  return entry.memory() + Table::kBytesPerEntry;
}

// --- strings -----------------------------------------------------------------------------------

std::string_view string_of(const Entry& entry, IntBuffer& buffer) {
  return entry.string(buffer);
}
size_t string_length(const Entry& entry) {
  return entry.string_length();
}
ValueRef share(const Entry& entry) {
  return entry.share();
}
std::optional<int64_t> integer_of(const Entry& entry) {
  return entry.integer();
}

void Keyspace::set_string(std::string_view key, std::string_view value, TimeMs expiry) {
  if (const auto integer = canonical_integer(value)) return set_integer(key, *integer, expiry);
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size() + value.size());
  impl_->assign(key, Entry::room_for_string(key.size(), value.size()), expiry,
                [&](Entry& entry) { entry.set_string(value); });
}

void Keyspace::set_integer(std::string_view key, int64_t value, TimeMs expiry) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size());
  impl_->assign(key, Entry::kIntegerRoom, expiry, [&](Entry& entry) { entry.set_integer(value); });
}

void Keyspace::replace_integer(std::string_view key, int64_t value) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size());
  const uint64_t hash = impl_->look_up(key);
  Entry** slot = impl_->must_find(key, hash);
  impl_->before_change(**slot, hash);
  Entry* entry = impl_->ensure_entry_room(slot, hash, Entry::kIntegerRoom, false);
  impl_->change(entry, [&](Entry& changed) { changed.set_integer(value); });
}

size_t Keyspace::write_range(std::string_view key, size_t offset, std::string_view bytes) {
  RAFTKV_CHECK(offset + bytes.size() >= offset, "the end of a string range overflows");
  const size_t end = offset + bytes.size();
  const uint64_t hash = impl_->look_up(key);
  Entry** slot = impl_->live->table.find(key, hash);
  if (slot == nullptr) {
    const MemoryCeiling::UninterruptibleScope uninterruptible(key.size() + end);
    Entry* fresh = Entry::create(key, Entry::room_for_string(key.size(), end), false);
    fresh->write_range(offset, bytes);
    impl_->mark_new(*fresh, hash);
    impl_->add(fresh, hash);
    return end;
  }

  const size_t old_length = (*slot)->string_length();
  const bool in_place = old_length > Entry::kEmbeddedMax && !(*slot)->copies_string(end) &&
                        !impl_->scan_needs(**slot, hash);
  const MemoryCeiling::UninterruptibleScope uninterruptible(
      key.size() + (in_place ? bytes.size() : (*slot)->capacity_for(end)));
  if (in_place) {
    if (impl_->must_record(key, hash)) impl_->record_range(**slot, hash, offset, bytes.size());
    impl_->before_partial_change(**slot, hash);
  } else {
    impl_->before_change(**slot, hash);
  }
  const size_t length = std::max(end, old_length);
  size_t room = Entry::room_for_string(key.size(), length);
  // A short string gets more room than it needs now, because it will probably be appended to again.
  if (length <= Entry::kEmbeddedMax && room > (*slot)->room()) {
    room = std::min(length + length / 2, Entry::kEmbeddedMax);
  }
  // An integer becomes text in the entry first, even if the result goes to a buffer.
  if ((*slot)->integer()) room = std::max(room, old_length);
  Entry* entry = impl_->ensure_entry_room(slot, hash, room, false);
  impl_->change(entry, [&](Entry& changed) {
    changed.make_text();
    changed.write_range(offset, bytes);
  });
  return length;
}

// --- containers --------------------------------------------------------------------------------

std::span<const BTree> trees_of(const Entry* entry, Type type) {
  static const Trees kNone;
  if (entry == nullptr) return {kNone.data(), traits_of(type).trees};
  RAFTKV_CHECK(entry->type() == type, "a value was accessed as the wrong type");
  return entry->trees();
}

Keyspace::EditScope::EditScope(Keyspace& keyspace, std::string_view key, Type type)
    : impl_(*keyspace.impl_), hash_(impl_.look_up(key)) {
  notify_watcher<&EditWatcher::on_edit_begin>(key);
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size());
  Entry** slot = impl_.live->table.find(key, hash_);
  created_ = slot == nullptr;
  if (created_) {
    entry_ = Entry::create(key, Entry::room_for_container(key.size(), type, {}), false);
    entry_->set_container(type, {});
    impl_.mark_new(*entry_, hash_);
    impl_.link(entry_, hash_);
  } else {
    entry_ = *slot;
    RAFTKV_CHECK(entry_->type() == type, "a value was accessed as the wrong type");
    impl_.notify_scans_of_change(*entry_, hash_);
    if (impl_.records()) journal_.emplace(trees_);
  }
  impl_.change(entry_, [&](Entry& entry) { entry.swap_trees(trees_); });
}

// Puts the trees back into the entry. Also runs if the memory ceiling interrupted the edit: the
// container may then be inconsistent until the rollback.
Keyspace::EditScope::~EditScope() {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  if (!journal_ || impl_.record_edit(*entry_, hash_, *journal_)) impl_.mark_changed(*entry_, hash_);
  journal_.reset();
  const Type type = entry_->type();
  const bool gone = trees_.front().size() == 0 && !traits_of(type).may_be_empty;
  const size_t room = Entry::room_for_container(entry_->key().size(), type, trees_);
  if (room > entry_->room()) [[unlikely]] {
    entry_ = impl_.ensure_entry_room(impl_.must_find(entry_->key(), hash_), hash_, room, false);
  }
  impl_.change(entry_, [&](Entry& entry) { entry.swap_trees(trees_); });
  if (!created_) {
    if (gone) impl_.erase(entry_->key(), hash_);
  } else if (gone) {
    impl_.discard(impl_.unlink(entry_->key(), hash_));
  } else if (impl_.must_record(entry_->key(), hash_)) {
    impl_.record_absent(entry_->key(), hash_);
  }
}

LazyFreeQueue& Keyspace::EditScope::lazy_free() {
  return impl_.lazy_free;
}

// --- keys --------------------------------------------------------------------------------------

void Keyspace::set_value(std::string_view key, ValueRef value, TimeMs expiry) {
  const Type type = value.type();
  if (type == Type::kString) return set_string(key, value.string(), expiry);
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size());
  const size_t room = Entry::room_for_container(key.size(), type, value.trees());
  impl_->assign(key, room, expiry,
                [&](Entry& entry) { entry.set_container(type, value.take_trees()); });
}

bool Keyspace::erase(std::string_view key) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(0);
  return impl_->erase(key, impl_->look_up(key));
}

bool Keyspace::erase_if_due(std::string_view key, TimeMs now,
                            const std::function<void()>& on_expired) {
  const Entry* entry = find_stored(key);
  if (entry == nullptr || !is_due(entry->expiry(), now)) return false;
  if (on_expired) on_expired();
  return erase(key);
}

bool Keyspace::set_expiry(std::string_view key, TimeMs expiry) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(key.size());
  const uint64_t hash = impl_->look_up(key);
  Entry** slot = impl_->live->table.find(key, hash);
  if (slot == nullptr) return false;
  impl_->before_partial_change(**slot, hash);
  if (expiry == kNoExpiry && (*slot)->expiry() == kNoExpiry) return true;
  if (impl_->must_record(key, hash)) impl_->record_expiry(**slot, hash);
  impl_->change_expiry(impl_->ensure_entry_room(slot, hash, 0, expiry != kNoExpiry), hash, expiry);
  return true;
}

void Keyspace::rename(std::string_view from, Keyspace& into, std::string_view to) {
  if (from == to && &into == this) return;
  const MemoryCeiling::UninterruptibleScope uninterruptible(from.size() + to.size());
  const uint64_t hash = impl_->look_up(from);
  Entry* old = impl_->unlink(from, hash);
  RAFTKV_CHECK(old != nullptr, "a key that was found earlier is missing");
  if (impl_->must_record(from, hash)) {
    impl_->record_entry(Entry::clone(*old), hash, old->own_memory());
  }
  const uint64_t to_hash = into.impl_->look_up(to);
  into.impl_->erase(to, to_hash);
  Entry* renamed = Entry::create_from(*old, to, old->room_needed_with_key_length(to.size()),
                                      old->expiry() != kNoExpiry);
  into.impl_->mark_new(*renamed, to_hash);  // as in Redis, the LFU counter starts again
  into.impl_->add(renamed, to_hash);
  Entry::destroy(old);
}

void Keyspace::copy(std::string_view from, Keyspace& into, std::string_view to) {
  const Entry* old = *impl_->must_find(from, impl_->look_up(from));
  if (from == to && &into == this) return;
  const MemoryCeiling::UninterruptibleScope uninterruptible(to.size());
  Entry* copied = Entry::create_copy(*old, to);
  const uint64_t to_hash = into.impl_->look_up(to);
  into.impl_->mark_new(*copied, to_hash);
  into.impl_->erase(to, to_hash);
  into.impl_->add(copied, to_hash);
}

void Keyspace::clear() {
  const MemoryCeiling::UninterruptibleScope uninterruptible(0);
  impl_->note_memory_change();
  auto old = std::exchange(impl_->live, std::make_unique<Impl::Contents>(impl_->seed));
  impl_->records() ? impl_->record_contents(std::move(old)) : impl_->retire(std::move(old));
}

void Keyspace::replace_contents(Keyspace&& loaded) {
  Impl& from = *loaded.impl_;
  RAFTKV_CHECK(
      loaded.can_begin_scan(ScanKind::kSnapshot) && loaded.can_begin_scan(ScanKind::kDigest),
      "a keyspace's contents were moved during a scan");
  RAFTKV_CHECK(impl_->undo == nullptr || impl_->undo->empty(),
               "a keyspace's contents were replaced while the undo log refers to them");
  RAFTKV_CHECK(!from.live->expiry.has_deferred(), "a keyspace's contents were moved during a load");
  impl_->seed = from.seed;
  from.note_memory_change();
  auto fresh = std::exchange(from.live, std::make_unique<Impl::Contents>(from.seed));
  impl_->retire(std::exchange(impl_->live, std::move(fresh)));
}

// --- expiry ------------------------------------------------------------------------------------

void Keyspace::resume_expiry() {
  impl_->note_memory_change();
  impl_->live->expiry.unpark_all();
  impl_->live->field_expiry.unpark_all();
}

size_t Keyspace::expire_due(TimeMs now, size_t limit,
                            const std::function<void(std::string_view key)>& on_expired,
                            const Spared& spared) {
  // The keys are far apart in memory, so several are fetched at a time.
  std::array<Entry*, kPrefetchBatch> entries;
  std::array<std::string_view, kPrefetchBatch> keys;
  size_t expired = 0;
  for (size_t parked = 0; (expired < limit || spared) && parked < kParkedAtOnce;) {
    const auto due = impl_->depend_on_all_keys().expiry.due(
        now, std::span(entries).first(std::clamp<size_t>(limit - expired, 1, entries.size())));
    if (due.empty()) break;
    for (const Entry* entry : due) raftkv::prefetch(entry);
    std::ranges::transform(due, keys.begin(), &Entry::key);
    prefetch(std::span(keys).first(due.size()));
    for (Entry* entry : due) {
      const std::string_view key = entry->key();
      if (spared && spared(key)) {
        impl_->note_memory_change();
        impl_->live->expiry.park(entry->expiry(), entry, impl_->live->table.hash(key));
        ++parked;
        continue;
      }
      if (expired == limit) return expired;
      if (on_expired) on_expired(key);
      RAFTKV_CHECK(erase(key), "an entry of the expiry index is missing from the table");
      ++expired;
    }
  }
  return expired;
}

TimeMs Keyspace::earliest_expiry() const {
  return impl_->depend_on_all_keys().expiry.earliest();
}

const Entry* Keyspace::expiring_after(TimeMs time) const {
  return impl_->depend_on_all_keys().expiry.after(time);
}

void Keyspace::sample_expiring(size_t count, size_t window, uint64_t random,
                               const std::function<void(const Entry&)>& visit) const {
  impl_->depend_on_all_keys().expiry.sample(count, window, random, visit);
}

size_t Keyspace::expire_due_fields(TimeMs now, size_t limit,
                                   const std::function<void(const ExpiredFields&)>& on_expired,
                                   const Spared& spared) {
  size_t steps = 0;
  for (size_t parked = 0; parked < kParkedAtOnce && is_due(earliest_field_expiry(), now);) {
    Entry& entry = *impl_->live->field_expiry.first();
    const std::string key(entry.key());
    const Hash all(entry.trees());
    if (spared && spared(key)) {
      impl_->note_memory_change();
      impl_->live->field_expiry.park(all.earliest_expiry(), &entry, impl_->live->table.hash(key));
      ++parked;
      continue;
    }
    if (steps == limit) break;
    ExpiredFields expired{.key = key, .count = all.count_due(now)};
    expired.key_gone = expired.count == all.size();
    if (expired.key_gone) {
      erase(key);
      ++steps;
    } else {
      expired.count = std::min<uint64_t>(expired.count, limit - steps);
      auto hash = edit<Hash>(key);
      for (uint64_t i = 0; i < expired.count; ++i) hash->erase_earliest();
      steps += expired.count;
    }
    on_expired(expired);
  }
  return steps;
}

TimeMs Keyspace::earliest_field_expiry() const {
  return impl_->depend_on_all_keys().field_expiry.earliest();
}
size_t Keyspace::fields_with_expiry() const {
  return impl_->depend_on_all_keys().fields_with_expiry;
}
size_t Keyspace::hashes_with_expiry() const {
  return impl_->depend_on_all_keys().field_expiry.size();
}

// --- the whole ---------------------------------------------------------------------------------

size_t Keyspace::size() const {
  return impl_->depend_on_all_keys().table.size();
}
size_t Keyspace::size_with_expiry() const {
  return impl_->depend_on_all_keys().expiry.size();
}
TimeMs Keyspace::average_ttl(TimeMs now) const {
  return impl_->depend_on_all_keys().expiry.average_ttl(now);
}

size_t Keyspace::live_memory() const {
  return impl_->live->memory();
}

size_t Keyspace::memory_used() const {
  return impl_->memory_used();
}

size_t Keyspace::MemoryTotal::live() const {
  return changing_ == nullptr ? 0 : others_live_ + changing_->live->memory();
}

size_t Keyspace::MemoryTotal::used() const {
  return changing_ == nullptr ? 0 : others_used_ + changing_->memory_used();
}

void Keyspace::MemoryTotal::switch_to(Impl& keyspace) {
  if (changing_ != nullptr) {
    others_live_ += changing_->live_in_total = changing_->live->memory();
    others_used_ += changing_->used_in_total = changing_->memory_used();
  }
  others_live_ -= keyspace.live_in_total;
  others_used_ -= keyspace.used_in_total;
  changing_ = &keyspace;
}

uint64_t Keyspace::scan(uint64_t cursor, size_t count,
                        const std::function<void(const Entry&)>& visit) const {
  return impl_->depend_on_all_keys().table.scan(cursor, count, visit);
}

void Keyspace::for_each(const std::function<void(const Entry&)>& visit) const {
  impl_->depend_on_all_keys().table.for_each(visit);
}

const Entry* Keyspace::random_entry(uint64_t random) const {
  return impl_->depend_on_all_keys().table.random(random);
}

// --- loading a file ----------------------------------------------------------------------------

void Keyspace::reserve(size_t keys) {
  impl_->note_memory_change();
  impl_->live->table.reserve(keys);
}

bool Keyspace::load_string(std::string_view key, std::string_view value, TimeMs expiry) {
  if (const auto integer = canonical_integer(value)) {
    return impl_->load(key, Entry::kIntegerRoom, expiry,
                       [&](Entry& entry) { entry.set_integer(*integer); });
  }
  return impl_->load(key, Entry::room_for_string(key.size(), value.size()), expiry,
                     [&](Entry& entry) { entry.set_string(value); });
}

bool Keyspace::load_container(std::string_view key, ValueRef value, TimeMs expiry) {
  const size_t room = Entry::room_for_container(key.size(), value.type(), value.trees());
  return impl_->load(key, room, expiry,
                     [&](Entry& entry) { entry.set_container(value.type(), value.take_trees()); });
}

bool Keyspace::finish_load_slice() {
  constexpr size_t kSliceKeys = 32'768;
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  impl_->note_memory_change();
  impl_->live->table.shrink_to_fit();
  impl_->live->expiry.merge_deferred(kSliceKeys);
  return impl_->live->expiry.has_deferred();
}

// --- scans and background work ------------------------------------------------------------------

void Keyspace::begin_scan(ScanKind kind, std::function<void(const Entry&)> on_entry) {
  RAFTKV_CHECK(impl_->undo == nullptr || impl_->undo->empty(), "a scan began on uncommitted state");
  impl_->scan(kind).begin(impl_->live->table, std::move(on_entry));
  impl_->update_scan_state();
}

bool Keyspace::advance_scan(ScanKind kind, size_t entries) {
  RAFTKV_CHECK(scan_active(kind), "an inactive scan was advanced");
  RAFTKV_CHECK(!impl_->live->expiry.has_deferred(), "a scan was advanced during a load");
  const bool more = impl_->scan(kind).advance(entries);
  if (!more) impl_->update_scan_state();
  return more;
}

void Keyspace::abandon_scan(ScanKind kind) {
  if (!scan_active(kind)) return;
  impl_->scan(kind).abandon();
  impl_->update_scan_state();
}

bool Keyspace::scan_active(ScanKind kind) const {
  return impl_->scan(kind).is_running();
}
bool Keyspace::can_begin_scan(ScanKind kind) const {
  return impl_->scan(kind).idle();
}

bool Keyspace::work_slice(size_t steps) {
  for (SnapshotScan& walk : impl_->scans) {
    while (walk.is_clearing_marks() && steps != 0) {
      --steps;
      walk.advance(Impl::kEntriesPerStep);
    }
  }
  const bool more = impl_->free_cleared(steps);
  return more || std::ranges::any_of(impl_->scans, [](const SnapshotScan& walk) {
           return walk.is_clearing_marks();
         });
}

size_t Keyspace::free_garbage(size_t bytes) {
  // A low estimate of the bytes that one step frees: a bucket with its entries, or an inner page.
  constexpr size_t kStepBytes = 128;
  size_t freed = 0;
  while (freed < bytes) {
    if (!impl_->lazy_free.empty()) {
      freed += impl_->lazy_free.free_some(1);
    } else if (!impl_->free_cleared(1)) {
      break;
    }
    freed += kStepBytes;
  }
  return freed;
}

Keyspace::Digest Keyspace::digest(TimeMs now) const {
  DigestSum sum(now);
  for_each([&](const Entry& entry) { sum.add(entry, 0); });
  while (sum.work(std::numeric_limits<uint64_t>::max())) continue;
  return sum.sum();
}

}  // namespace raftkv::data
