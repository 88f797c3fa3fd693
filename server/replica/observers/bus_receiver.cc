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
  assemble(sender, fragment);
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

void BusReceiver::assemble(Sender& sender, const BusFragment& fragment) {
  if (!fragment.first && sender.partial.empty()) return;  // the message's beginning was lost
  sender.partial += fragment.bytes;
  if (!fragment.last) return;
  const auto publication = decode_publication(std::exchange(sender.partial, {}));
  if (publication) subscriptions_.deliver(*publication);
}

void BusReceiver::give_up(raft::NodeId id, Sender& sender) {
  sender.end = sender.offset;
  std::string().swap(sender.partial);
  const size_t subscribers = subscriptions_.disconnect_all();
  if (subscribers != 0) consensus_.ports().messages_lost(id, subscribers);
}

void BusReceiver::acknowledge() {
  for (auto& [id, sender] : senders_) {
    if (std::exchange(sender.ack_due, false)) {
      consensus_.send_side_message(id, encode_bus_message(BusAck{sender.stream, sender.offset}));
    }
    if (sender.owes_messages() && consensus_.monotonic_us() >= sender.timeout_us) {
      give_up(id, sender);
    }
  }
}

raft::MonotonicUs BusReceiver::next_deadline() const {
  raft::MonotonicUs next = UINT64_MAX;
  for (const auto& [id, sender] : senders_) {
    if (sender.owes_messages()) next = std::min(next, sender.timeout_us);
  }
  return next;
}

}  // namespace raftkv::server
