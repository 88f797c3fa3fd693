#include "server/replica/observers/bus_sender.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {
namespace {

constexpr size_t kFragmentBytesMax = size_t{256} << 10;
// A member that acknowledges nothing gets a probe at this interval. So it learns of a gap even if
// nothing more is published, and a lost acknowledgement is repeated.
constexpr uint64_t kProbeIntervalUs = 100'000;

}  // namespace

void BusSender::add(const Publication& publication) {
  follow_members();
  if (peers_.empty()) return;
  const uint64_t backlog_bytes_max = kBacklogBytes + 2 * consensus_.options().command_bytes_max;
  for (auto& [id, peer] : peers_) {
    if (peer.acknowledged == end_) restart_timers(peer);
    if (end_ - peer.sent > backlog_bytes_max) peer.sent = end_;
  }
  drop_sent();

  Fragment fragment{.first = true,
                    .bytes = encode_publication_header(publication, route_.user_changes())};
  const std::string_view texts[] = {publication.channel, publication.message};
  for (std::string_view rest : texts) {
    while (!rest.empty()) {
      if (fragment.bytes.size() == kFragmentBytesMax) append(std::exchange(fragment, {}));
      const std::string_view piece = rest.substr(0, kFragmentBytesMax - fragment.bytes.size());
      fragment.bytes += piece;
      rest.remove_prefix(piece.size());
    }
  }
  fragment.last = true;
  append(std::move(fragment));
}

// A new member gets what is published from now on.
void BusSender::follow_members() {
  const std::vector<Member>& nodes = route_.nodes();
  std::erase_if(peers_, [&](const auto& peer) {
    return !std::ranges::binary_search(nodes, peer.first, {}, &Member::id);
  });
  for (const Member& member : nodes) {
    if (member.id == consensus_.id()) continue;
    peers_.try_emplace(member.id, Peer{.acknowledged = end_, .sent = end_});
  }
}

void BusSender::restart_timers(Peer& peer) const {
  peer.timeout_us = consensus_.monotonic_us() + kBusTimeoutUs;
  peer.probe_us = consensus_.monotonic_us() + kProbeIntervalUs;
}

void BusSender::append(Fragment fragment) {
  fragment.offset = end_;
  end_ = BusFragment{.offset = end_, .bytes = fragment.bytes}.next_offset();
  backlog_.push_back(std::move(fragment));
}

bool BusSender::awaits_acks() const {
  return std::ranges::any_of(peers_, [this](const auto& one) {
    return one.second.acknowledged != end_ && consensus_.monotonic_us() < one.second.timeout_us;
  });
}

void BusSender::on_ack(raft::NodeId from, const BusAck& ack) {
  const auto found = peers_.find(from);
  if (ack.stream != stream_ || found == peers_.end()) return;
  Peer& peer = found->second;
  if (ack.offset <= peer.acknowledged || ack.offset > peer.sent) return;
  peer.acknowledged = ack.offset;
  restart_timers(peer);
}

void BusSender::send() {
  if (peers_.empty()) return;
  follow_members();
  for (auto& [id, peer] : peers_) {
    if (peer.acknowledged != end_) send_to(id, peer);
  }
  drop_sent();
}

void BusSender::send_to(raft::NodeId id, Peer& peer) {
  BusFragment header{.stream = stream_, .acknowledged = peer.acknowledged, .end = end_};
  auto next = std::ranges::lower_bound(backlog_, peer.sent, {}, &Fragment::offset);
  for (; next != backlog_.end() && peer.sent - peer.acknowledged < kWindowBytes; ++next) {
    BusFragment fragment = header;
    fragment.offset = next->offset;
    fragment.first = next->first;
    fragment.last = next->last;
    fragment.bytes = next->bytes;
    route_.send(id, encode_bus_message(fragment));
    peer.sent = fragment.next_offset();
    peer.announced_backlog = peer.sent != end_;
  }
  // Tells the member at once, by a probe, that more messages wait behind its full send window.
  // Otherwise it would not notice their loss if this process crashed.
  const bool must_announce = peer.sent != end_ && !std::exchange(peer.announced_backlog, true);
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  // Publishers do not wait for a member that is down. It misses what does not fit into its window.
  if (now_us >= peer.timeout_us) peer.sent = end_;
  if (now_us < peer.probe_us && !must_announce) return;
  peer.probe_us = now_us + kProbeIntervalUs;
  header.offset = peer.sent;
  route_.send(id, encode_bus_message(header));
}

void BusSender::drop_sent() {
  uint64_t sent_to_all = end_;
  for (const auto& [id, peer] : peers_) sent_to_all = std::min(sent_to_all, peer.sent);
  while (!backlog_.empty() && backlog_.front().offset < sent_to_all) backlog_.pop_front();
}

raft::MonotonicUs BusSender::next_deadline() const {
  raft::MonotonicUs next = UINT64_MAX;
  for (const auto& [id, peer] : peers_) {
    if (peer.acknowledged != end_) next = std::min(next, peer.probe_us);
  }
  return next;
}

}  // namespace raftkv::server
