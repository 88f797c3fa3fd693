#include "server/session/key_migration.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "base/printable_key.h"
#include "server/replica/replica.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::server {
namespace {

// In Redis, too, IOERR means that a key may be on both servers.
constexpr char kMigratedButNotDeletedError[] =
    "IOERR the keys were copied to the target, but could not be deleted from the source. Retry the "
    "command with REPLACE";
constexpr char kMigratedDeletionUnknownError[] =
    "UNKNOWN the keys were copied to the target, but their deletion from the source was not "
    "committed in time; it may or may not take effect";

std::string key_changed_error(std::string_view key) {
  return fmt::format(
      "IOERR the key '{}' was modified during the transfer, so it was not deleted and the target "
      "has its old value. Retry the command with REPLACE",
      key.substr(0, 128));
}

}  // namespace

// Executes a step of MIGRATE, and queues an empty reply for it. ReplyQueue learns whether the step
// commits or is rolled back, so the next step only has to wait until that queue is drained.
template <typename Run>
void KeyMigration::execute(Run run, std::string error_if_undone) {
  const auto answer = [&](Item& item, const Outcome& outcome) {
    if (item.stopped())
      error_ = step_ == Step::kDumped ? item.error() : kMigratedButNotDeletedError;
    replies_.add_text("", outcome);
    replies_.on_roll_back([this, error = std::move(error_if_undone)] { error_ = error; });
  };
  replica_.executor().execute(requester_, {View::Kind::kExecuted}, run, answer);
}

KeyMigration::KeyMigration(Replica& replica, Requester& requester, ReplyQueue& replies,
                           const generic::MigrateCall& call)
    : replica_(replica),
      requester_(requester),
      replies_(replies),
      destination_{{std::string(call.host), call.port}, call.timeout_ms},
      copy_(call.copy) {
  resp::ReplyWriter login(login_);
  if (!call.credentials.empty()) {
    ++login_commands_;
    login.array(1 + call.credentials.size());
    login.bulk("AUTH");
    for (const std::string_view word : call.credentials) login.bulk(word);
  }
  login.array(2);
  login.bulk("SELECT");
  login.bulk(call.database);
  execute([&](Item& item) { dump_keys(item, call); },
          "CLUSTERDOWN timed out waiting for a quorum to confirm the read; nothing was sent");
  bytes_ += login_.memory() + restore_commands_.memory();
}

KeyMigration::~KeyMigration() {
  for (Key& key : keys_) key.watch.clear();
}

std::optional<WaitReason> KeyMigration::advance() {
  if (!replies_.drained()) return WaitReason::kDrained;
  if (step_ == Step::kDumped && error_.empty() && found_keys()) send();
  if (step_ == Step::kSending) return WaitReason::kNone;
  return step_ == Step::kSent ? begin_deletion() : std::nullopt;
}

// --- the first step -----------------------------------------------------------------------------

void KeyMigration::dump_keys(Item& item, const generic::MigrateCall& call) {
  const uint32_t database = requester_.client.database;
  resp::ReplyWriter restore(restore_commands_);
  std::unordered_set<std::string_view> seen;
  for (const std::string_view name : call.keys) {
    if (item.stopped()) return;
    if (!item.exists({database, name}) || !seen.insert(name).second) continue;
    if (!copy_ && replica_.state().change_rules().is_stream({database, name})) {
      return item.stop(
          fmt::format("ERR {} is a change stream and cannot be moved; use COPY, or delete its rule "
                      "with RAFT.CHANGES DEL. Nothing was sent",
                      printable_key(name)));
    }
    Key& key = keys_.emplace_back(name, replica_.observers().watches());
    key.watch.add({database, name}, true);
    bytes_ += sizeof(Key) + name.size() + key.watch.memory();
    data::Clock clock = item.clock();
    key.expiry = data::expiry_of(*replica_.state().keyspace(database).find(name, clock));
    restore.array(call.replace ? 5 : 4);
    restore.bulk("RESTORE");
    restore.bulk(name);
    restore.bulk(std::to_string(
        key.expiry == data::kNoExpiry ? 0 : std::max<data::TimeMs>(key.expiry - clock.now, 1)));
    key.checksum = dump(item, key, restore_commands_);
    if (call.replace) restore.bulk("REPLACE");
  }
}

// Appends the dump as a bulk string, and returns the end of that, which has the checksum.
std::string KeyMigration::dump(Item& item, const Key& key, resp::ReplyBuffer& out) const {
  const std::string_view args[] = {"DUMP", key.name};
  resp::ReplyWriter writer(out);
  item.run(*CommandTable::instance().find("dump"), args, requester_.client.database, writer,
           nullptr);
  const std::string& text = out.text();
  return text.substr(text.size() - std::min(text.size(), storage::kFooterBytes + 2));
}

// --- the second step ----------------------------------------------------------------------------

// The keys are sent only after SELECT has succeeded. Else they would land in database 0.
void KeyMigration::send() {
  target_ = replica_.consensus().ports().connect_to(destination_);
  if (target_ == nullptr) {
    error_ = "IOERR this node has too many open MIGRATE connections; nothing was sent";
    return;
  }
  step_ = Step::kSending;
  target_->send(std::move(login_), login_commands_, [this](RemoteServer::Replies login) {
    if (!login.error.empty()) return on_sent({.ok = {}, .error = std::move(login.error)});
    target_->send(std::move(restore_commands_), keys_.size(),
                  [this](RemoteServer::Replies replies) { on_sent(std::move(replies)); });
  });
}

void KeyMigration::on_sent(RemoteServer::Replies replies) {
  acknowledged_ = std::move(replies.ok);
  error_ = std::move(replies.error);
  const bool deletes = !copy_ && std::ranges::count(acknowledged_, true) != 0;
  step_ = deletes ? Step::kSent : Step::kOver;
  replies_.owner().may_resume();
}

// --- the third step -----------------------------------------------------------------------------

std::optional<WaitReason> KeyMigration::begin_deletion() {
  if (!replica_.is_leader()) {
    error_ = kMigratedButNotDeletedError;
    return std::nullopt;
  }
  if (replica_.pause().holds_writes(replica_.monotonic_us())) return WaitReason::kWritePause;
  if (!replica_.executor().may_write()) return WaitReason::kWritable;
  step_ = Step::kOver;
  execute([this](Item& item) { delete_keys(item); }, kMigratedDeletionUnknownError);
  return advance();
}

void KeyMigration::delete_keys(Item& item) {
  const uint32_t database = requester_.client.database;
  std::vector<std::string_view> del{"DEL"};
  for (size_t i = 0; i < acknowledged_.size(); ++i) {
    const Key& key = keys_[i];
    if (!acknowledged_[i]) continue;
    // The ACL may have changed since admission, because the target may be slow.
    const std::string_view call[] = {"MIGRATE", destination_.address.host, "0", key.name, "0", "0"};
    if (item.check_permission(*CommandTable::instance().find("migrate"), call, "toplevel")) {
      error_ = kMigratedButNotDeletedError;
      continue;
    }
    const bool exists = item.exists({database, key.name});
    if (exists && is_unchanged(item, key)) {
      del.push_back(key.name);
    } else if (error_.empty() && (exists || !data::is_due(key.expiry, item.clock().now))) {
      error_ = key_changed_error(key.name);
    }
  }
  if (del.size() == 1) return;
  resp::ReplyWriter reply(item.reply());
  item.run(*CommandTable::instance().find("del"), del, database, reply, nullptr);
}

// True if the key has not changed since it was dumped. Checks both WATCH and a new dump: WATCH
// misses what XREADGROUP and XACK change, and the dump misses a RESTORE of the same value, which
// happens if the target is this cluster itself.
bool KeyMigration::is_unchanged(Item& item, const Key& key) const {
  resp::ReplyBuffer again;
  return !key.watch.broken() && dump(item, key, again) == key.checksum;
}

}  // namespace raftkv::server
