#include "server/net/shed_queue.h"

#include <gtest/gtest.h>

#include <vector>

#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

uint64_t source(const char* address) {
  return source_of(*numeric_address(address, 1));
}

TEST(ShedQueue, TheOldestOfTheSourceWithTheMostComesFirst) {
  std::vector<int> connections = {0, 1, 2, 3, 4, 5};
  const std::vector<uint64_t> sources = {7, 8, 9, 9, 9, 8};
  ShedQueue<int> queue;
  for (size_t i = 0; i < connections.size(); ++i) queue.push(connections[i], sources[i]);
  std::vector<int> order;
  while (!queue.empty()) order.push_back(queue.pop());
  EXPECT_EQ(order, (std::vector{2, 1, 3, 0, 4, 5}));
}

TEST(ShedQueue, AConnectionCanLeaveOrBecomeTheYoungest) {
  std::vector<int> connections = {0, 1, 2};
  ShedQueue<int> queue;
  for (int& connection : connections) queue.push(connection, 7);
  queue.push(connections[0], 7);
  queue.remove(connections[1]);
  queue.remove(connections[1]);
  EXPECT_EQ(queue.size(), 2U);
  EXPECT_EQ(queue.pop(), 2);
  EXPECT_EQ(queue.pop(), 0);
}

TEST(ShedQueue, ASourceIsAnAddressOrAnIpv6Network) {
  EXPECT_NE(source("10.0.0.1"), source("10.0.0.2"));
  EXPECT_EQ(source("10.0.0.1"), source("::ffff:10.0.0.1"));
  EXPECT_EQ(source("2001:db8:1:2::3"), source("2001:db8:1:2:ffff::4"));
  EXPECT_NE(source("2001:db8:1:2::3"), source("2001:db8:1:3::3"));
  EXPECT_NE(source("::1"), source("127.0.0.1"));
}

}  // namespace
}  // namespace raftkv::server
