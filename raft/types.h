// The types of consensus: log entries, the state that a node must store, and messages between
// nodes. Plain values without behaviour. Every folder that deals with the log may include them.
//
// Figure numbers refer to "In Search of an Understandable Consensus Algorithm (Extended Version)"
// (Ongaro, Ousterhout 2014), thesis sections to "Consensus: Bridging Theory and Practice" (2014).
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace raftkv::raft {

using NodeId = uint64_t;  // 0 means "no node"
using Term = uint64_t;    // 0 before the first election
using Index = uint64_t;   // the first entry has index 1; 0 means "before the log"

// The bytes of an entry are written once and then shared by the log writer, the frames to the
// followers and the state machine, so they are immutable and reference-counted.
using Payload = std::shared_ptr<const std::string>;

// The end of a log. Of two logs, the more recent one is the one whose end is greater in this order
// (Raft paper 5.4.1). A node votes only for candidates whose log is at least as recent as its own.
struct LogEnd {
  Term term = 0;
  Index index = 0;

  friend auto operator<=>(const LogEnd&, const LogEnd&) = default;
};

enum class EntryKind : uint8_t {
  kNoop = 0,        // opens a leader's term (thesis 6.4); the host chooses the payload
  kCommands = 1,    // a batch of commands; an empty batch only advances the log's clock
  kMembership = 2,  // the group's members from here on: an encoded Membership (raft/codec.h)
  kInternal = 3,    // what the host replicates beside commands; opaque to the core
};

struct Entry {
  Term term = 0;
  Index index = 0;
  // The leader's clock, microseconds since 1970. It is never smaller than that of the entry before,
  // also when the leader changes. Whatever depends on time, such as expiry, depends on this value.
  uint64_t time_us = 0;
  EntryKind kind = EntryKind::kNoop;
  Payload payload;  // null means empty

  size_t payload_size() const { return payload ? payload->size() : 0; }
  // The entry's size for all byte limits (flow control, cache, batches): payload plus overhead.
  size_t bytes() const { return kEntryOverhead + payload_size(); }

  static constexpr size_t kEntryOverhead = 64;
};

// The "persistent state" of Figure 2: it must be durable before a node sends a message that depends
// on it. The commit index is only a hint that speeds up a restart, and may be too low.
struct HardState {
  Term term = 0;
  NodeId vote = 0;
  Index commit = 0;

  friend bool operator==(const HardState&, const HardState&) = default;
};

// The members of the group. A membership is in force as soon as its entry is appended, committed or
// not (thesis 4.1). If the entry is truncated, the membership before it is in force again.
struct Membership {
  std::vector<NodeId> voters;  // ascending, distinct, never empty in use
  // Not empty: the group is in a joint phase (thesis 4.3), and these are the voters of the old
  // membership. Until the entry that ends the joint phase is appended, every decision needs a
  // majority of both sets.
  std::vector<NodeId> outgoing_voters;
  std::vector<NodeId> learners;  // get the log but have no vote; disjoint from both sets above
  // The host's data about each member (its addresses). Opaque to the core, but part of the entry,
  // so that all members agree on them. Has exactly the ids of the three sets.
  std::map<NodeId, std::string> contexts;

  bool joint() const { return !outgoing_voters.empty(); }
  friend bool operator==(const Membership&, const Membership&) = default;
};

// Describes a snapshot, which holds the state after the entry `index`.
struct SnapshotMeta {
  Index index = 0;  // 0: no snapshot
  Term term = 0;    // of that entry
  uint64_t time_us = 0;
  Membership membership;  // in force at that entry

  friend bool operator==(const SnapshotMeta&, const SnapshotMeta&) = default;
};

// --- messages ----------------------------------------------------------------------------------

// Asks for a vote. With `pre`, asks only whether the node would give its vote (thesis 9.6).
// `Message::term` is the term that the candidate campaigns for. In a pre-vote the candidate is
// still in an earlier term.
struct VoteRequest {
  bool pre = false;
  bool transfer = false;  // the leader itself asked for this election: overrides leader stickiness
  Index last_index = 0;
  Term last_term = 0;
};

// On a refusal, `Message::term` is the voter's own term, so that a higher term always spreads. On a
// grant, it is the term that was asked for. A follower also refuses with a pre-vote reply when its
// leader sends TimeoutNow and the follower can't campaign.
struct VoteReply {
  bool pre = false;
  bool granted = false;
};

struct Append {
  Index prev_index = 0;
  Term prev_term = 0;
  Index commit = 0;
  std::vector<Entry> entries;
};

// Sent after the entries are durable. If accepted, `match` is the last index up to which the log is
// known to agree with the leader's. If refused, `match` is 0, and the other fields say where to try
// next.
struct AppendReply {
  bool accepted = false;
  Index match = 0;
  Index rejected_prev = 0;  // the prev_index that did not match; identifies outdated refusals
  Index hint_index = 0;  // the follower's last index whose term is at most the leader's prev_term
  Term hint_term = 0;    // that entry's term
};

// Carries no entries, and the receiver replies without waiting for its disk. The reply proves that
// the receiver still followed this leader when the heartbeat arrived. That is enough for reads,
// leases and check-quorum.
struct Heartbeat {
  Index commit = 0;    // min(commit, match), so that the receiver has this entry
  uint64_t round = 0;  // numbers grow within a term
  // By its reply, the receiver promises to elect no other node for this time (Options::lease_us).
  uint64_t lease_us = 0;
};

struct HeartbeatReply {
  uint64_t round = 0;
  // The end of the receiver's log, durable or not. It shows the leader which entries were lost on
  // the way.
  Index last_index = 0;
  // If not 0, the receiver promises only this time, which is less than the heartbeat has asked for.
  uint64_t shorter_lease_us = 0;
};

// Tells a follower to campaign at once, without pre-vote (thesis 3.10).
struct TimeoutNow {};

// A follower asks its leader for the read index of all reads that it has registered so far (thesis
// 6.4). Numbers grow while the follower runs. After a restart they begin at a random value, so that
// a late reply to an old request is not taken for a new one.
struct ReadRequest {
  uint64_t number = 0;
};

// `refused`: the node that was asked is not the leader, and the reads are not granted.
struct ReadReply {
  uint64_t number = 0;
  Index index = 0;
  bool refused = false;
};

// A message between hosts that is not part of Raft. Opaque; the core neither sends nor accepts it.
struct SideMessage {
  std::string bytes;
};

struct Message {
  NodeId from = 0;
  NodeId to = 0;
  Term term = 0;
  // The clock of the sending host, if it sets this. The core neither sets nor reads it.
  uint64_t time_us = 0;
  std::variant<VoteRequest, VoteReply, Append, AppendReply, Heartbeat, HeartbeatReply, TimeoutNow,
               ReadRequest, ReadReply, SideMessage>
      body;
};

}  // namespace raftkv::raft
