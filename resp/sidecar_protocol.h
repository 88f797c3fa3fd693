// The protocol between the sidecar proxy and the leader (docs/internals/sidecar-proxy.md). After
// RAFT.PROXY ATTACH, the proxy sends directives, each followed by the requests that it announces,
// and the leader sends frames. Frames are also stored in the log, so their format is frozen.
#pragma once

#include <fmt/format.h>

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/wire.h"

namespace raftkv::resp::sidecar {

inline constexpr uint32_t kClusterVersion = 3;
// From this cluster version on, subscriptions and watches survive a leader change.
inline constexpr uint32_t kResumptionVersion = 4;
inline constexpr size_t kSecretBytes = 32;
// RAFT.PROXY RENEW acknowledges the replies of at most this many connections.
inline constexpr size_t kAcknowledgementsMax = 4096;
// A new leader waits at most this long for the proxies to resume their subscribers. Publishers wait
// with it, so this must stay well below the default of --outcome_timeout_ms.
inline constexpr uint64_t kGracePeriodMsMax = 15'000;
// As an acknowledgement: the connection is closed, and none of its requests may run any more.
inline constexpr uint64_t kClosed = UINT64_MAX;

// REPLAY count: these requests rebuild the connection's state. They get no number and no reply.
inline constexpr std::string_view kReplay = "REPLAY";
// RESUME checkpoint: the following two directives restore state as of this checkpoint.
inline constexpr std::string_view kResume = "RESUME";
// RESUBSCRIBE command name, with one of kSubscribeCommands.
inline constexpr std::string_view kResubscribe = "RESUBSCRIBE";
inline constexpr std::array<std::string_view, 3> kSubscribeCommands = {"subscribe", "psubscribe",
                                                                       "ssubscribe"};
// REWATCH database existed key
inline constexpr std::string_view kRewatch = "REWATCH";
// START number status blocked_ms features: the next request has this number, and has already been
// blocked for this long. `status` is that of the last reply.
inline constexpr std::string_view kStart = "START";
// SEND session acknowledged first count: the proxy has all replies below `acknowledged`.
inline constexpr std::string_view kSend = "SEND";

// What the proxy asks for. Release 1.2 neither sends nor reads these bits.
enum Feature : uint8_t {
  kResumesWatches = 1 << 0,
  kResumesSubscriptions = 1 << 1,  // the link's own messages are then logged
};

enum class FrameKind : char {
  kReply = 'R',      // exactly one for each request; its body may be empty. `detail`: Status bits
  kPush = 'P',       // a message that answers no request
  kLogin = 'L',      // `detail` commands that restore the login, as of the next kReply
  kSettings = 'S',   // likewise for the protocol, the database, the name and so on
  kBlocked = 'B',    // the next request has blocked. A body replaces that request in a resend
  kResend = 'A',     // the next request and all later ones were ignored; send them again
  kAttached = 'K',   // no unanswered request has taken effect. `detail`: 1 if a login is needed
  kForgotten = 'F',  // instead of kAttached: the session is gone, so their outcome is unknown
  kRefused = 'X',    // the state could not be restored, and no request has run
  // The others are sent only for a Feature, and are never stored in a receipt.
  kMessage = 'M',     // a part of a published message; it counts only if a kCheckpoint follows
  kCheckpoint = 'C',  // for RESUME; empty: there is none. `detail`: 1 if as of the next kReply
  kSubscribed = 'U',  // the request of the next kReply has changed the subscriptions
  kWatched = 'W',     // REWATCH directives for the keys that the next kReply adds
};

// The state of a connection after a reply.
enum Status : uint8_t {
  kInMulti = 1 << 0,
  kMultiFailed = 1 << 1,
  kWatching = 1 << 2,
  kCaching = 1 << 3,  // the client expects invalidation messages
  kSilent = 1 << 4,   // CLIENT REPLY OFF or SKIP
  kPinned = 1 << 5,   // another link cannot continue this one, as with MONITOR
  kClosing = 1 << 6,  // this is the last reply
  kStored = 1 << 7,   // the session has a receipt that needs an acknowledgement
};

inline constexpr std::string_view kInvalidateAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

// The header is the kind, the detail, and the body's size in six bytes.
inline constexpr size_t kHeaderBytes = 8;
struct Frame {
  FrameKind kind;
  uint8_t detail;
  std::string_view body;

  size_t size() const { return kHeaderBytes + body.size(); }
};

inline std::string frame_header(FrameKind kind, size_t body_bytes, uint8_t detail = 0) {
  std::string header{static_cast<char>(kind), static_cast<char>(detail)};
  put_little_endian(header, body_bytes, kHeaderBytes - 2);
  return header;
}

inline std::string encode_frame(FrameKind kind, std::string_view body = {}, uint8_t detail = 0) {
  return frame_header(kind, body.size(), detail).append(body);
}

// Returns the first frame, or nothing if it is incomplete.
inline std::optional<Frame> peek_frame(std::string_view bytes) {
  if (bytes.size() < kHeaderBytes) return std::nullopt;
  const uint64_t size = load_little_endian(bytes.substr(2, kHeaderBytes - 2));
  if (bytes.size() - kHeaderBytes < size) return std::nullopt;
  return Frame{FrameKind{bytes[0]}, static_cast<uint8_t>(bytes[1]),
               bytes.substr(kHeaderBytes, size)};
}

inline void append_word(std::string& out, std::string_view word) {
  out.append("$").append(fmt::format_int(word.size()).c_str()).append("\r\n");
  out.append(word).append("\r\n");
}

inline void append_word(std::string& out, uint64_t number) {
  append_word(out, fmt::format_int(number).c_str());
}

inline std::string encode_request(std::span<const std::string_view> words) {
  std::string out = fmt::format("*{}\r\n", words.size());
  for (const std::string_view word : words) append_word(out, word);
  return out;
}

// Encodes a request whose words are strings or unsigned numbers.
template <typename... Words>
std::string request_of(const Words&... words) {
  std::string out = fmt::format("*{}\r\n", sizeof...(words));
  (append_word(out, words), ...);
  return out;
}

}  // namespace raftkv::resp::sidecar
