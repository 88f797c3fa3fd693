// What clients get without asking each time: messages to channels, which go from a client of this
// node to the clients of all members, and news that keys have changed which they cache.

#include <utility>

#include "base/wire.h"
#include "server/replica/replica.h"
#include "server/replica/session.h"

namespace raftkv::server {
namespace {

// The type of the note; digest_codec.h lists the others. After it come flags (1: to a shard
// channel), the length of the channel's name, the name, and the message.
constexpr uint8_t kPublicationNote = 6;

std::string encode(const Publication& publication) {
  std::string out;
  put_byte(out, kPublicationNote);
  put_flags(out, publication.to_shard, false);
  put_varint(out, publication.channel.size());
  out += publication.channel;
  out += publication.message;
  return out;
}

}  // namespace

std::optional<Publication> decode_publication(std::string_view note) {
  WireReader in(note);
  if (in.byte("the note's type") != kPublicationNote) return std::nullopt;
  Publication publication;
  publication.to_shard = in.byte("the flags") != 0;
  publication.channel = in.take(in.varint("the channel's length"), "the channel");
  publication.message = in.rest();
  return in.failed() ? std::nullopt : std::optional(std::move(publication));
}

// As in Redis, a message is not stored and may be lost. Another node gets the messages of one
// connection in their order, because each pair of nodes has one connection in each direction.
size_t Replica::publish(const Publication& publication) {
  const std::string note = encode(publication);
  for (const Member& member : members()) {
    if (member.id == options_.raft.id) continue;
    ports_.send({.from = options_.raft.id,
                 .to = member.id,
                 .term = node_.term(),
                 .body = raft::SideMessage{.bytes = note}});
  }
  return subscriptions_.deliver(publication);
}

void Replica::remember_read(const Session& session, const CommandSpec& spec, Args args) {
  const Tracker* tracker = session.state().tracker;  // null if the client has ended its tracking
  if (tracker == nullptr || !(spec.flags & kReadonly)) return;
  for_each_key(spec, args, [&](std::string_view key) { tracking_.remember(*tracker, key); });
}

void Replica::remember_keys(const Session& session, const std::vector<std::string>& keys) {
  const Tracker* tracker = session.state().tracker;
  if (tracker == nullptr) return;
  for (const std::string& key : keys) tracking_.remember(*tracker, key);
}

// Without a leader this node does not learn what changes, so its clients must forget what they
// cache.
void Replica::tend_tracking() {
  tracking_.broadcast();
  const bool knows_leader = node_.leader() != 0;
  if (std::exchange(knows_leader_, knows_leader) && !knows_leader) tracking_.all_changed();
}

void Replica::end_reply(const ReplyTo& origin, const TransactionPlan* plan) {
  origin.session->end_reply(origin);
  if (plan == nullptr) return;
  for (const Publication& publication : plan->publications) publish(publication);
}

}  // namespace raftkv::server
