// The connections with the nodes that the PeerRegistry lists.
#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"
#include "raft/codec.h"
#include "server/net/sockets.h"
#include "server/peer/transport/transport_impl.h"

namespace raftkv::server {

void PeerTransport::Impl::set_members(const std::vector<Member>& members,
                                      const MembershipStatus& membership) {
  RAFTKV_CHECK(open_ != 0 && !stopping_, "the members change before start() or after stop()");
  const bool moved = registry_.set_members(members, membership);
  // Validates all open connections again: the new membership may give an id to another node than
  // the connected one.
  for (auto& [id, contact] : contacts_) {
    if (registry_.reachable_member(id) == nullptr) continue;
    contact.link->revalidate();
    if (contact.earlier != nullptr) contact.earlier->revalidate();
    if (contact.inbound == nullptr) continue;
    const auto verdict = registry_.validate(contact.inbound->hello());
    if (!verdict) contact.inbound->close(verdict.error().message());
  }
  if (moved) {
    dial_all_again();
  } else {
    update_links();
  }
  snapshots_.members_changed();
}

// This node's hello has changed, and a peer learns it only from a new connection.
void PeerTransport::Impl::dial_all_again() {
  for (auto& [id, contact] : contacts_) {
    if (registry_.peers().contains(id)) retire(std::move(contact.link));
  }
  update_links();
}

// Dials new peers, and dials a peer that has moved at its new address.
void PeerTransport::Impl::update_links() {
  for (const auto& [id, peer] : registry_.peers()) {
    Contact& contact = contacts_[id];
    const PeerState before = std::exchange(contact.state, peer.state);
    if (peer.state == PeerState::kLeaving && before != PeerState::kLeaving) {
      contact.leaving_since_ms = uv_now(loop_);
      if (before == PeerState::kMember) LOG(INFO) << "peer " << id << " is no longer a member";
    }
    if (contact.link != nullptr && contact.link->leads_to(peer.where)) continue;
    if (contact.link != nullptr) {
      LOG(INFO) << "peer " << id << " is now at "
                << format_host_port(peer.where.peer_host, peer.where.peer_port);
    }
    redirect(contact, peer.where);
  }
  drop_removed_peers();
}

// Points the contact's link at the address `where`. A member's address is changed before its
// process moves, so a working old link stays in use until the new one connects: committing the
// change may need that member.
void PeerTransport::Impl::redirect(Contact& contact, const Member& where) {
  std::unique_ptr<Link> old = std::move(contact.link);
  if (old != nullptr && old->connected()) std::swap(old, contact.earlier);
  if (contact.earlier != nullptr && contact.earlier->leads_to(where)) {
    contact.link = std::move(contact.earlier);
  } else {
    contact.link = std::make_unique<Link>(
        loop_, options_, registry_, dialer_, where, random_,
        Link::Callbacks{.on_port_closed = [this, id = where.id] { on_port_closed(id); },
                        .on_message = std::bind_front(&Impl::on_returned_message, this)});
    contact.dialling_since_ms.reset();
    ++open_;
    contact.link->start();
  }
  if (old != nullptr) retire(std::move(old));
}

// Retires each link to a peer's former address once the new link is connected or the old one is
// down. Its queued messages are still sent, as the peer may listen at both.
void PeerTransport::Impl::leave_old_addresses() {
  for (auto& [id, contact] : contacts_) {
    if (contact.earlier == nullptr) continue;
    if (contact.link->connected() || !contact.earlier->connected()) {
      retire(std::move(contact.earlier));
    }
  }
}

// Switches each unreachable peer to its next known address, after a failed attempt and at least the
// handshake timeout. That wait grows, so that a member that stays down does not flood the
// operator's log.
void PeerTransport::Impl::try_other_addresses() {
  constexpr unsigned kAddressesPerDoubling = 4;
  constexpr unsigned kDoublingsMax = 4;
  const uint64_t now_ms = uv_now(loop_);
  for (auto& [id, contact] : contacts_) {
    // A temporary refusal counts as an answer. If this process is a duplicate of a running member,
    // it must keep dialling here until it is told to exit: at other addresses it could find copies
    // of the other members, and form a second cluster with them.
    const PeerError::Code code = contact.link->last_error().code;
    const bool answers = contact.in_use().connected() || code == PeerError::Code::kSecondProcess ||
                         code == PeerError::Code::kProbing;
    if (answers) contact.addresses_tried = 0;
    if (answers || !contact.dialling_since_ms) contact.dialling_since_ms = now_ms;
    const unsigned doublings =
        std::min(contact.addresses_tried / kAddressesPerDoubling, kDoublingsMax);
    if (now_ms - *contact.dialling_since_ms <= options_.handshake_timeout_ms << doublings) continue;
    if (!contact.link->last_error()) continue;
    registry_.try_other_address(id);
    if (!contact.link->leads_to(registry_.peers().at(id).where)) ++contact.addresses_tried;
  }
  update_links();
}

// Disconnects removed members after PeerOptions::removed_peer_linger_ms, or sooner if they have no
// connection left. Nodes that the registry does not list are disconnected at once.
void PeerTransport::Impl::drop_removed_peers() {
  std::vector<std::pair<uint64_t, const char*>> over;
  for (const auto& [id, contact] : contacts_) {
    const bool silent = !contact.in_use().connected() && contact.inbound == nullptr;
    if (!registry_.peers().contains(id)) {
      over.emplace_back(id, "");
    } else if (contact.state == PeerState::kLeaving &&
               (silent ||
                uv_now(loop_) - contact.leaving_since_ms >= options_.removed_peer_linger_ms)) {
      over.emplace_back(id, "the peer is no longer a member");
    }
  }
  for (const auto& [id, reason] : over) {
    registry_.drop_peer(id);
    auto contact = contacts_.extract(id);
    if (contact.mapped().inbound != nullptr) contact.mapped().inbound->close(reason);
    retire(std::move(contact.mapped().link));
    if (contact.mapped().earlier != nullptr) retire(std::move(contact.mapped().earlier));
  }
}

void PeerTransport::Impl::retire(std::unique_ptr<Link> link) {
  Link* const old = link.get();
  retired_.push_back(std::move(link));
  old->drain([this, old] {
    std::erase_if(retired_, [old](const auto& each) { return each.get() == old; });
    on_handle_closed();
  });
}

// Reports a peer as down if its port rejects us and its connection to us has closed. Both are
// needed: a live peer closes connections too, and the port is also closed at an address to which a
// member has yet to move.
void PeerTransport::Impl::on_port_closed(uint64_t id) {
  Contact& contact = contacts_.at(id);
  if (!contact.inbound_closed || contact.in_use().connected()) return;
  contact.inbound_closed = false;
  if (options_.on_peer_down) options_.on_peer_down(id);
}

void PeerTransport::Impl::check() {
  // Closing only begins here, so nothing leaves the map while it is walked.
  for (auto& [connection, owned] : inbound_) connection->check_silence();
  dialer_.check();
  leave_old_addresses();
  drop_removed_peers();
  try_other_addresses();
  snapshots_.check();
}

// --- accepted connections ---------------------------------------------------------------------

PeerVerdict PeerTransport::Impl::validate(const Hello& hello) {
  if (PeerError refusal = options_.refusal ? options_.refusal(hello) : PeerError{}) {
    return std::unexpected(std::move(refusal));
  }
  const auto contact = contacts_.find(hello.node_id);
  const Member* const stored = registry_.member(hello.node_id);
  if (contact == contacts_.end() || stored == nullptr || !contact->second.link->leads_to(*stored)) {
    return registry_.validate(hello);
  }
  const Link& link = *contact->second.link;
  // kProbing does not count as pending, or two nodes could wait for each other.
  const bool pending =
      !link.connected() &&
      (!link.last_error() || link.last_error().code == PeerError::Code::kSecondProcess);
  return registry_.validate(hello, {.pending = pending, .welcome = link.welcome()});
}

void PeerTransport::Impl::established(Inbound& connection, const Hello& hello) {
  unauthenticated_.remove(connection);
  if (connection.is_for_snapshot()) return;
  registry_.on_connected(hello);
  update_links();
  Contact& contact = contacts_.at(hello.node_id);
  if (contact.inbound != nullptr) {
    contact.inbound->close("replaced by a newer connection from the same peer");
  }
  contact.inbound = &connection;
  contact.inbound_closed = false;
  if (contact.connect_log_throttle.should_log("", uv_now(loop_))) {
    LOG(INFO) << "peer " << connection.peer_id() << " connected from " << connection.remote()
              << (contact.state == PeerState::kGuest
                      ? "; it is not a known member, but this node's member list may be out of date"
                      : "")
              << contact.connect_log_throttle.suffix();
  }
  contact.addresses_tried = 0;
  // Validates the outgoing links again: they may lead to another process than the one that has just
  // connected.
  contact.link->revalidate();
  if (contact.earlier != nullptr) contact.earlier->revalidate();
  contact.link->redial_soon();
}

Result<> PeerTransport::Impl::message(uint64_t peer_id, std::string_view encoded) {
  auto message = raft::decode_message(encoded);
  if (!message) return std::unexpected("could not decode a Raft message: " + message.error().text);
  if (message->from != peer_id || message->to != registry_.self_id()) {
    return std::unexpected(
        fmt::format("received a misrouted message (from node {} to node {}) on the connection from "
                    "node {} to node {}",
                    message->from, message->to, peer_id, registry_.self_id()));
  }
  on_message_(std::move(*message));
  return {};
}

// A hello is validated more strictly than a welcome. So a process is heard on this node's link only
// while its own connection is accepted.
Result<> PeerTransport::Impl::on_returned_message(const Hello& welcome, std::string_view encoded) {
  const auto contact = contacts_.find(welcome.node_id);
  const Inbound* const inbound = contact == contacts_.end() ? nullptr : contact->second.inbound;
  if (inbound == nullptr || inbound->is_closing() || inbound->hello().run != welcome.run) return {};
  return message(welcome.node_id, encoded);
}

Result<std::unique_ptr<SnapshotReceiver>> PeerTransport::Impl::begin_snapshot(Inbound&,
                                                                              FrameStream& stream,
                                                                              const Hello& hello) {
  return snapshots_.accept(stream, hello.node_id);
}

Result<> PeerTransport::Impl::validate_proxy() {
  if (stopping_) return std::unexpected(std::string("this node is shutting down"));
  if (!options_.on_proxy) return std::unexpected(std::string("this node is not serving clients"));
  return options_.serves_clients();
}

void PeerTransport::Impl::on_inbound_closed(Inbound& connection, const std::string& reason) {
  const auto found = contacts_.find(connection.peer_id());
  if (!connection.is_established()) {
    unauthenticated_.remove(connection);
    if (!stopping_ && !connection.was_served() && refusals_.should_log(reason, uv_now(loop_))) {
      LOG(WARNING) << "rejected a peer connection from " << connection.remote() << ": " << reason
                   << refusals_.suffix();
    }
  } else if (connection.is_for_snapshot()) {
    if (!stopping_) {
      LOG(INFO) << "snapshot connection from peer " << connection.peer_id() << " at "
                << connection.remote() << " closed: " << reason;
    }
  } else if (found != contacts_.end()) {
    Contact& contact = found->second;
    if (!stopping_ && contact.connect_log_throttle.should_log(reason, uv_now(loop_))) {
      LOG(INFO) << "peer " << connection.peer_id() << " at " << connection.remote()
                << " disconnected: " << reason << contact.connect_log_throttle.suffix();
    }
    if (contact.inbound == &connection) {
      contact.inbound = nullptr;
      if (!stopping_) {
        contact.inbound_closed = true;
        contact.link->redial_soon();
        registry_.on_disconnected(found->first);
        update_links();
      }
    }
  }
  inbound_.erase(&connection);
  if (stopping_ && open_ == 0 && inbound_.empty()) {
    const auto done = std::move(done_);
    done();
  }
}

}  // namespace raftkv::server
