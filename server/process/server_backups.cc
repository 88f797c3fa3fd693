// What the process does for backups, and so that a flush can be undone.
#include <algorithm>
#include <filesystem>

#include "server/command/args/local_text.h"
#include "server/process/server.h"

namespace raftkv::server {

void Server::start_backups() {
  log_reads_.emplace(*replica_, *store_);
  flushes_.emplace(
      &loop_, *replica_, *store_, config_.data_dir,
      FlushKeeper::Ports{.tell = [this](Severity severity,
                                        const std::string& text) { tell(severity, "data", text); },
                         .wake = [this] { turns_->hurry(); }});
  flushes_->set_keep_us(config_.flush_keep_us);
  std::error_code ignored;
  process_.data_dir = std::filesystem::weakly_canonical(config_.data_dir, ignored);
}

void Server::flush_applied(const Flush& flush) {
  flushes_->note(flush);
  // One event for the whole cluster, and none for what was committed before this start.
  if (replica_->consensus().leading() && flush.index > replica_->dataset().load_until()) {
    watch_.see_emptied(upper_word(flush.command->name), flush.client, flush.index, monotonic_us());
  }
}

uint64_t Server::seconds_since(uint64_t log_time_us) const {
  return (std::max(replica_->consensus().log_now_us(), log_time_us) - log_time_us) / 1'000'000;
}

std::optional<uint64_t> Server::backup_age_s() const {
  const uint64_t time_us = replica_->state().last_backup().time_us();
  return time_us != 0 ? std::optional(seconds_since(time_us)) : std::nullopt;
}

void Server::watch_backups() {
  log_reads_->forget_idle();
  process_.backup_age_s = backup_age_s();
  const KeptFlushes flush = flushes_->largest().value_or(KeptFlushes());
  process_.flush = {
      .index = flush.index, .keys = flush.keys, .age_s = seconds_since(flush.time_us)};
}

}  // namespace raftkv::server
