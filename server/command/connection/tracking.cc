#include "server/command/connection/tracking.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <span>
#include <utility>

#include "base/memory_ceiling.h"
#include "server/command/acl/user.h"

namespace raftkv::server {
namespace {

// The tracking table may take this many bytes times the limit of keys. Without a limit in bytes,
// long key names, and keys that many clients cache, could take any amount of memory.
constexpr size_t kBytesPerKey = 256;

size_t tracked_key_bytes(std::string_view key, size_t clients) {
  return key.size() + clients * sizeof(uint64_t);
}

constexpr uint64_t kNoAuthor = UINT64_MAX;

// Some of the changed keys, for the BCAST clients that get the same ones.
struct KeyList {
  std::optional<std::string> encoded{};  // empty if there are none
  PushMessage message{};
};

}  // namespace

const Tracker* Tracking::start(uint64_t id, Subscriber& client, const TrackingOptions& options,
                               Subscriber* redirect,
                               const std::vector<std::string_view>& prefixes) {
  Tracker& tracker = trackers_[id];
  tracker.id = id;
  tracker.client = &client;
  tracker.options = options;
  tracker.redirect_broken = false;
  if (redirect != nullptr) redirects_[options.redirect] = redirect;
  if (!options.broadcast) return &tracker;
  const auto add = [&](std::string_view prefix) {
    const MemoryCeiling::UninterruptibleScope uninterruptible(prefix.size());
    const HeapMeter own;
    if (!tracker.prefixes.emplace(prefix).second) return;
    const size_t own_bytes = own.growth();
    const HeapMeter shared;
    const auto [at, fresh] = prefixes_.try_emplace(std::string(prefix));
    at->second.clients.insert(id);
    if (fresh) {
      prefix_tree_.add(prefix);
      at->second.bytes = shared.growth();
    }
    tracker.prefix_bytes += own_bytes + at->second.bytes;
  };
  if (prefixes.empty()) add("");
  for (const std::string_view prefix : prefixes) add(prefix);
  return &tracker;
}

void Tracking::remove_prefixes(const Tracker& tracker) {
  for (const std::string& prefix : tracker.prefixes) {
    const auto at = prefixes_.find(prefix);
    at->second.clients.erase(tracker.id);
    if (!at->second.clients.empty()) continue;
    prefixes_.erase(at);
    prefix_tree_.remove(prefix);
  }
}

// Leaves the client's id in keys_ until those keys are invalidated, because finding them would take
// a scan of the whole table.
void Tracking::stop(uint64_t id) {
  const auto at = trackers_.find(id);
  if (at == trackers_.end()) return;
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  remove_prefixes(at->second);
  trackers_.erase(at);
  if (!trackers_.empty()) return;
  keys_.clear();
  keys_oldest_first_.clear();
  key_client_pairs_ = bytes_ = 0;
}

void Tracking::on_disconnect(uint64_t id) {
  stop(id);
  redirects_.erase(id);
}

void Tracking::remember(const Tracker& tracker, std::string_view key) {
  auto at = keys_.find(key);
  if (at == keys_.end()) {
    keys_oldest_first_.push_back({std::string(key), {}});
    at = keys_.emplace(keys_oldest_first_.back().key, std::prev(keys_oldest_first_.end())).first;
    bytes_ += tracked_key_bytes(key, 0);
  }
  std::vector<uint64_t>& clients = at->second->clients;
  const auto position = std::ranges::lower_bound(clients, tracker.id);
  if (position != clients.end() && *position == tracker.id) return;
  clients.insert(position, tracker.id);
  ++key_client_pairs_;
  bytes_ += sizeof(uint64_t);
  enforce_limit();
}

void Tracking::set_keys_max(uint64_t keys) {
  keys_max_ = keys;
  enforce_limit();
}

void Tracking::enforce_limit() {
  if (keys_max_ == 0) return;
  while (!keys_oldest_first_.empty() &&
         (keys_.size() > keys_max_ || bytes_ / kBytesPerKey > keys_max_)) {
    forget(keys_oldest_first_.begin(), 0);
  }
}

void Tracking::forget(Keys::iterator at, uint64_t by) {
  keys_.erase(at->key);
  Keys kept;
  kept.splice(kept.begin(), keys_oldest_first_, at);
  key_client_pairs_ -= at->clients.size();
  bytes_ -= tracked_key_bytes(at->key, at->clients.size());
  resp::ReplyBuffer buffer;
  resp::ReplyWriter(buffer).array(1);
  resp::ReplyWriter(buffer).bulk(at->key);
  PushMessage keys{buffer.text()};
  for (const uint64_t id : at->clients) {
    const auto tracker = trackers_.find(id);
    if (tracker == trackers_.end() || tracker->second.options.broadcast) continue;
    if (tracker->second.options.no_loop && id == by) continue;
    send(tracker->second, &keys);
  }
}

void Tracking::changed(std::string_view key, uint64_t by) {
  if (!prefixes_.empty() && ns_left_ != 0) record_for_prefixes(key, by);
  const auto at = keys_.find(key);
  if (at != keys_.end()) forget(at->second, by);
}

void Tracking::record_for_prefixes(std::string_view key, uint64_t by) {
  // One entry may change a million keys, and each may have many prefixes.
  constexpr size_t kChangedBytesMax = size_t{4} << 20;
  const auto lengths = prefix_tree_.matching_prefix_lengths(key);
  if (!spend(lengths.size())) return;
  if (key.size() * lengths.size() > kChangedBytesMax) {
    // A copy for each prefix could take all memory, so the clients of all get one message now.
    Prefix all;
    all.changed.emplace(key, by);
    for (const size_t length : lengths) {
      const auto& clients = prefixes_.find(key.substr(0, length))->second.clients;
      all.clients.insert(clients.begin(), clients.end());
    }
    return broadcast(all);
  }
  for (const size_t length : lengths) {
    const auto at = prefixes_.find(key.substr(0, length));
    at->second.changed.insert_or_assign(std::string(key), by);
    changed_prefixes_.insert(at->first);
    changed_bytes_ += tracked_key_bytes(key, 0);
  }
  if (changed_bytes_ > kChangedBytesMax) broadcast();
}

void Tracking::broadcast() {
  changed_bytes_ = 0;
  for (const std::string& name : std::exchange(changed_prefixes_, {})) {
    const auto at = prefixes_.find(name);
    if (at == prefixes_.end()) continue;
    broadcast(at->second);
    at->second.changed.clear();
  }
}

bool Tracking::spend(size_t count) {
  ns_left_ -= std::min(ns_left_, count * kPushCostNs);
  return ns_left_ != 0;
}

void Tracking::end_turn(uint64_t ns) {
  if (active()) broadcast();
  if (std::exchange(ns_left_, UINT64_MAX) == 0) all_changed();
  ns_left_ = ns;
}

// Sends the prefix's changed keys to its BCAST clients. The keys are encoded once; for a NOLOOP
// client, the byte ranges of the keys that it changed itself are left out. Other clients with the
// same rights share one message.
void Tracking::broadcast(const Prefix& prefix) {
  if (!spend(prefix.clients.size())) return;
  struct Span {
    size_t begin = 0;
    size_t end = 0;
  };
  resp::ReplyBuffer buffer;
  std::unordered_map<uint64_t, std::vector<Span>> spans_by_author;
  for (const auto& [key, author] : prefix.changed) {
    const size_t begin = buffer.text().size();
    resp::ReplyWriter(buffer).bulk(key);
    spans_by_author[author].push_back({begin, buffer.text().size()});
  }
  const std::string_view keys = buffer.text();
  const auto encode_without = [&](std::span<const Span> left_out) {
    if (left_out.size() == prefix.changed.size()) return std::string();
    std::string encoded = fmt::format("*{}\r\n", prefix.changed.size() - left_out.size());
    size_t from = 0;
    for (const Span& span : left_out) {
      encoded += keys.substr(from, span.begin - from);
      from = span.end;
    }
    return encoded += keys.substr(from);
  };
  std::map<const acl::User*, KeyList> shared;  // null: for users that may read all keys
  for (const uint64_t id : prefix.clients) {
    Tracker& tracker = trackers_.at(id);
    const acl::User* user = tracker.options.user ? tracker.options.user() : nullptr;
    if (user == nullptr && tracker.options.user) continue;
    if (user != nullptr && std::ranges::any_of(user->selectors(), &acl::Selector::reads_all_keys))
      user = nullptr;
    const bool is_author = tracker.options.no_loop && spans_by_author.contains(id);
    KeyList own;
    KeyList& list = is_author ? own : shared[user];
    if (!list.encoded) {
      if (!spend(prefix.changed.size())) return;
      const std::span<const Span> left_out = is_author ? spans_by_author[id] : std::span<Span>();
      list.encoded = user == nullptr ? encode_without(left_out)
                                     : encode_readable(prefix, *user, is_author ? id : kNoAuthor);
      list.message.bytes = *list.encoded;
    }
    if (!list.encoded->empty()) send(tracker, &list.message);
  }
}

// Empty if `user` may read none of the changed keys. Those of `author` are left out.
std::string Tracking::encode_readable(const Prefix& prefix, const acl::User& user,
                                      uint64_t author) {
  resp::ReplyBuffer buffer;
  size_t count = 0;
  for (const auto& [key, by] : prefix.changed) {
    const auto reads = [&key](const acl::Selector& one) {
      return one.permits_key(key, acl::kMayRead);
    };
    if (by == author || std::ranges::none_of(user.selectors(), reads)) continue;
    resp::ReplyWriter(buffer).bulk(key);
    ++count;
  }
  return count == 0 ? "" : fmt::format("*{}\r\n{}", count, buffer.text());
}

void Tracking::all_changed() {
  if (!spend(trackers_.size())) return;
  if (!keys_.empty()) keys_.clear();  // even an empty table would clear all its buckets
  keys_oldest_first_.clear();
  key_client_pairs_ = bytes_ = 0;
  for (auto& [id, tracker] : trackers_) send(tracker, nullptr);
}

void Tracking::send(Tracker& tracker, PushMessage* keys) {
  Subscriber* to = tracker.client;
  const uint64_t redirect = tracker.options.redirect;
  if (redirect != 0) {
    const auto at = redirects_.find(redirect);
    if (at == redirects_.end()) {
      tracker.redirect_broken = true;
      if (to->push_protocol() != resp::Protocol::kResp3) return;
      resp::ReplyBuffer buffer;
      resp::ReplyWriter message(buffer, resp::Protocol::kResp3);
      message.push(2);
      message.bulk("tracking-redir-broken");
      message.integer(static_cast<int64_t>(redirect));
      return to->push_copy(buffer.text());
    }
    to = at->second;
  }
  resp::ReplyBuffer buffer;
  resp::ReplyWriter message(buffer, to->push_protocol());
  if (to->push_protocol() == resp::Protocol::kResp3) {
    message.push(2);
    message.bulk("invalidate");
  } else if (redirect != 0 && to->subscribed_to_any()) {
    message.push(3);
    message.bulk("message");
    message.bulk("__redis__:invalidate");
  } else {
    return;  // a RESP2 client without subscriptions would take the message for a reply
  }
  if (keys == nullptr) message.null();
  to->push_copy(buffer.text());
  if (keys != nullptr) to->push(*keys);
}

}  // namespace raftkv::server
