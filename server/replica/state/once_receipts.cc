// The part of the session table that serves sidecar proxies.
#include <algorithm>

#include "base/check.h"
#include "base/wire.h"
#include "resp/sidecar_protocol.h"
#include "server/replica/state/once_table.h"

namespace raftkv::server {

std::string ProxyRecord::encode() const {
  std::string out;
  for (const uint64_t number : {session, key, connection, acknowledged, first, end})
    put_varint(out, number);
  put_text(out, frames);
  return out;
}

ProxyRecord ProxyRecord::decode(std::string_view bytes) {
  WireReader reader(bytes);
  ProxyRecord record;
  for (uint64_t* number : {&record.session, &record.key, &record.connection, &record.acknowledged,
                           &record.first, &record.end})
    *number = reader.varint("a number");
  record.frames = reader.text("replies");
  RAFTKV_CHECK(!reader.failed(), "the log has a malformed record of a sidecar proxy");
  return record;
}

std::optional<OnceTable::ProxySession> OnceTable::proxy_session(uint64_t id) const {
  const auto at = sessions_.find(id);
  if (at == sessions_.end()) return std::nullopt;
  const OnceSession& session = at->second;
  return ProxySession{session.proxy_key,
                      session.used_us + std::min(session.ttl_us / 8, kProxyRenewalUs)};
}

bool OnceTable::apply(const ProxyRecord& record, uint64_t now_us) {
  const auto at = sessions_.find(record.session);
  if (at == sessions_.end()) return false;
  OnceSession& session = at->second;
  before_change(*at);
  if (record.key != 0) {
    save_counters_for_undo(*at);
    touch_session(*at, now_us);
    data::record_undo(undo_, 0,
                      [this, &entry = *at, key = session.proxy_key] { bind_proxy(entry, key); });
    bind_proxy(*at, record.key);
  }
  const ReceiptKey last_acknowledged{record.connection, record.acknowledged};
  for (auto next = session.receipts.lower_bound({record.connection, 0});
       next != session.receipts.end() && next->first <= last_acknowledged;) {
    const size_t bytes = next->second.memory();
    auto dropped = take_receipt(session, next++);
    data::record_undo(undo_, bytes, [this, &session, node = std::move(dropped)]() mutable {
      insert_receipt(session, node.key(), std::move(node.mapped()));
    });
  }
  if (record.first == record.end) return true;
  const ReceiptKey key{record.connection, record.end};
  if (session.receipts.contains(key) || !make_room(kReceiptBytes + record.frames.size()))
    return false;
  insert_receipt(session, key, {record.first, std::string(record.frames)});
  data::record_undo(undo_, 0,
                    [this, &session, key] { take_receipt(session, session.receipts.find(key)); });
  return true;
}

std::optional<std::string> OnceTable::stored_replies(uint64_t id, uint64_t connection,
                                                     uint64_t first) const {
  const Receipts& receipts = sessions_.at(id).receipts;
  std::string replies;
  for (auto at = receipts.upper_bound({connection, first});
       at != receipts.end() && at->first.first == connection; ++at) {
    // A gap remains if the record of a receipt was skipped as a poison command.
    if (at->second.first > first) return std::nullopt;
    std::string_view frames = at->second.frames;
    for (uint64_t number = at->second.first; number < first;) {
      const auto frame = resp::sidecar::peek_frame(frames);
      if (!frame) return std::nullopt;
      frames.remove_prefix(frame->size());
      if (frame->kind == resp::sidecar::FrameKind::kReply) ++number;
    }
    replies += frames;
    first = at->first.second;
  }
  return replies;
}

void OnceTable::count_proxy_write() {
  data::record_undo(undo_, 0, [this] { --proxy_writes_; });
  ++proxy_writes_;
}

void OnceTable::bind_proxy(SessionEntry& session, uint64_t key) {
  proxies_.erase({session.second.proxy_key, session.first});
  session.second.proxy_key = key;
  if (key != 0) proxies_.emplace(key, session.first);
}

void OnceTable::insert_receipt(OnceSession& session, ReceiptKey key, Receipt receipt) {
  for (size_t* total : {&bytes_, &receipt_bytes_, &session.receipt_bytes})
    *total += receipt.memory();
  session.receipts.emplace(key, std::move(receipt));
}

OnceTable::Receipts::node_type OnceTable::take_receipt(OnceSession& session,
                                                       Receipts::iterator receipt) {
  for (size_t* total : {&bytes_, &receipt_bytes_, &session.receipt_bytes})
    *total -= receipt->second.memory();
  return session.receipts.extract(receipt);
}

}  // namespace raftkv::server
