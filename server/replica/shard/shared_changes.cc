#include "server/replica/shard/shared_changes.h"

#include <algorithm>

#include "base/check.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

std::string SharedChanges::begin_request(const ClientState& client, bool password_required,
                                         Args args, Ticket ticket) {
  const uint64_t id = ++last_id_;
  RAFTKV_CHECK(!waiting_.contains(id), "two forwarded changes have the same request ID");
  waiting_.emplace(id, Waiting{client.id});
  std::string message(1, static_cast<char>(SideMessageType::kSharedChange));
  put_varint(message, id);
  put_varint(message, ticket.term);
  put_varint(message, ticket.number);
  put_text(message, client.login.user);
  put_varint(message, client.login.user_id);
  put_text(message, client.address);
  put_flags(message, client.protocol == resp::Protocol::kResp3, password_required);
  if (ticket.term != 0) {
    for (const std::string_view word : args) put_text(message, word);
  }
  return message;
}

uint64_t SharedChanges::forward_to_leader(const ClientState& client, bool password_required,
                                          Args args) {
  consensus_.send_side_message(consensus_.leader(), begin_request(client, password_required, args,
                                                                  {.term = consensus_.term()}));
  return last_id_;
}

uint64_t SharedChanges::forward(const ClientState& client, bool password_required, Args args,
                                Ticket ticket) {
  const std::string message = begin_request(client, password_required, args, ticket);
  if (shard_.number() == 1) {
    on_request({1, consensus_.id()}, std::string_view(message).substr(1));
  } else {
    peers_.send(1, shard_.topology().find(1)->leader_node(), message);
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
  client.forwarded = true;
  while (!in.rest().empty()) request.args.emplace_back(in.text("argument"));
  if (!in.failed() && (request.is_from_follower() || shard_.number() == 1))
    requests_.push_back(std::move(request));
}

void SharedChanges::answer(const Request& request, const Reply& reply) {
  std::string message(1, static_cast<char>(SideMessageType::kSharedChangeReply));
  put_varint(message, request.id);
  put_varint(message, reply.shared_version);
  // The term tells a follower whether a refusal comes from a leader that was replaced.
  put_varint(message, request.is_from_follower() ? consensus_.term() : reply.ticket.term);
  put_varint(message, reply.ticket.number);
  message += reply.bytes;
  if (request.is_from_follower())
    return consensus_.send_side_message(request.from.node, std::move(message));
  if (request.from.shard == 1) return on_reply(std::string_view(message).substr(1));
  peers_.send(request.from, message);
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
