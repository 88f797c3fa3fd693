#include "tests/sim/backup/process.h"

#include <fmt/format.h>

#include "client/backup/verify.h"
#include "tests/sim/backup/memory_files.h"

namespace raftkv::sim::backup {

using namespace std::chrono_literals;

Result<client::BackupOutcome> Process::back_up() {
  client::BackupPlan plan = world_.plan;
  plan.stop = stop_.get_token();
  plan.notify = [this](const std::string& text) {
    if (crashed_) return;
    world_.trace(fmt::format("{}: {}", id_, text));
    if (text.starts_with("the archive will have a gap")) ++world_.counts["gaps in the log"];
  };
  const auto outcome = client::run_backup(plan, *this);
  RAFTKV_CHECK(threads_ == 0, "a thread outlived its archiver");
  plan.notify(outcome ? "ends" : "fails: " + outcome.error().text);
  return outcome;
}

Result<> Process::verify() {
  const auto verified = client::verify_backup(
      {.location = world_.plan.location,
       .timeout = 5s,
       .digest_wait = 30s,
       .notify = [this](const std::string& text) { world_.trace("verify: " + text); }},
      *this);
  world_.trace(verified ? "verified" : "verify: " + verified.error().text);
  ++world_.counts[verified ? "good verifications" : "failed verifications"];
  return without_value(verified);
}

Result<server::Survey> Process::list() {
  const Files files = *open_files(world_.plan.location / storage::archive_folder_name(1, kShardId));
  const auto listing = RAFTKV_TRY(files->list());
  if (listing.empty()) return std::unexpected("there is no archive");
  const Time began = now();
  const Restorable before = world_.restorable();
  const auto history = RAFTKV_TRY(server::History::open(files, listing));
  const server::Survey found = survey(history, server::SurveyDepth::kEverything);
  RAFTKV_TRY(history.check_no_outage());
  // In a bucket, a failed download must have ended the command.
  world_.judge_list(found, began, before, failed_local_calls_ == 0 && !crashed_);
  ++world_.counts[found.problems.empty() ? "good lists" : "lists with problems"];
  return found;
}

void Process::crash() {
  if (std::exchange(crashed_, true)) return;
  world_.trace(fmt::format("{} crashes", id_));
  if (world_.lock_owner == id_) world_.lock_owner = 0;
  stop();
}

void Process::maybe_crash() {
  if (crashed_ || !world_.chance(world_.faults.crash)) return;
  ++world_.counts["crashes"];
  crash();
}

Process::Effect Process::begin_store_call(bool remote) {
  const Faults& faults = world_.faults;
  const bool is_slow = world_.chance(faults.store_is_slow);
  if (remote || is_slow) sleep(world_.up_to(remote && is_slow ? 15s : 200ms));
  if (crashed_ || (remote && now() < faults.outage_until)) return Effect::kNone;
  maybe_crash();
  const bool fails =
      crashed_ || world_.chance(remote ? faults.store_fails : faults.store_fails / 8);
  if (fails && !remote) ++failed_local_calls_;
  return fails ? static_cast<Effect>(1 + world_.random.below(3)) : Effect::kDone;
}

std::future<void> Process::start_thread(std::function<void()> work) {
  const auto ended = std::make_shared<std::promise<void>>();
  ++threads_;
  world_.scheduler.spawn([this, ended, work = std::move(work)] {
    work();
    --threads_;
    ended->set_value();
  });
  return ended->get_future();
}

// --- the cluster ---

Result<> Process::reach(const Address& node) {
  if (!crashed_ && world_.cluster.node(node.port).up && !world_.chance(world_.faults.node_fails))
    return {};
  return make_error(ErrorCode::kIo, node.to_string() + ": connection lost");
}

client::ClusterStatus Process::ask_nodes() {
  sleep(world_.up_to(20ms));
  maybe_crash();
  return world_.cluster.status();
}

Result<client::Reply> Process::call(const Address& node, std::vector<std::string> arguments) {
  sleep(world_.up_to(20ms));
  RAFTKV_TRY(reach(node));
  if (!world_.cluster.leads(node.port)) return make_error(ErrorCode::kIo, "MOVED");
  if (arguments[0] == "DONE") world_.judge_report(id_, arguments);
  if (arguments[0] == "VERIFIED" && arguments[4].empty()) {
    const raft::Index index = world_.cluster.index_at(std::stoull(arguments[3]));
    if (!world_.restorable_since(restore_began_).has(index))
      world_.fail(fmt::format("the state at {} does not restore, but is verified", index));
  }
  client::Reply reply = world_.cluster.execute(arguments);
  maybe_crash();
  RAFTKV_TRY(reach(node));
  return reply;
}

Result<client::ReadLog> Process::open_log(const Address& node) {
  RAFTKV_TRY(reach(node));
  const uint64_t run = world_.cluster.node(node.port).run;
  return [this, node, run](uint64_t index, uint64_t bytes) -> Result<client::LogPart> {
    sleep(1ms);
    RAFTKV_TRY(reach(node));
    if (world_.cluster.node(node.port).run != run) return make_error(ErrorCode::kIo, "reset");
    return world_.cluster.read(node.port, index, std::min(bytes, 1 + world_.random.below(16)));
  };
}

Result<client::ExportOutcome> Process::export_snapshot(const client::ExportPlan& plan,
                                                       const client::ExportProgress&) {
  const auto number = static_cast<uint16_t>(plan.snapshot.node.back() - '0');
  const std::string bytes = encode_snapshot(world_.cluster, world_.cluster.node(number).last);
  sleep(world_.up_to(4s));
  maybe_crash();
  RAFTKV_TRY(reach(LogCluster::address(number)));
  local_folder()[name_in(plan.file)] = std::make_shared<File>(bytes, ++world_.last_id);
  client::ExportOutcome outcome;
  outcome.bytes = bytes.size();
  return outcome;
}

Result<> Process::check_other_shards(const client::BackupPlan&, const std::string&) {
  return reach(LogCluster::address(0));
}

// --- files ---

Result<Process::Files> Process::open_files(const storage::Location& location) {
  const bool is_outer = location.text() == world_.plan.location.text();
  return memory_files(*this, location, is_outer ? location_ : world_.archive);
}

Result<Process::Files> Process::open_spool() {
  spool_.clear();
  return memory_files(*this, storage::Location::directory("/spool"), spool_);
}

Result<std::unique_ptr<storage::ArchiveOutput>> Process::open_writer(const std::string& directory,
                                                                     const std::string&) {
  return open_memory_writer(*this, directory, local_folder());
}

// Like raftkv-cli restore, it fails unless it reaches the newest entry that a name promises.
Result<client::TrialRestore> Process::try_restore(const storage::Location& archive) {
  if (begin_store_call(archive.is_remote()) != Effect::kDone)
    return make_error(ErrorCode::kIo, "cannot list");
  restore_began_ = now();
  const Restorable named = world_.restorable(Restorable::Judged::kByName);
  const Restorable intact = world_.restorable();
  const raft::Index index = named.newest();
  sleep(world_.up_to(3s));
  if (!intact.has(index)) return client::TrialRestore{.error = "a file is damaged"};
  const raft::Index check = world_.cluster.last_check(index);
  return client::TrialRestore{.index = index,
                              .log_time_us = world_.cluster.entry(index).time_us,
                              .compared_index = check > intact.newest_snapshot() ? check : 0};
}

}  // namespace raftkv::sim::backup
