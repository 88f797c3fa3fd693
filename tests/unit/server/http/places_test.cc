#include "server/http/places.h"

#include <gtest/gtest.h>

#include <vector>

#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

uint64_t source(const char* address) {
  return source_of(*numeric_address(address, 1));
}

TEST(HttpPlaces, TheLongestWaitingOfTheSourceWithTheMostMakesRoom) {
  EXPECT_EQ(place_to_free(std::vector<HttpPlace>{{1, 5}, {2, 9}, {2, 7}, {2, 8}, {1, 6}}), 2U);
  EXPECT_EQ(place_to_free(std::vector<HttpPlace>{{1, 6}, {2, 5}, {1, 3}, {2, 4}}), 2U);
  EXPECT_EQ(place_to_free(std::vector<HttpPlace>{{3, 6}, {2, 5}, {1, 7}}), 1U);
}

TEST(HttpPlaces, ASourceIsAnAddressOrAnIpv6Network) {
  EXPECT_NE(source("10.0.0.1"), source("10.0.0.2"));
  EXPECT_EQ(source("10.0.0.1"), source("::ffff:10.0.0.1"));
  EXPECT_EQ(source("2001:db8:1:2::3"), source("2001:db8:1:2:ffff::4"));
  EXPECT_NE(source("2001:db8:1:2::3"), source("2001:db8:1:3::3"));
  EXPECT_NE(source("::1"), source("127.0.0.1"));
}

}  // namespace
}  // namespace raftkv::server
