// One MIGRATE, on the leader. It has three steps, and only its own connection waits for them:
//
//   1. An item dumps the keys. The dumps stay here until what they show is committed.
//   2. The target gets them with RESTORE.
//   3. Another item deletes the keys that the target has acknowledged, unless they have changed.
//
// The log gets only the DEL. So at any moment a key is here, on the target, or in both places. Main
// thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "server/command/generic/migrate_call.h"
#include "server/replica/core/remote_server.h"
#include "server/replica/execute/item.h"
#include "server/replica/observers/turn_waits.h"
#include "server/replica/observers/watch_table.h"
#include "server/session/reply_queue.h"

namespace raftkv::server {

class Replica;

class KeyMigration {
 public:
  // Dumps the keys. No earlier reply may be waiting, and Executor::may_write() must be true.
  KeyMigration(Replica& replica, Requester& requester, ReplyQueue& replies,
               const generic::MigrateCall& call);
  ~KeyMigration();
  KeyMigration(const KeyMigration&) = delete;
  KeyMigration& operator=(const KeyMigration&) = delete;

  // Advances as far as it can, and returns what it waits for; nothing once it is over. kNone means
  // the target server: then it calls SessionOwner::may_resume() itself.
  std::optional<WaitReason> advance();
  // The result once advance() has returned nothing: an error without '-' and CRLF, or empty.
  const std::string& error() const { return error_; }
  bool found_keys() const { return !keys_.empty(); }
  size_t memory() const { return bytes_; }

 private:
  enum class Step : uint8_t { kDumped, kSending, kSent, kOver };
  struct Key {
    Key(std::string_view key, WatchTable& table) : name(key), watch(table) {}

    std::string name;
    data::TimeMs expiry = data::kNoExpiry;
    std::string checksum;  // of its dump
    Watches watch;
  };

  template <typename Run>
  void execute(Run run, std::string error_if_undone);
  void dump_keys(Item& item, const generic::MigrateCall& call);
  std::string dump(Item& item, const Key& key, resp::ReplyBuffer& out) const;
  void send();
  void on_sent(RemoteServer::Replies replies);
  std::optional<WaitReason> begin_deletion();
  void delete_keys(Item& item);
  bool is_unchanged(Item& item, const Key& key) const;

  Replica& replica_;
  Requester& requester_;
  ReplyQueue& replies_;
  const RemoteServer::Target destination_;
  const bool copy_;
  Step step_ = Step::kDumped;
  std::deque<Key> keys_;
  resp::ReplyBuffer login_;  // AUTH and SELECT
  size_t login_commands_ = 1;
  resp::ReplyBuffer restore_commands_;
  size_t bytes_ = 0;
  std::shared_ptr<RemoteServer> target_;
  std::vector<bool> acknowledged_;  // by index in keys_; may be shorter
  std::string error_;
};

}  // namespace raftkv::server
