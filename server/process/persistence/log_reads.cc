#include "server/process/persistence/log_reads.h"

#include <algorithm>
#include <string>
#include <vector>

#include "storage/archive/segment.h"

namespace raftkv::server {

raft::Index last_readable_index(const Replica& replica) {
  const raft::Status status = replica.consensus().status();
  return std::max(std::min(status.commit, status.durable), status.first - 1);
}

LogPart LogReads::read(const ClientState& client, raft::Index index, uint64_t bytes) {
  // An entry that is not applied yet may follow a change of users that revokes this client.
  const raft::Index first = replica_.consensus().first_index();
  const raft::Index last =
      std::min(last_readable_index(replica_), replica_.state().applied_index());
  LogPart part{.first = first, .last = std::max(last, first - 1)};
  if (bytes == 0 || index < part.first) return part;
  record_reader(client, index);
  if (index > part.last) return part;
  std::vector<raft::Entry> entries;
  log_.read(index, part.last, std::min(bytes, kReadBytesMax), entries);
  for (const raft::Entry& entry : entries) storage::append_archive_record(entry, part.records);
  return part;
}

void LogReads::record_reader(const ClientState& client, raft::Index index) {
  if (!readers_.contains(client.id) && readers_.size() == kReadersMax) {
    readers_.erase(
        std::ranges::min_element(readers_, {}, [](const auto& one) { return one.second.read_us; }));
  }
  readers_[client.id] = {.first_needed_index = index, .read_us = replica_.monotonic_us()};
  forget_idle();
}

void LogReads::forget_idle() {
  const uint64_t patience_us = replica_.options().snapshots.limits.patience_us;
  std::erase_if(readers_, [&](const auto& one) {
    return one.second.read_us + patience_us <= replica_.monotonic_us();
  });
  std::vector<raft::Index> needed;
  for (const auto& [id, reader] : readers_) needed.push_back(reader.first_needed_index);
  replica_.dataset().snapshots().keep_for_readers(std::move(needed));
}

}  // namespace raftkv::server
