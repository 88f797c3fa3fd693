// The byte format of the table of sessions, for snapshots and digests.
//
//   table   := version (1 byte), if that is 2 (cluster version 4): proxy writes,
//              last id, bytes_max, number of sessions, session*
//   session := id, ttl_us, used_us, protocol, replies_max, reply_bytes_max, executed, acked, next,
//              owner,
//              number of gaps, (first, last)*                  in order
//              number of refused ranges, (first, last)*        in order
//              number of replies, (sequence, length, bytes)*   in the order of execution
//              if `protocol` includes kProxySessionFlag (cluster version 3): proxy key,
//              number of receipts, (connection, end, first, length, bytes)*
//
// All numbers are varints. Snapshots have a checksum, so decode() does not look for damage. It
// checks that the code could have made such a table, because the code relies on that.
#include <xxhash.h>

#include <fmt/format.h>

#include "base/check.h"
#include "base/wire.h"
#include "server/replica/state/once_table.h"

namespace raftkv::server {

namespace {

constexpr char kVersion = 1;
constexpr char kVersionWithProxyWrites = 2;
constexpr uint64_t kProxySessionFlag = 16;
constexpr uint64_t kSequenceMax = INT64_MAX;  // the largest that admission accepts

std::unexpected<Error> damaged_sessions_error(std::string_view what) {
  return std::unexpected<Error>(fmt::format("the session table is damaged: {}", what));
}

}  // namespace

std::string OnceTable::encode_head() const {
  std::string out(1, proxy_writes_ != 0 ? kVersionWithProxyWrites : kVersion);
  if (proxy_writes_ != 0) put_varint(out, proxy_writes_);
  put_varint(out, last_id_);
  put_varint(out, bytes_max_);
  put_varint(out, sessions_.size());
  return out;
}

void OnceTable::OnceSession::encode(uint64_t id, std::string& out) const {
  const uint64_t kind = static_cast<uint64_t>(protocol) | (proxy_key != 0 ? kProxySessionFlag : 0);
  for (const uint64_t number :
       {id, ttl_us, used_us, kind, replies_max, reply_bytes_max, executed, acked, next, owner}) {
    put_varint(out, number);
  }
  for (const Ranges* ranges : {&gaps, &refused}) {
    put_varint(out, ranges->size());
    for (const auto& [first, last] : *ranges) {
      put_varint(out, first);
      put_varint(out, last);
    }
  }
  put_varint(out, replies.size());
  for (const CachedReply& kept : replies) {
    put_varint(out, kept.sequence);
    put_varint(out, kept.reply.size());
    out.append(kept.reply);
  }
  if (proxy_key == 0) return;
  put_varint(out, proxy_key);
  put_varint(out, receipts.size());
  for (const auto& [key, receipt] : receipts) {
    for (const uint64_t number : {key.first, key.second, receipt.first}) put_varint(out, number);
    put_text(out, receipt.frames);
  }
}

std::string OnceTable::encode() const {
  std::string out = encode_head();
  for (const auto& [id, session] : sessions_) session.encode(id, out);
  return out;
}

// --- in slices ------------------------------------------------------------------------------

void OnceTable::begin_scan(Take take) {
  RAFTKV_CHECK(scan_sink_ == nullptr, "a scan of the sessions is already running");
  scan_sink_ = std::move(take);
  ++scans_;
  scan_last_id_ = last_id_;
  scan_cursor_ = 0;
  scan_sink_(encode_head());
}

// Writes the session to the running scan, if that has not passed it yet. Sessions that were opened
// after the scan began have higher numbers than scan_last_id_.
void OnceTable::before_change(SessionEntry& session) {
  if (scan_sink_ == nullptr || session.first > scan_last_id_ || session.first <= scan_cursor_)
    return;
  if (std::exchange(session.second.last_scan, scans_) == scans_) return;
  std::string bytes;
  session.second.encode(session.first, bytes);
  scan_sink_(bytes);
}

bool OnceTable::advance_scan(size_t steps) {
  RAFTKV_CHECK(scan_sink_ != nullptr, "no scan is running");
  size_t done = 0;
  for (auto at = sessions_.upper_bound(scan_cursor_);
       at != sessions_.end() && at->first <= scan_last_id_; ++at) {
    if (done >= steps) return true;
    done += 1 + at->second.replies.size();
    before_change(*at);
    scan_cursor_ = at->first;
  }
  abandon_scan();
  return false;
}

// --- reading --------------------------------------------------------------------------------

Result<OnceTable::OnceSession> OnceTable::OnceSession::decode(WireReader& reader) {
  OnceSession session;
  session.ttl_us = reader.varint("ttl_us");
  session.used_us = reader.varint("used_us");
  const uint64_t kind = reader.varint("protocol");
  session.protocol = static_cast<resp::Protocol>(kind & ~kProxySessionFlag);
  session.replies_max = reader.varint("replies_max");
  session.reply_bytes_max = reader.varint("reply_bytes_max");
  session.executed = reader.varint("executed");
  session.acked = reader.varint("acked");
  session.next = reader.varint("next");
  session.owner = reader.varint("owner");
  if (session.protocol != resp::Protocol::kResp2 && session.protocol != resp::Protocol::kResp3) {
    return damaged_sessions_error("unknown protocol version");
  }
  if (session.acked == 0 || session.acked > session.next || session.next > kSequenceMax + 1) {
    return damaged_sessions_error("inconsistent sequence number bounds");
  }
  for (Ranges* ranges : {&session.gaps, &session.refused}) {
    uint64_t free_from = session.acked;
    for (uint64_t count = reader.varint("count"); count > 0 && !reader.failed(); --count) {
      const uint64_t first = reader.varint("first");
      const uint64_t last = reader.varint("last");
      if (first < free_from || last < first || last >= session.next)
        return damaged_sessions_error("invalid sequence number gap");
      ranges->emplace_hint(ranges->end(), first, last);
      free_from = last + (ranges == &session.gaps ? 2 : 1);
    }
  }
  for (uint64_t replies = reader.varint("replies"); replies > 0 && !reader.failed(); --replies) {
    const uint64_t sequence = reader.varint("sequence");
    const std::string_view reply = reader.text("reply");
    if (sequence < session.acked || !session.was_executed(sequence)) {
      return damaged_sessions_error("reply stored for a command that was not executed");
    }
    session.replies.push_back({sequence, std::string(reply)});
    session.reply_bytes += reply.size();
    if (!session.by_sequence.emplace(sequence, std::prev(session.replies.end())).second) {
      return damaged_sessions_error("duplicate reply for a command");
    }
  }
  if (std::max(session.gaps.size(), session.refused.size()) > kGapsMax ||
      session.replies.size() > session.replies_max ||
      session.reply_bytes > session.reply_bytes_max) {
    return damaged_sessions_error("a session exceeds its limits");
  }
  if ((kind & kProxySessionFlag) != 0) RAFTKV_TRY(session.decode_receipts(reader));
  return session;
}

Result<> OnceTable::OnceSession::decode_receipts(WireReader& reader) {
  proxy_key = reader.varint("proxy_key");
  if (proxy_key == 0) return damaged_sessions_error("invalid proxy key");
  for (uint64_t count = reader.varint("receipts"); count > 0 && !reader.failed(); --count) {
    const ReceiptKey key{reader.varint("connection"), reader.varint("end")};
    Receipt receipt{reader.varint("first"), std::string(reader.text("frames"))};
    receipt_bytes += receipt.memory();
    if (receipt.first >= key.second || !receipts.emplace(key, std::move(receipt)).second)
      return damaged_sessions_error("invalid receipt");
  }
  return {};
}

Result<OnceTable> OnceTable::decode(std::string_view bytes) {
  if (bytes.empty()) return damaged_sessions_error("the data is empty");
  if (bytes.front() != kVersion && bytes.front() != kVersionWithProxyWrites) {
    return std::unexpected(
        fmt::format("the session table has format version {}, but this release supports only "
                    "versions up to {}; upgrade this node",
                    static_cast<int>(bytes.front()), static_cast<int>(kVersionWithProxyWrites)));
  }
  OnceTable table;
  WireReader reader(bytes.substr(1));
  if (bytes.front() == kVersionWithProxyWrites) table.proxy_writes_ = reader.varint("proxy_writes");
  table.last_id_ = reader.varint("last_id");
  table.bytes_max_ = reader.varint("bytes_max");
  for (uint64_t count = reader.varint("count"); count > 0 && !reader.failed(); --count) {
    const uint64_t id = reader.varint("id");
    auto session = OnceSession::decode(reader);
    if (reader.failed()) break;
    if (!session) return std::unexpected(std::move(session.error()));
    if (id == 0 || id > table.last_id_) return damaged_sessions_error("invalid session ID");
    const auto [at, added] = table.sessions_.try_emplace(id, *std::move(session));
    if (!added) return damaged_sessions_error("duplicate session ID");
    table.by_expiry_.insert(expiry_key_of(*at));
    if (!at->second.replies.empty()) table.sessions_with_replies_.insert(expiry_key_of(*at));
    table.bytes_ += at->second.memory();
    table.receipt_bytes_ += at->second.receipt_bytes;
    table.range_count_ += at->second.range_count();
    ++table.counts_by_owner_[at->second.owner];
    table.bind_proxy(*at, at->second.proxy_key);
  }
  if (reader.failed()) return damaged_sessions_error("the data is truncated");
  if (!reader.rest().empty()) return damaged_sessions_error("unexpected trailing bytes");
  return table;
}

data::Keyspace::Digest OnceTable::digest() const {
  const std::string bytes = encode();
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
