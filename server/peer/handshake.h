// The handshake of two nodes: mutual challenge-response authentication. A node trusts the other one
// only after that has proved that it knows the cluster's secret:
//
//   dialler    kHello      its hello (server/peer/hello.h), with a nonce
//   acceptor   kChallenge  a nonce
//   dialler    kProof      HMAC-SHA256 under the secret: of "dialler" and all of the above
//   acceptor   kWelcome    HMAC-SHA256 of "welcome", all of the above and its own hello; that hello
//          or  kRefusal    the same with "refusal", and a PeerError; empty if the proof was wrong
//
// The dialler proves itself first. So a dialler without the secret gets only a nonce, against which
// it can't test secrets. Each proof includes the nonces of both sides, so it can't be used twice.
//
// Each proof also includes the `channel`: with TLS, bytes that only the two ends of the connection
// know. A man in the middle has two connections, so the proofs that he passes on are wrong. That is
// why the certificates of peers need no authority. Without TLS the channel is empty, and an
// attacker who can change packets can take over an established connection.
//
// A side without a secret uses a random one, so all its handshakes fail.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/peer/frame.h"
#include "server/peer/hello.h"
#include "server/peer/peer_error.h"

namespace raftkv::server {

class OutgoingHandshake {
 public:
  // The dialler's side. Authenticates with the first of `secrets`.
  OutgoingHandshake(Hello hello, const std::vector<std::string>& secrets, std::string channel = {});

  // The payload of the connection's first frame.
  const std::string& hello() const { return hello_; }

  // The result of a frame from the acceptor: a proof to send or, at the end, the acceptor's hello.
  struct Step {
    std::string proof{};
    std::optional<Hello> welcome{};
  };
  // An error ends the handshake.
  std::expected<Step, PeerError> on_frame(const Frame& frame);

 private:
  Result<std::string_view> proved(std::string_view role, std::string_view payload) const;

  std::string hello_;
  std::string secret_;
  std::string channel_;
  std::string challenge_;
};

class IncomingHandshake {
 public:
  // The acceptor's side. A dialler may authenticate with any one of `secrets`.
  explicit IncomingHandshake(std::vector<std::string> secrets, std::string channel = {});

  // The reply to a hello. The hello is not decoded before its sender has proved itself.
  const std::string& challenge(std::string_view hello);
  // The hello, if the dialler has proved that it knows a secret. Otherwise the dialler must be told
  // nothing: the error is only for this node's log.
  Result<Hello> check(std::string_view proof);
  // After check(): the payload of kWelcome or kRefusal.
  std::string welcome(const Hello& own) const;
  std::string refusal(const PeerError& reason) const;

 private:
  std::vector<std::string> secrets_;
  std::string channel_;
  std::string hello_;
  std::string challenge_;
  std::string secret_;  // the secret that the dialler knows
};

}  // namespace raftkv::server
