#include "server/peer/handshake.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/wire.h"

namespace raftkv::server {
namespace {

constexpr size_t kProofBytes = 32;
// These labels keep the proofs apart: a side's proof can't be sent back as that of the other side,
// and a refusal can't pass for a welcome.
constexpr std::string_view kDiallerProofLabel = "dialler";
constexpr std::string_view kWelcomeProofLabel = "welcome";
constexpr std::string_view kRefusalProofLabel = "refusal";

// A refusal is its code (1 byte), its node (8), the length of its text (2), the text and the
// advice.
std::string encode_refusal(const PeerError& refusal) {
  const std::string text = printable(refusal.text);
  std::string bytes;
  put_byte(bytes, static_cast<uint8_t>(refusal.code));
  put_fixed(bytes, refusal.node);
  put_fixed(bytes, static_cast<uint16_t>(text.size()));
  return bytes + text + printable(refusal.advice);
}

PeerError decode_refusal(std::string_view bytes) {
  constexpr size_t kTextLengthAt = 1 + sizeof(uint64_t);
  constexpr size_t kTextAt = kTextLengthAt + sizeof(uint16_t);
  if (bytes.size() < kTextAt) return peer_refusal("rejected by the peer");
  const std::string_view text = bytes.substr(kTextAt, load_fixed<uint16_t>(&bytes[kTextLengthAt]));
  return {.code = std::max(static_cast<PeerError::Code>(bytes[0]), PeerError::Code::kRefused),
          .node = load_fixed<uint64_t>(&bytes[1]),
          .text = "rejected by the peer: " + printable(text),
          .advice = printable(bytes.substr(kTextAt + text.size()))};
}

PeerError no_common_secret(std::string text) {
  return {.code = PeerError::Code::kNoCommonSecret,
          .text = std::move(text),
          .advice = "use the same --cluster_secret_file on both nodes"};
}

std::string new_nonce() {
  std::string nonce(kNonceBytes, '\0');
  RAFTKV_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(nonce.data()), kNonceBytes) == 1,
               "could not obtain random bytes");
  return nonce;
}

// Returns the HMAC-SHA256 of `parts` and `channel` under `secret`. Each is prefixed with its
// length, so that different lists never give the same input.
std::string prove(std::string_view secret, std::string_view channel,
                  std::vector<std::string_view> parts) {
  parts.insert(parts.begin() + 1, channel);  // after the label
  std::string said;
  for (const std::string_view part : parts) {
    put_fixed<uint64_t>(said, part.size());
    said.append(part);
  }
  std::string proof(kProofBytes, '\0');
  unsigned length = 0;
  const unsigned char* const made =
      HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(said.data()), said.size(),
           reinterpret_cast<unsigned char*>(proof.data()), &length);
  RAFTKV_CHECK(made != nullptr && length == kProofBytes, "could not compute HMAC-SHA256");
  return proof;
}

// Compares in constant time, so that timing does not reveal how much of a proof is right.
bool equal(std::string_view one, std::string_view other) {
  return one.size() == other.size() && CRYPTO_memcmp(one.data(), other.data(), one.size()) == 0;
}

}  // namespace

// --- the dialler ------------------------------------------------------------------------------

OutgoingHandshake::OutgoingHandshake(Hello hello, const std::vector<std::string>& secrets,
                                     std::string channel)
    : secret_(secrets.empty() ? new_nonce() : secrets.front()), channel_(std::move(channel)) {
  hello.nonce = new_nonce();
  encode_hello(hello, hello_);
}

std::expected<OutgoingHandshake::Step, PeerError> OutgoingHandshake::on_frame(const Frame& frame) {
  if (frame.type == FrameType::kChallenge && challenge_.empty() && !frame.payload.empty()) {
    challenge_ = frame.payload;
    return Step{.proof = prove(secret_, channel_, {kDiallerProofLabel, hello_, challenge_})};
  }
  if (frame.type == FrameType::kRefusal) {
    if (frame.payload.empty()) {
      return std::unexpected(
          no_common_secret("rejected by the peer without a reason; this usually means that the "
                           "cluster secrets differ"));
    }
    const auto bytes = proved(kRefusalProofLabel, frame.payload);
    return std::unexpected(bytes ? decode_refusal(*bytes) : no_common_secret(bytes.error().text));
  }
  if (frame.type == FrameType::kWelcome) {
    const auto bytes = proved(kWelcomeProofLabel, frame.payload);
    if (!bytes) return std::unexpected(peer_failure(bytes.error().text));
    auto hello = decode_hello(*bytes);
    if (!hello) return std::unexpected(peer_failure(hello.error().text));
    return Step{.welcome = std::move(*hello)};
  }
  return std::unexpected(
      peer_failure(fmt::format("unexpected frame of type {}", static_cast<unsigned>(frame.type))));
}

// Verifies the HMAC at the start of `payload`, and returns the bytes after it.
Result<std::string_view> OutgoingHandshake::proved(std::string_view role,
                                                   std::string_view payload) const {
  const std::string_view proof = payload.substr(0, kProofBytes);
  const std::string_view said = payload.substr(proof.size());
  if (!challenge_.empty() &&
      equal(proof, prove(secret_, channel_, {role, hello_, challenge_, said}))) {
    return said;
  }
  return std::unexpected(
      "wrong cluster secret: the process at this address is not a node of this cluster");
}

// --- the acceptor -----------------------------------------------------------------------------

IncomingHandshake::IncomingHandshake(std::vector<std::string> secrets, std::string channel)
    : secrets_(std::move(secrets)), channel_(std::move(channel)) {
  if (secrets_.empty()) secrets_.push_back(new_nonce());
}

const std::string& IncomingHandshake::challenge(std::string_view hello) {
  hello_ = hello;
  challenge_ = new_nonce();
  return challenge_;
}

Result<Hello> IncomingHandshake::check(std::string_view proof) {
  const auto known = std::ranges::find_if(secrets_, [&](const std::string& secret) {
    return equal(proof, prove(secret, channel_, {kDiallerProofLabel, hello_, challenge_}));
  });
  if (known == secrets_.end()) {
    return std::unexpected(
        "wrong cluster secret: the peer is not a node of this cluster, "
        "or uses a different --cluster_secret_file");
  }
  secret_ = *known;
  return decode_hello(hello_);
}

std::string IncomingHandshake::welcome(const Hello& own) const {
  std::string said;
  encode_hello(own, said);
  return prove(secret_, channel_, {kWelcomeProofLabel, hello_, challenge_, said}) + said;
}

std::string IncomingHandshake::refusal(const PeerError& reason) const {
  const std::string said = encode_refusal(reason);
  return prove(secret_, channel_, {kRefusalProofLabel, hello_, challenge_, said}) + said;
}

}  // namespace raftkv::server
