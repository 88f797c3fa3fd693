#include "tests/sim/backup/backup_world.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::sim::backup {

using namespace std::chrono_literals;
using Judged = Restorable::Judged;

BackupWorld::BackupWorld(uint64_t seed, bool remote)
    : random(seed),
      plan{.nodes = {},
           .location = *storage::Location::parse(remote ? "s3://backups" : "/backups"),
           .follow = true,
           .interval = 5s,
           .snapshot_every = 6h,
           .reread_every = 60s,
           .retry_timeout = 5s} {}

void BackupWorld::trace(std::string_view text) const {
  if (!verbose) return;
  const std::chrono::duration<double> time = scheduler.now() - Scheduler().now();
  fmt::print("{:8.3f} [{}] {}\n", time.count(), cluster.last(), text);
}

void BackupWorld::fail(const std::string& why) {
  if (!failure.empty()) return;
  failure = why;
  trace("FAILED: " + why);
  for (const auto& [name, file] : archive) trace(fmt::format("  {} {}", name, file->bytes.size()));
}

void BackupWorld::note_loss(const std::string& name, uint64_t author, bool silent) {
  if (const auto file = archive.find(name); file != archive.end())
    losses_.push_back({name, file->second->bytes, scheduler.now(), author, silent});
}

FileViews BackupWorld::views(Judged judged) const {
  // Otherwise the entries before the damage still count.
  const bool all_or_nothing =
      judged == Judged::kByContent && refuses_damaged_files && plan.location.is_remote();
  FileViews files;
  for (const auto& [name, file] : archive) {
    if (!all_or_nothing || !is_damaged(name, file->bytes)) files.emplace_back(name, file->bytes);
  }
  return files;
}

Restorable BackupWorld::restorable(Judged judged) const {
  return {cluster, views(judged), judged};
}

// Silent damage is found only when a file is read again; the end of a run shows that it is.
Restorable BackupWorld::restorable_for(uint64_t process, Judged judged) const {
  constexpr auto kListingAgeMax = 1s;  // for the few files of a run
  FileViews files = views(judged);
  for (const Loss& loss : losses_) {
    const bool is_recent = loss.at >= scheduler.thread_began() - kListingAgeMax;
    // The name of an open segment does not say what it has.
    const bool is_read = judged == Judged::kByContent || loss.name.ends_with(".open");
    if (loss.author != process && (is_recent || (loss.silent && is_read)))
      files.emplace_back(loss.name, loss.bytes);
  }
  return {cluster, files, judged};
}

Restorable BackupWorld::restorable_since(Time began) const {
  FileViews files = views(Judged::kByContent);
  for (const Loss& loss : losses_) {
    if (loss.at >= began) files.emplace_back(loss.name, loss.bytes);
  }
  return {cluster, files, Judged::kByContent};
}

void BackupWorld::judge_list(const server::Survey& found, Time began, const Restorable& before,
                             bool undisturbed) {
  const Restorable possible = restorable_since(began);
  std::vector<bool> listed(cluster.last() + 1);
  for (const auto& [first, last, epoch_us] : found.periods) {
    const std::string claim = fmt::format("list shows {} to {}", first.index, last.index);
    trace(claim);
    if (!possible.has(first.index, last.index)) fail("not all states restore, but " + claim);
    for (const server::Moment& edge : {first, last}) {
      if (cluster.index_at(static_cast<uint64_t>(edge.unix_us)) != edge.index)
        fail("a time is wrong where " + claim);
    }
    for (raft::Index index = first.index; index <= last.index; ++index) listed[index] = true;
  }
  if (!undisturbed) return;
  bool has_changed = false;
  bool has_damage = std::ranges::any_of(
      archive, [](const auto& file) { return is_damaged(file.first, file.second->bytes); });
  for (const Loss& loss : losses_) {
    if (loss.at < began) continue;
    has_changed = true;
    has_damage |= loss.author == kStore || is_damaged(loss.name, loss.bytes);
  }
  if (!has_damage && !found.problems.empty())
    fail("no file is damaged, but list says: " + found.problems.front());
  // After a file that rclone has refused, the later ones of the same download are missing.
  if (has_changed || (has_damage && refuses_damaged_files)) return;
  for (raft::Index index = 1; index <= before.newest(); ++index) {
    if (before.has(index) && !listed[index]) fail(fmt::format("list lacks the state at {}", index));
  }
}

void BackupWorld::judge_report(uint64_t process, const std::vector<std::string>& arguments) {
  const auto index_in = [&](size_t i) { return cluster.index_at(std::stoull(arguments[i])); };
  report = {.end = index_in(2), .problem = arguments[3]};
  if (arguments.size() > 4) report.window = {index_in(4), index_in(5)};
  constexpr size_t kPeriodsAt = 8;
  for (size_t i = kPeriodsAt + 2; i < arguments.size(); i += 2)
    report.window->gaps.emplace_back(std::stoull(arguments[i - 1]), std::stoull(arguments[i]));
  const IndexWindow window = report.window.value_or(IndexWindow());
  const std::string claim =
      fmt::format("{} reports up to {}, oldest {}, continuous from {}, {} gaps '{}'", process,
                  report.end, window.oldest, window.continuous, window.gaps.size(), report.problem);
  trace(claim);
  if (report.end == 0) {
    if (report.problem.empty()) fail("no problem is named, but " + claim);
    return;
  }
  if (!restorable_for(process, Judged::kByContent).has(report.end))
    fail("the newest state does not restore, but " + claim);
  if (!report.window) return;
  // The cluster compares a window only with earlier ones of the same archive.
  if (arguments[kPeriodsAt - 1] != storage::archive_folder_name(1, kShardId))
    fail("the archive is not named, but " + claim);
  // The window assumes that older files are intact.
  const Restorable named = restorable_for(process, Judged::kByName);
  if (!named.has(window.oldest) || !named.has(window.continuous, report.end))
    fail("files of the window are missing, but " + claim);
  for (size_t i = kPeriodsAt; i < arguments.size(); i += 2) {
    if (!named.has(std::stoull(arguments[i]), std::stoull(arguments[i + 1])))
      fail(fmt::format("files of the period from {} are missing, but {}", arguments[i], claim));
  }
}

void BackupWorld::judge_removal(uint64_t process, const Restorable& before) {
  const Restorable after = restorable_for(process, Judged::kByContent);
  for (raft::Index index = cluster.last(); index != 0; --index) {
    const Time time{std::chrono::microseconds(cluster.entry(index).time_us)};
    if (plan.keep && time < scheduler.now() - *plan.keep) break;
    if (before.has(index) && !after.has(index))
      return fail(fmt::format("{} has removed the state at {} within --keep", process, index));
  }
}

}  // namespace raftkv::sim::backup
