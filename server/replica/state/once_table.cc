#include "server/replica/state/once_table.h"

#include <xxhash.h>
#include <algorithm>
#include <iterator>

#include "base/check.h"
#include "base/shard/topology.h"
#include "server/command/core/login.h"

namespace raftkv::server {

namespace {

// The approximate size of the nodes of maps and lists, with the overhead of the allocator. Don't
// change these numbers. The limit of the table is checked with them, so they decide which replies
// are kept, and replicas of two releases would differ.
constexpr size_t kSessionBytes = 320;
constexpr size_t kReplyBytes = 128;
constexpr size_t kGapBytes = 64;

// A session may always have this many gaps. Further ones may take half of the table: unlike
// replies they can't be dropped, so one client could otherwise leave no room for other sessions.
constexpr size_t kGapsGuaranteed = 16;

// How many cached replies one command may drop to make room. Dropping blocks every replica's loop.
constexpr size_t kRepliesDroppedPerCommandMax = 1000;

bool ranges_contain(const std::map<uint64_t, uint64_t>& ranges, uint64_t number) {
  const auto above = ranges.upper_bound(number);
  return above != ranges.begin() && std::prev(above)->second >= number;
}

}  // namespace

// --- sessions ------------------------------------------------------------------------------------

uint64_t session_owner_for(std::string_view user, uint64_t user_id) {
  return user == acl::kDefaultUser ? 0 : XXH3_64bits_withSeed(user.data(), user.size(), user_id);
}

std::optional<uint64_t> OnceTable::open(const SessionOpenRecord& record, uint64_t now_us,
                                        uint32_t shard) {
  if (bytes_max_ != record.table_bytes_max) {
    data::record_undo(undo_, 0, [this, before = bytes_max_] { bytes_max_ = before; });
    bytes_max_ = record.table_bytes_max;
  }
  // An expired session must not take the place of a new one.
  if (sessions_.size() >= record.sessions_max) expire(now_us, 1);
  if (sessions_.size() >= record.sessions_max || !make_room(kSessionBytes)) return std::nullopt;
  uint64_t id = std::max(last_id_ + 1, now_us);
  if (shard != 0) id += (kShardsMax + shard - id % kShardsMax) % kShardsMax;
  data::record_undo(undo_, 0, [this, id, last_id = last_id_] {
    unlink(sessions_.find(id));
    last_id_ = last_id;
  });
  last_id_ = id;
  SessionEntry& added = *sessions_.try_emplace(id).first;
  OnceSession& session = added.second;
  session.ttl_us = record.ttl_s * 1'000'000;
  session.used_us = now_us;
  session.protocol = record.protocol;
  session.replies_max = record.replies_max;
  session.reply_bytes_max = record.reply_bytes_max;
  session.owner = record.owner;
  ++counts_by_owner_[session.owner];
  by_expiry_.insert(expiry_key_of(added));
  bytes_ += session.memory();
  return id;
}

std::optional<uint64_t> OnceTable::owner_of(uint64_t id) const {
  const auto at = sessions_.find(id);
  return at != sessions_.end() ? std::optional(at->second.owner) : std::nullopt;
}

size_t OnceTable::count_of(uint64_t owner) const {
  const auto at = counts_by_owner_.find(owner);
  return at != counts_by_owner_.end() ? at->second : 0;
}

void OnceTable::close_all_of(uint64_t owner) {
  size_t left = count_of(owner);
  for (auto next = sessions_.begin(); left != 0;) {
    const auto at = next++;
    if (at->second.owner != owner) continue;
    remove(at);
    --left;
  }
}

bool OnceTable::close(uint64_t id, uint64_t now_us) {
  const auto at = find_open(id, now_us);
  if (at == sessions_.end()) return false;
  remove(at);
  return true;
}

void OnceTable::expire(uint64_t now_us, size_t limit) {
  for (; limit > 0 && !by_expiry_.empty() && by_expiry_.begin()->first <= now_us; --limit) {
    remove(sessions_.find(by_expiry_.begin()->second));
  }
  make_room(0);
}

bool OnceTable::has_expired(uint64_t now_us) const {
  if (!by_expiry_.empty() && by_expiry_.begin()->first <= now_us) return true;
  return bytes_max_ != 0 && bytes_ > bytes_max_ && !sessions_with_replies_.empty();
}

// A session keeps its address while it is in the undo log, so earlier records may refer to it.
void OnceTable::remove(Sessions::iterator at) {
  before_change(*at);
  const size_t bytes = at->second.memory();
  data::record_undo(undo_, bytes,
                    [this, session = unlink(at)]() mutable { link(std::move(session)); });
}

void OnceTable::link(Sessions::node_type node) {
  const SessionEntry& session = *sessions_.insert(std::move(node)).position;
  by_expiry_.insert(expiry_key_of(session));
  if (!session.second.replies.empty()) sessions_with_replies_.insert(expiry_key_of(session));
  bytes_ += session.second.memory();
  receipt_bytes_ += session.second.receipt_bytes;
  range_count_ += session.second.range_count();
  ++counts_by_owner_[session.second.owner];
  if (session.second.proxy_key != 0) proxies_.emplace(session.second.proxy_key, session.first);
}

OnceTable::Sessions::node_type OnceTable::unlink(Sessions::iterator at) {
  by_expiry_.erase(expiry_key_of(*at));
  sessions_with_replies_.erase(expiry_key_of(*at));
  bytes_ -= at->second.memory();
  receipt_bytes_ -= at->second.receipt_bytes;
  range_count_ -= at->second.range_count();
  if (--counts_by_owner_[at->second.owner] == 0) counts_by_owner_.erase(at->second.owner);
  proxies_.erase({at->second.proxy_key, at->first});
  return sessions_.extract(at);
}

void OnceTable::save_counters_for_undo(SessionEntry& numbered) {
  const OnceSession& now = numbered.second;
  data::record_undo(undo_, 0,
                    [this, &numbered, used_us = now.used_us, executed = now.executed,
                     acked = now.acked, next = now.next] {
                      touch_session(numbered, used_us);
                      numbered.second.executed = executed;
                      numbered.second.acked = acked;
                      numbered.second.next = next;
                    });
}

// An expired session counts as closed, whether or not it has been removed yet.
OnceTable::Sessions::iterator OnceTable::find_open(uint64_t id, uint64_t now_us) {
  const auto at = sessions_.find(id);
  return at != sessions_.end() && at->second.expiry_us() <= now_us ? sessions_.end() : at;
}

void OnceTable::touch_session(SessionEntry& session, uint64_t now_us) {
  if (session.second.used_us == now_us) return;
  const ExpiryKey before = expiry_key_of(session);
  session.second.used_us = now_us;
  for (std::set<ExpiryKey>* index : {&by_expiry_, &sessions_with_replies_}) {
    auto node = index->extract(before);
    if (node.empty()) continue;
    node.value() = expiry_key_of(session);
    index->insert(std::move(node));
  }
}

size_t OnceTable::OnceSession::memory() const {
  return kSessionBytes + range_count() * kGapBytes + replies.size() * kReplyBytes + reply_bytes +
         receipt_bytes;
}

// True if the table may grow by `more` bytes. To make room, this drops replies: first those of the
// sessions that expire first, and of each session the oldest ones first.
bool OnceTable::make_room(size_t more) {
  if (bytes_max_ == 0 || bytes_ + more <= bytes_max_) return true;
  if (more > bytes_max_) return false;
  const size_t before = bytes_;
  for (size_t dropped = 0;
       dropped < kRepliesDroppedPerCommandMax && !sessions_with_replies_.empty(); ++dropped) {
    SessionEntry& session = *sessions_.find(sessions_with_replies_.begin()->second);
    before_change(session);
    drop_reply(session, session.second.replies.begin());
    if (bytes_ + more <= bytes_max_) return true;
  }
  // The limit was lowered, and the table shrinks step by step. It may grow only by what was dropped
  // now.
  return before - bytes_ >= more;
}

bool OnceTable::make_room_for_range(const Ranges& ranges) {
  const bool gaps_take_half = bytes_max_ != 0 && range_count_ * kGapBytes >= bytes_max_ / 2;
  return ranges.size() < (gaps_take_half ? kGapsGuaranteed : kGapsMax) && make_room(kGapBytes);
}

// --- commands ------------------------------------------------------------------------------------

bool OnceTable::is_duplicate(uint64_t id, uint64_t sequence) const {
  const auto at = sessions_.find(id);
  if (at == sessions_.end()) return false;
  return sequence < at->second.acked || at->second.was_executed(sequence);
}

OnceTable::Answer OnceTable::arrived(uint64_t id, uint64_t sequence, uint64_t lowest_needed,
                                     uint64_t now_us) {
  const auto at = find_open(id, now_us);
  if (at == sessions_.end()) return {};
  const OnceSession& session = at->second;
  before_change(*at);
  if (now_us != session.used_us || lowest_needed > session.acked) save_counters_for_undo(*at);
  touch_session(*at, now_us);
  acknowledge(*at, lowest_needed);
  Answer answer{.protocol = session.protocol,
                .acked = session.acked,
                .reply_bytes_max = session.reply_bytes_max};
  if (sequence < session.acked) {
    answer.verdict = Verdict::kAcked;
  } else if (!session.was_executed(sequence)) {
    const bool fits = !session.leaves_gap(sequence) || make_room_for_range(session.gaps);
    answer.verdict = fits ? Verdict::kFresh : Verdict::kTooManyGaps;
  } else if (session.was_refused(sequence)) {
    answer.verdict = Verdict::kRefused;
  } else if (const auto kept = session.by_sequence.find(sequence);
             kept != session.by_sequence.end()) {
    answer.verdict = Verdict::kKept;
    answer.reply = kept->second->reply;
  } else {
    answer.verdict = Verdict::kReplyGone;
  }
  return answer;
}

void OnceTable::executed(uint64_t id, uint64_t sequence, std::optional<std::string> reply) {
  const auto at = sessions_.find(id);
  RAFTKV_CHECK(at != sessions_.end(), "a command was executed in a session that does not exist");
  OnceSession& session = at->second;
  RAFTKV_CHECK(sequence >= session.acked && !session.was_executed(sequence),
               "a command of a session was executed twice");
  before_change(*at);
  save_counters_for_undo(*at);
  mark_executed(*at, sequence);
  ++session.executed;
  if (reply) cache_reply(*at, sequence, *std::move(reply));
}

OnceTable::Verdict OnceTable::refuse(uint64_t id, uint64_t sequence) {
  SessionEntry& numbered = *sessions_.find(id);
  Ranges& refused = numbered.second.refused;
  uint64_t first = sequence;
  if (numbered.second.was_refused(sequence - 1)) {
    first = std::prev(refused.lower_bound(sequence))->first;
  } else if (!make_room_for_range(refused)) {
    return Verdict::kTooManyGaps;
  }
  before_change(numbered);
  save_counters_for_undo(numbered);
  mark_executed(numbered, sequence);
  if (first != sequence) remove_range(refused, first);
  add_range(refused, first, sequence);
  return Verdict::kRefused;
}

bool OnceTable::OnceSession::was_executed(uint64_t sequence) const {
  return sequence < next && !ranges_contain(gaps, sequence);
}

bool OnceTable::OnceSession::was_refused(uint64_t sequence) const {
  return ranges_contain(refused, sequence);
}

// True if one more gap is left when `sequence` is executed now: before it, or because it splits the
// gap in which it lies.
bool OnceTable::OnceSession::leaves_gap(uint64_t sequence) const {
  if (sequence >= next) return sequence > next;
  const auto gap = std::prev(gaps.upper_bound(sequence));
  return gap->first != sequence && gap->second != sequence;
}

void OnceTable::mark_executed(SessionEntry& numbered, uint64_t sequence) {
  OnceSession& session = numbered.second;
  if (sequence >= session.next) {
    if (sequence > session.next) add_range(session.gaps, session.next, sequence - 1);
    session.next = sequence + 1;
  } else {
    const auto [first, last] = *std::prev(session.gaps.upper_bound(sequence));
    remove_range(session.gaps, first);
    if (first < sequence) add_range(session.gaps, first, sequence - 1);
    if (sequence < last) add_range(session.gaps, sequence + 1, last);
  }
}

void OnceTable::add_range(Ranges& ranges, uint64_t first, uint64_t last) {
  insert_range(ranges, first, last);
  data::record_undo(undo_, 0, [this, &ranges, first] { take_range(ranges, first); });
}

void OnceTable::remove_range(Ranges& ranges, uint64_t first) {
  const uint64_t last = take_range(ranges, first);
  data::record_undo(undo_, 0, [this, &ranges, first, last] { insert_range(ranges, first, last); });
}

void OnceTable::insert_range(Ranges& ranges, uint64_t first, uint64_t last) {
  ranges.emplace(first, last);
  bytes_ += kGapBytes;
  ++range_count_;
}

uint64_t OnceTable::take_range(Ranges& ranges, uint64_t first) {
  bytes_ -= kGapBytes;
  --range_count_;
  return ranges.extract(first).mapped();
}

// The client needs nothing below `lowest_needed` any more, so replies and gaps below that are
// forgotten.
void OnceTable::acknowledge(SessionEntry& numbered, uint64_t lowest_needed) {
  OnceSession& session = numbered.second;
  if (lowest_needed <= session.acked) return;
  session.acked = lowest_needed;
  session.next = std::max(session.next, lowest_needed);
  while (!session.by_sequence.empty() && session.by_sequence.begin()->first < lowest_needed) {
    drop_reply(numbered, session.by_sequence.begin()->second);
  }
  for (Ranges* ranges : {&session.gaps, &session.refused}) {
    while (!ranges->empty() && ranges->begin()->first < lowest_needed) {
      const auto [first, last] = *ranges->begin();
      remove_range(*ranges, first);
      if (last >= lowest_needed) add_range(*ranges, lowest_needed, last);
    }
  }
}

void OnceTable::cache_reply(SessionEntry& numbered, uint64_t sequence, std::string reply) {
  OnceSession& session = numbered.second;
  // A reply that can't be kept must not push out others.
  if (session.replies_max == 0 || reply.size() > session.reply_bytes_max) return;
  while (session.replies.size() >= session.replies_max ||
         session.reply_bytes + reply.size() > session.reply_bytes_max) {
    drop_reply(numbered, session.replies.begin());
  }
  if (!make_room(kReplyBytes + reply.size())) return;
  insert_reply(numbered, session.replies.end(), {sequence, std::move(reply)});
  data::record_undo(undo_, 0, [this, &numbered] {
    take_reply(numbered, std::prev(numbered.second.replies.end()));
  });
}

void OnceTable::drop_reply(SessionEntry& numbered, std::list<CachedReply>::iterator reply) {
  const auto behind = std::next(reply);
  const uint64_t next = behind == numbered.second.replies.end() ? 0 : behind->sequence;  // 0: none
  const size_t bytes = reply->reply.size();
  data::record_undo(
      undo_, bytes, [this, &numbered, next, kept = take_reply(numbered, reply)]() mutable {
        OnceSession& session = numbered.second;
        insert_reply(numbered, next == 0 ? session.replies.end() : session.by_sequence.at(next),
                     std::move(kept));
      });
}

void OnceTable::insert_reply(SessionEntry& numbered, std::list<CachedReply>::iterator before,
                             CachedReply reply) {
  OnceSession& session = numbered.second;
  if (session.replies.empty()) sessions_with_replies_.insert(expiry_key_of(numbered));
  bytes_ += kReplyBytes + reply.reply.size();
  session.reply_bytes += reply.reply.size();
  const auto at = session.replies.insert(before, std::move(reply));
  session.by_sequence.emplace(at->sequence, at);
}

OnceTable::CachedReply OnceTable::take_reply(SessionEntry& numbered,
                                             std::list<CachedReply>::iterator reply) {
  OnceSession& session = numbered.second;
  CachedReply kept = std::move(*reply);
  bytes_ -= kReplyBytes + kept.reply.size();
  session.reply_bytes -= kept.reply.size();
  session.by_sequence.erase(kept.sequence);
  session.replies.erase(reply);
  if (session.replies.empty()) sessions_with_replies_.erase(expiry_key_of(numbered));
  return kept;
}

std::vector<OnceTable::SessionInfo> OnceTable::list(uint64_t first_id, size_t limit,
                                                    uint64_t now_us) const {
  std::vector<SessionInfo> all;
  for (auto at = sessions_.lower_bound(first_id); at != sessions_.end() && all.size() < limit;
       ++at) {
    const OnceSession& session = at->second;
    if (session.expiry_us() <= now_us) continue;
    all.push_back({.id = at->first,
                   .ttl_us = session.ttl_us,
                   .used_us = session.used_us,
                   .executed = session.executed,
                   .acked = session.acked,
                   .next = session.next,
                   .replies = session.replies.size() + session.receipts.size(),
                   .reply_bytes = session.reply_bytes + session.receipt_bytes,
                   .protocol = session.protocol});
  }
  return all;
}

}  // namespace raftkv::server
