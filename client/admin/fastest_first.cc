#include "client/admin/fastest_first.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "client/connection.h"
#include "client/io_loop.h"
#include "client/task.h"

namespace raftkv::client {
namespace {

constexpr size_t kNoAnswerYet = SIZE_MAX;
constexpr std::chrono::milliseconds kPingTimeoutMax{500};

// Pings `node`, and sets `first` to `number` if it is the first to reply, even with NOAUTH.
Task<void> race_ping(IoLoop& loop, Address node, Deadline deadline, size_t number, size_t& first) {
  auto connection = co_await Connection::connect(loop, std::move(node), deadline);
  if (!connection) co_return;
  connection->append(std::vector<std::string>{"PING"});
  const auto reply = co_await connection->receive(loop, deadline);
  if (reply && first == kNoAnswerYet) first = number;
}

}  // namespace

std::vector<Address> fastest_first(std::vector<Address> nodes, std::chrono::milliseconds timeout) {
  if (nodes.size() < 2) return nodes;
  const auto ping_timeout = std::min(timeout / 4, kPingTimeoutMax);
  IoLoop loop;
  size_t first = kNoAnswerYet;
  std::vector<Task<void>> questions;
  questions.reserve(nodes.size());
  for (size_t i = 0; i < nodes.size() && first == kNoAnswerYet; ++i) {
    questions.push_back(race_ping(loop, nodes[i], Clock::now() + ping_timeout, i, first));
    questions.back().start();
  }
  loop.run_while([&first] { return first == kNoAnswerYet; });
  loop.give_up();
  if (first != kNoAnswerYet) {
    const auto fastest = nodes.begin() + static_cast<std::ptrdiff_t>(first);
    std::rotate(nodes.begin(), fastest, fastest + 1);
  }
  return nodes;
}

}  // namespace raftkv::client
