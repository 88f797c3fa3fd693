#include "storage/data/databases.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/check.h"
#include "base/memory_ceiling.h"
#include "storage/data/cluster_version.h"
#include "storage/data/digest.h"

namespace raftkv::data {

Databases::Databases(uint64_t hash_seed, uint32_t count)
    : hash_seed_(hash_seed), count_(0), cluster_version_(newest_cluster_version()) {
  set_count(count);
}

void Databases::set_count(uint32_t count) {
  RAFTKV_CHECK(count >= 1 && count <= kMax, "the number of databases is out of range");
  count_ = count;
}

Keyspace& Databases::make(uint32_t number) const {
  RAFTKV_CHECK(number < kMax, "the database number is out of range");
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  if (number >= all_.size()) all_.resize(number + 1);
  all_[number] = std::make_unique<Keyspace>(hash_seed_, undo_.get(), memory_.get());
  return *all_[number];
}

void Databases::swap(uint32_t one, uint32_t other) {
  const MemoryCeiling::UninterruptibleScope uninterruptible(0);
  at(one);
  at(other);  // may resize `all_`
  std::swap(all_[one], all_[other]);
  if (!undo_->needs_record()) return;
  undo_->add([this, one, other] { std::swap(all_[one], all_[other]); }, 0);
  undo_->all_keys_changed();
}

void Databases::clear() {
  for (const auto& keyspace : all_) {
    if (keyspace != nullptr) keyspace->clear();
  }
}

void Databases::replace_contents(Databases&& loaded) {
  hash_seed_ = loaded.hash_seed_;
  count_ = loaded.count_;
  unix_epoch_ = loaded.unix_epoch_;
  cluster_version_ = loaded.cluster_version_;
  const auto numbers = static_cast<uint32_t>(std::max(all_.size(), loaded.all_.size()));
  for (uint32_t number = 0; number < numbers; ++number) {
    const bool here = number < all_.size() && all_[number] != nullptr;
    const bool there = number < loaded.all_.size() && loaded.all_[number] != nullptr;
    if (here || there) at(number).replace_contents(std::move(loaded.at(number)));
  }
}

bool Databases::finish_load_slice() {
  return std::ranges::any_of(all_, [](const auto& keyspace) {
    return keyspace != nullptr && keyspace->finish_load_slice();
  });
}

void Databases::set_hash_seed(uint64_t hash_seed) {
  hash_seed_ = hash_seed;
  for (const auto& keyspace : all_) {
    if (keyspace != nullptr) keyspace->set_hash_seed(hash_seed);
  }
}

size_t Databases::size() const {
  size_t keys = 0;
  for_each([&](uint32_t, const Keyspace& keyspace) { keys += keyspace.size(); });
  return keys;
}

size_t Databases::size_with_expiry() const {
  size_t keys = 0;
  for_each([&](uint32_t, const Keyspace& keyspace) { keys += keyspace.size_with_expiry(); });
  return keys;
}

size_t Databases::fields_with_expiry() const {
  size_t fields = 0;
  for_each([&](uint32_t, const Keyspace& keyspace) { fields += keyspace.fields_with_expiry(); });
  return fields;
}

TimeMs Databases::earliest_expiry() const {
  TimeMs earliest = kNoExpiry;
  for_each([&](uint32_t, const Keyspace& keyspace) {
    for (const TimeMs expiry : {keyspace.earliest_expiry(), keyspace.earliest_field_expiry()}) {
      if (expiry == kNoExpiry) continue;
      earliest = earliest == kNoExpiry ? expiry : std::min(earliest, expiry);
    }
  });
  return earliest;
}

size_t Databases::expire_due(TimeMs now, size_t limit, const OnExpired& on_expired,
                             const Keyspace::Spared& spared) {
  size_t expired = 0;
  for (uint32_t number = 0; number < all_.size(); ++number) {
    if (all_[number] == nullptr || !is_due(all_[number]->earliest_expiry(), now)) continue;
    expired += all_[number]->expire_due(
        now, limit - expired,
        [&](std::string_view key) {
          if (on_expired) on_expired(number, key);
        },
        spared);
    // The order of the deletions must not depend on how many keys were set aside before.
    if (is_due(all_[number]->earliest_expiry(), now)) break;
  }
  return expired;
}

void Databases::expire_due_fields(TimeMs now, size_t limit, const OnExpiredFields& on_expired,
                                  const Keyspace::Spared& spared) {
  for (uint32_t number = 0; number < all_.size(); ++number) {
    if (all_[number] == nullptr) continue;
    limit -= all_[number]->expire_due_fields(
        now, limit, [&](const auto& fields) { on_expired(number, fields); }, spared);
    if (is_due(all_[number]->earliest_field_expiry(), now)) break;
  }
}

void Databases::resume_expiry() {
  for (const auto& keyspace : all_) {
    if (keyspace != nullptr) keyspace->resume_expiry();
  }
}

void Databases::begin_scan(ScanKind kind, const OnEntry& on_entry) {
  const auto shared = std::make_shared<const OnEntry>(on_entry);
  for (uint32_t number = 0; number < all_.size(); ++number) {
    if (all_[number] == nullptr || all_[number]->size() == 0) continue;
    all_[number]->begin_scan(kind,
                             [shared, number](const Entry& entry) { (*shared)(number, entry); });
  }
}

bool Databases::advance_scan(ScanKind kind, size_t entries) {
  const auto next = [&] {
    return std::ranges::find_if(all_, [kind](const auto& keyspace) {
      return keyspace != nullptr && keyspace->scan_active(kind);
    });
  };
  const auto running = next();
  if (running == all_.end()) return false;
  return (*running)->advance_scan(kind, entries) || next() != all_.end();
}

void Databases::abandon_scan(ScanKind kind) {
  for (const auto& keyspace : all_) {
    if (keyspace != nullptr) keyspace->abandon_scan(kind);
  }
}

bool Databases::can_begin_scan(ScanKind kind) const {
  return std::ranges::all_of(all_, [kind](const auto& keyspace) {
    return keyspace == nullptr || keyspace->can_begin_scan(kind);
  });
}

// Works on the first database that has work left, so that many databases do not lengthen a slice.
bool Databases::work_slice(size_t steps) {
  return std::ranges::any_of(all_, [steps](const auto& keyspace) {
    return keyspace != nullptr && keyspace->work_slice(steps);
  });
}

bool Databases::defragment(Relocator& relocator) {
  for (; defragmented_count_ < all_.size(); ++defragmented_count_) {
    const auto& keyspace = all_[defragmented_count_];
    if (keyspace != nullptr && keyspace->defragment(relocator)) return true;
  }
  defragmented_count_ = 0;
  return false;
}

void Databases::free_owed_garbage() {
  size_t owed = std::exchange(garbage_owed_, 0);
  for (const auto& keyspace : all_) {
    if (keyspace != nullptr) owed -= std::min(owed, keyspace->free_garbage(owed));
  }
}

Keyspace::Digest Databases::digest(TimeMs now) const {
  DigestSum sum(now);
  for_each([&](uint32_t number, const Keyspace& keyspace) {
    keyspace.for_each([&](const Entry& entry) { sum.add(entry, number); });
  });
  while (sum.work(std::numeric_limits<uint64_t>::max())) continue;
  return sum.sum();
}

}  // namespace raftkv::data
