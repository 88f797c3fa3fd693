// The wire format of messages: the payload of a frame of type kRaft in the peer protocol. Framing,
// checksum and handshake are in server/peer.
//
// All numbers are varints: seven bits a byte, the lowest first. The high bit says that more bytes
// follow. Only the shortest form is valid. Kinds and flags are single bytes.
//
//   message         from, to, term, time_us, kind, body
//   1 VoteRequest     flags (1 pre, 2 transfer), last_index, last_term
//   2 VoteReply       flags (1 pre, 2 granted)
//   3 Append          prev_index, prev_term, commit, number of entries, entries
//   4 AppendReply     flags (1 accepted), match, rejected_prev, hint_index, hint_term
//   5 Heartbeat       commit, round, lease_us
//   6 HeartbeatReply  round, last_index, shorter_lease_us
//   7 TimeoutNow      -
//   8 ReadRequest     number
//   9 ReadReply       flags (1 refused), number, index
//   10 SideMessage    length, bytes
//   entry           term, index, time_us, kind (0 no-op, 1 commands, 2 membership, 3 host), payload
//                   length, payload
//   membership      flags (1 joint), number of voters, voters, if joint: number of outgoing voters
//                   and these, number of learners, learners, then for each member, in the order of
//                   the ids: length of its context, context
//   snapshot meta   index, term, time_us, flags (1 has a membership), membership
//
// Decoding trusts nothing. Lengths are checked against the remaining bytes before anything is
// allocated. Unknown kinds, unknown flags and trailing bytes are errors. An empty payload is
// decoded as null.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "raft/types.h"

namespace raftkv::raft {

// A payload that an encoding refers to instead of containing it.
struct SharedPayload {
  size_t offset = 0;  // the payload belongs before this byte of the encoding's string
  Payload payload;
};
inline constexpr size_t kSharedPayloadBytesMin = size_t{16} << 10;

// Appends the encoding of `message` to `out`. If `shared` is given, payloads of at least
// kSharedPayloadBytesMin are appended to it instead of being copied.
void encode_message(const Message& message, std::string& out,
                    std::vector<SharedPayload>* shared = nullptr);

// Decodes exactly one message. The error is a text that says what is wrong with `bytes`.
Result<Message> decode_message(std::string_view bytes);

// One entry, as in a message and in the log on the disk: term, index, time, kind, payload.
void encode_entry(const Entry& entry, std::string& out);
// Decodes one entry and removes it from the front of `bytes`.
Result<Entry> decode_entry(std::string_view& bytes);

// The payload of an entry of kind kMembership. The membership must be valid, see
// validate_membership() in raft/membership.h. If it is not, encoding aborts, and decoding returns
// an error.
void encode_membership(const Membership& membership, std::string& out);
Result<Membership> decode_membership(std::string_view bytes);

// The description of a snapshot, on the disk and in a transfer. Its membership is valid, or empty
// if the node did not know its group yet.
void encode_snapshot_meta(const SnapshotMeta& meta, std::string& out);
Result<SnapshotMeta> decode_snapshot_meta(std::string_view bytes);

}  // namespace raftkv::raft
