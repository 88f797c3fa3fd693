// The hello of a node as bytes. A later release may add fields.
#include "server/peer/hello.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>
#include <string>

#include "server/peer/tagged_fields.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;

Hello full_hello() {
  return {.node_id = 1,
          .lowest_version = 4,
          .highest_version = 6,
          .incarnation = 5,
          .target_id = 9,
          .shard_id = "alpha",
          .purpose = Purpose::kSnapshot,
          .claim = MembershipClaim{.index = 10, .committed = true, .mark = "5.9"},
          .client_host = "client.example",
          .client_port = 7001,
          .peer_host = "peer.example",
          .peer_port = 17001,
          .nonce = "random"};
}

std::string bytes_of(const Hello& hello) {
  std::string bytes;
  encode_hello(hello, bytes);
  return bytes;
}

TEST(Hello, SurvivesARoundTrip) {
  const auto read = decode_hello(bytes_of(full_hello()));
  ASSERT_TRUE(read) << read.error();
  EXPECT_EQ(read->node_id, 1u);
  EXPECT_EQ(read->lowest_version, 4u);
  EXPECT_EQ(read->highest_version, 6u);
  EXPECT_EQ(read->incarnation, 5u);
  EXPECT_EQ(read->target_id, 9u);
  EXPECT_EQ(read->shard_id, "alpha");
  EXPECT_EQ(read->purpose, Purpose::kSnapshot);
  ASSERT_TRUE(read->claim);
  EXPECT_EQ(read->claim->index, 10u);
  EXPECT_TRUE(read->claim->committed);
  EXPECT_EQ(read->claim->mark, "5.9");
  EXPECT_EQ(read->client_host, "client.example");
  EXPECT_EQ(read->client_port, 7001);
  EXPECT_EQ(read->peer_host, "peer.example");
  EXPECT_EQ(read->peer_port, 17001);
  EXPECT_EQ(read->nonce, "random");
}

TEST(Hello, ANonMemberClaimsNoMembership) {
  Hello hello = full_hello();
  hello.claim.reset();
  const auto read = decode_hello(bytes_of(hello));
  ASSERT_TRUE(read) << read.error();
  EXPECT_FALSE(read->claim);
}

TEST(Hello, FieldsOfALaterReleaseAreSkipped) {
  std::string bytes = bytes_of(full_hello());
  put_field(bytes, 200, "the weather");
  put_field(bytes, 255, uint64_t{7});
  const auto read = decode_hello(bytes);
  ASSERT_TRUE(read) << read.error();
  EXPECT_EQ(read->nonce, "random");
}

TEST(Hello, TheFieldsOfFoundersFitAtTheirLongest) {
  Hello hello = full_hello();
  hello.run = 5;
  hello.list_digest = 6;
  for (uint64_t id = 1; id <= kFoundersMax; ++id) hello.founders[id] = ~id;
  const std::string endpoint = "[" + std::string(kHostBytesMax, ':') + "]:65535";
  hello.listed_address = endpoint + "@" + endpoint;
  hello.target_address = "a:1@b:2";
  const auto read = decode_hello(bytes_of(hello));
  ASSERT_TRUE(read) << read.error();
  EXPECT_EQ(read->run, 5u);
  EXPECT_EQ(read->list_digest, 6u);
  EXPECT_EQ(read->founders, hello.founders);
  EXPECT_EQ(read->listed_address, hello.listed_address);
  EXPECT_EQ(read->target_address, "a:1@b:2");
}

TEST(Hello, AHelloTruncatedAnywhereIsRefused) {
  const std::string bytes = bytes_of(full_hello());
  for (size_t length = 0; length < bytes.size(); ++length) {
    EXPECT_FALSE(decode_hello(std::string_view(bytes).substr(0, length))) << length;
  }
}

TEST(Hello, ADuplicateFieldIsRefused) {
  std::string bytes = bytes_of(full_hello());
  put_field(bytes, 1, uint64_t{2});
  const auto read = decode_hello(bytes);
  ASSERT_FALSE(read);
  EXPECT_THAT(read.error().text, HasSubstr("fields are out of order"));
}

TEST(Hello, TheRequiredFieldsTakeHalfOfTheFrameAtMost) {
  Hello hello = full_hello();
  hello.shard_id.assign(kShardIdBytesMax, 'c');
  hello.client_host = hello.peer_host = std::string(kHostBytesMax, 'h');
  hello.nonce.assign(kNonceBytes, 'n');
  hello.claim->mark.assign(kMarkBytesMax, 'm');
  EXPECT_LE(bytes_of(hello).size(), kHandshakeBytesMax / 2);
  EXPECT_EQ(decode_hello(bytes_of(hello))->peer_host, hello.peer_host);
}

TEST(Hello, TwoNodesSpeakTheNewestVersionThatBothKnow) {
  const auto common = [](uint32_t lowest, uint32_t highest) {
    return common_version({.lowest_version = 4, .highest_version = 6},
                          {.lowest_version = lowest, .highest_version = highest});
  };
  EXPECT_EQ(common(4, 6), 6u);
  EXPECT_EQ(common(5, 9), 6u);
  EXPECT_EQ(common(1, 4), 4u);
  EXPECT_EQ(common(7, 9), std::nullopt);
  EXPECT_EQ(common(1, 3), std::nullopt);
}

TEST(Hello, RandomBytesAreAnErrorAndNoMore) {
  std::mt19937_64 random(7);
  const std::string good = bytes_of(full_hello());
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = good.substr(0, random() % (good.size() + 1));
    for (int i = 0; i < 3 && !bytes.empty(); ++i) {
      bytes[random() % bytes.size()] = static_cast<char>(random());
    }
    const auto read = decode_hello(bytes);
    if (read) {
      EXPECT_LE(read->shard_id.size(), kShardIdBytesMax);
    } else {
      EXPECT_FALSE(read.error().text.empty());
    }
  }
}

TEST(Hello, TextFromOutsideIsPrintableAndBounded) {
  EXPECT_EQ(printable("a\nb\x1b[31m"), "a?b?[31m");
  EXPECT_EQ(printable(std::string(5000, 'x')).size(), 600u);
}

}  // namespace
}  // namespace raftkv::server
