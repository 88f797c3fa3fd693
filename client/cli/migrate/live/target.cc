#include "client/cli/migrate/live/target.h"

#include <fmt/format.h>

#include <random>
#include <thread>
#include <utility>

namespace raftkv::client {
namespace {

using Positions = std::map<std::string, Progress::Position>;

OrError<Positions> current_positions(Shards& shards) {
  Positions positions;
  for (Shard& shard : shards) {
    const auto reply = shard.server.call({"INFO", "replication"});
    if (!reply) return std::unexpected(reply.error());
    const InfoText info(reply->text);
    const auto offset = info.number("master_repl_offset");
    if (!offset) return shard.server.error("has no master_repl_offset in INFO");
    positions[shard.name()] = {.id = std::string(info.text("master_replid")), .offset = *offset};
  }
  return positions;
}

// Why the migration has not reached `goal`; empty if it has.
std::string catch_up_gap_text(const Progress& progress, const Positions& goal, uint64_t rounds) {
  if (!progress.following) return "the copy is not complete";
  if (progress.by_scan) return progress.rounds >= rounds ? "" : "it is copying changed keys";
  uint64_t behind = 0;
  for (const auto& [name, wanted] : goal) {
    const auto reached = progress.positions.find(name);
    if (reached == progress.positions.end()) {
      return "the slots of the source have moved; start raftkv-cli migrate again";
    }
    if (reached->second.id != wanted.id)
      return "it follows another server, or an earlier run of it";
    behind += wanted.offset - std::min(wanted.offset, reached->second.offset);
  }
  return behind == 0 ? "" : fmt::format("it is {} bytes behind", behind);
}

}  // namespace

Target::Target(std::vector<Address> nodes, std::chrono::milliseconds timeout)
    : nodes_(std::move(nodes)), timeout_(timeout) {}

ClusterClient& Target::client(uint32_t database) {
  // The attempt timeout is long, because a node sends nothing while it runs DUMP on a large value.
  const ClientOptions options{
      .command_timeout = timeout_, .attempt_timeout = timeout_ / 4, .database = database};
  return clients_.try_emplace(database, nodes_, options).first->second;
}

OrError<Reply> Target::call(std::vector<std::string> args, uint32_t database) {
  Result result = client(database).command(std::move(args), Retry::kSafe);
  if (!result) return std::unexpected(result.error().text);
  return *std::move(result);
}

OrError<std::optional<ImportStatus>> Target::import() {
  const Result state = client().command({"RAFT.IMPORT", "STATE"}, Retry::kRead);
  if (!state) return std::unexpected(state.error().text);
  const std::vector<Reply>& fields = state->elements;
  if (fields.size() < 4) return std::nullopt;
  auto progress = Progress::decode(fields[2].text);
  if (!progress) return std::unexpected(progress.error());
  return ImportStatus{.token = fields[0].text,
                      .source = fields[1].text,
                      .progress = *std::move(progress),
                      .idle = std::chrono::milliseconds(fields[3].integer)};
}

OrError<ImportStatus> Target::running_import() {
  auto found = import();
  if (!found) return std::unexpected(found.error());
  if (!*found) return std::unexpected("no migration runs: the cluster is not in import mode");
  return **std::move(found);
}

OrError<std::string> Target::begin(const std::string& source, const std::string& previous) {
  std::random_device random;
  std::string token = fmt::format("{:08x}{:08x}", random(), random());
  std::vector<std::string> args = {"RAFT.IMPORT", "BEGIN", token, source};
  if (!previous.empty()) args.push_back(previous);
  if (const auto begun = call(std::move(args)); !begun) return std::unexpected(begun.error());
  return token;
}

OrError<ImportStatus> Target::catch_up(Shards& shards, std::chrono::milliseconds limit) {
  const Deadline deadline = Clock::now() + limit;
  const auto first = running_import();
  if (!first) return first;
  const auto goal = first->progress.by_scan ? Positions() : current_positions(shards);
  if (!goal) return std::unexpected(goal.error());
  // By SCAN, wait for two more rounds of copying changed keys: the first to end may have begun
  // before this call.
  const uint64_t rounds = first->progress.rounds + 2;
  for (;;) {
    auto found = running_import();
    if (!found) return found;
    const std::string missing = catch_up_gap_text(found->progress, *goal, rounds);
    if (missing.empty()) return found;
    if (Clock::now() >= deadline) {
      return std::unexpected(
          fmt::format("the migration has not caught up in {} ms: {}{}", limit.count(), missing,
                      found->is_stalled() ? " (does raftkv-cli migrate run?)" : ""));
    }
    // Polls the progress that another process commits. Short, because writers may be paused.
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

}  // namespace raftkv::client
