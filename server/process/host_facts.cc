// Facts about the process, for commands and for the monitor.
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "server/command/info/process_memory.h"
#include "server/net/fd_limit.h"
#include "server/net/loopback_name.h"
#include "server/net/on_pool.h"
#include "server/process/server.h"
#include "server/settings/machine_memory.h"

namespace raftkv::server {

DiskFacts Server::disk() const {
  DiskFacts facts;
  facts.full = writer_->disk_full();
  const storage::LogStoreStats log = store_->stats();
  facts.log_bytes = log.bytes_on_disk;
  facts.first_index = log.first_index;
  const storage::LogWriterStats writer = writer_->stats();
  facts.syncs = writer.syncs;
  facts.persists = writer.persists;
  facts.synced_bytes = writer.bytes;
  facts.last_sync_us = writer.last_sync_us;
  facts.sync_histogram = writer.sync_histogram;
  return facts;
}

std::expected<SnapshotFileFacts, std::string> Server::snapshot_file() {
  const raft::SnapshotMeta& newest = replica_->dataset().snapshots().newest();
  if (newest.index == 0) return SnapshotFileFacts{};
  const auto file = snapshots_->store().open({.term = newest.term, .index = newest.index});
  if (!file) return std::unexpected(file.error().text);
  return SnapshotFileFacts{
      .index = newest.index,
      .term = newest.term,
      .time_us = newest.time_us - static_cast<uint64_t>(replica_->state().unix_epoch() * 1000),
      .bytes = (*file)->size()};
}

std::vector<ExternalReplicaFacts> Server::external_replicas() const {
  return replica_->feed().replicas();
}

SessionFacts Server::sessions() const {
  return {replica_->state().once().count(), replica_->state().once().bytes()};
}

MemoryFacts Server::memory() const {
  const MemoryBudget& memory = replica_->memory();
  return {.counted = memory.used(),
          .smallest_limit = memory.limits().smallest(),
          .retained = memory.retained(),
          .excess_reply_bytes = memory.excess_reply_bytes(replica_->is_leader()),
          .replies_take_too_much = memory.replies_take_too_much()};
}

void Server::release_memory() {
  on_pool(&loop_, release_free_memory, [] {});
}

void Server::for_each_client(const std::function<void(const ClientState&)>& visit) const {
  clients_->for_each(visit);
}

namespace {

// The memory of the process, as the kernel counts it.
uint64_t resident_bytes() {
  uint64_t total_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> total_pages >> resident_pages;
  return resident_pages * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

}  // namespace

// Collects the facts that do not change.
void Server::know_process() {
  process_.usable_bytes = usable_memory();
  // Containers share the kernel of their machine, so this id is the same in all of them.
  std::ifstream("/proc/sys/kernel/random/boot_id") >> process_.machine;
  struct stat file {};
  const std::string record = config_.data_dir + "/" + DifferenceRecord::kFile;
  if (differences_.count != 0 && stat(record.c_str(), &file) == 0) {
    process_.differed_s = static_cast<uint64_t>(file.st_mtime);
  }
}

// Asks in another thread, because a file system on a network may not answer.
void Server::measure_disk() {
  if (std::exchange(measures_disk_, true)) return;
  auto free_bytes = std::make_shared<std::optional<uint64_t>>();
  on_pool(
      &loop_,
      [free_bytes, directory = config_.data_dir] {
        std::error_code unknown;
        const auto space = std::filesystem::space(directory, unknown);
        if (!unknown) *free_bytes = space.available;
      },
      [this, free_bytes] {
        measures_disk_ = false;
        if (*free_bytes) process_.disk_free_bytes = **free_bytes;
      });
}

// Collects facts that are too expensive to find out at each request.
void Server::watch_process() {
  measure_disk();
  process_.sync_us = writer_->stats().sync_us;
  const uint64_t slowest_sync_us = writer_->take_longest_sync_us();
  command_timing().see_event(kSyncEvent, slowest_sync_us);
  watch_.record_slowest_sync(slowest_sync_us);
  process_.replies = clients_->reply_times();
  process_.resident_bytes = resident_bytes();
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    const bool relays = !config_.single_host.empty() || !config_.unix_socket.empty();
    process_.clients_fit = clients_that_fit(files.rlim_cur, relays);
  }
  const bool in_network = !names_loopback(config_.listen_host) ||
                          (!config_.single_host.empty() && !names_loopback(config_.single_host));
  process_.open_to_network =
      in_network && !clients_->options().protected_mode && !access().password_required();
  process_.admits_operator = !passwords_.of_operator.empty();
  process_.proxy_error = single_->proxy_error();
  process_.links.clear();
  for (PeerLinkStatus& link : peer_links()) {
    if (!link.member) continue;
    process_.links.push_back({.id = link.id,
                              .connected = link.connected,
                              .round_trip_us = link.round_trip_us,
                              .last_error = std::move(link.last_error)});
  }
}

ObservedKeys Server::observed_keys() const {
  return {.watched = replica_->observers().watches().key_count(),
          .blocking = replica_->observers().key_waits().key_count()};
}

std::vector<LinkFacts> Server::links() const {
  std::vector<LinkFacts> links;
  for (const PeerLinkStatus& link : peer_links()) {
    if (link.connected) links.push_back({link.id, true, link.age_ms, link.queued_bytes});
    if (link.inbound_age_ms) links.push_back({link.id, false, *link.inbound_age_ms, 0});
  }
  return links;
}

std::optional<PeerTraffic> Server::peer_traffic() const {
  const std::lock_guard lock(consensus_lock());
  return PeerTraffic{messages_sent_, messages_received_};
}

}  // namespace raftkv::server
