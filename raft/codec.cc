#include "raft/codec.h"

#include "base/wire.h"

namespace raftkv::raft {
namespace {

// The kinds of message in the encoding. A number is never used again for another kind.
enum class Kind : uint8_t {
  kVoteRequest = 1,
  kVoteReply = 2,
  kAppend = 3,
  kAppendReply = 4,
  kHeartbeat = 5,
  kHeartbeatReply = 6,
  kTimeoutNow = 7,
  kReadRequest = 8,
  kReadReply = 9,
  kSideMessage = 10,
};

// term, index, time, kind and length take at least one byte each.
constexpr size_t kEntryBytesMin = 5;

// --- bodies ------------------------------------------------------------------------------------

void put_body(const VoteRequest& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kVoteRequest));
  put_flags(out, body.pre, body.transfer);
  put_varint(out, body.last_index);
  put_varint(out, body.last_term);
}

void put_body(const VoteReply& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kVoteReply));
  put_flags(out, body.pre, body.granted);
}

void put_entry_head(const Entry& entry, std::string& out) {
  put_varint(out, entry.term);
  put_varint(out, entry.index);
  put_varint(out, entry.time_us);
  put_byte(out, static_cast<uint8_t>(entry.kind));
  put_varint(out, entry.payload_size());
}

void put_body(const Append& body, std::string& out, std::vector<SharedPayload>* shared = nullptr) {
  put_byte(out, static_cast<uint8_t>(Kind::kAppend));
  put_varint(out, body.prev_index);
  put_varint(out, body.prev_term);
  put_varint(out, body.commit);
  put_varint(out, body.entries.size());
  for (const Entry& entry : body.entries) {
    if (shared == nullptr || entry.payload_size() < kSharedPayloadBytesMin) {
      encode_entry(entry, out);
    } else {
      put_entry_head(entry, out);
      shared->push_back({out.size(), entry.payload});
    }
  }
}

void put_body(const AppendReply& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kAppendReply));
  put_flags(out, body.accepted, false);
  put_varint(out, body.match);
  put_varint(out, body.rejected_prev);
  put_varint(out, body.hint_index);
  put_varint(out, body.hint_term);
}

void put_body(const Heartbeat& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kHeartbeat));
  put_varint(out, body.commit);
  put_varint(out, body.round);
  put_varint(out, body.lease_us);
}

void put_body(const HeartbeatReply& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kHeartbeatReply));
  put_varint(out, body.round);
  put_varint(out, body.last_index);
  put_varint(out, body.shorter_lease_us);
}

void put_body(const TimeoutNow& /*body*/, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kTimeoutNow));
}

void put_body(const ReadRequest& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kReadRequest));
  put_varint(out, body.number);
}

void put_body(const ReadReply& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kReadReply));
  put_flags(out, body.refused, false);
  put_varint(out, body.number);
  put_varint(out, body.index);
}

void put_body(const SideMessage& body, std::string& out) {
  put_byte(out, static_cast<uint8_t>(Kind::kSideMessage));
  put_varint(out, body.bytes.size());
  out.append(body.bytes);
}

Entry parse_log_entry(WireReader& in) {
  Entry entry;
  entry.term = in.varint("an entry's term");
  entry.index = in.varint("an entry's index");
  entry.time_us = in.varint("an entry's time");
  const uint8_t kind = in.byte("an entry's kind");
  if (kind > static_cast<uint8_t>(EntryKind::kInternal)) in.fail("unknown kind of ", "entry");
  entry.kind = static_cast<EntryKind>(kind);
  const uint64_t size = in.varint("an entry's length");
  const std::string_view payload = in.take(size, "an entry's payload");
  if (!in.failed() && !payload.empty()) {
    entry.payload = std::make_shared<const std::string>(payload);
  }
  return entry;
}

VoteRequest parse_vote_request(WireReader& in) {
  VoteRequest body;
  const uint8_t flags = in.flags(2, "a vote request's flags");
  body.pre = (flags & 1) != 0;
  body.transfer = (flags & 2) != 0;
  body.last_index = in.varint("the last index");
  body.last_term = in.varint("the last term");
  return body;
}

VoteReply parse_vote_reply(WireReader& in) {
  const uint8_t flags = in.flags(2, "a vote reply's flags");
  return {.pre = (flags & 1) != 0, .granted = (flags & 2) != 0};
}

Append parse_append(WireReader& in) {
  Append body;
  body.prev_index = in.varint("the previous index");
  body.prev_term = in.varint("the previous term");
  body.commit = in.varint("the commit index");
  const uint64_t count = in.varint("the number of entries");
  // The count may be false, and must not make this allocate more than the received bytes can hold.
  if (count > in.rest().size() / kEntryBytesMin)
    in.fail("unexpected end of data while reading ", "the entries");
  if (in.failed()) return body;
  body.entries.reserve(count);
  for (uint64_t i = 0; i < count && !in.failed(); i++) body.entries.push_back(parse_log_entry(in));
  return body;
}

AppendReply parse_append_reply(WireReader& in) {
  AppendReply body;
  body.accepted = in.flags(1, "an append reply's flags") != 0;
  body.match = in.varint("the match index");
  body.rejected_prev = in.varint("the rejected index");
  body.hint_index = in.varint("the index hint");
  body.hint_term = in.varint("the term hint");
  return body;
}

Heartbeat parse_heartbeat(WireReader& in) {
  Heartbeat body;
  body.commit = in.varint("the commit index");
  body.round = in.varint("the round");
  body.lease_us = in.varint("the lease");
  return body;
}

HeartbeatReply parse_heartbeat_reply(WireReader& in) {
  HeartbeatReply body;
  body.round = in.varint("the round");
  body.last_index = in.varint("the last index");
  body.shorter_lease_us = in.varint("the lease limit");
  return body;
}

ReadReply parse_read_reply(WireReader& in) {
  ReadReply body;
  body.refused = in.flags(1, "a read reply's flags") != 0;
  body.number = in.varint("the read request number");
  body.index = in.varint("the read index");
  return body;
}

void parse_message_body(Kind kind, WireReader& in, Message& message) {
  switch (kind) {
    case Kind::kVoteRequest:
      message.body = parse_vote_request(in);
      return;
    case Kind::kVoteReply:
      message.body = parse_vote_reply(in);
      return;
    case Kind::kAppend:
      message.body = parse_append(in);
      return;
    case Kind::kAppendReply:
      message.body = parse_append_reply(in);
      return;
    case Kind::kHeartbeat:
      message.body = parse_heartbeat(in);
      return;
    case Kind::kHeartbeatReply:
      message.body = parse_heartbeat_reply(in);
      return;
    case Kind::kTimeoutNow:
      message.body = TimeoutNow{};
      return;
    case Kind::kReadRequest:
      message.body = ReadRequest{.number = in.varint("the read request number")};
      return;
    case Kind::kReadReply:
      message.body = parse_read_reply(in);
      return;
    case Kind::kSideMessage: {
      const uint64_t size = in.varint("the length of an auxiliary message");
      message.body = SideMessage{.bytes = std::string(in.take(size, "a side message"))};
      return;
    }
  }
  in.fail("unknown kind of ", "message");
}

}  // namespace

void encode_message(const Message& message, std::string& out, std::vector<SharedPayload>* shared) {
  put_varint(out, message.from);
  put_varint(out, message.to);
  put_varint(out, message.term);
  put_varint(out, message.time_us);
  if (const auto* append = std::get_if<Append>(&message.body))
    return put_body(*append, out, shared);
  std::visit([&](const auto& body) { put_body(body, out); }, message.body);
}

Result<Message> decode_message(std::string_view bytes) {
  WireReader in(bytes);
  Message message;
  message.from = in.varint("the sender");
  message.to = in.varint("the receiver");
  message.term = in.varint("the term");
  message.time_us = in.varint("the sender's time");
  const uint8_t kind = in.byte("the message type");
  if (!in.failed()) parse_message_body(static_cast<Kind>(kind), in, message);
  if (in.failed()) return std::unexpected(in.error());
  if (!in.rest().empty()) {
    return std::unexpected("unexpected trailing bytes: " + std::to_string(in.rest().size()));
  }
  return message;
}

void encode_entry(const Entry& entry, std::string& out) {
  put_entry_head(entry, out);
  if (entry.payload) out.append(*entry.payload);
}

Result<Entry> decode_entry(std::string_view& bytes) {
  WireReader in(bytes);
  Entry entry = parse_log_entry(in);
  if (in.failed()) return std::unexpected(in.error());
  bytes = in.rest();
  return entry;
}

}  // namespace raftkv::raft
