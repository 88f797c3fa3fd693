#include "server/replica/effects/key_waits.h"

#include <algorithm>

namespace raftkv::server {

void KeyWaits::add(Session* session, uint64_t order, uint64_t deadline_us, data::Type type,
                   std::vector<PlacedKey> keys) {
  for (const PlacedKey& key : keys) {
    Line& line = lines_[type][key];
    line.awake.erase(order);
    line.asleep.insert(order);
  }
  deadlines_.emplace(deadline_us, order);
  waits_.insert_or_assign(order, Wait{session, deadline_us, type, std::move(keys)});
}

uint64_t KeyWaits::claim(data::Type type, std::vector<PlacedKey> keys) {
  const uint64_t order = next_order();
  for (const PlacedKey& key : keys) lines_[type][key].awake.insert(order);
  waits_.emplace(order, Wait{nullptr, UINT64_MAX, type, std::move(keys)});
  return order;
}

const KeyWaits::Line* KeyWaits::find(const PlacedKeyView& key, data::Type type) const {
  const auto lines = lines_.find(type);
  if (lines == lines_.end()) return nullptr;
  const auto line = lines->second.find(key);
  return line == lines->second.end() ? nullptr : &line->second;
}

void KeyWaits::leave_lines(uint64_t order, const Wait& wait) {
  Lines& lines = lines_[wait.type];
  for (const PlacedKey& key : wait.keys) {
    const auto at = lines.find(key);
    if (at == lines.end()) continue;  // the client named the key twice, or has left already
    at->second.asleep.erase(order);
    at->second.awake.erase(order);
    if (at->second.asleep.empty() && at->second.awake.empty()) lines.erase(at);
  }
}

void KeyWaits::remove(uint64_t order) {
  woken_.erase(order);
  const auto at = waits_.find(order);
  if (at == waits_.end()) return;
  const Wait wait = std::move(waits_.extract(at).mapped());
  leave_lines(order, wait);
  const bool slept = deadlines_.erase({wait.deadline_us, order}) != 0;
  if (slept) return;
  for (const PlacedKey& key : wait.keys) {
    const Line* line = find(key, wait.type);
    if (line != nullptr && !line->asleep.empty()) wake(*line->asleep.begin());
  }
}

void KeyWaits::wake(uint64_t order) {
  const Wait& wait = waits_.at(order);
  if (deadlines_.erase({wait.deadline_us, order}) == 0) return;
  woken_.emplace(order, wait.session);
  // Readers of a stream keep no place: each try may take any number of entries.
  if (wait.type == data::Type::kStream) return leave_lines(order, wait);
  for (const PlacedKey& key : wait.keys) {
    Line& line = lines_[wait.type][key];
    line.awake.insert(line.asleep.extract(order));
  }
}

bool KeyWaits::has_turn(uint64_t order, const PlacedKeyView& key, data::Type type,
                        uint64_t elements) const {
  const Line* line = find(key, type);
  if (line == nullptr) return true;
  if (!line->asleep.empty() && *line->asleep.begin() < order) return false;
  if (line->awake.size() - line->awake.count(order) < elements) return true;
  return *std::next(line->awake.begin(), static_cast<std::ptrdiff_t>(elements - 1)) >= order;
}

bool KeyWaits::only_claims_before(uint64_t order, const PlacedKeyView& key, data::Type type) const {
  const Line* line = find(key, type);
  if (line == nullptr) return true;
  if (!line->asleep.empty() && *line->asleep.begin() < order) return false;
  return std::all_of(line->awake.begin(), line->awake.lower_bound(order),
                     [this](uint64_t earlier) { return waits_.at(earlier).session == nullptr; });
}

void KeyWaits::touch(const PlacedKeyView& key, uint64_t elements, data::Type type) {
  for (uint64_t woken = 0; woken < elements; ++woken) {
    const Line* line = find(key, type);
    if (line == nullptr || line->asleep.empty()) return;
    const uint64_t first = *line->asleep.begin();
    if (line->awake.size() >= elements && *line->awake.rbegin() < first) return;
    wake(first);
  }
}

std::string KeyWaits::name_of(std::string_view key, std::string_view group) {
  return std::string(key).append(1, '\0').append(group);
}

// A key may have a name like that of a group. Then a client is woken for nothing, which does no
// harm.
void KeyWaits::touch_groups(const PlacedKeyView& key,
                            const std::function<uint64_t(std::string_view group)>& elements) {
  const std::string prefix = name_of(key.key, "");
  std::vector<PlacedKey> names;
  const Lines& lines = lines_[data::Type::kStream];
  for (auto at = lines.lower_bound(PlacedKeyView{key.database, prefix}); at != lines.end(); ++at) {
    if (at->first.database != key.database || !at->first.key.starts_with(prefix)) break;
    names.push_back(at->first);
  }
  for (const PlacedKey& name : names) touch(name, elements(name.key.substr(prefix.size())));
}

void KeyWaits::wake_due(uint64_t now_us) {
  while (next_deadline() <= now_us && !deadlines_.empty()) wake(deadlines_.begin()->second);
}

void KeyWaits::wake_all(const Reach& reach) {
  std::vector<uint64_t> all;
  for (const auto& [order, wait] : waits_) {
    if (reach.covers(wait.keys.front().database)) all.push_back(order);
  }
  for (const uint64_t order : all) wake(order);
}

std::vector<Session*> KeyWaits::take_woken() {
  std::vector<Session*> woken;
  for (const auto& [order, session] : woken_) woken.push_back(session);
  woken_.clear();
  return woken;
}

}  // namespace raftkv::server
