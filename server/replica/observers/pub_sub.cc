#include "server/replica/observers/pub_sub.h"

#include <algorithm>
#include <utility>

#include "server/replica/observers/bus_messages.h"

namespace raftkv::server {

void PubSub::publish(Publication publication, Gate gate) {
  gates_.push_behind(gate, [&] { subscriptions_.deliver(publication); });
  if (gates_.is_open(gate)) {
    sender_.add(publication, users_.in_force().changes);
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
    sender_.add(held.publication, users_.in_force().changes);
    held_bytes_ -= held.bytes();
    return true;
  });
  return held_.empty() ? std::nullopt : std::optional(Gate{});
}

void PubSub::roll_back() {
  held_.clear();
  held_bytes_ = 0;
}

void PubSub::on_fragment(raft::NodeId from, std::string_view message) {
  if (const auto fragment = decode_bus_fragment(message)) receiver_.on_fragment(from, *fragment);
}

void PubSub::on_ack(raft::NodeId from, std::string_view message) {
  if (const auto ack = decode_bus_ack(message)) sender_.on_ack(from, *ack);
}

void PubSub::end_turn() {
  receiver_.release_held();
  subscriptions_.limit_matching(matching_ns_max_);
  receiver_.acknowledge();
  sender_.send();
  // A node that was removed gets no messages any more.
  const bool is_member = members_.belongs();
  if (std::exchange(is_member_, is_member) && !is_member) subscriptions_.disconnect_all();
}

raft::MonotonicUs PubSub::next_deadline() const {
  return std::min(sender_.next_deadline(), receiver_.next_deadline());
}

}  // namespace raftkv::server
