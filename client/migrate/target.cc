#include "client/migrate/target.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <thread>
#include <utility>

#include "base/plural.h"
#include "client/admin/known_error.h"
#include "client/admin/node_status.h"

namespace raftkv::client {
namespace {

using Positions = std::map<std::string, Progress::Position>;

Result<Positions> current_positions(Shards& shards, const SlotSet& wanted) {
  Positions positions;
  for (Shard& shard : shards) {
    if ((shard.slots & wanted).empty()) continue;
    const auto reply = RAFTKV_TRY(shard.server.call({"INFO", "replication"}));
    const InfoText info(reply.text);
    const auto offset = info.number("master_repl_offset");
    if (!offset) return shard.server.error("does not report master_repl_offset in INFO");
    positions[shard.name()] = {.id = std::string(info.text("master_replid")), .offset = *offset};
  }
  return positions;
}

// Why the migration has not reached `goal`; empty if it has.
std::string catch_up_gap_text(const Progress& progress, const Positions& goal, uint64_t rounds) {
  if (!progress.following) return "the copy is not complete";
  if (progress.by_scan) return progress.rounds >= rounds ? "" : "it is still copying changed keys";
  uint64_t behind = 0;
  int64_t stale = 0;
  for (const auto& [name, wanted] : goal) {
    const Progress::Position& reached = progress.positions.at(name);
    if (reached.id != wanted.id)
      return "it is following a different server, or the source has restarted";
    behind += wanted.offset - std::min(wanted.offset, reached.offset);
    stale += std::ranges::count_if(reached.stale,
                                   [&](const auto& key) { return key.second <= wanted.offset; });
  }
  if (behind != 0) return fmt::format("it is {} behind", plural(behind, "byte"));
  return stale == 0 ? "" : fmt::format("it is still recopying {}", plural(stale, "key"));
}

// The primary that has taken the place of the one with this name: that with most of its slots, and
// preferably one that the migration has never followed.
const Shard& heir_of(const std::string& name, const Shards& shards, const Progress& progress) {
  const SlotSet slots = SlotSet::parse(name).value_or(SlotSet::all());
  return *std::ranges::max_element(shards, {}, [&](const Shard& shard) {
    const size_t inherited = (shard.slots & slots).size();
    return std::pair(inherited != 0 && !progress.is_history_of(shard), inherited);
  });
}

}  // namespace

Target::Target(std::vector<Address> nodes, std::chrono::milliseconds timeout)
    : nodes_(std::move(nodes)), timeout_(timeout) {}

Target Target::clone(std::chrono::milliseconds timeout) const {
  Target copy(nodes_, timeout);
  copy.shard_ = shard_;
  copy.slots_ = slots_;
  copy.stop_ = stop_;
  return copy;
}

Result<std::vector<Target>> Target::open_all(const std::vector<Address>& nodes,
                                             std::chrono::milliseconds timeout) {
  Target given(nodes, timeout);
  // Find the leader first: a follower would answer INFO, not redirect it.
  if (auto reached = given.import(); !reached) {
    Error& error = reached.error();
    if (const std::string_view advice = password_advice(error.text); !advice.empty())
      error.text = "the cluster replied " + with_advice(error.text, advice);
    return std::unexpected(std::move(error));
  }
  const auto reply = RAFTKV_TRY(given.call({"INFO", "raft"}));
  const InfoText info(reply.text);
  std::vector<Target> all;
  if (!info.number("raft_shard")) {
    all.push_back(std::move(given));
    return all;
  }
  for (const auto& [number, shard] : listed_shards(info)) {
    if (shard.slots.empty()) continue;
    Target& target = all.emplace_back(shard.nodes, timeout);
    target.shard_ = number;
    target.slots_ = shard.slots;
  }
  if (!all.empty()) return all;
  return std::unexpected(
      "this shard has not joined a cluster yet; run 'raftkv-cli shards create', 'shards add' or "
      "'shards replace' first");
}

std::string Target::labeled(std::string_view text) const {
  return is_shard() ? fmt::format("shard {}: {}", shard_, text) : std::string(text);
}

Result<Shards> Target::own_sources(Result<Shards> shards) const {
  if (shards)
    std::erase_if(*shards, [this](const Shard& one) { return (one.slots & slots_).empty(); });
  return shards;
}

uint64_t Target::expected_keys(const Shards& shards) const {
  uint64_t keys = 0;
  for (const Shard& shard : shards) {
    keys += key_count(shard.server.info()) * (shard.slots & slots_).size() / shard.slots.size();
  }
  return keys;
}

ClusterClient& Target::client(uint32_t database) {
  // The attempt timeout is long, because a node sends nothing while it runs DUMP on a large value.
  const ClientOptions options{
      .command_timeout = timeout_, .attempt_timeout = timeout_ / 4, .database = database};
  return clients_.try_emplace(database, nodes_, options).first->second;
}

Result<Reply> Target::call(std::vector<std::string> args, uint32_t database) {
  return client(database).command(std::move(args), Retry::kSafe);
}

Result<TargetLimits> Target::limits() {
  if (limits_) return *limits_;
  // Find the leader first: a follower would answer CONFIG GET, not redirect it.
  RAFTKV_TRY(import());
  TargetLimits limits;
  for (const auto& [name, value] : {std::pair("databases", &limits.databases),
                                    std::pair("max_entry_bytes", &limits.entry_bytes)}) {
    const auto reply = RAFTKV_TRY(call({"CONFIG", "GET", name}));
    const auto number =
        reply.elements.size() == 2 ? info_number(reply.elements[1].text) : std::nullopt;
    if (!number)
      return std::unexpected(fmt::format("the cluster did not report the setting {}", name));
    *value = *number;
  }
  return *(limits_ = limits);
}

Result<InfoText> Target::keyspace() {
  // Find the leader first: a follower would answer INFO, not redirect it.
  RAFTKV_TRY(import());
  const auto info = RAFTKV_TRY(call({"INFO", "keyspace"}));
  return InfoText(info.text);
}

Result<> Target::scan(uint32_t database, const std::vector<std::string>& options,
                      const std::function<Result<>(std::vector<std::string>)>& visit) {
  std::vector<std::string> command = {"SCAN", "0"};
  command.insert(command.end(), options.begin(), options.end());
  do {
    auto page = RAFTKV_TRY(call(command, database));
    command[1] = page.elements.at(0).text;
    std::vector<std::string> keys;
    for (Reply& name : page.elements.at(1).elements) keys.push_back(std::move(name.text));
    RAFTKV_TRY(visit(std::move(keys)));
  } while (command[1] != "0");
  return {};
}

Result<std::optional<ImportStatus>> Target::import() {
  const auto state = RAFTKV_TRY(client().command({"RAFT.IMPORT", "STATE"}, Retry::kRead));
  const std::vector<Reply>& fields = state.elements;
  if (fields.size() < 4) return std::nullopt;
  auto progress = RAFTKV_TRY(Progress::decode(fields[2].text));
  return ImportStatus{.token = fields[0].text,
                      .source = fields[1].text,
                      .progress = std::move(progress),
                      .idle = std::chrono::milliseconds(fields[3].integer)};
}

Result<ImportStatus> Target::running_import() {
  auto found = RAFTKV_TRY(import());
  if (!found) return std::unexpected(kNoMigrationError);
  return *std::move(found);
}

Result<std::string> Target::begin(const std::string& source, const std::string& previous) {
  std::random_device random;
  std::string token = fmt::format("{:08x}{:08x}", random(), random());
  std::vector<std::string> args = {"RAFT.IMPORT", "BEGIN", token, source};
  if (!previous.empty()) args.push_back(previous);
  RAFTKV_TRY(call(std::move(args)));
  return token;
}

Result<> Target::check_source_intact(const Shards& shards, const Progress& progress) {
  // By PSYNC, only a complete or outdated copy has positions.
  if (progress.positions.empty() || (progress.by_scan && !progress.following)) return {};
  const auto info = RAFTKV_TRY(keyspace());
  const uint64_t ours = key_count(info);
  // Slots may have moved, so a primary is recognized by its history, and not by its name.
  for (const auto& [name, position] : progress.positions) {
    const auto continues = [&](const Shard& one) { return position.is_continued_by(one.server); };
    if (std::ranges::any_of(shards, continues)) continue;
    const Shard& heir = heir_of(name, shards, progress);
    const uint64_t theirs = key_count(heir.server.info());
    if (2 * theirs * progress.positions.size() >= ours) continue;
    return heir.server.error(
        fmt::format("may have lost its data: it was restarted or replaced, and now has {}. The "
                    "cluster has kept its copy ({}).\n"
                    "To use that copy as is, run 'raftkv-cli migrate abort'. To replace it with "
                    "the source's current data, rerun 'raftkv-cli migrate' with --copy_again.",
                    plural(theirs, "key"), plural(ours, "key")));
  }
  return {};
}

Result<ImportStatus> Target::catch_up(Shards& shards, std::chrono::milliseconds limit) {
  const Deadline deadline = Clock::now() + limit;
  const auto first = RAFTKV_TRY(running_import());
  const auto goal =
      RAFTKV_TRY(first.progress.by_scan ? Positions() : current_positions(shards, slots_));
  // By SCAN, wait for two more rounds of copying changed keys: the first to end may have begun
  // before this call.
  const uint64_t rounds = first.progress.rounds + 2;
  for (;;) {
    auto found = running_import();
    if (!found) return found;
    const auto is_new = [&](const auto& one) {
      return !found->progress.positions.contains(one.first);
    };
    if (found->progress.following && std::ranges::any_of(goal, is_new))
      return std::unexpected(kSlotsMovedError);
    const std::string missing = catch_up_gap_text(found->progress, goal, rounds);
    if (missing.empty()) return found;
    if (Clock::now() >= deadline) {
      return std::unexpected(
          fmt::format("the migration did not catch up within {} ms: {}{}", limit.count(), missing,
                      found->is_stalled() ? " (is 'raftkv-cli migrate' running?)" : ""));
    }
    // Polls the progress that another process commits. Short, because writers may be paused.
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

}  // namespace raftkv::client
