#include "server/replica/observers/pub_sub.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/replica/observers/bus_messages.h"

namespace raftkv::server {

void PubSub::publish(Publication publication, Gate gate) {
  gates_.push_behind(gate, [&] { delivery_.deliver_unlogged(publication); });
  if (gates_.is_open(gate)) {
    send(publication);
  } else {
    held_bytes_ += held_.emplace_back(std::move(publication), gate).bytes();
    gates_.wait(*this, {});
  }
}

// Sends the held messages whose writes have committed to the other members. All are checked,
// because only the messages of one client become ready in order.
std::optional<Gate> PubSub::release() {
  std::erase_if(held_, [this](const HeldPublication& held) {
    if (!gates_.is_open(held.gate)) return false;
    send(held.publication);
    held_bytes_ -= held.bytes();
    return true;
  });
  return held_.empty() ? std::nullopt : std::optional(Gate{});
}

void PubSub::roll_back() {
  held_.clear();
  held_bytes_ = 0;
}

void PubSub::send(const Publication& publication) {
  member_bus_.sender.add(publication);
  if (!publication.to_shard) shard_bus_.sender.add(publication);
}

void PubSub::Bus::on_message(uint64_t from, std::string_view message) {
  if (const auto fragment = decode_bus_fragment(message)) receiver.on_fragment(from, *fragment);
  if (const auto ack = decode_bus_ack(message)) sender.on_ack(from, *ack);
}

std::string PubSub::MemberRoute::name(uint64_t id) const {
  return fmt::format("node {}", id);
}

std::string PubSub::ShardRoute::name(uint64_t id) const {
  return fmt::format("node {} of shard {}", ShardPeer::of(id).node, ShardPeer::of(id).shard);
}

void PubSub::end_turn() {
  for (Bus* bus : {&member_bus_, &shard_bus_}) {
    bus->receiver.release_held();
    bus->receiver.acknowledge();
    bus->sender.send();
  }
  subscriptions().limit_time(delivery_ns_max_);
  // A node that was removed, or whose shard was removed or replaced, gets no messages any more.
  const ShardPhase phase = shard_route_.shard.phase();
  const bool is_member =
      members_.belongs() && phase != ShardPhase::kLeft && phase != ShardPhase::kDetached;
  if (std::exchange(is_member_, is_member) && !is_member) subscriptions().disconnect_all();
}

raft::MonotonicUs PubSub::next_deadline() const {
  return std::min({member_bus_.sender.next_deadline(), member_bus_.receiver.next_deadline(),
                   shard_bus_.sender.next_deadline(), shard_bus_.receiver.next_deadline()});
}

}  // namespace raftkv::server
