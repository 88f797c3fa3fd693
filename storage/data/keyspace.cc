#include "storage/data/keyspace.h"

#include <algorithm>
#include <array>
#include <deque>
#include <limits>
#include <utility>

#include "base/check.h"
#include "storage/data/access_meter.h"
#include "storage/data/cut.h"
#include "storage/data/digest.h"
#include "storage/data/entry.h"
#include "storage/data/expiry_index.h"
#include "storage/data/table.h"
#include "storage/data/trial.h"

namespace raftkv::data {

namespace {

// About as many entries as a bucket has.
constexpr size_t kEntriesPerStep = 8;

void mark_used(const Entry& entry, const PresentAccess& scope) {
  entry.set_access(scope.meter->of_used(entry.access(), scope.now));
}
void mark_new(const Entry& entry) {
  const PresentAccess& scope = AccessScope::present();
  if (scope.meter != nullptr) entry.set_access(scope.meter->of_new(scope.now));
}

}  // namespace

class Keyspace::Impl {
 public:
  struct Contents {
    explicit Contents(uint64_t hash_seed) : table(hash_seed) {}
    size_t memory() const { return table.memory() + entry_bytes + expiry.memory(); }

    Table table;
    ExpiryIndex expiry;
    size_t entry_bytes = 0;
  };

  explicit Impl(uint64_t hash_seed)
      : seed(hash_seed), live(std::make_unique<Contents>(hash_seed)) {}

  // All changes of the contents go through these functions: table, index and byte count agree.
  void add(Entry* entry, uint64_t hash) {
    live->entry_bytes += entry->memory();
    live->expiry.add(entry->expiry(), entry, hash);
    if (watched) [[unlikely]]
      tell_created(*entry, hash);
    live->table.insert(entry, hash);
  }
  Entry* take(std::string_view key, uint64_t hash) {
    Entry* entry = live->table.take(key, hash);
    if (entry == nullptr) return nullptr;
    before_change(*entry, hash);
    live->expiry.remove(entry->expiry(), entry, hash);
    live->entry_bytes -= entry->memory();
    return entry;
  }
  // Must be called before an entry is changed in place or replaced. `kept`: by Trial::keep_part().
  void before_change(Entry& entry, uint64_t hash, bool kept = false) {
    if (watched) [[unlikely]]
      tell_change(entry, hash, kept);
    const PresentAccess& scope = AccessScope::present();
    if (scope.meter != nullptr) mark_used(entry, scope);
  }
  // Replaces the entry in `slot` by `fresh`, which has the same key. The old entry used
  // `old_memory` bytes before `fresh` perhaps took over its value.
  void replace(Entry** slot, uint64_t hash, Entry* fresh, size_t old_memory) {
    Entry* old = std::exchange(*slot, fresh);
    live->expiry.remove(old->expiry(), old, hash);
    live->expiry.add(fresh->expiry(), fresh, hash);
    live->entry_bytes += fresh->memory();
    live->entry_bytes -= old_memory;
    fresh->set_marks(old->marks());
    fresh->set_access(old->access());
    discard(old);
  }
  // A large container is freed later.
  void discard(Entry* entry) {
    entry->throw_away_value(trash);
    Entry::destroy(entry);
  }
  template <typename Change>
  void change(Entry* entry, Change change_value) {
    live->entry_bytes -= entry->memory();
    change_value(*entry);
    live->entry_bytes += entry->memory();
  }
  void change_expiry(Entry* entry, uint64_t hash, TimeMs expiry) {
    const TimeMs old = entry->expiry();
    if (old == expiry) return;
    live->expiry.remove(old, entry, hash);
    entry->set_expiry(expiry);
    live->expiry.add(expiry, entry, hash);
  }

  // The entry in `slot` if it has so much room, and a place for a deadline if needed. Otherwise a
  // new entry replaces it, with the same value.
  Entry* with_room(Entry** slot, uint64_t hash, size_t room, bool with_deadline) {
    Entry* old = *slot;
    const bool has_place = old->has_deadline_place() || !with_deadline;
    if (old->room() >= room && has_place) return old;
    const size_t old_memory = old->memory();
    Entry* fresh = Entry::create_from(*old, old->key(), std::max(room, old->room_needed()),
                                      with_deadline || old->expiry() != kNoExpiry);
    replace(slot, hash, fresh, old_memory);
    return fresh;
  }

  // Sets `key` to a value that needs `room` bytes in the entry. `set_value` writes the value.
  template <typename SetValue>
  void assign(std::string_view key, size_t room, TimeMs expiry, SetValue set_value) {
    const uint64_t hash = live->table.hash(key);
    Entry** slot = live->table.find(key, hash);
    const bool with_deadline = expiry != kNoExpiry;
    if (slot != nullptr) before_change(**slot, hash);
    if (slot != nullptr && (*slot)->suits(room) &&
        ((*slot)->has_deadline_place() || !with_deadline)) {
      change(*slot, [&](Entry& entry) {
        if (entry.type() != Type::kString) entry.throw_away_value(trash);
        set_value(entry);
      });
      change_expiry(*slot, hash, expiry);
      return;
    }
    Entry* fresh = Entry::create(key, room, with_deadline);
    set_value(*fresh);
    fresh->set_expiry(expiry);
    if (slot == nullptr) {
      mark_new(*fresh);
      add(fresh, hash);
    } else {
      replace(slot, hash, fresh, (*slot)->memory());
    }
  }

  // The entry of `key`, which the caller is about to change.
  Entry** must_find(std::string_view key, uint64_t hash) {
    Entry** slot = live->table.find(key, hash);
    RAFTKV_CHECK(slot != nullptr, "the caller has found the key before");
    before_change(**slot, hash);
    return slot;
  }

  void destroy(std::string_view key, uint64_t hash) {
    if (Entry* entry = take(key, hash)) discard(entry);
  }

  // `fresh` becomes the live contents; the old ones are freed later.
  void put_aside(std::unique_ptr<Contents> fresh) {
    if (trial.runs()) {
      trial.cleared();
      auto old = std::exchange(live, std::move(fresh));
      if (before_trial == nullptr) {
        before_trial = std::move(old);
      } else {
        cleared.push_back(std::move(old));
      }
      return;
    }
    cleared.push_back(std::exchange(live, std::move(fresh)));
    cuts_moved();
  }

  // Frees a part of what clear() left and no cut needs any more, about `steps` buckets. True while
  // there is more.
  bool free_cleared(size_t steps) {
    for (; !trash.empty() && steps != 0; --steps) trash.free_some(1);
    const auto next = [this] {
      return std::ranges::find_if(cleared, [this](const auto& c) { return !needed(*c); });
    };
    auto free = next();
    for (; free != cleared.end() && steps != 0; --steps) {
      Contents& contents = **free;
      contents.entry_bytes -= contents.table.drain(1, trash);
      contents.expiry.drain(kEntriesPerStep);
      if (!contents.table.drained() || contents.expiry.size() != 0) continue;
      cleared.erase(free);
      free = next();
    }
    return free != cleared.end() || !trash.empty();
  }

  // --- cuts
  Cut& cut(CutKind kind) { return cuts[static_cast<size_t>(kind)]; }
  void tell_change(Entry& entry, uint64_t hash, bool kept) {
    if (trial.runs() && !kept) trial.before_change(entry);
    for (Cut& c : cuts) {
      if (c.watches(live->table)) c.before_change(entry, hash);
    }
  }
  bool cut_awaits(const Entry& entry, uint64_t hash) const {
    return watched && std::ranges::any_of(cuts, [&](const Cut& c) {
             return c.watches(live->table) && c.awaits(entry, hash);
           });
  }
  void tell_created(Entry& entry, uint64_t hash) {
    if (trial.runs()) trial.created(entry);
    for (Cut& c : cuts) {
      if (c.watches(live->table)) c.created(entry, hash);
    }
  }
  bool needed(const Contents& contents) const {
    return std::ranges::any_of(cuts, [&](const Cut& c) { return c.needs(contents.table); });
  }
  // Call this after each step of a cut, and when `live` points to other contents.
  void cuts_moved() {
    watched = trial.runs() ||
              std::ranges::any_of(cuts, [&](const Cut& c) { return c.watches(live->table); });
    // Contents that were cleared are freed with their marks, so there is nothing to clean.
    for (Cut& c : cuts) {
      if (c.cleans() && !c.needs(live->table)) c.forget_table();
    }
  }

  // --- trials
  // Cuts have seen each key before its first change, so undoing does not affect them.
  void undo_trial() {
    std::vector<Trial::Before> kept = trial.end();
    if (before_trial != nullptr) {
      cleared.push_back(std::exchange(live, std::move(before_trial)));
    }
    cuts_moved();
    for (; !kept.empty(); kept.pop_back()) {
      Entry* entry = kept.back().entry;
      const std::string_view key = entry != nullptr ? entry->key() : kept.back().key;
      const uint64_t hash = live->table.hash(key);
      if (kept.back().part != nullptr) {
        restore(live->table.find(key, hash), hash, *kept.back().part);
        continue;
      }
      destroy(key, hash);
      if (entry != nullptr) add(entry, hash);
    }
  }
  void restore(Entry** slot, uint64_t hash, const Trial::Part& part) {
    Entry* entry = with_room(slot, hash, 0, part.expiry != kNoExpiry);
    change(entry, [&](Entry& it) { it.restore_range(part.offset, part.bytes, part.length); });
    change_expiry(entry, hash, part.expiry);
    entry->set_access(part.access);
  }

  uint64_t seed;
  std::unique_ptr<Contents> live;
  std::deque<std::unique_ptr<Contents>> cleared;  // what clear() left, freed in slices
  Trash trash;  // the pages of deleted containers, freed in slices
  std::array<Cut, 2> cuts{Cut(CutKind::kSnapshot), Cut(CutKind::kDigest)};
  Trial trial;
  std::unique_ptr<Contents> before_trial;  // the old contents, if the trial has cleared them
  // True if a cut of `live` or a trial runs, which must see changes. A single flag, because every
  // write checks it.
  bool watched = false;
};

Keyspace::Keyspace(uint64_t hash_seed) : impl_(std::make_unique<Impl>(hash_seed)) {}
Keyspace::~Keyspace() = default;
Keyspace::Keyspace(Keyspace&&) noexcept = default;
Keyspace& Keyspace::operator=(Keyspace&&) noexcept = default;

uint64_t Keyspace::hash_seed() const {
  return impl_->seed;
}

void Keyspace::set_hash_seed(uint64_t hash_seed) {
  RAFTKV_CHECK(size() == 0, "only an empty keyspace gets another seed");
  impl_->seed = hash_seed;
  clear();
}

// --- lookup ------------------------------------------------------------------------------------

const Entry* Keyspace::find(std::string_view key, Clock& clock) const {
  const Table& table = impl_->live->table;
  const Entry* entry = table.find(key, table.hash(key));
  if (entry == nullptr) return nullptr;
  const TimeMs expiry = entry->expiry();
  if (!is_due(expiry, clock.now)) {
    const PresentAccess& scope = AccessScope::present();
    if (scope.lookups) mark_used(*entry, scope);
    return entry;
  }
  if (!is_due(expiry, clock.settled)) clock.unsettled = true;
  return nullptr;
}

void Keyspace::prefetch(std::span<const std::string_view> keys) const {
  constexpr size_t kBatch = 16;  // about as many lines as a core can wait for at once
  const Table& table = impl_->live->table;
  uint64_t hashes[kBatch];
  while (!keys.empty()) {
    const size_t count = std::min(keys.size(), kBatch);
    for (size_t i = 0; i < count; ++i) {
      hashes[i] = table.hash(keys[i]);
      table.prefetch_bucket(hashes[i]);
    }
    for (size_t i = 0; i < count; ++i) table.prefetch_entry(hashes[i]);
    keys = keys.subspan(count);
  }
}

// --- facts of an entry -------------------------------------------------------------------------

std::string_view Keyspace::key_of(const Entry& entry) {
  return entry.key();
}
Type Keyspace::type_of(const Entry& entry) {
  return entry.type();
}
TimeMs Keyspace::expiry_of(const Entry& entry) {
  return entry.expiry();
}
const char* Keyspace::encoding_of(const Entry& entry) {
  return entry.encoding();
}
size_t Keyspace::memory_of(const Entry& entry) {
  return entry.memory() + Table::kBytesPerEntry;
}

// --- strings -----------------------------------------------------------------------------------

std::string_view Keyspace::string_of(const Entry& entry, IntBuffer& buffer) {
  return entry.string(buffer);
}
size_t Keyspace::string_length(const Entry& entry) {
  return entry.string_length();
}
Version Keyspace::hold(const Entry& entry) {
  return entry.hold();
}
std::optional<int64_t> Keyspace::integer_of(const Entry& entry) {
  return entry.integer();
}

void Keyspace::set_string(std::string_view key, std::string_view value, TimeMs expiry) {
  if (const auto integer = canonical_integer(value)) return set_integer(key, *integer, expiry);
  impl_->assign(key, Entry::room_for_string(key.size(), value.size()), expiry,
                [&](Entry& entry) { entry.set_string(value); });
}

void Keyspace::set_integer(std::string_view key, int64_t value, TimeMs expiry) {
  impl_->assign(key, Entry::kIntegerRoom, expiry, [&](Entry& entry) { entry.set_integer(value); });
}

void Keyspace::replace_integer(std::string_view key, int64_t value) {
  const uint64_t hash = impl_->live->table.hash(key);
  Entry* entry = impl_->with_room(impl_->must_find(key, hash), hash, Entry::kIntegerRoom, false);
  impl_->change(entry, [&](Entry& changed) { changed.set_integer(value); });
}

size_t Keyspace::write_range(std::string_view key, size_t offset, std::string_view bytes) {
  RAFTKV_CHECK(offset + bytes.size() >= offset, "a range ends behind its start");
  const size_t end = offset + bytes.size();
  const uint64_t hash = impl_->live->table.hash(key);
  Entry** slot = impl_->live->table.find(key, hash);
  if (slot == nullptr) {
    Entry* fresh = Entry::create(key, Entry::room_for_string(key.size(), end), false);
    fresh->write_range(offset, bytes);
    mark_new(*fresh);
    impl_->add(fresh, hash);
    return end;
  }

  impl_->before_change(**slot, hash, impl_->trial.keep_part(**slot, offset, bytes.size()));
  const size_t old_length = (*slot)->string_length();
  const size_t length = std::max(end, old_length);
  size_t room = Entry::room_for_string(key.size(), length);
  // A short string gets more room than it needs now, because it will probably be appended to again.
  if (length <= Entry::kEmbeddedMax && room > (*slot)->room()) {
    room = std::min(length + length / 2, Entry::kEmbeddedMax);
  }
  // An integer becomes text in the entry first, even if the result goes to a buffer.
  if ((*slot)->integer()) room = std::max(room, old_length);
  Entry* entry = impl_->with_room(slot, hash, room, false);
  impl_->change(entry, [&](Entry& changed) {
    changed.make_text();
    changed.write_range(offset, bytes);
  });
  return length;
}

size_t Keyspace::write_cost(std::string_view key, size_t end) const {
  const Table& table = impl_->live->table;
  const uint64_t hash = table.hash(key);
  const Entry* entry = table.find(key, hash);
  if (entry == nullptr) return end;
  if (entry->type() != Type::kString) return 0;
  const size_t length = entry->string_length();
  const size_t added = end - std::min(end, length);
  const bool copies = entry->copies_string(end) || impl_->cut_awaits(*entry, hash);
  return added + (copies ? length : 0);
}

// --- containers --------------------------------------------------------------------------------

std::span<const Pages> Keyspace::trees_of(const Entry* entry, Type type) {
  static const Trees kNone;
  if (entry == nullptr) return {kNone.data(), facts_of(type).trees};
  RAFTKV_CHECK(entry->type() == type, "the caller has looked at the type before");
  return entry->trees();
}

Keyspace::Edited Keyspace::begin_edit(std::string_view key, Type type) {
  const uint64_t hash = impl_->live->table.hash(key);
  Entry** slot = impl_->live->table.find(key, hash);
  Entry* entry = nullptr;
  if (slot == nullptr) {
    entry = Entry::create(key, Entry::room_for_container(key.size(), type, {}), false);
    entry->set_container(type, {});
    mark_new(*entry);
    impl_->add(entry, hash);
  } else {
    entry = *slot;
    RAFTKV_CHECK(entry->type() == type, "the caller has looked at the type before");
    impl_->before_change(*entry, hash);
  }
  impl_->live->entry_bytes -= entry->memory();
  Edited edited{entry, {}, &impl_->trash};
  entry->swap_trees(edited.trees);
  return edited;
}

void Keyspace::end_edit(Edited& edited) {
  Entry* entry = edited.entry;
  const Type type = entry->type();
  if (edited.trees.front().size() == 0 && !facts_of(type).may_be_empty) {
    for (Pages& tree : edited.trees) tree.throw_away(impl_->trash);
    impl_->live->entry_bytes += entry->memory();
    erase(entry->key());
    return;
  }
  const size_t room = Entry::room_for_container(entry->key().size(), type, edited.trees);
  if (room > entry->room()) [[unlikely]] {
    // with_room() replaces the entry, and needs its bytes to be counted.
    const uint64_t hash = impl_->live->table.hash(entry->key());
    impl_->live->entry_bytes += entry->memory();
    entry = impl_->with_room(impl_->live->table.find(entry->key(), hash), hash, room, false);
    impl_->live->entry_bytes -= entry->memory();
  }
  entry->swap_trees(edited.trees);
  impl_->live->entry_bytes += entry->memory();
}

// --- keys --------------------------------------------------------------------------------------

void Keyspace::set_value(std::string_view key, Version value, TimeMs expiry) {
  const Type type = value.type();
  if (type == Type::kString) return set_string(key, value.string(), expiry);
  const size_t room = Entry::room_for_container(key.size(), type, value.trees());
  impl_->assign(key, room, expiry,
                [&](Entry& entry) { entry.set_container(type, value.take_trees()); });
}

bool Keyspace::erase(std::string_view key) {
  Entry* entry = impl_->take(key, impl_->live->table.hash(key));
  if (entry == nullptr) return false;
  impl_->discard(entry);
  return true;
}

bool Keyspace::erase_if_due(std::string_view key, TimeMs now) {
  const Table& table = impl_->live->table;
  const Entry* entry = table.find(key, table.hash(key));
  return entry != nullptr && is_due(entry->expiry(), now) && erase(key);
}

bool Keyspace::set_expiry(std::string_view key, TimeMs expiry) {
  const uint64_t hash = impl_->live->table.hash(key);
  Entry** slot = impl_->live->table.find(key, hash);
  if (slot == nullptr) return false;
  impl_->before_change(**slot, hash, impl_->trial.keep_part(**slot, 0, 0));
  impl_->change_expiry(impl_->with_room(slot, hash, 0, expiry != kNoExpiry), hash, expiry);
  return true;
}

void Keyspace::rename(std::string_view from, Keyspace& into, std::string_view to) {
  if (from == to && &into == this) return;
  Entry* old = impl_->take(from, impl_->live->table.hash(from));
  RAFTKV_CHECK(old != nullptr, "the caller has found the key before");
  const uint64_t to_hash = into.impl_->live->table.hash(to);
  into.impl_->destroy(to, to_hash);
  into.impl_->add(
      Entry::create_from(*old, to, old->room_needed_under(to.size()), old->expiry() != kNoExpiry),
      to_hash);
  Entry::destroy(old);
}

void Keyspace::copy(std::string_view from, Keyspace& into, std::string_view to) {
  const Table& table = impl_->live->table;
  const Entry* old = table.find(from, table.hash(from));
  RAFTKV_CHECK(old != nullptr, "the caller has found the key before");
  if (from == to && &into == this) return;
  Entry* copied = Entry::create_copy(*old, to);
  mark_new(*copied);
  const uint64_t to_hash = into.impl_->live->table.hash(to);
  into.impl_->destroy(to, to_hash);
  into.impl_->add(copied, to_hash);
}

void Keyspace::clear() {
  impl_->put_aside(std::make_unique<Impl::Contents>(impl_->seed));
}

void Keyspace::replace_contents(Keyspace&& loaded) {
  Impl& from = *loaded.impl_;
  RAFTKV_CHECK(loaded.cut_may_begin(CutKind::kSnapshot) && loaded.cut_may_begin(CutKind::kDigest),
               "no cut stands on contents that move");
  impl_->seed = from.seed;
  impl_->put_aside(std::exchange(from.live, std::make_unique<Impl::Contents>(from.seed)));
}

// --- expiry ------------------------------------------------------------------------------------

size_t Keyspace::expire_due(TimeMs now, size_t limit,
                            const std::function<void(std::string_view key)>& on_expired) {
  size_t expired = 0;
  while (expired < limit && is_due(impl_->live->expiry.earliest(), now)) {
    const std::string_view key = impl_->live->expiry.first()->key();
    if (on_expired) on_expired(key);
    RAFTKV_CHECK(erase(key), "an indexed entry is in the table");
    ++expired;
  }
  return expired;
}

TimeMs Keyspace::earliest_expiry() const {
  return impl_->live->expiry.earliest();
}

const Entry* Keyspace::expiring_after(TimeMs time) const {
  return impl_->live->expiry.after(time);
}

// --- the whole ---------------------------------------------------------------------------------

size_t Keyspace::size() const {
  return impl_->live->table.size();
}
size_t Keyspace::size_with_expiry() const {
  return impl_->live->expiry.size();
}
TimeMs Keyspace::average_ttl(TimeMs now) const {
  return impl_->live->expiry.average_ttl(now);
}

size_t Keyspace::live_memory() const {
  return impl_->live->memory();
}

size_t Keyspace::memory_used() const {
  size_t bytes = live_memory();
  for (const auto& contents : impl_->cleared) bytes += contents->memory();
  return bytes;
}

uint64_t Keyspace::scan(uint64_t cursor, size_t count,
                        const std::function<void(const Entry&)>& visit) const {
  return impl_->live->table.scan(cursor, count, visit);
}

void Keyspace::for_each(const std::function<void(const Entry&)>& visit) const {
  impl_->live->table.for_each(visit);
}

const Entry* Keyspace::random_entry(uint64_t random) const {
  return impl_->live->table.random(random);
}

void Keyspace::reserve(size_t keys) {
  impl_->live->table.reserve(keys);
}

// --- cuts and background work ------------------------------------------------------------------

void Keyspace::begin_cut(CutKind kind, std::function<void(const Entry&)> on_entry) {
  impl_->cut(kind).begin(impl_->live->table, std::move(on_entry));
  impl_->cuts_moved();
}

bool Keyspace::advance_cut(CutKind kind, size_t entries) {
  RAFTKV_CHECK(cut_runs(kind), "only a cut that runs goes on");
  const bool more = impl_->cut(kind).advance(entries);
  if (!more) impl_->cuts_moved();
  return more;
}

void Keyspace::abandon_cut(CutKind kind) {
  if (!cut_runs(kind)) return;
  impl_->cut(kind).abandon();
  impl_->cuts_moved();
}

bool Keyspace::cut_runs(CutKind kind) const {
  return impl_->cut(kind).runs();
}
bool Keyspace::cut_may_begin(CutKind kind) const {
  return impl_->cut(kind).idle();
}

void Keyspace::begin_trial() {
  RAFTKV_CHECK(!impl_->trial.runs(), "a trial begins when the one before it is undone");
  impl_->trial.begin();
  impl_->watched = true;
}
size_t Keyspace::trial_changes() const {
  return impl_->trial.changes();
}
void Keyspace::undo_trial() {
  impl_->undo_trial();
}

bool Keyspace::work_slice(size_t steps) {
  for (Cut& cut : impl_->cuts) {
    while (cut.cleans() && steps != 0) {
      --steps;
      cut.advance(kEntriesPerStep);
    }
  }
  const bool more = impl_->free_cleared(steps);
  return more || std::ranges::any_of(impl_->cuts, [](const Cut& cut) { return cut.cleans(); });
}

size_t Keyspace::free_garbage(size_t bytes) {
  // No more than a step frees: a bucket and its entries, or an inner page.
  constexpr size_t kStepBytes = 128;
  size_t freed = 0;
  while (freed < bytes) {
    if (!impl_->trash.empty()) {
      freed += impl_->trash.free_some(1);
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
