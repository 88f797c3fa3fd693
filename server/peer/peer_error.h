// Why there is no connection to a peer. Callers decide by `code` and `node`. The texts are only for
// the operator, and may come from a node of another release.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <utility>

namespace raftkv::server {

struct PeerError {
  // Refusals are sent to other nodes, so their numbers never change. A number that this release
  // does not know counts as kRefused.
  enum class Code : uint8_t {
    kNone = 0,
    kFailed = 1,        // any other failure, such as a timeout
    kNotListening = 2,  // the machine has refused the connection
    kClosedAtOnce = 3,  // it was closed before its first byte, as by a proxy with nothing behind it

    // One of the two nodes refuses the other, so dialling again soon won't help.
    kRefused = 16,
    kNoCommonSecret = 17,
    kLostData = 18,   // the data directory of `node` is empty, or was replaced
    kOtherNode = 19,  // `node` listens at the address of the node that was dialled
    kDuplicate = 20,  // the dialler provably runs beside a copy of itself, and must exit
    // These two are temporary. Only the node that was meant sends them, so the address is right.
    kSecondProcess = 21,  // another process is connected as the dialler
    kProbing = 22,        // the dialler's stored address must be tried first
  };

  Code code = Code::kNone;
  uint64_t node = 0;  // where the code says so
  // Both begin in lower case, and have no full stop.
  std::string text{};
  std::string advice{};  // may be empty

  explicit operator bool() const { return code != Code::kNone; }
  bool is_refusal() const { return code >= Code::kRefused; }
  // The process has probably exited.
  bool is_port_closed() const { return code == Code::kNotListening || code == Code::kClosedAtOnce; }
  std::string message() const { return advice.empty() ? text : text + "; " + advice; }
};

inline PeerError peer_failure(std::string text) {
  return {.code = PeerError::Code::kFailed, .text = std::move(text)};
}

inline PeerError peer_refusal(std::string text, std::string advice = {}) {
  return {.code = PeerError::Code::kRefused, .text = std::move(text), .advice = std::move(advice)};
}

// Whether a node accepts a peer.
using PeerVerdict = std::expected<void, PeerError>;

}  // namespace raftkv::server
