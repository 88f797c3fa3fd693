#include "tests/support/fake_node.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string_view>

namespace raftkv::client {
namespace {

void require(bool done, const char* what) {
  if (done) return;
  std::perror(what);
  std::abort();
}

sockaddr_in loopback(uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  return address;
}

int bound_socket(Address* address) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  require(fd >= 0, "socket");
  sockaddr_in at = loopback(0);
  socklen_t size = sizeof at;
  require(bind(fd, reinterpret_cast<sockaddr*>(&at), size) == 0, "bind");
  require(getsockname(fd, reinterpret_cast<sockaddr*>(&at), &size) == 0, "getsockname");
  *address = {.host = "127.0.0.1", .port = ntohs(at.sin_port)};
  return fd;
}

// Removes one complete multibulk request from the front of `buffer`.
std::optional<Args> take_request(std::string& buffer) {
  size_t at = 0;
  const auto number = [&](char mark) -> std::optional<size_t> {
    const size_t end = buffer.find("\r\n", at);
    if (end == std::string::npos) return std::nullopt;
    require(buffer[at] == mark, "the client sent something else than a multibulk request");
    const size_t value = std::strtoull(buffer.c_str() + at + 1, nullptr, 10);
    at = end + 2;
    return value;
  };
  const auto count = number('*');
  if (!count) return std::nullopt;
  Args args;
  while (args.size() < *count) {
    const auto size = number('$');
    if (!size || buffer.size() < at + *size + 2) return std::nullopt;
    args.push_back(buffer.substr(at, *size));
    at += *size + 2;
  }
  buffer.erase(0, at);
  return args;
}

bool send_all(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t sent = send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent <= 0) return false;
    bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

}  // namespace

Answer members_of(int id, int leader, const std::vector<Known>& members) {
  std::string reply = fmt::format(
      "*10\r\n$11\r\nanswered_by\r\n:{}\r\n$6\r\nleader\r\n:{}\r\n$5\r\nindex\r\n:1\r\n"
      "$5\r\nphase\r\n$6\r\nstable\r\n$7\r\nmembers\r\n*{}\r\n",
      id, leader, members.size());
  for (const Known& member : members) {
    const std::string address = member.address.to_string();
    reply += fmt::format(
        "*6\r\n$2\r\nid\r\n:{}\r\n$4\r\nrole\r\n$5\r\nvoter\r\n"
        "$6\r\nclient\r\n${}\r\n{}\r\n",
        member.id, address.size(), address);
  }
  return {.bytes = reply};
}

FakeNode::FakeNode(Handler handler) : FakeNode(std::move(handler), std::chrono::milliseconds(0)) {}

FakeNode::FakeNode(Handler handler, std::chrono::milliseconds patience)
    : listener_(bound_socket(&address_)), deaf_for_(patience), handler_(std::move(handler)) {
  require(listen(listener_, 1024) == 0, "listen");
  acceptor_ = std::thread([this] { accept_all(); });
}

FakeNode FakeNode::that_never_reads(std::chrono::milliseconds patience) {
  return FakeNode({}, patience);
}

FakeNode::~FakeNode() {
  die();
}

void FakeNode::die() {
  if (dying_.exchange(true)) return;
  shutdown(listener_, SHUT_RDWR);
  acceptor_.join();
  close(listener_);
  {
    const std::lock_guard lock(mutex_);
    for (const int fd : open_) shutdown(fd, SHUT_RDWR);
  }
  for (std::thread& thread : threads_) thread.join();
}

std::vector<Args> FakeNode::requests() const {
  const std::lock_guard lock(mutex_);
  return requests_;
}

void FakeNode::answer_with(Handler handler) {
  const std::lock_guard lock(mutex_);
  handler_ = std::move(handler);
}

void FakeNode::accept_all() {
  while (!dying_) {
    const int fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
    if (fd < 0) continue;
    ++accepted_;
    const std::lock_guard lock(mutex_);
    open_.push_back(fd);
    threads_.emplace_back([this, fd] { serve(fd); });
  }
}

void FakeNode::serve(int fd) {
  // This simulates a slow node. No test depends on the end of this time.
  if (deaf_for_.count() > 0) std::this_thread::sleep_for(deaf_for_);
  std::string buffer;
  char bytes[65536];
  bool going = deaf_for_.count() == 0;
  while (going) {
    const ssize_t size = recv(fd, bytes, sizeof bytes, 0);
    if (size <= 0) break;
    buffer.append(bytes, static_cast<size_t>(size));
    while (going) {
      const auto args = take_request(buffer);
      if (!args) break;
      going = answer_request(fd, *args);
    }
  }
  const std::lock_guard lock(mutex_);
  open_.erase(std::find(open_.begin(), open_.end(), fd));
  close(fd);
  ++closed_;
}

bool FakeNode::answer_request(int fd, const Args& args) {
  Answer answer;
  {
    const std::lock_guard lock(mutex_);
    requests_.push_back(args);
    answer = handler_(args);
  }
  if (answer.delay.count() > 0) std::this_thread::sleep_for(answer.delay);
  std::string_view left = answer.bytes;
  while (answer.pace.count() > 0 && !left.empty()) {
    std::this_thread::sleep_for(answer.pace);  // simulates a slow connection
    const std::string_view part = left.substr(0, answer.bytes.size() / 10 + 1);
    if (!send_all(fd, part)) return false;
    left.remove_prefix(part.size());
  }
  if (!send_all(fd, left)) return false;
  const std::string more(answer.endless ? 256 * 1024 : 0, 'x');
  while (answer.endless) {
    if (!send_all(fd, more)) return false;
  }
  return !answer.close;
}

ClosedPort::ClosedPort() : fd_(bound_socket(&address_)) {}
ClosedPort::~ClosedPort() {
  close(fd_);
}

// When the queue of a listener is full, the kernel ignores new connections.
BlackHole::BlackHole() : listener_(bound_socket(&address_)) {
  require(listen(listener_, 0) == 0, "listen");
  for (int i = 0; i < 4; ++i) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    require(fd >= 0, "socket");
    const sockaddr_in at = loopback(address_.port);
    const int result = connect(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at);
    require(result == 0 || errno == EINPROGRESS, "connect");
    fillers_.push_back(fd);
  }
}

BlackHole::~BlackHole() {
  for (const int fd : fillers_) close(fd);
  close(listener_);
}

}  // namespace raftkv::client
