// The client sessions of RAFT.ONCE (Ongaro's thesis, 6.3): replicated state other than keys. It
// detects duplicates, so that a retry after a lost reply is not executed again. Main thread only.
//
// The result of a call depends only on the earlier calls, so all replicas agree. Times are those of
// log entries. The call that opens a session sets the limits.
//
// For each sequence number from `acked` on, a session knows whether the command was executed: all
// below `next` were, except those in `gaps`. Commands may be reordered: some of a pipeline may be
// refused before a change of leaders, and later ones accepted after it. The earlier ones are then
// not taken for duplicates. Only the last replies are kept. When the reply of a command is gone,
// the session still knows that the command was executed. The numbers that were refused because
// another shard has their slot are in `refused`. They are used up, but are never taken for
// executed.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/wire.h"
#include "resp/reply_writer.h"
#include "server/command/transaction/once_command.h"
#include "storage/data/keyspace.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

// SessionOpenRecord::owner for a user. Its id counts, so that a user does not get the sessions of
// a deleted one with the same name. The user `default` is 0.
uint64_t session_owner_for(std::string_view user, uint64_t user_id);

// A change to the session of a sidecar proxy, as RAFT.PROXY RECORD carries it in the log. A receipt
// holds the replies to consecutive requests of one client connection.
struct ProxyRecord {
  uint64_t session = 0;
  uint64_t key = 0;  // unless 0: renews the session, and binds it to the proxy with this key
  uint64_t connection = 0;
  uint64_t acknowledged = 0;  // drops the connection's receipts that end at or before this request
  uint64_t first = 0;         // unless equal to `end`: adds a receipt for the requests [first, end)
  uint64_t end = 0;
  std::string_view frames{};  // see resp/sidecar_protocol.h

  std::string encode() const;
  // Aborts the process if the bytes are malformed.
  static ProxyRecord decode(std::string_view bytes);
};

class OnceTable final : public storage::SnapshotPart {
 public:
  OnceTable() = default;
  OnceTable(OnceTable&&) = default;
  OnceTable& operator=(OnceTable&&) = default;

  // While `undo` is recording, each change adds a record to it, which refers to this object.
  void set_undo_log(data::UndoLog* undo) { undo_ = undo; }

  // How many ranges of numbers a client may skip in one session. This must be the same on all
  // replicas, because it decides what is executed.
  static constexpr size_t kGapsMax = 1024;

  // --- sessions --------------------------------------------------------------------------------

  // Opens a session and returns its number. Nothing if `sessions_max` are open already, or if the
  // table has no room for it. From now on `table_bytes_max` limits the table. Numbers grow, and are
  // at least the current time in microseconds. So the number of a session in another cluster, or
  // from before this cluster's data was wiped, is not taken for one of ours. Unless `shard` is
  // 0, the number is congruent to it modulo kShardsMax, so no two shards give out the same.
  std::optional<uint64_t> open(const SessionOpenRecord& record, uint64_t now_us,
                               uint32_t shard = 0);
  // False if the session was not open.
  bool close(uint64_t id, uint64_t now_us);
  // SessionOpenRecord::owner; nothing if there is no such session.
  std::optional<uint64_t> owner_of(uint64_t id) const;
  size_t count_of(uint64_t owner) const;
  void close_all_of(uint64_t owner);
  // Removes at most `limit` expired sessions, the earliest first. The others only take memory,
  // because no client can use them. If the limit of the table was lowered, this also drops some
  // replies.
  void expire(uint64_t now_us, size_t limit);
  // True if expire() would change anything.
  bool has_expired(uint64_t now_us) const;

  // --- commands --------------------------------------------------------------------------------

  enum class Verdict : uint8_t {
    kFresh,      // execute it, then call executed()
    kKept,       // it was executed; `reply` is its reply
    kReplyGone,  // it was executed; its reply is not kept any more
    kRefused,    // see refuse()
    kAcked,      // its client has said that it won't ask for it again; nothing is known any more
    kTooManyGaps,
    kNoSession,
  };
  struct Answer {
    Verdict verdict = Verdict::kNoSession;
    resp::Protocol protocol = resp::Protocol::kResp2;  // of the session's replies
    std::string_view reply{};                          // of kKept; valid until the next change
    uint64_t acked = 0;                                // of kAcked: the lowest number that is known
    uint64_t reply_bytes_max = 0;                      // of kFresh: a longer reply is not kept
  };
  // True if the command can never be executed again: it was executed or acknowledged.
  bool is_duplicate(uint64_t id, uint64_t sequence) const;
  // A command has arrived. Its client needs nothing below `lowest_needed` any more (0: it did not
  // say).
  Answer arrived(uint64_t id, uint64_t sequence, uint64_t lowest_needed, uint64_t now_us);
  // Call this after kFresh, before any other call: the command was executed, with this reply, which
  // may be an error. Nothing: the reply is longer than reply_bytes_max.
  void executed(uint64_t id, uint64_t sequence, std::optional<std::string> reply);
  // Call this instead if another shard has the command's slot. Returns kRefused, as do all retries;
  // or kTooManyGaps if there is no room to record that, and then the number stays unused.
  Verdict refuse(uint64_t id, uint64_t sequence);

  // --- sidecar proxies (once_receipts.cc) -------------------------------------------------------

  // The overhead of a receipt. It decides whether one fits, so it must not change.
  static constexpr size_t kReceiptBytes = 96;
  // A running proxy's session is renewed after this time, or after an eighth of its TTL if less.
  static constexpr uint64_t kProxyRenewalUs = 15'000'000;
  struct ProxySession {
    uint64_t key = 0;  // 0: no proxy has bound the session
    uint64_t renewal_due_us = 0;
  };
  // Also finds a session that has expired, because its receipts are complete until it is removed.
  std::optional<ProxySession> proxy_session(uint64_t id) const;
  // False if the receipt could not be added. Receipts are never evicted: the absence of one proves
  // that a request has not taken effect.
  bool apply(const ProxyRecord& record, uint64_t now_us);
  // The frames of all stored replies from request `first` on; nothing if some are missing. The
  // session must exist.
  std::optional<std::string> stored_replies(uint64_t id, uint64_t connection, uint64_t first) const;
  // The key and the session number of each proxy.
  const std::set<std::pair<uint64_t, uint64_t>>& proxies() const { return proxies_; }
  // The renewals and receipts since cluster version 4, including those of closed sessions.
  uint64_t proxy_writes() const { return proxy_writes_; }
  void count_proxy_write();
  // The part of bytes() that receipts take.
  size_t receipt_bytes() const { return receipt_bytes_; }

  // --- statistics ------------------------------------------------------------------------------

  struct SessionInfo {
    uint64_t id = 0;
    uint64_t ttl_us = 0;
    uint64_t used_us = 0;  // when a command last came, by the log's clock
    uint64_t executed = 0;
    uint64_t acked = 0;
    uint64_t next = 0;  // higher than all numbers that were executed
    size_t replies = 0;
    size_t reply_bytes = 0;
    resp::Protocol protocol = resp::Protocol::kResp2;
  };
  // The sessions that are open at `now_us`, by number, from `first_id` on; at most `limit`.
  std::vector<SessionInfo> list(uint64_t first_id, size_t limit, uint64_t now_us) const;
  static constexpr size_t kListedMax = 1000;
  // Includes expired sessions that are not removed yet.
  size_t count() const { return sessions_.size(); }
  // About how much memory the table takes.
  size_t bytes() const { return bytes_; }
  // 0: no limit, because no log entry has set one.
  size_t bytes_max() const { return bytes_max_; }

  // --- snapshots -------------------------------------------------------------------------------

  static constexpr std::string_view kName = "sessions";
  std::string_view name() const override { return kName; }
  // The bytes are those of encode(), with the sessions in another order.
  void begin_scan(Take take) override;
  bool advance_scan(size_t steps) override;
  void abandon_scan() override { scan_sink_ = nullptr; }

  // The whole table at once. Equal tables give equal bytes.
  std::string encode() const;
  // The error says what is wrong with the bytes.
  static Result<OnceTable> decode(std::string_view bytes);
  // Equal on two replicas if their tables are equal, and practically never otherwise.
  data::Keyspace::Digest digest() const;

 private:
  struct CachedReply {
    uint64_t sequence = 0;
    std::string reply;
  };

  struct Receipt {
    uint64_t first = 0;
    std::string frames;

    size_t memory() const { return kReceiptBytes + frames.size(); }
  };
  using ReceiptKey = std::pair<uint64_t, uint64_t>;  // ProxyRecord::connection and end
  using Receipts = std::map<ReceiptKey, Receipt>;

  using Ranges = std::map<uint64_t, uint64_t>;  // first -> last, both included

  struct OnceSession {
    uint64_t ttl_us = 0;
    uint64_t used_us = 0;
    resp::Protocol protocol = resp::Protocol::kResp2;
    uint64_t replies_max = 0;
    uint64_t reply_bytes_max = 0;
    uint64_t owner = 0;
    uint64_t executed = 0;
    uint64_t acked = 1;
    uint64_t next = 1;
    Ranges gaps;  // they do not touch
    Ranges refused;
    std::list<CachedReply> replies;  // in the order of execution
    std::map<uint64_t, std::list<CachedReply>::iterator> by_sequence;
    size_t reply_bytes = 0;
    uint64_t proxy_key = 0;
    Receipts receipts;
    size_t receipt_bytes = 0;
    uint64_t last_scan = 0;  // the last scan that has written it

    uint64_t expiry_us() const { return used_us + ttl_us; }
    bool was_executed(uint64_t sequence) const;
    bool was_refused(uint64_t sequence) const;
    size_t range_count() const { return gaps.size() + refused.size(); }
    bool leaves_gap(uint64_t sequence) const;
    size_t memory() const;
    // once_encoding.cc. decode() reads what follows the id.
    void encode(uint64_t id, std::string& out) const;
    static Result<OnceSession> decode(WireReader& reader);
    Result<> decode_receipts(WireReader& reader);
  };
  using Sessions = std::map<uint64_t, OnceSession>;
  using SessionEntry = Sessions::value_type;        // a session with its number
  using ExpiryKey = std::pair<uint64_t, uint64_t>;  // expire time and id

  static ExpiryKey expiry_key_of(const SessionEntry& session) {
    return {session.second.expiry_us(), session.first};
  }
  Sessions::iterator find_open(uint64_t id, uint64_t now_us);
  void touch_session(SessionEntry& session, uint64_t now_us);
  void remove(Sessions::iterator at);
  void mark_executed(SessionEntry& session, uint64_t sequence);
  void acknowledge(SessionEntry& session, uint64_t lowest_needed);
  void cache_reply(SessionEntry& session, uint64_t sequence, std::string reply);
  void drop_reply(SessionEntry& session, std::list<CachedReply>::iterator reply);
  bool make_room(size_t more);
  bool make_room_for_range(const Ranges& ranges);
  // `ranges` are the gaps or the refused numbers of a session.
  void add_range(Ranges& ranges, uint64_t first, uint64_t last);
  void remove_range(Ranges& ranges, uint64_t first);
  void save_counters_for_undo(SessionEntry& session);
  // These change sessions, ranges and cached replies without a record in the undo log.
  void insert_range(Ranges& ranges, uint64_t first, uint64_t last);
  uint64_t take_range(Ranges& ranges, uint64_t first);  // returns its last number
  void link(Sessions::node_type session);
  Sessions::node_type unlink(Sessions::iterator at);
  void insert_reply(SessionEntry& session, std::list<CachedReply>::iterator before,
                    CachedReply reply);
  CachedReply take_reply(SessionEntry& session, std::list<CachedReply>::iterator reply);
  void bind_proxy(SessionEntry& session, uint64_t key);
  void insert_receipt(OnceSession& session, ReceiptKey key, Receipt receipt);
  Receipts::node_type take_receipt(OnceSession& session, Receipts::iterator receipt);

  // once_encoding.cc
  void before_change(SessionEntry& session);
  std::string encode_head() const;

  Sessions sessions_;
  std::set<ExpiryKey> by_expiry_;               // of all sessions
  std::set<ExpiryKey> sessions_with_replies_;   // of the sessions that have cached replies
  std::map<uint64_t, size_t> counts_by_owner_;  // none is 0
  std::set<std::pair<uint64_t, uint64_t>> proxies_;
  uint64_t proxy_writes_ = 0;
  uint64_t last_id_ = 0;
  size_t bytes_ = 0;
  size_t bytes_max_ = 0;
  size_t receipt_bytes_ = 0;
  size_t range_count_ = 0;  // of all sessions
  data::UndoLog* undo_ = nullptr;

  // A snapshot scan writes the sessions up to scan_last_id_, in the order of their numbers. Those
  // up to scan_cursor_ are written already.
  Take scan_sink_;  // null: no scan is running
  uint64_t scans_ = 0;
  uint64_t scan_last_id_ = 0;
  uint64_t scan_cursor_ = 0;
};

}  // namespace raftkv::server
