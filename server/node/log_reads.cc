#include "server/node/log_reads.h"

#include <algorithm>
#include <string>
#include <vector>

#include "storage/archive/segment.h"

namespace raftkv::server {

raft::Index last_readable_index(const Replica& replica) {
  const raft::Status status = replica.node().status();
  return std::max(std::min(status.commit, status.durable), status.first - 1);
}

LogPart LogReads::read(const ClientState& client, raft::Index index, uint64_t bytes) {
  LogPart part{.first = replica_.node().first_index(), .last = last_readable_index(replica_)};
  if (bytes == 0 || index < part.first) return part;
  record_reader(client, index);
  if (index > part.last) return part;
  std::vector<raft::Entry> entries;
  log_.read(index, part.last, std::min(bytes, kReadBytesMax), entries);
  for (const raft::Entry& entry : entries) storage::append_archive_record(entry, part.records);
  return part;
}

void LogReads::record_reader(const ClientState& client, raft::Index index) {
  if (!readers_.contains(client.id)) {
    const std::string from = std::to_string(index);
    const std::string_view words[] = {"RAFT.BACKUP", "LOG", from};
    replica_.access().audit().command(acl::Audit::describe(client, words));
    if (readers_.size() == kReadersMax) {
      readers_.erase(std::ranges::min_element(readers_, {},
                                              [](const auto& one) { return one.second.read_us; }));
    }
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
