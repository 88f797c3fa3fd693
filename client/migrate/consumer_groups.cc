#include "client/migrate/consumer_groups.h"

#include <algorithm>
#include <set>
#include <utility>

namespace raftkv::client {
namespace {

constexpr size_t kStreamsAtOnce = 500;

using Commands = std::vector<std::vector<std::string>>;
// Sends commands to one database of one side. Error replies are returned as replies.
using Pipeline = std::function<Result<std::vector<Reply>>(const Commands&)>;

struct Group {
  struct Delivery {
    std::string consumer;
    int64_t count = 0;

    bool operator==(const Delivery&) const = default;
  };

  std::string last_id;
  int64_t entries_read = -1;  // -1: not known
  std::set<std::string> consumers;
  std::map<std::string, Delivery> pending;  // by ID

  bool operator==(const Group&) const = default;
};
using Groups = std::map<std::string, Group>;  // of one stream, by name

Pipeline pipeline_to(Target& target, uint32_t database) {
  return [&target, database](const Commands& commands) -> Result<std::vector<Reply>> {
    std::vector<Command> reads;
    for (const auto& args : commands) reads.push_back({.args = args, .retry = Retry::kRead});
    std::vector<Reply> replies;
    for (Result<Reply>& result : target.client(database).pipeline(reads)) {
      if (!result && result.error().code != ErrorCode::kErrorReply) {
        return std::unexpected("could not read from the cluster: " + result.error().text);
      }
      replies.push_back(result ? *std::move(result)
                               : Reply{Reply::Type::kError, result.error().text, 0, {}});
    }
    return replies;
  };
}

// The groups of each stream, without consumers and pending entries. None for a key that has
// expired, and none if XINFO is refused.
Result<std::vector<Groups>> list_groups(const Pipeline& pipeline, RedisSource::Keys streams) {
  Commands questions;
  for (const std::string& key : streams) questions.push_back({"XINFO", "GROUPS", key});
  const auto answers = RAFTKV_TRY(pipeline(questions));
  std::vector<Groups> all(streams.size());
  for (size_t i = 0; i < streams.size(); ++i) {
    for (const Reply& row : answers[i].elements) {
      Group& group = all[i][row.field("name").text];
      group.last_id = row.field("last-delivered-id").text;
      if (const Reply& read = row.field("entries-read"); !read.is_nil())
        group.entries_read = read.integer;
    }
  }
  return all;
}

Result<std::vector<Groups>> read_groups(const Pipeline& pipeline, RedisSource::Keys streams) {
  auto all = list_groups(pipeline, streams);
  if (!all) return all;
  Commands questions;
  for (size_t i = 0; i < streams.size(); ++i) {
    for (const auto& [name, group] : (*all)[i]) {
      questions.push_back({"XINFO", "CONSUMERS", streams[i], name});
      questions.push_back({"XPENDING", streams[i], name, "-", "+", std::to_string(INT32_MAX)});
    }
  }
  const auto answers = RAFTKV_TRY(pipeline(questions));
  auto answer = answers.begin();
  for (Groups& groups : *all) {
    for (auto& [name, group] : groups) {
      for (const Reply& row : answer++->elements) group.consumers.insert(row.field("name").text);
      // Each row has the ID, the consumer, the idle time and the count.
      for (const Reply& row : answer++->elements) {
        group.pending[row.elements.at(0).text] = {row.elements.at(1).text,
                                                  row.elements.at(3).integer};
      }
    }
  }
  return all;
}

// Emits the commands for what the replication stream leaves out.
void emit_group_changes(std::string_view key, std::string_view name, const Group& theirs,
                        const Group& ours, const Emit& emit) {
  emit({{"XGROUP", "SETID", key, name, theirs.last_id, "ENTRIESREAD",
         std::to_string(theirs.entries_read)}});
  for (const std::string& consumer : theirs.consumers) {
    if (!ours.consumers.contains(consumer))
      emit({{"XGROUP", "CREATECONSUMER", key, name, consumer}});
  }
  for (const auto& [id, delivery] : theirs.pending) {
    const auto here = ours.pending.find(id);
    if (here != ours.pending.end() && here->second == delivery) continue;
    emit({{"XCLAIM", key, name, delivery.consumer, "0", id, "RETRYCOUNT",
           std::to_string(delivery.count), "FORCE", "JUSTID"}});
  }
}

Result<> copy_some(RedisSource& server, Target& target, uint32_t database,
                   RedisSource::Keys streams,
                   const std::function<Result<LiveMigration*>()>& writer) {
  RAFTKV_TRY(server.select(database));
  const auto theirs =
      read_groups([&](const Commands& all) { return server.pipeline(all); }, streams);
  auto ours = read_groups(pipeline_to(target, database), streams);
  if (!theirs || !ours) return without_value(theirs ? ours : theirs);
  if (*theirs == *ours) return {};
  const auto writing = RAFTKV_TRY(writer());
  LiveMigration& migration = *writing;
  const Emit emit = [&](Words command) { migration.add_and_send(database, command); };
  for (size_t i = 0; i < streams.size(); ++i) {
    for (const auto& [name, group] : (*theirs)[i]) {
      const auto here = (*ours)[i].find(name);
      if (here == (*ours)[i].end() || here->second == group) continue;
      emit_group_changes(streams[i], name, group, here->second, emit);
    }
  }
  if (auto done = migration.commit(); !done && migration.writer().take_refused().empty())
    return done;
  // No command changes the count of a pending entry whose stream entry is deleted, for example.
  ours = read_groups(pipeline_to(target, database), streams);
  if (!ours) return without_value(ours);
  std::vector<std::string> differing;
  for (size_t i = 0; i < streams.size(); ++i) {
    if ((*theirs)[i] != (*ours)[i]) differing.push_back(streams[i]);
  }
  return compare_keys(server, target, database, differing,
                      [&](const BatchComparison& compared) { return migration.repair(compared); });
}

}  // namespace

Result<KeysByDatabase> find_streams_with_groups(Target& target) {
  const auto keyspace = RAFTKV_TRY(target.keyspace());
  KeysByDatabase found;
  for (const uint32_t database : databases_in(keyspace)) {
    const auto keep_those_with_groups = [&](std::vector<std::string> streams) -> Result<> {
      const auto groups = RAFTKV_TRY(list_groups(pipeline_to(target, database), streams));
      for (size_t i = 0; i < streams.size(); ++i) {
        if (!groups[i].empty()) found[database].push_back(std::move(streams[i]));
      }
      return {};
    };
    RAFTKV_TRY(target.scan(database, {"COUNT", "10000", "TYPE", "stream"}, keep_those_with_groups));
  }
  return found;
}

Result<> copy_consumer_groups(Shards& shards, Target& target, const KeysByDatabase& streams,
                              const std::function<Result<LiveMigration*>()>& writer) {
  for (const auto& [database, names] : streams) {
    const auto sorted = keys_by_shard(shards, names);
    for (size_t i = 0; i < shards.size(); ++i) {
      for (RedisSource::Keys rest = sorted[i]; !rest.empty();) {
        const RedisSource::Keys some = rest.first(std::min(rest.size(), kStreamsAtOnce));
        RAFTKV_TRY(copy_some(shards[i].server, target, database, some, writer));
        rest = rest.subspan(some.size());
      }
    }
  }
  return {};
}

}  // namespace raftkv::client
