#include "client/proxy/socket.h"

#include <netinet/tcp.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <array>
#include <cstring>
#include <system_error>

namespace raftkv::client::proxy {

namespace {

// The kernel ends a link that has been dead for this long, even if the leader is still reachable.
constexpr int kDeadLinkS = 10;

std::string errno_text() {
  return std::generic_category().message(errno);
}

Descriptor new_socket(int family) {
  return Descriptor(::socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

void set_option(const Descriptor& socket, int level, int name, int value) {
  setsockopt(socket.get(), level, name, &value, sizeof value);
}

Result<Descriptor> listen_on(const sockaddr* address, socklen_t size) {
  Descriptor socket = new_socket(address->sa_family);
  set_option(socket, SOL_SOCKET, SO_REUSEADDR, 1);
  set_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);  // accepted sockets inherit it
  if (bind(socket.get(), address, size) != 0 || listen(socket.get(), SOMAXCONN) != 0)
    return std::unexpected(errno_text());
  return socket;
}

}  // namespace

void resolve(uv_loop_t* loop, const Address& address,
             std::function<void(std::vector<Endpoint>)> done) {
  struct Lookup : uv_getaddrinfo_t {
    std::function<void(std::vector<Endpoint>)> done;
  };
  const auto finish = [](uv_getaddrinfo_t* request, int, addrinfo* found) {
    const std::unique_ptr<Lookup> lookup(static_cast<Lookup*>(request));
    std::vector<Endpoint> endpoints;
    for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
      endpoints.push_back({.size = one->ai_addrlen});
      std::memcpy(&endpoints.back().address, one->ai_addr, one->ai_addrlen);
    }
    uv_freeaddrinfo(found);
    lookup->done(std::move(endpoints));
  };
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  auto* lookup = new Lookup{{}, std::move(done)};
  const std::string port = std::to_string(address.port);
  if (uv_getaddrinfo(loop, lookup, finish, address.host.c_str(), port.c_str(), &hints) != 0)
    finish(lookup, 0, nullptr);
}

Result<Descriptor> listen_on_tcp(const Address& address) {
  const char* host = address.host == "localhost" ? "127.0.0.1" : address.host.c_str();
  if (sockaddr_in v4; uv_ip4_addr(host, address.port, &v4) == 0)
    return listen_on(reinterpret_cast<sockaddr*>(&v4), sizeof v4);
  if (sockaddr_in6 v6; uv_ip6_addr(host, address.port, &v6) == 0)
    return listen_on(reinterpret_cast<sockaddr*>(&v6), sizeof v6);
  return std::unexpected("the host must be an IP address or localhost");
}

Result<Descriptor> listen_on_path(const std::string& path) {
  sockaddr_un local{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof local.sun_path) return std::unexpected("the path is too long");
  path.copy(local.sun_path, path.size());
  const auto* address = reinterpret_cast<const sockaddr*>(&local);
  const Descriptor probe = new_socket(AF_UNIX);
  struct stat file{};
  if (lstat(path.c_str(), &file) == 0 && S_ISSOCK(file.st_mode) &&
      connect(probe.get(), address, sizeof local) != 0 && errno == ECONNREFUSED)
    unlink(path.c_str());
  return listen_on(address, sizeof local);
}

struct Socket::Handle : uv_poll_t {
  Socket* socket;
  OnReady on_ready;
};

Socket::Socket(uv_loop_t* loop, Descriptor descriptor, OnReady on_ready)
    : descriptor_(std::move(descriptor)) {
  if (!descriptor_.valid()) {
    error_ = errno_text();
    return;
  }
  auto handle = std::make_unique<Handle>(Handle{{}, this, std::move(on_ready)});
  if (const int error = uv_poll_init(loop, handle.get(), descriptor_.get())) {
    error_ = uv_strerror(error);
    return;
  }
  handle_ = handle.release();
  watch(true);
}

Socket::Socket(uv_loop_t* loop, const Endpoint& to, std::unique_ptr<tls::Stream> tls,
               OnReady on_ready)
    : Socket(loop, new_socket(to.address.ss_family), std::move(on_ready)) {
  if (failed()) return;
  set_option(descriptor_, IPPROTO_TCP, TCP_NODELAY, 1);
  set_option(descriptor_, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(descriptor_, IPPROTO_TCP, TCP_KEEPIDLE, kDeadLinkS / 2);
  set_option(descriptor_, IPPROTO_TCP, TCP_KEEPINTVL, 1);
  set_option(descriptor_, IPPROTO_TCP, TCP_USER_TIMEOUT, kDeadLinkS * 1000);
  // Until the connection is established, reads and writes fail with EAGAIN.
  if (connect(descriptor_.get(), reinterpret_cast<const sockaddr*>(&to.address), to.size) != 0)
    check_errno();
  tls_ = std::move(tls);
  if (tls_ && !failed()) step_handshake();
}

Socket::~Socket() {
  if (handle_ == nullptr) return;
  uv_close(reinterpret_cast<uv_handle_t*>(handle_),
           [](uv_handle_t* handle) { delete reinterpret_cast<Handle*>(handle); });
}

Descriptor Socket::accept() {
  return Descriptor(accept4(descriptor_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
}

void Socket::check_errno() {
  if (errno != EAGAIN && errno != EINTR && errno != EINPROGRESS) error_ = errno_text();
}

void Socket::step_handshake() {
  const Result<bool> done = tls_->step_handshake(descriptor_.get());
  in_handshake_ = !done.value_or(false);
  if (!done) error_ = done.error().text;
}

void Socket::receive(ByteQueue& into) {
  static std::array<char, size_t{64} << 10> buffer;
  if (in_handshake_ && !ended()) step_handshake();
  if (in_handshake_ || ended()) return;
  if (!tls_) {
    const ssize_t size = recv(descriptor_.get(), buffer.data(), buffer.size(), 0);
    eof_ = size == 0;
    return size < 0 ? check_errno() : into.append({buffer.data(), static_cast<size_t>(size)});
  }
  // No event would report the input that OpenSSL has already read.
  do {
    into.append({buffer.data(), tls_->read(descriptor_.get(), buffer)});
  } while (tls_->has_input() && !tls_->input_over());
  eof_ = tls_->input_over();
  error_ = tls_->error();
}

size_t Socket::write(std::string_view bytes) {
  if (bytes.empty() || failed()) return 0;
  const ssize_t sent = ::send(descriptor_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (sent < 0) check_errno();
  output_waits_ = sent < std::ssize(bytes);
  return sent < 0 ? 0 : static_cast<size_t>(sent);
}

void Socket::send(ByteQueue& from) {
  if (!tls_) return from.consume(write(from.view()));
  std::string& records = tls_->output();
  records.erase(0, write(records));
  while (records.empty() && !from.empty() && !in_handshake_ && !failed()) {
    const std::string_view batch = from.view().substr(0, tls::Stream::kBatchBytes);
    if (!tls_->encrypt(batch)) error_ = tls_->error();
    from.consume(batch.size());
    records.erase(0, write(records));
  }
  if (records.empty() && records.capacity() > ByteQueue::kKeptBytes) records.shrink_to_fit();
}

void Socket::watch(bool reads) {
  const int events = (reads && !eof_ ? UV_READABLE : 0) | (output_waits_ ? UV_WRITABLE : 0);
  if (failed() || std::exchange(events_, events) == events) return;
  uv_poll_start(handle_, events, [](uv_poll_t* poll, int status, int) {
    auto* handle = static_cast<Handle*>(poll);
    // libuv stops the handle after an error, which the next read or write reports.
    if (status < 0) handle->socket->events_ = 0;
    handle->on_ready();
  });
}

void Socket::shut_down_output() {
  shutdown(descriptor_.get(), SHUT_WR);
}

}  // namespace raftkv::client::proxy
