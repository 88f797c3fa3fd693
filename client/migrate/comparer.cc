#include "client/migrate/comparer.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <map>
#include <utility>

#include "base/plural.h"
#include "client/transfer/imported_key.h"
#include "client/transfer/skipped_data.h"

namespace raftkv::client {
namespace {

using Dump = RedisSource::Dump;

Result<std::vector<Dump>> dump_from_target(Target& target, uint32_t database,
                                           RedisSource::Keys keys) {
  const auto limits = RAFTKV_TRY(target.limits());
  if (database >= limits.databases) return std::vector<Dump>(keys.size());
  std::vector<Command> questions;
  for (const std::string& key : keys) {
    questions.push_back({.args = {"DUMP", key}, .retry = Retry::kRead});
    questions.push_back({.args = {"PEXPIRETIME", key}, .retry = Retry::kRead});
  }
  std::vector<Result<Reply>> answers = target.client(database).pipeline(questions);
  const auto failed = std::ranges::find(answers, false, &Result<Reply>::has_value);
  if (failed != answers.end())
    return std::unexpected("could not read from the cluster: " + failed->error().text);
  std::vector<Dump> dumps(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    dumps[i].payload = std::move(answers[2 * i]->text);
    if (const int64_t expiry = answers[2 * i + 1]->integer; expiry >= 0)
      dumps[i].expiry_ms = expiry;
  }
  return dumps;
}

Result<> compare_database(RedisSource& server, Target& target, uint32_t database,
                          const OnBatchComparison& visit) {
  std::string cursor = "0";
  do {
    const auto page = RAFTKV_TRY(server.scan(database, cursor));
    RAFTKV_TRY(compare_keys(server, target, database, page.keys, visit));
    cursor = page.cursor;
  } while (cursor != "0");
  return {};
}

Result<> compare_if_absent(RedisSource& server, Target& target, uint32_t database,
                           RedisSource::Keys keys, const OnBatchComparison& visit) {
  RAFTKV_TRY(server.select(database));
  const auto exist = RAFTKV_TRY(server.call_for_each({"EXISTS"}, keys));
  std::vector<std::string> absent;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (exist[i].integer == 0) absent.push_back(keys[i]);
  }
  return compare_keys(server, target, database, absent, visit);
}

Result<> find_target_only_keys(Shards& shards, Target& target, uint32_t database,
                               const OnBatchComparison& visit) {
  return target.scan(database, {"COUNT", "1000"}, [&](std::vector<std::string> keys) -> Result<> {
    const auto sorted = keys_by_shard(shards, std::move(keys));
    for (size_t i = 0; i < shards.size(); ++i) {
      RAFTKV_TRY(compare_if_absent(shards[i].server, target, database, sorted[i], visit));
    }
    return {};
  });
}

class Verifier {
 public:
  static constexpr size_t kDifferencesListedMax = 10;

  Verifier(Shards& shards, Target& target, const SkipRules& skip, Reporter& reporter,
           bool migrating)
      : shards_(shards), target_(target), skip_(skip), reporter_(reporter), migrating_(migrating) {}

  // Records the differences in `result`. During a migration a key must differ in kAttempts
  // comparisons: a hot key can look unchanged at the source between two, but hardly between all.
  Result<> check_differences(BatchComparison compared) {
    constexpr int kAttempts = 6;
    result.keys += compared.count;
    remove_expected(compared);
    for (int attempt = 1; migrating_ && attempt < kAttempts && !compared.differences.empty();
         ++attempt) {
      RAFTKV_TRY(compare_again(compared));
      remove_expected(compared);
    }
    for (const Difference& one : compared.differences) {
      if (result.differences.size() == kDifferencesListedMax) break;
      // A key that two servers have is compared twice.
      std::string text = key_in_database(one.key, compared.database) + " " + one.what.text;
      if (std::ranges::count(result.differences, text) == 0)
        result.differences.push_back(std::move(text));
    }
    return {};
  }

  Verification result;

 private:
  // Counts and removes the differences that are no fault.
  void remove_expected(BatchComparison& compared) {
    using Kind = Mismatch::Kind;
    const bool is_redis_6 = !compared.server.is_at_least(7, 0);
    std::erase_if(compared.differences, [&](const Difference& one) {
      const Kind kind = one.what.kind;
      if (skip_.names_key(one.key) || (skip_.unsupported && kind == Kind::kUnsupported)) {
        reporter_.warn("skipped key " + key_in_database(one.key, compared.database));
        ++result.skipped;
      } else if (kind == Kind::kLateTtl && is_redis_6) {
        ++result.late_ttls;  // it sends relative TTLs, so they are late by the lag
      } else if (kind == Kind::kGroupState && migrating_) {
        ++result.lagging_groups;
      } else {
        return false;
      }
      return true;
    });
  }

  // Lets the migration catch up, and compares the differing keys again. Keeps those that still
  // differ although the source has not changed them.
  Result<> compare_again(BatchComparison& compared) {
    RAFTKV_TRY(target_.catch_up(shards_, compared.server.options().timeout));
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
      return Result<>();
    });
  }

  Shards& shards_;
  Target& target_;
  const SkipRules& skip_;
  Reporter& reporter_;
  const bool migrating_;
};

}  // namespace

Result<> compare_keys(RedisSource& server, Target& target, uint32_t database,
                      RedisSource::Keys keys, const OnBatchComparison& visit) {
  RAFTKV_TRY(server.select(database));
  std::vector<std::string> wanted;
  std::ranges::copy_if(keys, std::back_inserter(wanted),
                       [&target](const std::string& key) { return target.wants(key); });
  for (keys = wanted; !keys.empty();) {
    auto theirs = RAFTKV_TRY(server.dump_some(keys));
    const auto ours = RAFTKV_TRY(dump_from_target(target, database, keys.first(theirs.size())));
    const int64_t now_ms = unix_now_ms();
    BatchComparison compared{.server = server, .database = database, .differences = {}};
    for (size_t i = 0; i < ours.size(); ++i) {
      Dump& dump = theirs[i];
      if (!dump.payload.empty() && !dump.is_from_peer) ++compared.count;
      auto what =
          mismatch_of(dump, ours[i], now_ms, {server.expiry_slack_ms(), !server.is_at_least(7, 0)});
      if (what) compared.differences.push_back({keys[i], *std::move(what), std::move(dump)});
    }
    RAFTKV_TRY(visit(std::move(compared)));
    keys = keys.subspan(ours.size());
  }
  return {};
}

Result<> compare_all(Shards& shards, Target& target, const OnBatchComparison& visit) {
  for (Shard& shard : shards) {
    const auto info = RAFTKV_TRY(shard.server.call({"INFO", "keyspace"}));
    for (const uint32_t database : databases_in(InfoText(info.text))) {
      RAFTKV_TRY(compare_database(shard.server, target, database, visit));
    }
  }
  const auto keyspace = RAFTKV_TRY(target.keyspace());
  for (const uint32_t database : databases_in(keyspace)) {
    RAFTKV_TRY(find_target_only_keys(shards, target, database, visit));
  }
  return {};
}

void Verification::add(const Verification& other) {
  keys += other.keys;
  changing += other.changing;
  late_ttls += other.late_ttls;
  lagging_groups += other.lagging_groups;
  skipped += other.skipped;
  differences.insert(differences.end(), other.differences.begin(), other.differences.end());
}

std::string Verification::text() const {
  if (!differences.empty()) {
    return fmt::format("The source and the cluster differ. First differences:\n  {}",
                       fmt::join(differences, "\n  "));
  }
  const std::string busy =
      changing == 0
          ? ""
          : fmt::format(" {} kept changing and could not be compared.", plural(changing, "key"));
  const std::string late = late_ttls == 0
                               ? ""
                               : fmt::format(
                                     " However, {} will expire later in RaftKV than on the source, "
                                     "because Redis 6 replicates relative TTLs.",
                                     plural(late_ttls, "key"));
  std::string text = fmt::format("No differences in {}.{}{}",
                                 plural(keys - std::min(keys, skipped), "key"), busy, late);
  if (skipped != 0) text += fmt::format(" Skipped {}.", plural(skipped, "key"));
  if (lagging_groups != 0) {
    text += fmt::format(" The cutover will update the consumer groups of {}.",
                        plural(lagging_groups, "stream"));
  }
  return text;
}

Result<Verification> verify(Shards& shards, Target& target, const SkipRules& skip,
                            Reporter& reporter) {
  const auto import = RAFTKV_TRY(target.import());
  if (import && !import->progress.following) {
    return std::unexpected(
        "the migration is still copying keys; try again when 'raftkv-cli migrate status' reports "
        "'following'");
  }
  Verifier verifier(shards, target, skip, reporter, import.has_value());
  const auto has_enough = [&] {
    return verifier.result.differences.size() == Verifier::kDifferencesListedMax;
  };
  const auto done = compare_all(shards, target, [&](BatchComparison compared) -> Result<> {
    auto checked = verifier.check_differences(std::move(compared));
    reporter.progress(fmt::format("comparing  {}", plural(verifier.result.keys, "key")));
    return has_enough() ? std::unexpected("") : checked;
  });
  if (!done && !has_enough()) return std::unexpected(done.error());
  return verifier.result;
}

Result<Verification> verify_all(const std::vector<Address>& nodes,
                                const RedisSource::Options& source, SkipRules skip,
                                Reporter& reporter) {
  auto shards = RAFTKV_TRY(open_shards(source));
  auto targets = RAFTKV_TRY(Target::open_all(nodes, source.timeout));
  Verification all;
  for (Target& target : targets) {
    const auto import = RAFTKV_TRY(target.labeled(target.import()));
    if (import) skip.merge(import->progress.skip);
    const auto found = RAFTKV_TRY(target.labeled(verify(shards, target, skip, reporter)));
    all.add(found);
  }
  return all;
}

}  // namespace raftkv::client
