#include "server/process/line_queue.h"

#include <gtest/gtest.h>

#include <future>
#include <string>
#include <vector>

namespace raftkv::server {
namespace {

TEST(LineQueue, DropsAndCountsOlderLinesWhileItsWriterIsBlocked) {
  std::promise<void> unblock;
  const std::future<void> unblocked = unblock.get_future();
  std::vector<std::string> written;
  LineQueue queue([&](std::string_view line) {
    unblocked.wait();
    written.emplace_back(line);
  });
  const std::string line = std::string(1023, 'x') + "\n";
  const size_t lines = 5 * LineQueue::kBytesMax / line.size();
  for (size_t i = 0; i < lines; ++i) queue.push(line);
  queue.push("last\n");
  EXPECT_FALSE(queue.flush(LineQueue::Clock::now()));

  unblock.set_value();
  ASSERT_TRUE(queue.flush(LineQueue::Clock::time_point::max()));
  EXPECT_EQ(written.back(), "last\n");
  EXPECT_LE((written.size() - 1) * line.size(), 2 * LineQueue::kBytesMax);
  EXPECT_EQ(written.size() + queue.status().dropped_lines, lines + 1);
  EXPECT_EQ(queue.status().blocked.count(), 0);
}

}  // namespace
}  // namespace raftkv::server
