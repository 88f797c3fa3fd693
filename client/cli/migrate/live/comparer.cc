#include "client/cli/migrate/live/comparer.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <utility>

#include "client/cli/migrate/imported_key.h"
#include "client/cli/migrate/live/same_value.h"
#include "client/cli/migrate/skipped_data.h"

namespace raftkv::client {
namespace {

using Dump = RedisSource::Dump;

OrError<std::vector<Dump>> dump_from_target(Target& target, uint32_t database,
                                            RedisSource::Keys keys) {
  std::vector<Command> questions;
  for (const std::string& key : keys) {
    questions.push_back({.args = {"DUMP", key}, .retry = Retry::kRead});
    questions.push_back({.args = {"PEXPIRETIME", key}, .retry = Retry::kRead});
  }
  std::vector<Result> answers = target.client(database).pipeline(questions);
  const auto failed = std::ranges::find(answers, false, &Result::has_value);
  if (failed != answers.end()) return std::unexpected("the cluster: " + failed->error().text);
  std::vector<Dump> dumps(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    dumps[i].payload = std::move(answers[2 * i]->text);
    if (const int64_t expiry = answers[2 * i + 1]->integer; expiry >= 0)
      dumps[i].expiry_ms = expiry;
  }
  return dumps;
}

OrError<> compare_database(RedisSource& server, Target& target, uint32_t database,
                           const OnBatchComparison& visit) {
  // Check that the cluster has this database: a ClusterClient would retry SELECT until its timeout.
  if (const auto there = target.clone().call({"SELECT", std::to_string(database)}); !there) {
    return server.error(fmt::format("has keys in database {}: {} (raise --databases of the nodes)",
                                    database, there.error()));
  }
  std::string cursor = "0";
  do {
    const auto page = server.scan(database, cursor);
    if (!page) return std::unexpected(page.error());
    if (auto done = compare_keys(server, target, database, page->keys, visit); !done) return done;
    cursor = page->cursor;
  } while (cursor != "0");
  return {};
}

OrError<> compare_if_absent(RedisSource& server, Target& target, uint32_t database,
                            RedisSource::Keys keys, const OnBatchComparison& visit) {
  if (auto selected = server.select(database); !selected) return selected;
  const auto exist = server.call_for_each({"EXISTS"}, keys);
  if (!exist) return std::unexpected(exist.error());
  std::vector<std::string> absent;
  for (size_t i = 0; i < keys.size(); ++i) {
    if ((*exist)[i].integer == 0) absent.push_back(keys[i]);
  }
  return compare_keys(server, target, database, absent, visit);
}

OrError<> find_target_only_keys(Shards& shards, Target& target, uint32_t database,
                                const OnBatchComparison& visit) {
  std::string cursor = "0";
  do {
    auto page = target.call({"SCAN", cursor, "COUNT", "1000"}, database);
    if (!page) return std::unexpected(page.error());
    cursor = page->elements.at(0).text;
    std::vector<std::string> keys;
    for (Reply& name : page->elements.at(1).elements) keys.push_back(std::move(name.text));
    const auto sorted = keys_by_shard(shards, std::move(keys));
    if (!sorted) return std::unexpected(sorted.error());
    for (size_t i = 0; i < shards.size(); ++i) {
      auto done = compare_if_absent(shards[i].server, target, database, (*sorted)[i], visit);
      if (!done) return done;
    }
  } while (cursor != "0");
  return {};
}

class Verifier {
 public:
  static constexpr size_t kDifferencesListedMax = 10;

  Verifier(Shards& shards, Target& target, bool migrating)
      : shards_(shards), target_(target), migrating_(migrating) {}

  // Records the differences in `result`. During a migration a key must differ in kAttempts
  // comparisons: a hot key can look unchanged at the source between two, but hardly between all.
  OrError<> check_differences(BatchComparison compared) {
    constexpr int kAttempts = 6;
    result.keys += compared.count;
    for (int attempt = 1; migrating_ && attempt < kAttempts && !compared.differences.empty();
         ++attempt) {
      if (auto done = compare_again(compared); !done) return done;
    }
    // Redis 6 sends relative TTLs, so they are late by the lag, as on its own replicas.
    if (!compared.server.is_at_least(7, 0)) {
      result.late_ttls += std::erase_if(
          compared.differences, [](const Difference& one) { return is_late_ttl(one.what); });
    }
    for (const Difference& one : compared.differences) {
      if (result.differences.size() == kDifferencesListedMax) break;
      result.differences.push_back(key_in_database(one.key, compared.database) + " " + one.what);
    }
    return {};
  }

  Verification result;

 private:
  // Lets the migration catch up, and compares the differing keys again. Keeps those that still
  // differ although the source has not changed them.
  OrError<> compare_again(BatchComparison& compared) {
    if (auto caught = target_.catch_up(shards_, compared.server.options().timeout); !caught) {
      return std::unexpected(caught.error());
    }
    std::map<std::string, Dump> before;
    std::vector<std::string> keys;
    for (Difference& one : std::exchange(compared.differences, {})) {
      keys.push_back(one.key);
      before[one.key] = std::move(one.theirs);
    }
    RedisSource& server = compared.server;
    return compare_keys(server, target_, compared.database, keys, [&](BatchComparison again) {
      for (Difference& one : again.differences) {
        const Dump& earlier = before[one.key];
        const int64_t moved = earlier.expiry_ms.value_or(0) - one.theirs.expiry_ms.value_or(0);
        if (earlier.payload == one.theirs.payload && std::abs(moved) <= server.expiry_slack_ms()) {
          compared.differences.push_back(std::move(one));
        } else {
          ++result.changing;
        }
      }
      return OrError<>();
    });
  }

  Shards& shards_;
  Target& target_;
  const bool migrating_;
};

}  // namespace

OrError<> compare_keys(RedisSource& server, Target& target, uint32_t database,
                       RedisSource::Keys keys, const OnBatchComparison& visit) {
  if (auto selected = server.select(database); !selected) return selected;
  while (!keys.empty()) {
    auto theirs = server.dump_some(keys);
    if (!theirs) return std::unexpected(theirs.error());
    const auto ours = dump_from_target(target, database, keys.first(theirs->size()));
    if (!ours) return std::unexpected(ours.error());
    const int64_t now_ms = unix_now_ms();
    BatchComparison compared{.server = server, .database = database, .differences = {}};
    for (size_t i = 0; i < ours->size(); ++i) {
      Dump& dump = (*theirs)[i];
      if (!dump.payload.empty()) ++compared.count;
      std::string what = difference_of(dump, (*ours)[i], now_ms, server.expiry_slack_ms());
      if (!what.empty())
        compared.differences.push_back({keys[i], std::move(what), std::move(dump)});
    }
    if (auto visited = visit(std::move(compared)); !visited) return visited;
    keys = keys.subspan(ours->size());
  }
  return {};
}

OrError<> compare_all(Shards& shards, Target& target, const OnBatchComparison& visit) {
  for (Shard& shard : shards) {
    const auto info = shard.server.call({"INFO", "keyspace"});
    if (!info) return std::unexpected(info.error());
    for (const uint32_t database : databases_in(InfoText(info->text))) {
      if (auto done = compare_database(shard.server, target, database, visit); !done) return done;
    }
  }
  // Find the leader first, with RAFT.IMPORT STATE: a follower would answer INFO, not redirect it.
  if (const auto found = target.import(); !found) return std::unexpected(found.error());
  const auto info = target.call({"INFO", "keyspace"});
  if (!info) return std::unexpected(info.error());
  for (const uint32_t database : databases_in(InfoText(info->text))) {
    if (auto done = find_target_only_keys(shards, target, database, visit); !done) return done;
  }
  return {};
}

std::string Verification::text() const {
  if (!differences.empty()) {
    return fmt::format("The data differ. The first differences:\n  {}",
                       fmt::join(differences, "\n  "));
  }
  const std::string busy =
      changing == 0 ? "" : fmt::format(" ({} were changing, and could not be compared)", changing);
  const std::string late =
      late_ttls == 0
          ? ""
          : fmt::format(", except that {} expire later here: Redis 6 sends relative TTLs",
                        late_ttls);
  return fmt::format("No difference in {} keys{}{}.", keys, busy, late);
}

OrError<Verification> verify(Shards& shards, Target& target, Reporter& reporter) {
  const auto import = target.import();
  if (!import) return std::unexpected(import.error());
  if (*import && !(*import)->progress.following) {
    return std::unexpected("the migration is still copying: compare when it follows the source");
  }
  Verifier verifier(shards, target, import->has_value());
  const auto has_enough = [&] {
    return verifier.result.differences.size() == Verifier::kDifferencesListedMax;
  };
  const auto done = compare_all(shards, target, [&](BatchComparison compared) -> OrError<> {
    auto checked = verifier.check_differences(std::move(compared));
    reporter.progress(fmt::format("comparing  {} keys", verifier.result.keys));
    return has_enough() ? std::unexpected("") : checked;
  });
  if (!done && !has_enough()) return std::unexpected(done.error());
  return verifier.result;
}

}  // namespace raftkv::client
