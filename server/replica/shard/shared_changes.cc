#include "server/replica/shard/shared_changes.h"

#include <algorithm>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

std::string SharedChanges::begin_request(const ClientState& client, bool password_required,
                                         Args args, Ticket ticket) {
  const uint64_t id = ++last_id_;
  waiting_.emplace(id, Waiting{client.id});
  std::string message(1, static_cast<char>(SideMessageType::kSharedChange));
  put_varint(message, id);
  put_varint(message, ticket.term);
  put_varint(message, ticket.number);
  put_text(message, client.login.user);
  put_varint(message, client.login.user_id);
  put_text(message, client.address);
  put_flags(message, client.protocol == resp::Protocol::kResp3, password_required);
  put_byte(message, consensus_.is_leader() ? 0 : 1);
  if (ticket.term != 0) {
    for (const std::string_view word : args) put_text(message, word);
  }
  return message;
}

// A node that knows no leader refuses its own request, which is then repeated.
void SharedChanges::send_to_leader(std::string message) {
  const raft::NodeId leader = consensus_.leader();
  if (leader != 0 && leader != consensus_.id())
    return consensus_.send_side_message(leader, std::move(message));
  on_request({0, consensus_.id()}, std::string_view(message).substr(1));
}

uint64_t SharedChanges::forward_to_leader(const ClientState& client, bool password_required,
                                          Args args) {
  send_to_leader(begin_request(client, password_required, args, {.term = consensus_.term()}));
  return last_id_;
}

uint64_t SharedChanges::forward(const ClientState& client, bool password_required, Args args,
                                Ticket ticket) {
  std::string message = begin_request(client, password_required, args, ticket);
  if (shard_.is_connected() && shard_.number() != 1) {
    peers_.send(1, shard_.topology().find(1)->leader_node(), message);
  } else {
    send_to_leader(std::move(message));
  }
  return last_id_;
}

void SharedChanges::on_request(ShardPeer from, std::string_view bytes) {
  WireReader in(bytes);
  Request request{.from = from, .id = in.varint("id")};
  request.ticket = {in.varint("term"), in.varint("ticket")};
  ClientState& client = request.client;
  client.login.user = in.text("user");
  client.login.user_id = in.varint("user id");
  client.address = in.text("address");
  const uint8_t flags = in.flags(2, "flags");
  if ((flags & 1) != 0) client.protocol = resp::Protocol::kResp3;
  request.password_required = (flags & 2) != 0;
  request.from_follower = in.flags(1, "role") != 0;
  client.forwarded = true;
  while (!in.rest().empty()) request.args.emplace_back(in.text("argument"));
  if (!in.failed() && (request.is_from_member() || shard_.number() == 1))
    requests_.push_back(std::move(request));
}

void SharedChanges::answer(const Request& request, const Reply& reply) {
  std::string message(1, static_cast<char>(SideMessageType::kSharedChangeReply));
  put_varint(message, request.id);
  put_varint(message, reply.shared_version);
  put_varint(message, reply.ticket.term);
  put_varint(message, reply.ticket.number);
  message += reply.bytes;
  if (!request.is_from_member()) return peers_.send(request.from, message);
  if (request.from.node == consensus_.id()) return on_reply(std::string_view(message).substr(1));
  consensus_.send_side_message(request.from.node, std::move(message));
}

void SharedChanges::on_reply(std::string_view bytes) {
  WireReader in(bytes);
  const auto waiting = waiting_.find(in.varint("id"));
  const uint64_t shared_version = in.varint("version");
  const Ticket ticket{in.varint("term"), in.varint("ticket")};
  if (waiting == waiting_.end() || in.rest().empty()) return;
  waiting->second.reply = Reply{std::string(in.rest()), shared_version, ticket};
}

const SharedChanges::Reply* SharedChanges::reply_to(uint64_t id) const {
  const auto found = waiting_.find(id);
  return found != waiting_.end() && found->second.reply ? &*found->second.reply : nullptr;
}

bool SharedChanges::is_waiting(const ClientState& client) const {
  return std::ranges::any_of(waiting_,
                             [&](const auto& one) { return one.second.client_id == client.id; });
}

}  // namespace raftkv::server
