#include "server/replica/shard/gossip.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kGossipIntervalUs = 500'000;
// A shard that is silent for this long may have another leader, so all its nodes get the topology.
constexpr uint64_t kShardSilenceUs = 2 * kGossipIntervalUs + 100'000;
// How often a leader looks whether it can take over slots that it has been given.
constexpr uint64_t kTakeoverPollUs = 2'000;

std::string begin_message(SideMessageType type) {
  return std::string(1, static_cast<char>(type));
}

// A larger change of the shared state, such as a library, waits until the disk has room.
constexpr size_t kBytesOnFullDiskMax = size_t{32} << 10;

size_t total_bytes(const std::vector<std::vector<std::string>>& commands) {
  size_t bytes = 0;
  for (const std::vector<std::string>& command : commands) {
    for (const std::string& word : command) bytes += word.size();
  }
  return bytes;
}

}  // namespace

void Gossip::follow_term() {
  if (std::exchange(term_, consensus_.leading_term()) == consensus_.leading_term()) return;
  began_us_ = consensus_.monotonic_us();
  contacts_ = {};
  learned_.reset();
  shared_state_.reset();
  abandoned_.reset();
  send_us_ = report_us_ = request_us_ = 0;
}

bool Gossip::is_silent(uint32_t shard) const {
  const raft::MonotonicUs heard_us = contacts_.at(shard).heard_us;
  return heard_us == 0 || consensus_.monotonic_us() - heard_us >= kShardSilenceUs;
}

// --- receiving -----------------------------------------------------------------------------------

void Gossip::on_topology(const ShardPeers::Received& received, std::string_view bytes) {
  WireReader in(bytes);
  auto theirs = Topology::decode(in.text("topology"));
  const uint64_t shared_version = in.varint("shared version");
  const uint64_t abandoned_epoch = in.varint("abandoned epoch");
  const auto abandoned_slots = SlotSet::parse(in.text("abandoned slots"));
  if (in.failed() || !theirs || !theirs->validate() || !abandoned_slots || !is_active()) return;
  const auto [number, id] = received.from;
  const ShardInfo* sender = theirs->find(number);
  if (sender == nullptr || sender->find(id) == nullptr) return;
  const ShardNode node = *sender->find(id);
  const ShardInfo* known = shard_.topology().find(number);
  if (!received.listed && known != nullptr && known->generation >= sender->generation) {
    // Another Raft group has replaced the sender, which stops serving when it learns that.
    if (is_committed() && known->generation > sender->generation)
      peers_.send(number, node, topology_message());
    return;
  }
  follow_term();
  const uint64_t own_version = shard_.record().shared_version;
  Contact& contact = contacts_.at(number);
  contact.due |= is_silent(number) || shared_version < own_version;
  contact.heard_us = consensus_.monotonic_us();
  contact.shared_version = shared_version;
  // A shard that has left may have changes that were lost when shard 1 was replaced.
  const bool has_newer = shared_version > own_version && !sender->left && !(known && known->left);
  if (has_newer && !shared_state_ && consensus_.monotonic_us() >= request_us_) {
    request_us_ = consensus_.monotonic_us() + kGossipIntervalUs;
    peers_.send(number, node, begin_message(SideMessageType::kSharedStateRequest));
  }
  if (abandoned_epoch != 0) abandoned_ = {*abandoned_slots, abandoned_epoch};
  if (learned_) theirs->merge(*learned_);
  learned_ = *std::move(theirs);
}

void Gossip::on_shared_state_request(ShardPeer from) {
  if (!is_active()) return;
  follow_term();
  contacts_.at(from.shard).shared_state_wanted_by = from.node;
}

void Gossip::on_shared_state(std::string_view bytes) {
  auto state = SharedState::decode(bytes);
  if (!state || !is_active()) return;
  follow_term();
  if (!shared_state_ || state->version() > shared_state_->version())
    shared_state_ = std::move(state);
  request_us_ = 0;
}

// --- into the log --------------------------------------------------------------------------------

void Gossip::write() {
  if (!is_active() || !executor_.may_write()) return;
  const bool disk_full = consensus_.ports().disk_full();
  if (disk_full && !consensus_.ports().has_room_for_users()) return;
  follow_term();
  if (const auto state = std::exchange(shared_state_, {});
      state && state->version() > shard_.record().shared_version) {
    const auto commands = state->commands_from(SharedState(state_));
    if (!disk_full || total_bytes(commands) <= kBytesOnFullDiskMax) write_commands(commands);
  }
  if (disk_full) return;
  if (learned_ && !shard_.must_delay(*learned_, consensus_.log_now_ms() - state_.unix_epoch())) {
    Topology merged = shard_.topology();
    if (learned_->deployment == merged.deployment) merged.merge(*learned_);
    learned_.reset();
    if (merged != shard_.topology()) write_commands({{"RAFT.SHARD", "LEARN", merged.encode()}});
  }
  if (const auto import = std::exchange(abandoned_, {})) {
    const SlotSet slots =
        import->slots & shard_.record().owned() & shard_.topology().slots.slots_at(import->epoch);
    if (!slots.empty()) write_commands({{"RAFT.SHARD", "MIGRATE", slots.text()}});
  }
  if (consensus_.monotonic_us() >= report_us_ && shard_.shares_state()) write_own_report();
}

void Gossip::write_own_report() {
  report_us_ = consensus_.monotonic_us() + kGossipIntervalUs;
  Topology topology = shard_.topology();
  ShardInfo& self = topology.shards.at(shard_.number());
  self.term = consensus_.leading_term();
  self.leader = consensus_.id();
  self.nodes.clear();
  for (const Member& member : members_.all())
    self.nodes.push_back(shard_node_of(consensus_.ports().reached(member)));
  if (topology == shard_.topology() || self.nodes.empty()) return;
  ++self.revision;
  write_commands({{"RAFT.SHARD", "LEARN", topology.encode()}});
}

void Gossip::write_commands(const std::vector<std::vector<std::string>>& commands) {
  executor_.execute_without_client([&](Item& item) {
    for (const std::vector<std::string>& command : commands)
      item.run_as_logged(std::vector<std::string_view>(command.begin(), command.end()), 0);
  });
}

// --- sending -------------------------------------------------------------------------------------

std::string Gossip::topology_message() const {
  const ShardRecord& record = shard_.record();
  const auto idle_ms = static_cast<uint64_t>(state_.import().idle_ms(consensus_.log_now_ms()));
  const bool abandoned =
      shard_.imports_slots() && idle_ms >= consensus_.options().abandoned_import_us / 1000;
  std::string message = begin_message(SideMessageType::kTopology);
  put_text(message, record.topology.encode());
  put_varint(message, record.shared_version);
  put_varint(message, abandoned ? record.import_epoch : 0);
  put_text(message, abandoned ? record.importing.text() : "");
  return message;
}

void Gossip::send() {
  if (!is_active() || !is_committed()) return;
  follow_term();
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  const bool to_all =
      std::exchange(sent_revision_, shard_.revision()) != shard_.revision() || now_us >= send_us_;
  if (to_all) send_us_ = now_us + kGossipIntervalUs;
  std::string message;
  for (const auto& [number, shard] : shard_.topology().shards) {
    Contact& contact = contacts_.at(number);
    if (const uint64_t node = std::exchange(contact.shared_state_wanted_by, 0)) {
      peers_.send({number, node},
                  begin_message(SideMessageType::kSharedState) + SharedState(state_).encode());
    }
    const bool due = std::exchange(contact.due, false) || to_all;
    // A shard that has left is kept informed while it runs, so that it redirects its clients.
    if (!due || number == shard_.number() || (shard.left && is_silent(number))) continue;
    if (message.empty()) message = topology_message();
    for (const ShardNode& node : shard.nodes) {
      if (is_silent(number) || &node == &shard.leader_node()) peers_.send(number, node, message);
    }
  }
}

raft::MonotonicUs Gossip::next_deadline() const {
  if (!shard_.shares_state() || !is_active() || !is_committed()) return UINT64_MAX;
  const bool polls = learned_ && executor_.may_write() && !consensus_.ports().disk_full();
  return polls ? consensus_.monotonic_us() + kTakeoverPollUs : send_us_;
}

// --- what the others have ------------------------------------------------------------------------

uint32_t Gossip::shard_without(uint64_t shared_version) const {
  for (const uint32_t number : shard_.topology().live_shards()) {
    const uint64_t has = number == shard_.number() ? shard_.committed_shared_version()
                                                   : contacts_.at(number).shared_version;
    if (has < shared_version) return number;
  }
  return 0;
}

std::vector<ShardContact> Gossip::contacts() const {
  std::vector<ShardContact> all;
  if (!is_active() || term_ != consensus_.leading_term()) return all;
  for (const uint32_t number : shard_.topology().live_shards()) {
    if (number == shard_.number()) continue;
    const Contact& contact = contacts_.at(number);
    all.push_back({.shard = number,
                   .silent_us = consensus_.monotonic_us() - std::max(contact.heard_us, began_us_),
                   .shared_version = contact.shared_version});
  }
  return all;
}

}  // namespace raftkv::server
