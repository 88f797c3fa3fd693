#include "server/replica/memory/evictions.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "server/replica/payload.h"

namespace raftkv::server {
namespace {

// At most so many keys are evicted at once. Choosing them takes about a millisecond.
constexpr size_t kKeysAtOnce = 1000;
constexpr size_t kNameBytesMax = size_t{64} << 10;
// Evicts a little more than is needed, so that not every write needs an eviction of its own.
constexpr uint64_t kAheadShare = 1000;
constexpr uint64_t kAheadBytesMax = size_t{16} << 10;

}  // namespace

MemoryBudget::Room Evictions::make_room(Growth& growth, const PlannedWrite* write) {
  using Room = MemoryBudget::Room;
  const Room room = memory_.room_for(growth);
  if (room == Room::kFits || !may_evict()) return room;
  const uint64_t limit = memory_.limits().smallest();
  if (growth.bytes > limit) return Room::kNone;
  // The write may need less than it seems.
  if (!memory_.begun() || (growth.holds == Growth::Holds::kNow && !memory_.known()))
    return Room::kUnclear;
  if (write != nullptr && memory_.is_large(growth)) {
    if (batches_.pending() || state_.applied_index() != consensus_.node().last_index())
      return Room::kUnclear;
    if (changes_nothing(state_, *write, consensus_.log_now_ms(), memory_.bears(growth))) {
      growth.bytes = 0;
      return Room::kFits;
    }
  }
  if (const size_t excess = memory_.excess(growth); excess != 0) {
    const auto spared = write != nullptr ? keys_used_by(*write) : std::vector<PlacedKeyView>();
    evict(excess + std::min(limit / kAheadShare, kAheadBytesMax), spared);
  }
  return memory_.room_by_eviction(growth);
}

void Evictions::evict_excess() {
  if (!state_.settings().eviction.evicts() || !dataset_.may_apply() || !memory_.begun() ||
      consensus_.ports().disk_full()) {
    return;
  }
  if (const size_t excess = memory_.excess({}); excess != 0) evict(excess);
}

// Evicts keys that take at least `bytes`, if there are enough of them and it does not take long.
void Evictions::evict(size_t bytes, std::span<const PlacedKeyView> spared) {
  size_t freed = 0;
  size_t names = 0;
  std::string commands;
  for (size_t keys = 0; freed < bytes && keys < kKeysAtOnce && names < kNameBytesMax; ++keys) {
    const auto choice = evictor_.choose(consensus_.log_now_ms(), spared);
    if (!choice) break;
    freed += choice->bytes;
    names += choice->key.size();
    add_eviction(*choice, commands);
  }
  // Scripts that wait could use up their extra memory before these keys are gone. An entry before
  // them delays them, so a small excess is left for later.
  if (!commands.empty()) batches_.add_own_writes(commands, /*urgent=*/memory_.far_exceeded());
  memory_.set_leaving(evictor_.leaving_bytes());
}

void Evictions::add_eviction(const Evictor::Choice& choice, std::string& commands) {
  const std::string_view words[] = {kEvictCommand,
                                    eviction_scope(state_.settings().eviction.policy), choice.key};
  append_command(commands, words, choice.database);
}

void Evictions::applied(std::string_view commands) {
  const size_t before = evictor_.leaving_bytes();
  for_each_command(commands, [this](const CommandSpec&, Args args, uint32_t database) {
    evictor_.applied({database, args[2]});
  });
  batches_.first_in_log().evicted += before - evictor_.leaving_bytes();
  memory_.set_leaving(evictor_.leaving_bytes());
}

void Evictions::stop_leading() {
  evictor_.forget();
  memory_.set_leaving(0);
}

}  // namespace raftkv::server
