// What a mover reads from the source of a migration: the keys of some slots, and then their writes.
// The writes come from the real replication feed. The keys are copied from the committed dataset,
// because the transfer of a snapshot needs a thread.
#pragma once

#include <fmt/format.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "resp/request_parser.h"
#include "server/command/core/local_text.h"
#include "server/replica/replica.h"
#include "storage/data/digest.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::test {

// Calls visit(database, entry) for each key of these slots, also if it is due.
template <typename Visit>
void for_each_entry_in(const server::StateMachine& state, const SlotSet& slots, Visit visit) {
  state.databases().for_each([&](uint32_t database, const data::Keyspace& keyspace) {
    keyspace.for_each([&](const data::Entry& entry) {
      if (slots.contains(key_slot(data::key_of(entry)))) visit(database, entry);
    });
  });
}

// Of the keys in these slots that are live at `now`.
inline data::Keyspace::Digest digest_of_slots(const server::StateMachine& state,
                                              const SlotSet& slots, data::TimeMs now) {
  data::DigestSum sum(now);
  for_each_entry_in(state, slots,
                    [&sum](uint32_t database, const auto& entry) { sum.add(entry, database); });
  while (sum.work(1000)) {
  }
  return sum.sum();
}

class SlotFeed {
 public:
  static bool may_begin(server::Replica& source) {
    return source.executor().is_ready_leader() && source.executor().idle() &&
           source.batches().empty() && (!source.feed().runs() || source.feed().last_write_offset());
  }

  // Requires may_begin(). Call close() before the replica ends.
  SlotFeed(server::Replica& source, server::Host& host, const SlotSet& slots)
      : feed_(source.feed()), slots_(slots), offset_(feed_.last_write_offset().value_or(0)) {
    attach(host);
    const data::TimeMs epoch = source.state().unix_epoch();
    for_each_entry_in(source.state(), slots, [&](uint32_t database, const data::Entry& entry) {
      const data::TimeMs expiry = data::expiry_of(entry);
      const std::string ttl = std::to_string(expiry == data::kNoExpiry ? 0 : expiry - epoch);
      const std::string value = storage::dump_value(data::share(entry), epoch).str();
      const std::string_view restore[] = {"RESTORE", data::key_of(entry), ttl, value, "ABSTTL"};
      add(std::to_string(database), restore);
    });
  }
  SlotFeed(const SlotFeed&) = delete;
  SlotFeed& operator=(const SlotFeed&) = delete;
  ~SlotFeed() { close(); }

  // What has arrived can still be taken.
  void close() {
    if (link_ != nullptr) feed_.detach(*std::exchange(link_, nullptr));
  }
  bool ended() const { return link_ == nullptr || client_.close_after_reply; }

  // The commands for the next RAFT.IMPORT APPLY. Nothing if the source was flushed.
  std::optional<std::string> take() {
    unparsed_ += std::exchange(output_, {}).str();
    std::string_view rest = unparsed_;
    resp::RequestParser parser;
    while (!rest.empty() && parser.parse(rest) == resp::ParseStatus::kRequest) {
      rest.remove_prefix(parser.consumed());
      offset_ += parser.consumed();
      const server::Args args = parser.args();
      const server::CommandSpec& spec = *server::CommandTable::instance().resolve(args);
      if (server::find_flush_command(spec, args) != nullptr) return std::nullopt;
      if (spec.flags & server::kSelectsDatabase) database_ = args[1];
      const std::optional<uint16_t> slot = server::first_key_slot(spec, args);
      if (slot && slots_.contains(*slot)) add(database_, args);
    }
    unparsed_ = std::string(rest);
    return std::exchange(commands_, {});
  }
  const std::string& replication_id() const { return replication_id_; }
  // After all that take() has returned.
  uint64_t offset() const { return offset_; }

 private:
  // Only a full resync tells the feed's id. It ends with the number of the feed's start.
  void attach(server::Host& host) {
    client_.address = "mover:1";
    client_.replica.server = server::ReplicaHandshake::Server::kRedis88;
    const std::string next = std::to_string(offset_ + 1);
    for (uint64_t start = 1; link_ == nullptr; ++start) {
      RAFTKV_CHECK(start < 1000, "the feed did not resume after its last write");
      replication_id_ = fmt::format("{:.24}{:016x}", host.node.run_id(), start);
      const std::string_view psync[] = {"PSYNC", replication_id_, next};
      link_ = feed_.attach({client_, host, output_, [] {}}, psync).value();
      if (link_->phase() != server::ReplicaLink::Phase::kOnline) close();
    }
    client_.replica.has_modules = true;  // a mover gets all types
    output_.clear();
    feed_.recorder().out().forget_database();
  }

  void add(std::string_view database, server::Args args) {
    commands_ += fmt::format("SELECT {}\r\n*{}\r\n", database, args.size());
    for (const std::string_view word : args)
      commands_ += fmt::format("${}\r\n{}\r\n", word.size(), word);
  }

  server::ReplicationFeed& feed_;
  const SlotSet slots_;
  uint64_t offset_;
  server::ClientState client_;
  resp::ReplyBuffer output_;
  server::ReplicaLink* link_ = nullptr;
  std::string replication_id_;
  std::string unparsed_;
  std::string database_ = "0";
  std::string commands_;
};

}  // namespace raftkv::test
