// A node for tests: plain sockets and threads that send the answers which a test chooses.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/address.h"
#include "client/cluster_client.h"

namespace raftkv::client {

using Args = std::vector<std::string>;

struct Answer {
  std::string bytes;                   // sent without changes
  bool close = false;                  // close the connection after the answer
  std::chrono::milliseconds delay{0};  // before the answer
  bool endless = false;                // bytes without end follow the answer
  std::chrono::milliseconds pace{0};   // before each tenth of the bytes
};

inline Answer ok() {
  return {.bytes = "+OK\r\n"};
}
inline Answer text(const std::string& line) {
  return {.bytes = line + "\r\n"};
}
inline Answer bulk(const std::string& value) {
  return {.bytes = "$" + std::to_string(value.size()) + "\r\n" + value + "\r\n"};
}
inline Answer silence() {
  return {};
}
inline Answer hang_up() {
  return {.bytes = "", .close = true};
}
inline Answer moved_to(const Address& address) {
  return text("-MOVED 16287 " + address.to_string());
}

struct Known {
  int id;
  Address address;
};
// The answer to RAFT.MEMBERS LIST of node `id`, which knows these members.
Answer members_of(int id, int leader, const std::vector<Known>& members);

// No attempt times out on a busy machine, so that the tests can count requests.
inline constexpr ClientOptions kPatient{.command_timeout = std::chrono::seconds(20),
                                        .connect_timeout = std::chrono::seconds(10),
                                        .attempt_timeout = std::chrono::seconds(10)};

// For tests of timeouts, which belong to the timing tier.
inline ClientOptions quick(
    std::chrono::milliseconds command_timeout = std::chrono::milliseconds(2000)) {
  return {.command_timeout = command_timeout,
          .connect_timeout = std::chrono::milliseconds(100),
          .attempt_timeout = std::chrono::milliseconds(100)};
}

class FakeNode {
 public:
  using Handler = std::function<Answer(const Args&)>;

  // Listens on a free port of 127.0.0.1. The handler is called by one thread at a time.
  explicit FakeNode(Handler handler);
  // Accepts connections but never reads from them, and closes them after `patience`.
  static FakeNode that_never_reads(std::chrono::milliseconds patience);
  ~FakeNode();
  FakeNode(const FakeNode&) = delete;
  FakeNode& operator=(const FakeNode&) = delete;

  const Address& address() const { return address_; }
  std::vector<Args> requests() const;
  // Without those that only ask for statistics.
  std::vector<Args> requests_but_info() const {
    std::vector<Args> all = requests();
    std::erase_if(all, [](const Args& args) { return args[0] == "INFO"; });
    return all;
  }
  size_t connections() const { return accepted_; }
  // How many of these connections are closed.
  size_t closed() const { return closed_; }
  void answer_with(Handler handler);
  // Closes all connections, and refuses new ones.
  void die();

 private:
  FakeNode(Handler handler, std::chrono::milliseconds patience);
  void accept_all();
  void serve(int fd);
  bool answer_request(int fd, const Args& args);

  Address address_;
  int listener_ = -1;
  std::chrono::milliseconds deaf_for_{0};
  std::atomic<size_t> accepted_ = 0;
  std::atomic<size_t> closed_ = 0;
  std::atomic<bool> dying_ = false;
  mutable std::mutex mutex_;
  Handler handler_;
  std::vector<Args> requests_;
  std::vector<int> open_;
  std::vector<std::thread> threads_;  // one for each connection
  std::thread acceptor_;
};

// An address at which no process listens. It is reserved while this object exists.
class ClosedPort {
 public:
  ClosedPort();
  ~ClosedPort();
  ClosedPort(const ClosedPort&) = delete;
  ClosedPort& operator=(const ClosedPort&) = delete;

  const Address& address() const { return address_; }

 private:
  Address address_;
  int fd_;
};

// An address that neither accepts nor refuses connections, like one behind a firewall.
class BlackHole {
 public:
  BlackHole();
  ~BlackHole();
  BlackHole(const BlackHole&) = delete;
  BlackHole& operator=(const BlackHole&) = delete;

  const Address& address() const { return address_; }

 private:
  Address address_;
  int listener_;
  std::vector<int> fillers_;
};

}  // namespace raftkv::client
