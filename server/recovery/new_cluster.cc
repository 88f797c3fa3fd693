#include "server/recovery/new_cluster.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <system_error>
#include <utility>
#include <variant>
#include <vector>

#include "raft/codec.h"
#include "raft/membership_history.h"
#include "server/cluster/cluster_identity.h"
#include "server/command/cluster/member_context.h"
#include "server/peer/known_peers.h"
#include "server/recovery/difference_record.h"
#include "server/recovery/salvage_directory.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/group/used_ids.h"
#include "storage/archive/archive.h"
#include "storage/log/identity.h"

namespace raftkv::server {

namespace {

using Failure = std::unexpected<Error>;

Result<Member> own_member_record(const NewClusterOptions& options,
                                 const raft::Membership& membership) {
  if (options.addresses) return *options.addresses;
  for (const Member& member : members_of(membership)) {
    if (member.id == options.node_id && !member.client_host.empty()) return member;
  }
  return Failure(fmt::format(
      "the log in {} contains no address for node {}; specify --listen (and --peer_listen)",
      options.data_dir, options.node_id));
}

Result<> append_membership(storage::LogStore& log, const raft::RecoveredState& recovered,
                           const Member& self) {
  const raft::Term term = recovered.hard_state.term + 1;
  auto payload = std::make_shared<std::string>();
  raft::encode_membership(bootstrap_membership({self}), *payload);
  raft::Entry entry{.term = term,
                    .index = recovered.last_index + 1,
                    .time_us = recovered.last_time_us,
                    .kind = raft::EntryKind::kMembership,
                    .payload = std::move(payload)};
  raft::DiskWrite persist;
  persist.token = {.sequence = 1, .last_term = term, .last_index = entry.index};
  persist.hard_state = raft::HardState{.term = term, .vote = 0, .commit = entry.index};
  persist.entries.push_back(std::move(entry));
  const raft::DiskWrite* const batch[] = {&persist};
  if (auto written = log.write(batch); !written) return Failure(written.error().text);
  return {};
}

Result<> rename_cluster(const std::string& data_dir, const storage::Identity& identity) {
  std::error_code error;
  std::filesystem::remove(data_dir + "/" + KnownPeers::kFile, error);
  if (error) {
    return Failure(
        fmt::format("could not remove {}/{}: {}", data_dir, KnownPeers::kFile, error.message()));
  }
  return storage::rewrite_identity(data_dir, identity);
}

// The log's clock is ahead of the Unix time by this much, if it was ever reset.
data::TimeMs unix_epoch_of(const std::string& data_dir, const LogToKeep& source) {
  constexpr size_t kReadBytes = size_t{16} << 20;
  data::TimeMs epoch = 0;
  for (const raft::SnapshotMeta& meta : source.log->snapshots()) {
    const auto header = storage::read_snapshot_header(
        data_dir + "/snapshots/" +
        storage::snapshot_name({.term = meta.term, .index = meta.index}));
    if (!header) continue;
    epoch = header->unix_epoch;
    break;
  }
  for (raft::Index next = source.recovered.first_index; next <= source.recovered.last_index;) {
    std::vector<raft::Entry> entries;
    source.log->read(next, source.recovered.last_index, kReadBytes, entries);
    next += entries.size();
    for (const raft::Entry& entry : entries) {
      if (entry.kind != raft::EntryKind::kInternal || !entry.payload) continue;
      const InternalEntry what = decode_internal_entry(*entry.payload);
      if (const auto* reset = std::get_if<ClockReset>(&what)) epoch = reset->unix_epoch;
    }
  }
  return epoch;
}

// As raftkv-cli restore --until reads it.
std::string last_entry_time_text(const std::string& data_dir, const LogToKeep& source) {
  if (source.recovered.last_time_us == 0) return "unknown";
  const int64_t unix_ms =
      static_cast<int64_t>(source.recovered.last_time_us / 1000) - unix_epoch_of(data_dir, source);
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(std::time_t{unix_ms / 1000}),
                     unix_ms % 1000);
}

std::string report(const NewClusterOptions& options, const LogToKeep& source,
                   const std::string& old_id, const std::string& new_id, const Member& self) {
  const raft::RecoveredState& recovered = source.recovered;
  // Logs compare by their last entries (Raft, section 5.4.1). A node with a stale log can have any
  // current term.
  std::string text = fmt::format(
      "node {}, {}\n"
      "  old shard ID    {}\n"
      "  last log index  {} (term {})\n"
      "  last entry at   {}\n",
      options.node_id, options.data_dir, old_id, recovered.last_index, recovered.last_term(),
      last_entry_time_text(options.data_dir, source));
  if (source.damage.empty()) {
    text += fmt::format(
        "  known committed {} (later entries are kept, but may never have been acknowledged)\n",
        std::max(recovered.hard_state.commit, recovered.snapshot.index));
  }
  text +=
      "LOST: all acknowledged writes that existed only on the lost nodes. If several nodes "
      "survived, choose the one with the highest term. If the terms are equal, choose the one with "
      "the highest last log index.\n";
  if (!source.lost.empty()) {
    text += fmt::format(
        "DAMAGED: {}\n"
        "LOST TO DAMAGE: {}; those writes are missing. Everything else is kept. If another node's "
        "data directory is intact, check whether it is more complete.\n",
        source.damage, source.lost);
  } else if (!source.damage.empty()) {
    text += fmt::format("DAMAGED: {}\nLOST TO DAMAGE: nothing.\n", source.damage);
  }
  if (!options.write) {
    return text +
           "Nothing was changed. To turn this node into a new single-node cluster, permanently "
           "stop all other nodes of the old cluster, then rerun with --yes_i_accept_data_loss.\n";
  }
  text +=
      "BACKUP: the old cluster's archive ends here. Keep it, because it may contain writes that "
      "this node is missing. A continuous backup ('raftkv-cli backup --follow') starts a new "
      "archive once it connects to the new cluster; confirm this with 'raftkv-cli backup "
      "verify'.\n";
  if (!options.node_name.empty()) {
    return text + fmt::format(
                      "DONE: {} is now the only member of a new cluster.\n"
                      "  new shard ID    {}\n"
                      "Start the node with its usual settings. Nodes with empty data directories "
                      "join automatically if this node is in their --peers list.\n",
                      options.node_name, new_id);
  }
  return text + fmt::format(
                    "DONE: node {} is now the only member of a new cluster.\n"
                    "  new shard ID    {}\n"
                    "Start the node with its usual settings. If they include shard_id, change it "
                    "to the new shard ID.\n"
                    "Then add more nodes, each with an empty data directory and a new node ID. "
                    "Start each node with 'raftkv-server --join --shard_id={} ...', then run "
                    "'raftkv-cli members add --nodes {} ...'.\n",
                    options.node_id, new_id, new_id, client_endpoint(self).to_string());
}

// `source` is the log that becomes the new cluster's, if options.write is set.
Result<std::string> rewrite_as_new_cluster(const NewClusterOptions& options,
                                           const LogToKeep& source, const storage::Identity& old) {
  const raft::RecoveredState& recovered = source.recovered;
  if (recovered.last_index == 0) {
    return Failure(fmt::format("{} contains no log, so there is nothing to create a cluster from",
                               options.data_dir));
  }
  const auto history =
      raft::MembershipHistory::recovered(recovered, bootstrap_membership(first_members(old, {})));
  auto self = own_member_record(options, history.current().membership);
  if (!self) return Failure(self.error());
  self->id = options.node_id;
  self->role = MemberRole::kVoter;
  self->promote = false;
  // Marks the ids of the old members as used, because the log still names them.
  UsedIds used(history.current().membership);
  for (const auto& [id, context] : history.current().membership.contexts) {
    if (id != self->id) used.add(id);
  }
  storage::Identity identity = new_identity(options.node_id);
  if (!options.node_name.empty()) self = with_name(*self, options.node_name, identity.incarnation);
  self->other_parts = used.context_with_ids(self->other_parts);

  identity = *identity_at_start(identity, {.listed = {*self}});
  identity.import_digest = old.import_digest;  // so that --import_rdb may stay in the settings
  if (options.write) {
    if (auto renamed = rename_cluster(options.data_dir, identity); !renamed) {
      return Failure(renamed.error());
    }
    if (auto appended = append_membership(*source.log, recovered, *self); !appended) {
      return Failure(appended.error().text + "; fix the problem and rerun this command");
    }
  }
  return report(options, source, old.shard_id, identity.shard_id, *self);
}

}  // namespace

Result<std::string> force_new_cluster(const NewClusterOptions& options) {
  auto directory = storage::open_existing_directory(options.data_dir, options.node_id);
  if (!directory) return Failure(directory.error().text);
  const auto differences = read_differences(options.data_dir);
  if (!differences) return Failure(differences.error());
  if (differences->discard) {
    return Failure(fmt::format(
        "the data in {} has diverged from the other nodes: {}. Use another node's data directory",
        options.data_dir, differences->last));
  }
  auto source = open_or_salvage(options.data_dir);
  if (!source) return Failure(source.error());
  auto report = rewrite_as_new_cluster(options, *source, directory->identity);
  auto settled = finish_salvage(*std::move(source), options.data_dir, report && options.write,
                                "log-of-" + directory->identity.shard_id);
  if (!report) return report;
  if (!settled) return Failure(settled.error());
  return report;
}

}  // namespace raftkv::server
