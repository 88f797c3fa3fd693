#include "server/replica/observers/bus_receiver.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {

void BusReceiver::on_fragment(raft::NodeId from, const BusFragment& fragment) {
  Sender& sender = sender_of(from, fragment);
  sender.ack_due = true;
  sender.timeout_us = consensus_.monotonic_us() + kBusTimeoutUs;
  if (fragment.offset < sender.offset) return;  // an earlier connection has delivered it late
  if (fragment.offset > sender.offset) give_up(from, sender);
  sender.offset = fragment.next_offset();
  sender.end = std::max(sender.end, fragment.end);
  assemble(from, sender, fragment);
}

// Returns the receive state for `from`, and resets it for a new stream. After a restart of this
// node, it resumes at the offset acknowledged before. After a restart of the sender, the rest of
// the old stream is lost.
BusReceiver::Sender& BusReceiver::sender_of(raft::NodeId from, const BusFragment& fragment) {
  const auto [at, fresh] = senders_.try_emplace(from);
  Sender& sender = at->second;
  if (!fresh && sender.stream == fragment.stream) return sender;
  if (sender.owes_messages()) give_up(from, sender);
  return sender = {.stream = fragment.stream, .offset = fragment.acknowledged};
}

void BusReceiver::assemble(raft::NodeId from, Sender& sender, const BusFragment& fragment) {
  if (!fragment.first && sender.partial.empty()) return;  // the message's beginning was lost
  sender.partial += fragment.bytes;
  if (!fragment.last) return;
  const size_t bytes = sizeof(Held) + sender.partial.size();
  auto message = decode_publication(std::exchange(sender.partial, {}));
  if (!message || !delivery_.wants_messages()) return;
  if (held_.empty() && message->user_changes <= route_.user_changes()) {
    delivery_.deliver_unlogged(message->publication);
    return;
  }
  if (held_bytes_ >= kHeldBytesMax) drop_held();
  held_.push_back({*std::move(message), from, bytes, consensus_.monotonic_us() + kBusTimeoutUs});
  held_bytes_ += bytes;
}

// A subscriber that the changes revoke is closed later in this turn, without its unsent output.
void BusReceiver::release_held() {
  while (!held_.empty() && held_.front().message.user_changes <= route_.user_changes()) {
    delivery_.deliver_unlogged(held_.front().message.publication);
    held_bytes_ -= held_.front().bytes;
    held_.pop_front();
  }
  if (!held_.empty() && consensus_.monotonic_us() >= held_.front().timeout_us) drop_held();
}

void BusReceiver::drop_held() {
  report_loss(held_.front().from);
  held_.clear();
  held_bytes_ = 0;
}

void BusReceiver::give_up(raft::NodeId id, Sender& sender) {
  sender.end = sender.offset;
  std::string().swap(sender.partial);
  report_loss(id);
}

void BusReceiver::report_loss(raft::NodeId from) {
  const size_t subscribers = delivery_.report_loss();
  if (subscribers != 0) consensus_.events().messages_lost(route_.name(from), subscribers);
}

void BusReceiver::acknowledge() {
  for (auto& [id, sender] : senders_) {
    if (std::exchange(sender.ack_due, false)) {
      route_.send(id, encode_bus_message(BusAck{sender.stream, sender.offset}));
    }
    if (sender.owes_messages() && consensus_.monotonic_us() >= sender.timeout_us) {
      give_up(id, sender);
    }
  }
}

raft::MonotonicUs BusReceiver::next_deadline() const {
  raft::MonotonicUs next = held_.empty() ? UINT64_MAX : held_.front().timeout_us;
  for (const auto& [id, sender] : senders_) {
    if (sender.owes_messages()) next = std::min(next, sender.timeout_us);
  }
  return next;
}

}  // namespace raftkv::server
