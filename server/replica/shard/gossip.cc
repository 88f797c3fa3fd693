#include "server/replica/shard/gossip.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/address.h"
#include "base/plural.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"
#include "server/replica/format/summary_codec.h"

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

ShardGrant own_grant(const ShardRecord& record) {
  return record.number != 0 ? record.self().grant : ShardGrant();
}

bool lists_address(const ShardInfo& shard, const ShardNode& node) {
  return std::ranges::any_of(shard.nodes, [&](const ShardNode& listed) {
    return listed.peer_host == node.peer_host && listed.peer_port == node.peer_port;
  });
}

std::string client_address_text(const ShardNode& node) {
  return Address{node.client_host, node.client_port}.to_string();
}

// "cluster 1f0c9a4f (shard 1 at 10.0.0.1:7001, shard 2 at 10.0.0.4:7001)", without shard `omitted`.
std::string describe_cluster(const Topology& cluster, uint32_t omitted = 0) {
  std::string shards;
  for (const uint32_t number : cluster.live_shards()) {
    if (number == omitted) continue;
    shards += fmt::format("{}shard {} at {}", shards.empty() ? "" : ", ", number,
                          client_address_text(cluster.find(number)->leader_node()));
  }
  return fmt::format("cluster {:.8} ({})", cluster.cluster_id, shards);
}

// `theirs` has a newer grant for shard `number`.
Suspension describe_new_grant(const Topology& theirs, uint32_t number) {
  const ShardInfo& listed = *theirs.find(number);
  if (listed.left)
    return {Suspension::Cause::kRemoved, "it was removed from " + describe_cluster(theirs)};
  return {Suspension::Cause::kReplaced,
          "it was replaced by the nodes at " + client_address_text(listed.leader_node())};
}

// These prefixes are stored in the log and in snapshots.
constexpr std::pair<Suspension::Cause, std::string_view> kStoredCauses[] = {
    {Suspension::Cause::kReplaced, "replaced "},
    {Suspension::Cause::kRemoved, "removed "},
    {Suspension::Cause::kSuperseded, "superseded "},
    {Suspension::Cause::kReverted, "reverted "}};

std::string encode_suspension(const Suspension& suspension) {
  for (const auto& [cause, prefix] : kStoredCauses) {
    if (cause == suspension.cause) return std::string(prefix) + suspension.text;
  }
  return "";
}

Suspension decode_suspension(const std::string& stored) {
  for (const auto& [cause, prefix] : kStoredCauses) {
    if (stored.starts_with(prefix)) return {cause, stored.substr(prefix.size())};
  }
  return {};
}

}  // namespace

// What a replaced group has sent must not enter the log after the grant to its successor.
void Gossip::forget_outdated() {
  if (std::exchange(term_, consensus_.leading_term()) != consensus_.leading_term()) {
    began_us_ = consensus_.monotonic_us();
    contacts_ = {};
    highest_grant_ = {};
    abandoned_.reset();
    is_superseded_ = false;
    unowned_ = owned_twice_ = {};
    send_us_ = report_us_ = request_us_ = 0;
  }
  for (const auto& [number, shard] : shard_.topology().shards) {
    Contact& contact = contacts_.at(number);
    if (contact.grant != shard.grant)
      contact = {.heard_us = contact.heard_us, .grant = shard.grant};
    if (contact.new_address &&
        (lists_address(shard, contact.new_address->node) ||
         consensus_.monotonic_us() - contact.new_address->heard_us >= kShardSilenceUs)) {
      contact.new_address.reset();
    }
  }
}

bool Gossip::is_silent(uint32_t shard) const {
  const raft::MonotonicUs heard_us = contacts_.at(shard).heard_us;
  return heard_us == 0 || consensus_.monotonic_us() - heard_us >= kShardSilenceUs;
}

uint64_t Gossip::silent_us(uint32_t shard) const {
  return consensus_.monotonic_us() - std::max(contacts_.at(shard).heard_us, began_us_);
}

// Bit n is set if shard n was heard within kSilentShardUs.
uint64_t Gossip::heard_shards() const {
  uint64_t bits = 0;
  for (uint32_t shard = 1; shard <= kShardsMax; ++shard) {
    if (contacts_.at(shard).heard_us != 0 && silent_us(shard) < kSilentShardUs)
      bits |= uint64_t{1} << shard;
  }
  return bits;
}

// --- receiving -----------------------------------------------------------------------------------

void Gossip::on_topology(const ShardPeers::Received& received, std::string_view bytes) {
  WireReader in(bytes);
  auto theirs = Topology::decode(in.text("topology"));
  const uint64_t shared_version = in.varint("shared version");
  const uint64_t abandoned_epoch = in.varint("abandoned epoch");
  const auto abandoned_slots = SlotSet::parse(in.text("abandoned slots"));
  const uint64_t heard_shards = in.varint("heard shards");
  const std::string_view summary = in.text("summary");
  if (in.failed() || !theirs || !theirs->validate() || !abandoned_slots) return;
  const auto [number, id] = received.from;
  const ShardInfo* sender = theirs->find(number);
  if (sender == nullptr || sender->find(id) == nullptr) return;
  const ShardNode node = *sender->find(id);
  if (!is_active()) return send_leader_hint(number, node, *theirs);
  forget_outdated();
  if (!received.listed) return on_unlisted_topology(received, node, *theirs);
  const uint64_t own_version = shard_.record().shared_version;
  Contact& contact = contacts_.at(number);
  const bool has_listed_address = lists_address(*shard_.topology().find(number), node);
  if (!has_listed_address && !admit_new_address(number, node)) return;
  if (has_listed_address) contact.listed_address_us = consensus_.monotonic_us();
  contact.due |= is_silent(number) || contact.node != id || shared_version < own_version;
  if (contact.heard_us == 0) report_us_ = 0;  // see has_passed_revert_check()
  contact.heard_us = consensus_.monotonic_us();
  contact.node = id;
  // A shard that has left is only kept informed. It may have users that were lost when shard 1 was
  // replaced.
  if (!shard_.topology().is_live(number)) return;
  disputed_until_us_ = 0;
  contact.shared_version = shared_version;
  // A reelected leader has heard no shard yet, and needs an answer for its revert check.
  contact.due |= heard_shards == 0 && contact.heard_shards != 0;
  contact.heard_shards = heard_shards;
  const bool hears_this_shard = (heard_shards >> shard_.number() & 1) != 0;
  if (hears_this_shard) contact.hears_us = contact.heard_us;
  contact.owned = theirs->slots.slots_of(number);
  revert_check_.on_topology(received, *theirs);
  contact.summary = decode_summary(summary);
  if (shared_version > own_version && !sender->left && consensus_.monotonic_us() >= request_us_) {
    request_us_ = consensus_.monotonic_us() + kGossipIntervalUs;
    peers_.send(number, node, begin_message(SideMessageType::kSharedStateRequest));
  }
  if (abandoned_epoch != 0) abandoned_ = {*abandoned_slots, abandoned_epoch};
  const ShardInfo* self = theirs->find(shard_.number());
  contact.own_grant = self != nullptr ? self->grant : ShardGrant();
  highest_grant_ = std::max(highest_grant_, contact.own_grant);
  if (contact.own_grant > shard_.record().self().grant)
    note_suspension(describe_new_grant(*theirs, shard_.number()));
  // A new address is logged only after the sender has examined what this shard knows of it.
  if (!has_listed_address && !hears_this_shard) return;
  if (contact.topology) theirs->merge(*contact.topology);
  contact.topology = *std::move(theirs);
  has_news_ = true;
}

// If two shards elect new members while they are out of contact, each leader gossips only to the
// other's followers. Without a hint, the two leaders would never find each other.
void Gossip::send_leader_hint(uint32_t shard, const ShardNode& node, const Topology& theirs) {
  const Member* member = members_.find(consensus_.leader());
  const ShardInfo* listed = theirs.find(shard_.number());
  if (member == nullptr || member->id == consensus_.id() || listed == nullptr) return;
  const ShardNode leader = shard_node_of(consensus_.ports().reached(*member));
  if (std::ranges::count(listed->nodes, leader) != 0) return;
  std::string message = begin_message(SideMessageType::kLeaderHint);
  put_varint(message, leader.id);
  put_text(message, leader.peer_host);
  put_varint(message, leader.peer_port);
  peers_.send(shard, node, message);
}

// The address needs no verification, because it only adds a destination for the gossip.
void Gossip::on_leader_hint(ShardPeer from, std::string_view bytes) {
  WireReader in(bytes);
  const uint64_t id = in.varint("id");
  const std::string_view host = in.text("peer host");
  const uint64_t port = in.varint("peer port");
  if (in.failed() || id >> ShardPeer::kNodeBits != 0 || !std::in_range<uint16_t>(port) ||
      !is_active()) {
    return;
  }
  forget_outdated();
  contacts_.at(from.shard).hinted_leader = {
      .id = id, .peer_host = std::string(host), .peer_port = static_cast<uint16_t>(port)};
}

// False while the shard is still heard at a listed address. The sender then gets only the position
// of that shard, which stops an outdated copy but does not let a current one pass its revert check.
bool Gossip::admit_new_address(uint32_t shard, const ShardNode& node) {
  Contact& contact = contacts_.at(shard);
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  if (now_us - std::max(contact.listed_address_us, began_us_) >= kShardSilenceUs) {
    contact.new_address = {node, now_us, 0};
    return true;
  }
  const raft::MonotonicUs since_us = contact.new_address ? contact.new_address->refused_us : 0;
  contact.new_address = {node, now_us, since_us != 0 ? since_us : now_us};
  peers_.send(shard, node, revert_check_.position_message(shard, false));
  return false;
}

// A group that lists itself is never believed: only a listed shard can introduce it.
void Gossip::on_unlisted_topology(const ShardPeers::Received& received, const ShardNode& node,
                                  const Topology& theirs) {
  const uint32_t number = received.from.shard;
  const ShardInfo* known = shard_.topology().find(number);
  const ShardInfo* self = theirs.find(shard_.number());
  // This group may have been reverted to a time before the sender joined.
  const bool is_newer = known == nullptr || (received.grant > known->grant &&
                                             (!known->left || shard_.record().is_alone()));
  if (is_newer && hears_no_shard()) revert_check_.on_topology(received, theirs);
  if (known == nullptr || self == nullptr) return;
  if (received.grant < known->grant) {
    // The sender was replaced, and stops serving when it learns that.
    if (is_committed()) peers_.send(number, node, topology_message());
  } else if (!known->left && self->grant > shard_.record().self().grant && hears_no_shard()) {
    // All shards that this group knows may have been replaced, too.
    dispute(fmt::format("shard {} at {} reports that {}", number, client_address_text(node),
                        describe_new_grant(theirs, shard_.number()).text));
  }
}

void Gossip::on_log_position(const ShardPeers::Received& received, std::string_view bytes) {
  if (is_active()) revert_check_.on_position(received, bytes);
}

void Gossip::on_foreign(const ShardPeers::Foreign& foreign) {
  const Topology& theirs = foreign.topology;
  // A shard that was removed by force does not know that, but it has no slots.
  if (foreign.is_gossip && foreign.to_shard == 1 && shard_.record().is_alone() &&
      !theirs.slots.slots_of(foreign.from.shard).empty()) {
    dispute(describe_cluster(theirs, 1) + " expects its own shard 1 at this address");
  }
  // A successor keeps calling every node, so followers and restarted nodes can name it, too.
  if (theirs.predecessors.supersedes(shard_.topology().cluster_id)) {
    note_suspension(
        {Suspension::Cause::kSuperseded, "it was superseded by " + describe_cluster(theirs)});
  }
  if (!is_active() || !is_committed()) return rivals_.answer_with_nodes(foreign);
  forget_outdated();
  if (rivals_.on_message(foreign)) is_superseded_ = true;
}

bool Gossip::hears_no_shard() const {
  return std::ranges::all_of(shard_.topology().live_shards(), [this](uint32_t number) {
    return number == shard_.number() || silent_us(number) >= kSilentShardUs;
  });
}

bool Gossip::has_partners() const {
  return shard_.shares_state() || !shard_.topology().predecessors.nodes.empty();
}

// True once this leader has examined what the running shards know of its shard. Until then it may
// be a reverted copy, whose position and revision would be evidence against the current disks.
bool Gossip::has_passed_revert_check() const {
  bool has_heard_any = false;
  for (const uint32_t number : shard_.topology().live_shards()) {
    if (number == shard_.number()) continue;
    const bool has_heard = contacts_.at(number).heard_us != 0;
    if (!has_heard && silent_us(number) < kShardSilenceUs) return false;
    has_heard_any |= has_heard;
  }
  return has_heard_any && !revert_check_.has_evidence();
}

void Gossip::note_suspension(Suspension suspension) {
  suspension_ = std::move(suspension);
  suspended_grant_ = own_grant(shard_.record());
}

Suspension Gossip::suspension() const {
  const ShardRecord& record = shard_.record();
  if (record.replaced) {
    // The cluster that has superseded this one may itself have been superseded since.
    const bool has_seen_cause =
        suspension_.cause != Suspension::Cause::kUnknown && suspended_grant_ == own_grant(record);
    return has_seen_cause ? suspension_ : decode_suspension(record.suspension);
  }
  if (shard_.is_disputed()) return {Suspension::Cause::kDisputed, dispute_reason_};
  return {};
}

void Gossip::dispute(std::string reason) {
  dispute_reason_ = std::move(reason);
  disputed_until_us_ = consensus_.monotonic_us() + kSilentShardUs;
  disputed_grant_ = own_grant(shard_.record());
}

// A JOIN ends it, too.
bool Gossip::dispute_has_ended() {
  if (consensus_.monotonic_us() >= disputed_until_us_ ||
      disputed_grant_ != own_grant(shard_.record()))
    disputed_until_us_ = 0;
  return disputed_until_us_ == 0;
}

void Gossip::on_shared_state_request(ShardPeer from) {
  if (!is_active()) return;
  forget_outdated();
  contacts_.at(from.shard).shared_state_wanted_by = from.node;
}

void Gossip::on_shared_state(ShardPeer from, std::string_view bytes) {
  if (!is_active() || !shard_.topology().is_live(from.shard)) return;
  forget_outdated();
  contacts_.at(from.shard).shared_state = SharedState::decode(bytes);
  has_news_ = true;
  request_us_ = 0;
}

// --- into the log --------------------------------------------------------------------------------

// Consumes the evidence that this group was replaced, superseded or reverted.
bool Gossip::is_outdated() {
  const auto evidence = revert_check_.take_confirmed_evidence();
  const bool is_superseded = std::exchange(is_superseded_, false);
  if (std::exchange(highest_grant_, {}) > shard_.record().self().grant) return true;
  if (is_superseded) return true;
  if (!evidence) return false;
  if (evidence->from_listed_shard) {
    note_suspension({Suspension::Cause::kReverted, evidence->text});
  } else {
    dispute(evidence->text);
  }
  return evidence->from_listed_shard;
}

// A full disk has a reserve for these small entries: without them slots might stay unserved, a
// replaced group would go on serving, and a revoked password would stay valid.
void Gossip::write() {
  if (!is_active() || !executor_.may_write()) return;
  const bool disk_full = consensus_.ports().disk_full();
  if (disk_full && !consensus_.ports().has_room_for_users()) return;
  forget_outdated();
  if (is_outdated()) {
    revert_check_.forget_evidence();
    contacts_ = {};
    std::vector<std::string> command = {"RAFT.SHARD", "REPLACED"};
    if (state_.cluster_version() >= kStoredSuspensionVersion)
      command.push_back(encode_suspension(suspension_));
    return write_commands({command});
  }
  // The topology of a reverted shard must continue to describe its data.
  if (revert_check_.has_evidence()) return;
  if (std::exchange(has_news_, false)) {
    for (const uint32_t sender : shard_.topology().live_shards()) write_news(sender, disk_full);
  }
  if (const auto import = std::exchange(abandoned_, {})) {
    const SlotSet slots =
        import->slots & shard_.record().owned() & shard_.topology().slots.slots_at(import->epoch);
    if (!slots.empty()) write_commands({{"RAFT.SHARD", "FENCE", slots.text()}});
  }
  if (!has_partners()) return;
  skip_lost_versions();
  write_settled();
  // Change stream rules move with their slots.
  if (consensus_.monotonic_us() >= report_us_ || sent_revision_ != shard_.revision())
    write_own_report();
}

void Gossip::write_news(uint32_t sender, bool disk_full) {
  Contact& contact = contacts_.at(sender);
  if (contact.shared_state) {
    const SharedState state = *std::exchange(contact.shared_state, {});
    if (state.version() > shard_.record().shared_version) {
      const auto commands = state.commands_from(SharedState(state_));
      if (!disk_full || total_bytes(commands) <= kBytesOnFullDiskMax) write_commands(commands);
    }
  }
  if (!contact.topology) return;
  const Topology merged =
      shard_.record().merged_with(contact.topology->for_version(state_.cluster_version()), sender);
  if (shard_.must_delay(merged, consensus_.log_now_ms() - state_.unix_epoch())) {
    has_news_ = true;
    return;
  }
  contact.topology.reset();
  if (merged == shard_.topology()) return;
  write_commands({{"RAFT.SHARD", "LEARN", merged.encode()}});
  forget_outdated();
}

// Shards may wait for a version of the shared state that was lost with a replaced group. No client
// has got OK for it. So once a new shard 1 has the newest state of all shards that have accepted
// it, it gives that state the awaited number.
void Gossip::skip_lost_versions() {
  const ShardRecord& record = shard_.record();
  if (record.number != 1 || record.shared_version == 0 ||
      record.shared_version >= record.required_version) {
    return;
  }
  for (const uint32_t number : shard_.topology().live_shards()) {
    const Contact& contact = contacts_.at(number);
    if (number != 1 && (contact.own_grant != record.self().grant ||
                        contact.shared_version > record.shared_version)) {
      return;
    }
  }
  write_commands(
      {{"RAFT.SHARD", "ADOPTED", std::to_string(record.required_version),
        std::to_string(record.definitions_version), record.definitions_settled ? "1" : "0"}});
}

// The log keeps this fact, so that it is still known when shard 1 is down after a restart.
void Gossip::write_settled() {
  const ShardRecord& record = shard_.record();
  if (record.definitions_settled || record.shared_version < record.definitions_version ||
      shard_without(record.definitions_version) != 0) {
    return;
  }
  write_commands({{"RAFT.SHARD", "ADOPTED", std::to_string(record.shared_version),
                   std::to_string(record.definitions_version), "1"}});
}

// Each shard logs the entries of all others, so none may be at an older cluster version.
bool Gossip::may_report_rules() const {
  const auto is_upgraded = [this](uint32_t number) {
    if (number == shard_.number()) return state_.cluster_version() >= kShardRecoveryVersion;
    const std::optional<ShardSummary>& summary = contacts_.at(number).summary;
    return summary && summary->cluster_version >= kShardRecoveryVersion;
  };
  return shard_.record().self().rules_digest != 0 ||
         (state_.change_rules().size() != 0 &&
          std::ranges::all_of(shard_.topology().live_shards(), is_upgraded));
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
  if (may_report_rules()) {
    const SlotSet owned = shard_.record().owned();
    self.rules_digest = digest_of_rules(state_.change_rules().within(owned), owned);
  }
  const ShardInfo& logged = shard_.record().self();
  // The others cannot answer a shard whose addresses they lack, and release 1.1 answers only the
  // leader that it has logged.
  const bool may_report = has_passed_revert_check() || self.nodes != logged.nodes ||
                          logged.revision == 0 || state_.cluster_version() < kShardRecoveryVersion;
  if (!may_report || self.nodes.empty()) self = logged;
  if (self != logged) ++self.revision;
  topology.predecessors = rivals_.predecessors();
  if (topology == shard_.topology()) return;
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
  // The others would conclude that this leader has found no evidence in their messages.
  put_varint(message, revert_check_.has_evidence() ? 0 : heard_shards());
  const ShardSummary* summary = own_summary();
  put_text(message, summary != nullptr ? encode_summary(*summary) : "");
  return message;
}

void Gossip::send() {
  if (!is_active() || !is_committed()) return;
  forget_outdated();
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  const bool to_all =
      std::exchange(sent_revision_, shard_.revision()) != shard_.revision() || now_us >= send_us_;
  if (to_all) {
    send_us_ = now_us + kGossipIntervalUs;
    check_coverage();
    rivals_.notify_predecessors();
  }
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
    const std::string position = revert_check_.position_message(number, has_passed_revert_check());
    const auto send_to = [&, to = number](const ShardNode& node) {
      peers_.send(to, node, position);
      peers_.send(to, node, message);
    };
    for (const ShardNode& node : shard.nodes) {
      if (!is_silent(number) && &node != &shard.leader_node() && node.id != contact.node) continue;
      send_to(node);
    }
    if (contact.new_address && contact.new_address->refused_us == 0)
      send_to(contact.new_address->node);
    if (const auto hinted = std::exchange(contact.hinted_leader, {}); hinted && is_silent(number))
      send_to(*hinted);
  }
}

raft::MonotonicUs Gossip::next_deadline() const {
  if (!has_partners() || !is_active() || !is_committed()) return UINT64_MAX;
  const bool polls = (has_news_ || revert_check_.has_evidence()) && executor_.may_write() &&
                     !consensus_.ports().disk_full();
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
                   .silent_us = silent_us(number),
                   .shared_version = contact.shared_version,
                   .summary = contact.summary});
  }
  return all;
}

bool Gossip::may_be_running(uint32_t shard) const {
  if (!is_active() || term_ != consensus_.leading_term() || silent_us(shard) < kSilentShardUs)
    return true;
  return std::ranges::any_of(shard_.topology().live_shards(), [&](uint32_t other) {
    return !is_silent(other) && (contacts_.at(other).heard_shards >> shard & 1) != 0;
  });
}

std::string Gossip::handoff_obstacle(uint32_t target) const {
  // The handoff itself reports these mistakes.
  if (!shard_.is_connected() || target == shard_.number() || !shard_.topology().is_live(target))
    return "";
  const raft::MonotonicUs hears_us = contacts_.at(target).hears_us;
  if (hears_us != 0 && consensus_.monotonic_us() - hears_us < kSilentShardUs) return "";
  return fmt::format(
      "NOLINK shard {} has no contact with shard {}; check that they can reach each other's peer "
      "ports",
      shard_.number(), target);
}

// Compares what each shard says that it owns. A silent shard is a finding of its own.
void Gossip::check_coverage() {
  SlotSet owned = shard_.record().owned();
  SlotSet unknown;
  SlotSet twice;
  for (const uint32_t number : shard_.topology().live_shards()) {
    if (number == shard_.number()) continue;
    if (is_silent(number)) {
      unknown = unknown | shard_.topology().slots.slots_of(number);
    } else {
      twice = twice | (owned & contacts_.at(number).owned);
      owned = owned | contacts_.at(number).owned;
    }
  }
  const SlotSet unowned = SlotSet::all() - owned - unknown;
  if (unowned != unowned_ || twice != owned_twice_) coverage_us_ = consensus_.monotonic_us();
  unowned_ = unowned;
  owned_twice_ = twice;
}

std::string Gossip::slot_conflict() const {
  if (!is_active() || term_ != consensus_.leading_term()) return "";
  for (const uint32_t number : shard_.topology().live_shards()) {
    const std::optional<NewAddress>& copy = contacts_.at(number).new_address;
    if (!copy || copy->refused_us == 0 || copy->heard_us - copy->refused_us < kSilentShardUs)
      continue;
    return fmt::format("A second copy of shard {} is serving the same slots at {}.", number,
                       client_address_text(copy->node));
  }
  const SlotSet& slots = owned_twice_.empty() ? unowned_ : owned_twice_;
  // During every handoff, the reports of the two shards disagree for a moment.
  if (slots.empty() || consensus_.monotonic_us() - coverage_us_ < kSilentShardUs)
    return rivals_.conflict();
  return fmt::format("{} serving {}, starting with slot {}.",
                     owned_twice_.empty() ? "No shard is" : "Two shards are both",
                     plural(slots.size(), "slot"), slots.ranges().front().first);
}

// Shard 1 finishes last: it orders the changes of the shared state, which all must understand.
std::string Gossip::upgrade_obstacle(uint32_t version, bool dry_run) const {
  const bool raises = version > state_.cluster_version();
  if (!shard_.shares_state()) return "";
  for (const uint32_t number : shard_.topology().live_shards()) {
    if (number == shard_.number()) continue;
    const std::optional<ShardSummary>& theirs = contacts_.at(number).summary;
    const bool current = term_ == consensus_.leading_term() && !is_silent(number);
    const uint64_t supported = current && theirs ? theirs->supported_version : 0;
    if (supported == 0 && !raises) continue;
    if (supported == 0) {
      return fmt::format(
          "TRYAGAIN shard {} has not reported which cluster versions its nodes support; start all "
          "of its nodes",
          number);
    }
    if (raises ? supported < version : supported > version) {
      return fmt::format(
          "TRYAGAIN shard {} supports cluster version {}, but shard {} supports {}; upgrade all "
          "nodes in every shard first",
          number, supported, shard_.number(), version);
    }
    if (raises && !dry_run && shard_.number() == 1 && theirs->cluster_version < version)
      return fmt::format(
          "TRYAGAIN shard {} has not finished the upgrade yet; shard 1 must be the last shard to "
          "finish it",
          number);
  }
  return "";
}

const ShardSummary* Gossip::own_summary() const {
  const ShardLink* own = link_to(shard_.number(), links_);
  return own != nullptr ? own->current() : nullptr;
}

}  // namespace raftkv::server
