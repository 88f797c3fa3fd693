// The handshake between two nodes, without a network.
#include "server/peer/handshake.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/hmac.h>

#include <string>
#include <utility>
#include <vector>

#include "base/wire.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;
using Secrets = std::vector<std::string>;

const std::string kOld(32, 'o');
const std::string kNew(32, 'n');

Hello hello_of(uint64_t id, uint64_t target) {
  return {.node_id = id, .incarnation = 1000 + id, .target_id = target, .shard_id = "alpha"};
}

// Both sides of a connection that node 1 makes to node 2.
struct Meeting {
  Meeting(const Secrets& of_dialler, const Secrets& of_acceptor)
      : dialler(hello_of(1, 2), of_dialler), acceptor(of_acceptor) {}

  std::string proof() {
    const std::string challenge = acceptor.challenge(dialler.hello());
    const auto step = dialler.on_frame({FrameType::kChallenge, challenge});
    EXPECT_TRUE(step) << step.error().message();
    return step->proof;
  }

  OutgoingHandshake dialler;
  IncomingHandshake acceptor;
};

TEST(Handshake, PeersThatShareASecretAuthenticateEachOther) {
  Meeting meeting({kNew}, {kNew});
  const auto hello = meeting.acceptor.check(meeting.proof());
  ASSERT_TRUE(hello) << hello.error();
  EXPECT_EQ(hello->node_id, 1u);
  const std::string welcome = meeting.acceptor.welcome(hello_of(2, 1));
  const auto step = meeting.dialler.on_frame({FrameType::kWelcome, welcome});
  ASSERT_TRUE(step) << step.error().message();
  EXPECT_EQ(step->welcome->node_id, 2u);
  EXPECT_EQ(step->welcome->incarnation, 1002u);
}

// Releases must agree on the proofs. The empty part is the channel, which plain text does not have.
std::string expected_proof(const std::vector<std::string>& parts) {
  std::string input;
  for (const std::string& part : parts) {
    put_fixed<uint64_t>(input, part.size());
    input += part;
  }
  std::string proof(32, '\0');
  HMAC(EVP_sha256(), kNew.data(), static_cast<int>(kNew.size()),
       reinterpret_cast<const unsigned char*>(input.data()), input.size(),
       reinterpret_cast<unsigned char*>(proof.data()), nullptr);
  return proof;
}

TEST(Handshake, TheProofsHaveTheDocumentedForm) {
  Meeting meeting({kNew}, {kNew});
  const std::string hello = meeting.dialler.hello();
  const std::string challenge = meeting.acceptor.challenge(hello);
  const std::string proof = expected_proof({"dialler", "", hello, challenge});
  EXPECT_EQ(meeting.dialler.on_frame({FrameType::kChallenge, challenge})->proof, proof);
  ASSERT_TRUE(meeting.acceptor.check(proof));
  const std::string reason("\x13\x07\0\0\0\0\0\0\0\x02\0nogo", 15);
  const std::string refusal = expected_proof({"refusal", "", hello, challenge, reason}) + reason;
  EXPECT_EQ(meeting.acceptor.refusal({PeerError::Code::kOtherNode, 7, "no", "go"}), refusal);
  std::string own;
  encode_hello(hello_of(2, 1), own);
  const std::string welcome = expected_proof({"welcome", "", hello, challenge, own}) + own;
  EXPECT_EQ(meeting.acceptor.welcome(hello_of(2, 1)), welcome);
  EXPECT_TRUE(meeting.dialler.on_frame({FrameType::kWelcome, welcome}));
}

TEST(Handshake, AProofHoldsOnlyOnItsOwnChannel) {
  const std::vector<std::string> channels = {"", "one", "two"};
  for (const std::string& of_dialler : channels) {
    for (const std::string& of_acceptor : channels) {
      OutgoingHandshake dialler(hello_of(1, 2), {kNew}, of_dialler);
      IncomingHandshake acceptor({kNew}, of_acceptor);
      const auto step =
          dialler.on_frame({FrameType::kChallenge, acceptor.challenge(dialler.hello())});
      EXPECT_EQ(acceptor.check(step->proof).has_value(), of_dialler == of_acceptor);
    }
  }
}

// While a secret is being changed, the nodes have different lists of secrets.
TEST(Handshake, TheFirstSecretIsUsedAndAllAreAccepted) {
  const std::vector<Secrets> steps = {{kOld}, {kOld, kNew}, {kNew, kOld}, {kNew}};
  for (size_t i = 0; i + 1 < steps.size(); ++i) {
    for (const auto& [one, other] : {std::pair(steps[i], steps[i + 1]), {steps[i + 1], steps[i]}}) {
      Meeting meeting(one, other);
      ASSERT_TRUE(meeting.acceptor.check(meeting.proof())) << i;
      const std::string welcome = meeting.acceptor.welcome(hello_of(2, 1));
      EXPECT_TRUE(meeting.dialler.on_frame({FrameType::kWelcome, welcome})) << i;
    }
  }
}

TEST(Handshake, APeerWithAMissingOrWrongSecretIsRejected) {
  const std::vector<std::pair<Secrets, Secrets>> strangers = {
      {{}, {kNew}}, {{kOld}, {kNew}}, {{kNew}, {}}, {{kNew}, {kOld}}, {{}, {}}, {{""}, {}}};
  for (const auto& [dialler, acceptor] : strangers) {
    Meeting meeting(dialler, acceptor);
    const auto hello = meeting.acceptor.check(meeting.proof());
    ASSERT_FALSE(hello);
    EXPECT_THAT(hello.error().text, HasSubstr("wrong cluster secret"));
    const auto step = meeting.dialler.on_frame({FrameType::kRefusal, ""});
    ASSERT_FALSE(step);
    EXPECT_THAT(step.error().advice, HasSubstr("use the same --cluster_secret_file on both nodes"));
    EXPECT_EQ(step.error().code, PeerError::Code::kNoCommonSecret);
  }
  EXPECT_FALSE(IncomingHandshake({kNew}).check(""));
}

TEST(Handshake, AProofIsValidForOneHandshake) {
  Meeting first({kNew}, {kNew});
  const std::string proof = first.proof();
  ASSERT_TRUE(first.acceptor.check(proof));
  IncomingHandshake later({kNew});
  later.challenge(first.dialler.hello());
  EXPECT_FALSE(later.check(proof));
  // The proof is not valid for another hello either.
  IncomingHandshake other({kNew});
  other.challenge(OutgoingHandshake(hello_of(3, 2), {kNew}).hello());
  EXPECT_FALSE(other.check(proof));
}

// An acceptor that does not know the secret can only repeat what the dialler has sent.
TEST(Handshake, AReplayedOrRelabelledProofIsRejected) {
  Meeting meeting({kNew}, {kNew});
  const std::string proof = meeting.proof();
  std::string own;
  encode_hello(hello_of(2, 1), own);
  for (const std::string& welcome : {proof + own, proof, own, std::string()}) {
    const auto step = meeting.dialler.on_frame({FrameType::kWelcome, welcome});
    ASSERT_FALSE(step);
    EXPECT_THAT(step.error().text, HasSubstr("the process at this address is not a node"));
    EXPECT_EQ(step.error().code, PeerError::Code::kFailed);
  }
  ASSERT_TRUE(meeting.acceptor.check(proof));
  const std::string refusal =
      meeting.acceptor.refusal({PeerError::Code::kLostData, 7, "you are not\nwanted", "go\taway"});
  EXPECT_FALSE(meeting.dialler.on_frame({FrameType::kWelcome, refusal}));
  const auto step = meeting.dialler.on_frame({FrameType::kRefusal, refusal});
  ASSERT_FALSE(step);
  EXPECT_EQ(step.error().text, "rejected by the peer: you are not?wanted");
  EXPECT_EQ(step.error().code, PeerError::Code::kLostData);
  EXPECT_EQ(step.error().node, 7u);
  EXPECT_EQ(step.error().advice, "go?away");
  for (const int code : {0, 2, 200}) {
    const std::string odd = meeting.acceptor.refusal({.code = static_cast<PeerError::Code>(code)});
    EXPECT_TRUE(meeting.dialler.on_frame({FrameType::kRefusal, odd}).error().is_refusal()) << code;
  }
  std::string forged = refusal;
  forged.back() = 'D';
  EXPECT_THAT(meeting.dialler.on_frame({FrameType::kRefusal, forged}).error().text,
              HasSubstr("the process at this address"));
}

TEST(Handshake, NoPeerIsAcceptedBeforeAChallenge) {
  OutgoingHandshake dialler(hello_of(1, 2), {});
  EXPECT_FALSE(dialler.on_frame({FrameType::kWelcome, std::string(200, 'w')}));
  EXPECT_THAT(dialler.on_frame({FrameType::kPong, "12345678"}).error().text,
              HasSubstr("unexpected frame"));
}

}  // namespace
}  // namespace raftkv::server
