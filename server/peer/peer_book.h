// Decides which nodes are accepted as members, and at which addresses they are reached. The book
// uses the log and the hellos of other nodes. It has neither sockets nor clocks: the transport asks
// the book, and talks to the nodes that the book names.
//
// A hello counts only after its sender has proved that it belongs to the cluster
// (server/peer/greeting.h).
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/command/table/host.h"
#include "server/peer/hello.h"
#include "server/peer/known_peers.h"

namespace raftkv::server {

class PeerBook {
 public:
  struct Options {
    std::string cluster_id;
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
    std::function<void(uint64_t id, const std::optional<KnownPeer>& peer)> on_known;
  };
  explicit PeerBook(Options options);

  // Known only after the data directory was opened.
  void set_incarnation(uint64_t incarnation) { options_.incarnation = incarnation; }
  void remember(std::map<uint64_t, KnownPeer> known) { options_.known.merge(known); }

  // Another membership is in force, or it is known now to be committed. Returns whether this
  // node's own address has changed. Then the node must dial its peers again: a peer whose log is
  // behind learns the address only from a hello.
  bool set_members(const std::vector<Member>& members, const MembershipFacts& facts);

  uint64_t self_id() const { return options_.self.id; }
  Hello hello(uint64_t target_id, Purpose purpose) const;

  // Whether this node accepts the sender of `hello`; the error is the refusal. Remembers the
  // incarnation of a member. May be called again for an established connection.
  std::expected<void, std::string> judge(const Hello& hello);
  // The same for the node that answered when this node dialled the member `dialled`.
  std::expected<void, std::string> judge_answer(const Hello& welcome, uint64_t dialled);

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
    PeerState standing = PeerState::kMember;
    Member where{};
    bool connected = false;  // has a connection to us

    // The address that the peer has named in its hello.
    struct Told {
      uint64_t index = 0;  // of the membership in force there
      Member where{};      // with the mark that it has there
    };
    std::optional<Told> told{};
    std::optional<bool> tries_told{};  // set by try_other_address()
  };
  const std::map<uint64_t, Peer>& peers() const { return peers_; }
  // The address of a member; null if the node is not a member.
  const Member* reachable_member(uint64_t id) const;

  // An accepted node has connected, or its last connection has ended.
  void arrived(const Hello& hello);
  void left(uint64_t id);
  // Nobody answers at the peer's address. If a connected member and the log name different
  // addresses, either may be wrong: the member may not know its move yet, or the move in the log
  // may never be committed. So the two addresses take turns.
  void try_other_address(uint64_t id);
  // The time for replies to a removed member is over.
  void part(uint64_t id) { peers_.erase(id); }

 private:
  void follow(const std::vector<Member>& members, const MembershipFacts& facts);
  void forget_former_members();
  const Member* member(uint64_t id) const;
  bool belongs() const { return member(self_id()) != nullptr; }
  bool waits_to_be_told() const;
  bool knows_better(const Hello& hello) const;
  bool counts(const Peer::Told& told, const Member* member) const;
  std::string misfit(const Hello& hello) const;
  std::expected<void, std::string> judge_member(const Hello& hello, const Member& member);
  std::expected<void, std::string> judge_guest(const Hello& hello) const;
  void settle(uint64_t id, Peer& peer) const;

  Options options_;
  std::map<uint64_t, Member> members_;  // in force
  uint64_t index_ = 0;                  // of that membership's entry in the log
  bool committed_ = true;
  // The index of the newest membership that is known to be committed. An uncommitted membership may
  // be replaced by one at a lower index, so it does not prove that a node is not a member.
  uint64_t committed_index_ = 0;
  std::set<uint64_t> removed_;  // were members since this process started
  std::map<uint64_t, Peer> peers_;
};

}  // namespace raftkv::server
