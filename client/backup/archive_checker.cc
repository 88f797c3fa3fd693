#include "client/backup/archive_checker.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/backup/backup_records.h"

namespace raftkv::client {

using namespace std::chrono_literals;

ArchiveChecker::ArchiveChecker(const BackupPlan& plan, BackupPorts& ports,
                               BackupPorts::Files archive, BackupPorts::Files spool,
                               std::string shard_id)
    : plan_(plan),
      ports_(ports),
      archive_(std::move(archive)),
      spool_(std::move(spool)),
      shard_id_(std::move(shard_id)),
      keeper_(archive_, shard_id_,
              {.now = [&ports] { return ports.now(); },
               .read_again_after = plan.reread_every,
               .time_for_older_files = plan.follow ? 1s : 10s}) {}

CheckOutcome ArchiveChecker::check(CheckInput input) {
  CheckOutcome outcome{.began = input.began, .problem = std::move(input.problem)};
  if (auto chain = read_chain(input)) {
    outcome.chain = *std::move(chain);
  } else if (outcome.problem.empty()) {
    outcome.problem = chain.error().text;
  }
  if (outcome.chain && !outcome.chain->broken) {
    remove_old_files(outcome);
    outcome.window = keeper_.find_window();
  } else if (outcome.problem.empty()) {
    const storage::Chain& chain = *outcome.chain;
    outcome.problem =
        chain.base.index == 0
            ? "the archive has no intact snapshot"
            : fmt::format("log entry {} is missing from the archive", chain.end.index + 1);
  }
  outcome.damage = keeper_.take_damage();
  if (const auto sent = report(outcome); !sent) outcome.report_error = sent.error().text;
  return outcome;
}

Result<std::vector<storage::StoredFile>> ArchiveChecker::list_store() {
  // A store charges for each thousand files of a listing, so a large archive is listed less often.
  constexpr auto kListPausePerFile = 5ms;
  auto listing = RAFTKV_TRY(archive_->list());
  // Some stores show a file before its upload has ended.
  const auto spooled = RAFTKV_TRY(spool_->list());
  std::erase_if(listing, [&spooled](const storage::StoredFile& file) {
    return file.name != storage::kArchiveFile &&
           std::ranges::binary_search(spooled, file.name, {}, &storage::StoredFile::name);
  });
  list_at_ = ports_.now() + kListPausePerFile * listing.size();
  return listing;
}

Result<storage::Chain> ArchiveChecker::read_chain(CheckInput& input) {
  for (const StoredPart& part : input.uploaded) {
    keeper_.add_uploaded(part.name, part.size, part.end);
  }
  if (input.disowned) return storage::Chain();
  if (input.distrust) keeper_.distrust();
  if (spool_ && (input.distrust || ports_.now() >= list_at_)) input.listing = list_store();
  if (input.listing && !*input.listing) return std::unexpected(input.listing->error());
  if (input.listing) keeper_.set_listing(**std::move(input.listing));
  // Nothing is written into a folder that the archiver could not open.
  if (!input.open) return make_error(ErrorCode::kIo, "the archive is not open");
  return keeper_.check(input.written);
}

void ArchiveChecker::remove_old_files(CheckOutcome& outcome) {
  const storage::LogPosition base = outcome.chain->base;
  if (!plan_.keep || pruned_for_ == base.index) return;
  if (const auto may = ports_.check_other_shards(plan_, shard_id_); !may) {
    outcome.removal_obstacle = may.error().text;
    return;
  }
  const auto keep_us = static_cast<uint64_t>(std::chrono::microseconds(*plan_.keep).count());
  if (const auto removed = keeper_.remove_before(base.time_us - std::min(base.time_us, keep_us))) {
    outcome.removed_files = *removed;
    pruned_for_ = base.index;
  } else if (outcome.problem.empty()) {
    outcome.problem = removed.error().text;
  }
}

Result<> ArchiveChecker::report(CheckOutcome& outcome) {
  const auto leader = RAFTKV_TRY(find_leader(ports_, plan_.follow ? 0ms : plan_.retry_timeout));
  outcome.leader = leader;
  if (archive_name(leader) != archive_->location().name())
    return std::unexpected("the nodes now belong to a different cluster or shard");
  const std::string where = plan_.location.canonical_text();
  // Another command may have changed or removed the record since the start.
  const auto& recorded = leader.backups;
  const std::chrono::seconds max_age = max_age_to_record(plan_, leader);
  if (!recorded.contains(where) || recorded.at(where).max_age != max_age)
    RAFTKV_TRY(expect_backup(ports_, leader, where, max_age));
  const std::string time = outcome.chain ? std::to_string(outcome.chain->end.time_us) : "-1";
  std::vector<std::string> done = {"DONE", where, time, as_recorded_problem(outcome.problem)};
  if (outcome.window) {
    const auto& [oldest_us, continuous_us, periods] = *outcome.window;
    const auto keep_s = static_cast<uint64_t>(plan_.keep.value_or(0s).count());
    for (const uint64_t number : {oldest_us, continuous_us, keep_s})
      done.push_back(std::to_string(number));
    done.push_back(archive_->location().name());
    for (const auto [first, last] : periods)
      done.insert(done.end(), {std::to_string(first), std::to_string(last)});
  }
  const auto reply = RAFTKV_TRY(ports_.call(leader.address, std::move(done)));
  outcome.failed_us = static_cast<uint64_t>(reply.integer);
  if (!plan_.follow || !outcome.chain || outcome.chain->broken) return {};
  return request_digest_after(ports_, leader, outcome.chain->base.index);
}

}  // namespace raftkv::client
