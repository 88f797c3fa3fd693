// The dataset: keys, values and expiry times, in memory. It does not depend on commands, protocols,
// clocks or threads. Where the time matters, it is an argument.
//
// Determinism: what a *write* can observe through this interface depends only on earlier calls,
// never on addresses, hash seeds or the layout of the table. The order of scan() and random_entry()
// does depend on these, so only reads may use them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "storage/data/btree/journal.h"
#include "storage/data/primitives/type.h"
#include "storage/data/value_ref.h"

namespace raftkv::data {

// Milliseconds by the log's clock; see Databases::unix_epoch().
using TimeMs = int64_t;
inline constexpr TimeMs kNoExpiry = -1;

// True if an expiry has passed. A key that expires at T is last seen at T - 1, so a live key never
// has a time to live of 0.
constexpr bool is_due(TimeMs expiry, TimeMs time) {
  return expiry != kNoExpiry && expiry <= time;
}

// The times that decide whether a lookup finds a key that has a TTL.
//
// For a write, both are the time of its log entry. For a read on the leader they differ. `settled`
// is the time of the last applied entry: every replica agrees that an expiry up to there has
// passed. `now` is the leader's own clock. An expiry between the two is due but not settled: the
// read may neither show the value nor claim that it is gone. The lookup then treats the key as
// absent and sets `unsettled`. The caller discards its result and waits for the log's clock.
struct Clock {
  TimeMs settled = 0;
  TimeMs now = 0;  // >= settled
  bool unsettled = false;
  // True while an import from another Redis server is active. Only that server expires keys then,
  // so no key counts as expired here.
  bool imported = false;

  static Clock at(TimeMs time) { return Clock{time, time, false}; }
  // Expiry times up to this time have passed.
  TimeMs due_until() const { return imported ? 0 : now; }
};

// Where string_of() writes the text of a value that is stored as an integer. What string_of()
// returns is valid until the keyspace changes or the buffer is used again.
using IntBuffer = char[24];

// Two snapshot scans may run at the same time, one of each kind.
enum class ScanKind : uint8_t { kSnapshot = 0, kDigest = 1 };

// One key with its value. The keyspace owns it. A pointer to it is valid until the keyspace
// changes, unless a method says otherwise.
class Entry;
template <typename T>
class Edit;
class UndoLog;

// --- reading an entry ---------------------------------------------------------------------------

std::string_view key_of(const Entry& entry);
Type type_of(const Entry& entry);
TimeMs expiry_of(const Entry& entry);  // kNoExpiry if none
// The encoding, as OBJECT ENCODING names it. For strings: "int" (a 64-bit integer in canonical
// form), "embstr" (at most 44 bytes), "raw" (longer, or grown by APPEND or SETRANGE).
const char* encoding_of(const Entry& entry);
size_t memory_of(const Entry& entry);  // bytes held, with overheads, for MEMORY USAGE
// Returns the current value, shared copy-on-write: later writes do not affect it. A short string is
// copied.
ValueRef share(const Entry& entry);
// From this size on, sharing a string takes less time than copying it.
inline constexpr size_t kLargeStringBytes = 2048;

// string_of(), string_length() and integer_of() require an entry of Type::kString.
std::string_view string_of(const Entry& entry, IntBuffer& buffer);
size_t string_length(const Entry& entry);
// The value if it is stored as an integer.
std::optional<int64_t> integer_of(const Entry& entry);

// The B+ trees of a container; empty ones if `entry` is null. Trees at the end that do not
// exist may be missing. Aborts if the entry has another type.
std::span<const BTree> trees_of(const Entry* entry, Type type);

// --- the keyspace -------------------------------------------------------------------------------

// A key that is due but not yet deleted is still in the keyspace. Only find() and digest()
// distinguish it from live keys. Methods that replace or remove a key do so whether it is live or
// due. Methods that change a key (replace_integer, write_range, edit, set_expiry, and rename and
// copy for `from`) don't know the time, and would change a due key as well. So the caller must have
// found the key with find(), or must call erase_if_due() first.
//
// Keys and values in arguments must not point into the keyspace, except for the keys of erase() and
// set_expiry().
//
// A method that changes a key may be stopped by the memory ceiling, before it has changed anything.
// find(), scan() and for_each() may be stopped at its deadline.
class Keyspace {
 public:
  // The seed determines the order in which scan() visits the keys, and what its cursors mean.
  // `undo`, if there is one, gets the records of changes and the dependencies of lookups. Its
  // records refer to this keyspace. `total`, if there is one, includes its memory, and must not be
  // used once the keyspace is destroyed.
  class MemoryTotal;
  explicit Keyspace(uint64_t hash_seed, UndoLog* undo = nullptr, MemoryTotal* total = nullptr);
  ~Keyspace();
  Keyspace(Keyspace&&) noexcept;
  Keyspace& operator=(Keyspace&&) noexcept;

  uint64_t hash_seed() const;
  // The keyspace must be empty.
  void set_hash_seed(uint64_t hash_seed);

  // --- lookup ----------------------------------------------------------------------------------

  // The live entry of `key`, or null. This may count as an access of the key (access_meter.h).
  const Entry* find(std::string_view key, Clock& clock) const;
  // The entry of `key`, even if it is due, or null. This is never an access of the key.
  const Entry* find_stored(std::string_view key) const;
  // A hint that these keys will be looked up soon: their memory is fetched in parallel.
  void prefetch(std::span<const std::string_view> keys) const;

  // --- strings ----------------------------------------------------------------------------------

  // Sets `key` to a string, whatever its type was, expiring at `expiry`.
  void set_string(std::string_view key, std::string_view value, TimeMs expiry = kNoExpiry);
  void set_integer(std::string_view key, int64_t value, TimeMs expiry = kNoExpiry);
  // Changes the value and keeps the expiry. The key must exist.
  void replace_integer(std::string_view key, int64_t value);
  // Writes `bytes` at `offset` of the string of `key`, and fills a gap with zeros. Creates the key
  // if it is absent. Amortized O(bytes) for appends. Returns the new length. The encoding becomes
  // "raw" in any case. In Redis, APPEND to an absent key does not do that: use set_string() there.
  size_t write_range(std::string_view key, size_t offset, std::string_view bytes);

  // --- containers: see container.h, also for how they are read ---------------------------------

  // Lets the caller change the container of `key`. Creates an absent key; an existing one must be a
  // T. Example: `auto hash = keyspace.edit<Hash>(key); hash->set(field, value);`.
  template <typename T>
  Edit<T> edit(std::string_view key);

  // --- keys ------------------------------------------------------------------------------------

  // Sets `key` to a value of any type, whatever its type was, expiring at `expiry`.
  void set_value(std::string_view key, ValueRef value, TimeMs expiry = kNoExpiry);

  // Deletes the key. True if it existed, even if it had expired.
  bool erase(std::string_view key);
  // Deletes the key if its expiry is <= now. True if it did. `on_expired`, which may be empty, is
  // called before the deletion.
  bool erase_if_due(std::string_view key, TimeMs now, const std::function<void()>& on_expired = {});
  // False if the key is absent. kNoExpiry removes the expiry.
  bool set_expiry(std::string_view key, TimeMs expiry);
  // Moves or copies the value and expiry of `from`, which must exist, to `to`, and replaces what
  // `to` had. `to` may be in another keyspace, `into`. Nothing happens if both are the same key.
  void rename(std::string_view from, std::string_view to) { rename(from, *this, to); }
  void rename(std::string_view from, Keyspace& into, std::string_view to);
  void copy(std::string_view from, std::string_view to) { copy(from, *this, to); }
  void copy(std::string_view from, Keyspace& into, std::string_view to);
  // Removes all keys in O(1). Their memory is freed later, by work_slice().
  void clear();
  // Like clear(), but `loaded` replaces the old contents. No snapshot scan of it may run. A
  // scan of this keyspace continues over the old contents. The undo log must be empty.
  void replace_contents(Keyspace&& loaded);

  // --- expiry ----------------------------------------------------------------------------------

  // True for the keys that must not expire yet; may be empty. Due ones are set aside, and ignored
  // until resume_expiry(). A call ends early when it has set aside some thousands.
  using Spared = std::function<bool(std::string_view key)>;
  void resume_expiry();

  // Deletes up to `limit` entries whose expiry is <= now, earliest first, and returns how many.
  // `on_expired`, which may be empty, sees each key before its deletion.
  size_t expire_due(TimeMs now, size_t limit,
                    const std::function<void(std::string_view key)>& on_expired = {},
                    const Spared& spared = {});
  // The earliest expiry, kNoExpiry if no key has one. O(1).
  TimeMs earliest_expiry() const;
  // An entry with the earliest expiry that comes after `time`, null if there is none.
  const Entry* expiring_after(TimeMs time) const;
  // Visits about `count` > 0 keys with a TTL, spread evenly over the `window` keys that expire
  // first. O(window). The caller provides a random number.
  void sample_expiring(size_t count, size_t window, uint64_t random,
                       const std::function<void(const Entry&)>& visit) const;

  // Deletes the fields of hashes that are due at `now`, in at most `limit` steps, and returns the
  // number of steps. A step deletes one field, or a key whose fields are all due. `on_expired` is
  // called after each hash.
  struct ExpiredFields {
    std::string_view key;
    uint64_t count = 0;
    bool key_gone = false;
  };
  size_t expire_due_fields(TimeMs now, size_t limit,
                           const std::function<void(const ExpiredFields&)>& on_expired,
                           const Spared& spared = {});
  // Statistics of hash fields with a TTL, including expired ones not yet deleted. O(1).
  TimeMs earliest_field_expiry() const;
  size_t fields_with_expiry() const;
  size_t hashes_with_expiry() const;  // hashes that have a field with a TTL

  // --- the whole keyspace ----------------------------------------------------------------------

  size_t size() const;  // number of keys, including those that are due but not yet deleted
  size_t size_with_expiry() const;
  // Bytes requested from the allocator for entries, table and index. What copies share counts for
  // each of them, since a write would separate them. Deleted large containers don't count, though
  // their memory is freed incrementally.
  size_t live_memory() const;
  // live_memory(), plus what clear() left to be freed.
  size_t memory_used() const;
  TimeMs average_ttl(TimeMs now) const;  // over keys with a TTL, 0 if none; O(1)

  // Visits about `count` entries and returns the next cursor, 0 at the end. As with Redis's SCAN, a
  // whole iteration visits each entry at least once that exists all the time. This holds even if
  // the table grows or shrinks between the calls.
  uint64_t scan(uint64_t cursor, size_t count,
                const std::function<void(const Entry&)>& visit) const;
  void for_each(const std::function<void(const Entry&)>& visit) const;
  // A random entry, uniform enough for RANDOMKEY; null if the keyspace is empty. The caller
  // provides a random number.
  const Entry* random_entry(uint64_t random) const;

  // --- loading a file --------------------------------------------------------------------------

  // Makes room for this many keys at once. The keyspace must be empty.
  void reserve(size_t keys);
  // These add a key, without a record in the undo log. False if the key exists. Its expiry is not
  // indexed yet, so no key may be changed or deleted, except by clear(), until the load is
  // finished.
  [[nodiscard]] bool load_string(std::string_view key, std::string_view value, TimeMs expiry);
  [[nodiscard]] bool load_container(std::string_view key, ValueRef value, TimeMs expiry);
  // Indexes the loaded keys for a few milliseconds, and frees room that was reserved but not used.
  // True while there is more to do.
  [[nodiscard]] bool finish_load_slice();

  // --- snapshot scans: an incremental point-in-time iteration ----------------------------------

  // Begins a snapshot scan. `on_entry` sees each current key once, with its current value and
  // expiry, when the walk reaches the key. If the key is changed or deleted earlier, `on_entry`
  // sees it just before that, from within the changing method. It does not see keys that are
  // created later. After clear(), the walk continues over the old contents, which are freed later.
  // Due keys that are not yet deleted belong to the scan. A scan needs no memory except for a bit
  // in each key.
  //
  // `on_entry` must not call the keyspace. Call this only if can_begin_scan(kind).
  void begin_scan(ScanKind kind, std::function<void(const Entry&)> on_entry);
  // Advances an active scan by about `entries` keys or as many empty buckets. True
  // while there is more to do. False at the end: then the scan is over, and `on_entry` is
  // destroyed.
  bool advance_scan(ScanKind kind, size_t entries);
  // Aborts the scan, if one is active. `on_entry` is not called again. work_slice() removes the
  // marks that the scan left in keys. Until then no other scan of this kind may begin.
  void abandon_scan(ScanKind kind);
  bool scan_active(ScanKind kind) const;
  bool can_begin_scan(ScanKind kind) const;

  // Does a bounded piece of background work, about `steps` buckets of entries. It frees deleted
  // large containers and what clear() left, unless a scan needs that, and it cleans up after
  // abandoned scans. True while there is more to do. (The table needs no such work: it grows and
  // shrinks with the writes, a bucket at a time.)
  bool work_slice(size_t steps);
  // Frees at least `bytes` of deleted containers and flushed keys, or all there is. Returns a lower
  // bound of the bytes freed.
  size_t free_garbage(size_t bytes);

  // Does a step of a pass that moves keys and values out of sparse slabs: a bucket of the table, or
  // a page of a large container. False at the end of the pass; the next call begins another. Keys
  // may change between the steps, and are then perhaps left out. Nothing changes that a command can
  // see, so the undo log and snapshot scans are not concerned.
  bool defragment(Relocator& relocator);

  // A digest of all keys, values and expiry times that are live at `now`. It does not depend on the
  // order of the keys or on the hash seed. The digests of two replicas are equal if and only if
  // their contents are (up to collisions of 128 bits). Other databases do not count.
  struct Digest {
    uint64_t low = 0;
    uint64_t high = 0;
    friend bool operator==(const Digest&, const Digest&) = default;
  };
  Digest digest(TimeMs now) const;

 private:
  template <typename T>
  friend class Edit;
  class Impl;

  // A container while it is edited. Its trees are here and not in the entry, where a new tree may
  // have no room yet.
  class EditScope {
   public:
    EditScope(Keyspace& keyspace, std::string_view key, Type type);
    ~EditScope();
    EditScope(const EditScope&) = delete;
    EditScope& operator=(const EditScope&) = delete;

    Trees& trees() { return trees_; }
    LazyFreeQueue& lazy_free();

   private:
    Impl& impl_;
    uint64_t hash_;
    Entry* entry_;
    bool created_;
    Trees trees_;
    std::optional<Journal> journal_;  // if the key existed, and the undo log is recording
  };

  std::unique_ptr<Impl> impl_;
};

// The sums of live_memory() and memory_used() over several keyspaces, in constant time. Only the
// keyspace that has changed last is measured; the others are as they were when it took over.
class Keyspace::MemoryTotal {
 public:
  size_t live() const;
  size_t used() const;

 private:
  friend class Impl;
  void switch_to(Impl& keyspace);

  Impl* changing_ = nullptr;
  size_t others_live_ = 0;
  size_t others_used_ = 0;
};

}  // namespace raftkv::data
