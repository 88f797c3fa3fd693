#include "client/admin/member_address_matcher.h"

#include <gtest/gtest.h>

namespace raftkv::client {
namespace {

struct MemberFinderTest : testing::Test {
  uint64_t find(const std::string& address) {
    const MemberView* found = finder.find(view, *parse_address(address));
    return found == nullptr ? 0 : found->id;
  }
  void add(uint64_t id, const std::string& client) {
    MemberView& member = view.members.emplace_back();
    member.id = id;
    member.client = client;
  }

  MembersView view;
  MemberAddressMatcher finder;
};

TEST_F(MemberFinderTest, KnowsAMachineByAllItsAddresses) {
  add(1, "127.0.0.1:7001");
  add(2, "localhost:7002");
  add(3, "192.0.2.3:7003");
  EXPECT_EQ(find("127.0.0.1:7001"), 1u);
  EXPECT_EQ(find("localhost:7001"), 1u);
  EXPECT_EQ(find("[::1]:7001"), 1u);
  EXPECT_EQ(find("127.0.0.1:7002"), 2u);
  EXPECT_EQ(find("127.0.0.1:7003"), 0u);
  EXPECT_EQ(find("192.0.2.3:7003"), 3u);
  EXPECT_EQ(find("localhost:7009"), 0u);
}

// The machine has many loopback addresses, and different nodes may use them.
TEST_F(MemberFinderTest, DoesNotGuess) {
  add(1, "127.0.0.1:7001");
  add(2, "127.0.0.2:7001");
  EXPECT_EQ(find("localhost:7001"), 1u);
  EXPECT_EQ(find("127.0.0.2:7001"), 2u);
  EXPECT_EQ(find("127.0.0.3:7001"), 0u);
}

}  // namespace
}  // namespace raftkv::client
