// Decides which nodes are accepted as members, and at which addresses they are reached. The
// registry uses the log, the hellos of other nodes, and --cluster as a hint for addresses. It has
// neither sockets nor clocks: the transport connects to the nodes that it lists.
//
// A hello counts only after its sender has proved that it belongs to the cluster
// (server/peer/handshake.h).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/cluster_identity.h"
#include "server/peer/hello.h"
#include "server/peer/known_peers.h"
#include "server/peer/peer_error.h"
#include "server/stats/member.h"

namespace raftkv::server {

class PeerRegistry {
 public:
  struct Options {
    std::string shard_id;
    uint64_t incarnation = 0;
    // This node and where it listens; the log may know it by another address.
    Member self;
    // The node is joining a group that knows it. While it knows no other member, it accepts any
    // node of its cluster.
    bool joining = false;
    // The members that the group began with.
    std::vector<Member> members;
    // The peers that earlier runs of this node have met, and a function that stores changes. The
    // function gets an empty value when a node is not a member any more.
    std::map<uint64_t, KnownPeer> known;
    std::function<void(uint64_t id, const std::optional<KnownPeer>& peer)> on_known_peer_changed;
    uint64_t run = 0;  // Hello::run
    // ClusterFlags::listed: the nodes to found a cluster with, and later only hints for addresses.
    std::vector<Member> listed{};
    // Must make the cluster's identity durable before it returns. Called at most once.
    std::function<void(const Founders& founders, const std::string& shard_id)> on_founded{};
    // The result of reached() may have changed. May be empty.
    std::function<void()> on_reached{};
    // A node that joins has learned the founders, and must make them durable before this returns.
    // Called at most once. May be empty.
    std::function<void(const Founders& founders)> on_joined{};
    // This node has founded a cluster alone, but `by` dials it as a member of another cluster with
    // the same id. This node must stop serving. May be empty.
    std::function<void(uint64_t by)> on_claimed{};
  };
  explicit PeerRegistry(Options options);

  // Sets the identity read from the data directory. It replaces the options `incarnation`,
  // `joining` and `members`, and also `shard_id` if it has one.
  void restore(const storage::Identity& identity);
  void remember(std::map<uint64_t, KnownPeer> known) { options_.known.merge(known); }

  // Another membership is in force, or it is known now to be committed. Returns whether this
  // node's own address has changed. Then the node must dial its peers again: a peer whose log is
  // behind learns the address only from a hello.
  bool set_members(const std::vector<Member>& members, const MembershipStatus& status);

  // This node has no cluster yet (server/peer/founding.h). It must send no Raft message. When this
  // ends, the node must dial its peers again, so that each side validates the other as a founder.
  bool founding() const { return founding_; }
  // While founding: whether the listed node `id` has yet to answer, or to connect.
  bool awaits(uint64_t id) const;

  uint64_t self_id() const { return options_.self.id; }
  const std::string& shard_id() const { return options_.shard_id; }  // empty: none yet
  Hello hello(uint64_t target_id, Purpose purpose) const;

  // What this node finds at the address that the log has for a member.
  struct Probe {
    bool pending = false;            // it is not known yet whether a process answers there
    const Hello* welcome = nullptr;  // of the process to which this node is connected there
  };
  // Accepts the sender of `hello`, or returns the reason to refuse it. Remembers the
  // incarnation of a member. May be called again for an established connection.
  PeerVerdict validate(const Hello& hello, const Probe& probe);
  PeerVerdict validate(const Hello& hello) { return validate(hello, Probe{}); }
  // Like validate(), for the node that answered when this node dialled the member `dialled`.
  PeerVerdict validate_welcome(const Hello& welcome, uint64_t dialled);

  // --- whom to talk to ------------------------------------------------------------------------

  enum class PeerState : uint8_t {
    kMember,
    // Not a member according to this node's log, which may be out of date. A node must listen to a
    // leader that was added meanwhile (thesis 4.1), or it would never learn of the addition. A
    // guest gets replies while it is connected.
    kGuest,
    // A former member. The connection stays for a moment, because the message that commits the
    // removal needs a reply.
    kLeaving,
  };
  struct Peer {
    PeerState state = PeerState::kMember;
    Member where{};
    bool connected = false;  // has a connection to us
    // Hello::incarnation and Hello::run of the peer's latest incoming connection.
    uint64_t incarnation = 0;
    uint64_t run = 0;
    // The incarnation of the node that answered when we dialled `where`; nullopt if none has yet.
    std::optional<uint64_t> answered_by{};

    // The address that the peer has advertised in its hello.
    struct Advertised {
      uint64_t index = 0;  // log index of the peer's membership
      Member where{};      // with the peer's Member::mark in that membership
    };
    std::optional<Advertised> advertised{};
    std::optional<Member> listed{};         // Hello::listed_address
    std::optional<Member> trial_address{};  // set by try_other_address()

    // A second process with this peer's id and data directory, refused because the first was still
    // connected.
    struct Rival {
      uint64_t run = 0;
      int pongs = 0;  // pongs from the first process since that refusal
    };
    std::optional<Rival> rival{};
  };
  const std::map<uint64_t, Peer>& peers() const { return peers_; }
  // Returns member `id` as the membership in the log has it; null if it is not a member.
  const Member* member(uint64_t id) const;
  // Returns member `id` with the address that is dialled now, which may differ from the log's; null
  // if it is not a member.
  const Member* reachable_member(uint64_t id) const;
  // Returns the member `logged`, from the log, with its addresses replaced by those at which it
  // really answers. For this node itself: by those at which its peers reach it.
  Member reached(Member logged) const;

  // An accepted node has connected, or its last connection has ended.
  void on_connected(const Hello& hello);
  void on_disconnected(uint64_t id);
  // An accepted node has answered at `where`.
  void answered(const Hello& welcome, const Member& where);
  // The process that sent `welcome` has answered a ping. Only one ping may be in flight.
  void on_pong(const Hello& welcome);
  // Switches to the peer's next known address, round-robin, because nobody answers at the current
  // one. The log, the peer's hello and --cluster may name different addresses, and each may be
  // outdated.
  void try_other_address(uint64_t id);
  // Drops a removed member once its grace period is over.
  void drop_peer(uint64_t id) { peers_.erase(id); }

 private:
  void adopt_membership(const std::vector<Member>& members, const MembershipStatus& status);
  void follow_own_address(bool moved);
  void forget_former_members();
  bool self_is_member() const { return member(self_id()) != nullptr; }
  bool awaits_first_membership() const;
  bool takes_precedence(const Peer::Advertised& advertised, const Member* member) const;
  PeerError incompatibility(const Hello& hello) const;
  PeerVerdict check_compatible(const Hello& hello);
  void found_if_complete();
  void found(Founders founders, std::string shard_id);
  bool is_second_process(const Hello& hello) const;
  PeerVerdict validate_process(const Hello& hello, const Probe& probe);
  bool is_claimed_by(const Hello& hello) const;
  std::optional<Member> listed_self() const;
  std::vector<Member> addresses_of(uint64_t id, const Peer& peer) const;
  void notify_reached() const;
  PeerVerdict validate_member(const Hello& hello, const Member& member);
  PeerVerdict validate_guest(const Hello& hello) const;
  void update_peer(uint64_t id, Peer& peer) const;

  Options options_;
  bool founding_ = false;
  Founders founders_;                               // as in Hello
  std::string import_digest_;                       // as in Hello
  std::optional<Member> self_in_first_membership_;  // this node in the first membership
  std::optional<Member> own_address_;   // where this node is reached, if the log has it elsewhere
  std::map<uint64_t, Member> members_;  // in force
  uint64_t membership_index_ = 0;       // of that membership's entry in the log
  bool committed_ = true;
  // The index of the newest membership that is known to be committed. An uncommitted membership may
  // be replaced by one at a lower index, so it does not prove that a node is not a member.
  uint64_t committed_index_ = 0;
  std::set<uint64_t> removed_;  // were members since this process started
  std::map<uint64_t, Peer> peers_;
};

}  // namespace raftkv::server
