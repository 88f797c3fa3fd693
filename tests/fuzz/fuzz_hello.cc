// Gives arbitrary bytes to the decoder of the hello, and to both sides of the handshake in place of
// each of its frames. A decoded hello must survive encoding, and nobody gets through the handshake
// without the secret.
//
// Input: one byte for the frame that is replaced, then its payload.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/peer/handshake.h"
#include "server/peer/hello.h"
#include "tests/fuzz/seeds.h"

namespace {

using namespace raftkv::server;  // NOLINT(google-build-using-namespace): a program of one file
using raftkv::fuzz::require;

const std::vector<std::string> kSecrets = {std::string(32, 's')};

std::string encoded(const Hello& hello) {
  std::string bytes;
  encode_hello(hello, bytes);
  return bytes;
}

Hello member() {
  Hello hello;
  hello.node_id = 1;
  hello.target_id = 2;
  hello.incarnation = 77;
  hello.shard_id = "cluster";
  hello.peer_host = "10.0.0.1";
  hello.peer_port = 7101;
  hello.claim.emplace();
  return hello;
}

void check_hello(std::string_view bytes) {
  const auto hello = decode_hello(bytes);
  if (!hello) return require(!hello.error().text.empty(), "a refusal says what is wrong");
  const std::string first = encoded(*hello);
  require(first.size() <= kHandshakeBytesMax, "a hello fits into a frame of the handshake");
  const auto again = decode_hello(first);
  require(again && encoded(*again) == first, "a hello survives encoding and decoding");
}

// A dialler without the secret sends `bytes` as its hello and as its proof.
void check_acceptor(std::string_view bytes) {
  IncomingHandshake acceptor(kSecrets);
  acceptor.challenge(bytes);
  require(!acceptor.check(bytes), "a dialler without the secret is refused");
}

// An acceptor without the secret sends `frame`, before and after a challenge.
void check_dialler(const Frame& frame) {
  for (const bool challenged : {false, true}) {
    OutgoingHandshake dialler(member(), kSecrets);
    if (challenged) {
      require(dialler.on_frame({FrameType::kChallenge, "nonce"}).has_value(),
              "a challenge is answered");
    }
    const auto step = dialler.on_frame(frame);
    require(!step || !step->welcome, "an acceptor without the secret is not believed");
    require(!step || !challenged, "a dialler gives only one proof");
  }
}

// An acceptor with the secret refuses the dialler, for the reason `bytes`.
void check_refusal(std::string_view bytes) {
  OutgoingHandshake dialler(member(), kSecrets);
  IncomingHandshake acceptor(kSecrets);
  const auto step = dialler.on_frame({FrameType::kChallenge, acceptor.challenge(dialler.hello())});
  require(step && acceptor.check(step->proof), "a dialler with the secret is accepted");
  const auto end =
      dialler.on_frame({FrameType::kRefusal, acceptor.refusal(peer_refusal(std::string(bytes)))});
  require(!end && end.error().text.ends_with(printable(bytes)), "the reason reaches the dialler");
}

std::vector<std::string> seeds() {
  Hello relay = member();
  relay.purpose = Purpose::kClient;
  Hello founder = member();
  founder.run = 5;
  founder.founders = {{1, 77}, {2, 78}};
  founder.listed_address = founder.target_address = "10.0.0.1:7001@10.0.0.1:7101";
  const auto seed = [](FrameType type, const std::string& payload) {
    return static_cast<char>(type) + payload;
  };
  return {seed(FrameType::kHello, encoded(member())),
          seed(FrameType::kHello, encoded(relay)),
          seed(FrameType::kHello, encoded(founder)),
          seed(FrameType::kProof, std::string(32, 'p')),
          seed(FrameType::kWelcome, std::string(32, 'p') + encoded(member())),
          seed(FrameType::kRefusal, "another cluster")};
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(*argc, *argv, seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  // An exact copy, so that the sanitizer notices each byte that is read after its end.
  const std::vector<char> copy(data + 1, data + size);
  const Frame frame{static_cast<FrameType>(data[0]), {copy.data(), copy.size()}};
  if (frame.type == FrameType::kHello) {
    check_hello(frame.payload);
  } else if (frame.type == FrameType::kProof) {
    check_acceptor(frame.payload);
  } else {
    check_dialler(frame);
    if (frame.type == FrameType::kRefusal) check_refusal(frame.payload);
  }
  return 0;
}
