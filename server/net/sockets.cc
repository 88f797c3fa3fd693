#include "server/net/sockets.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <mutex>

#include "base/address.h"
#include "base/descriptor.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr uint32_t kLoopbackNet = 127;

std::string listen_error_advice(int error, const char* flag) {
  switch (error) {
    case UV_EADDRINUSE:
      return fmt::format("stop the process that is using the port, or choose another port with {}",
                         flag);
    case UV_EADDRNOTAVAIL:
      return fmt::format(
          "no network interface on this machine has that address; correct {}. If the settings were "
          "copied from another node, also check --node_id",
          flag);
    case UV_EACCES:
      return fmt::format("ports below 1024 require privileges; choose another port with {}", flag);
    default:
      return fmt::format("check {}", flag);
  }
}

// True if the file is a socket on which no process listens.
bool is_stale_unix_socket(const sockaddr_un& address) {
  struct stat file{};
  if (::lstat(address.sun_path, &file) != 0 || !S_ISSOCK(file.st_mode)) return false;
  const Descriptor probe(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  return ::connect(probe.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 &&
         errno == ECONNREFUSED;
}

struct KeptSocket {
  int original;
  Descriptor duplicate;
};

std::mutex kept_sockets_mutex;
std::vector<KeptSocket> kept_sockets;

}  // namespace

std::string format_host_port(const std::string& host, uint16_t port) {
  return Address{host, port}.to_string();
}

std::string format_address(const sockaddr_storage& address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (address.ss_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    uv_ip4_name(&v4, text.data(), text.size());
    return format_host_port(text.data(), ntohs(v4.sin_port));
  }
  if (address.ss_family == AF_INET6) {
    const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
    uv_ip6_name(&v6, text.data(), text.size());
    return format_host_port(text.data(), ntohs(v6.sin6_port));
  }
  if (address.ss_family == AF_UNIX) {
    return fmt::format("{}:0", &reinterpret_cast<const sockaddr_un&>(address).sun_path[0]);
  }
  return "?";
}

uint16_t port_of(const sockaddr_storage& address) {
  if (address.ss_family == AF_INET) {
    return ntohs(reinterpret_cast<const sockaddr_in&>(address).sin_port);
  }
  if (address.ss_family == AF_INET6) {
    return ntohs(reinterpret_cast<const sockaddr_in6&>(address).sin6_port);
  }
  return 0;
}

bool is_loopback(const sockaddr_storage& address) {
  if (address.ss_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    return ntohl(v4.sin_addr.s_addr) >> 24 == kLoopbackNet;
  }
  if (address.ss_family != AF_INET6) return address.ss_family == AF_UNIX;
  const in6_addr& v6 = reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
  // A socket for IPv4 and IPv6 shows an IPv4 address as ::ffff:127.0.0.1.
  return IN6_IS_ADDR_LOOPBACK(&v6) || (IN6_IS_ADDR_V4MAPPED(&v6) && v6.s6_addr[12] == kLoopbackNet);
}

uint64_t source_of(const sockaddr_storage& address) {
  // This prefix keeps IPv4 addresses apart from IPv6 networks, none of which begins with it.
  constexpr uint64_t kIpv4 = uint64_t{0xffff} << 32;
  if (address.ss_family == AF_INET) {
    return kIpv4 | ntohl(reinterpret_cast<const sockaddr_in&>(address).sin_addr.s_addr);
  }
  if (address.ss_family != AF_INET6) return 0;
  const in6_addr& ip = reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
  const auto number = [&ip](size_t first, size_t count) {
    uint64_t value = 0;
    for (size_t i = first; i < first + count; ++i) value = value << 8 | ip.s6_addr[i];
    return value;
  };
  return IN6_IS_ADDR_V4MAPPED(&ip) ? kIpv4 | number(12, 4) : number(0, 8);
}

std::optional<sockaddr_storage> numeric_address(const std::string& host, uint16_t port) {
  sockaddr_storage address{};
  if (uv_ip4_addr(host.c_str(), port, reinterpret_cast<sockaddr_in*>(&address)) == 0) {
    return address;
  }
  if (uv_ip6_addr(host.c_str(), port, reinterpret_cast<sockaddr_in6*>(&address)) == 0) {
    return address;
  }
  return std::nullopt;
}

std::string numeric_host(const sockaddr_storage& address) {
  std::array<char, NI_MAXHOST> text{};
  getnameinfo(reinterpret_cast<const sockaddr*>(&address), sizeof address, text.data(), text.size(),
              nullptr, 0, NI_NUMERICHOST);
  return text.data();
}

bool is_local(const sockaddr_storage& address) {
  const Descriptor probe(::socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const sockaddr_storage any_port = with_port(address, 0);
  return ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&any_port), sizeof any_port) == 0;
}

sockaddr_storage with_port(sockaddr_storage address, uint16_t port) {
  if (address.ss_family == AF_INET) reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
  if (address.ss_family == AF_INET6) {
    reinterpret_cast<sockaddr_in6&>(address).sin6_port = htons(port);
  }
  return address;
}

LookupResult look_up(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* found = nullptr;
  const int error = getaddrinfo(host.empty() ? nullptr : host.c_str(), "0", &hints, &found);
  if (error != 0) return std::unexpected(error);
  std::vector<sockaddr_storage> addresses;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    std::memcpy(&addresses.emplace_back(), each->ai_addr, each->ai_addrlen);
  }
  freeaddrinfo(found);
  return addresses;
}

Result<sockaddr_storage> listen_address(const ListenRequest& request) {
  const bool any = request.host.empty() || request.host == "*";
  const LookupResult found = look_up(any ? "0.0.0.0" : request.host);
  if (found) return with_port(found->front(), request.port);
  return std::unexpected(fmt::format("could not listen for {} on {}: {}; check {}", request.purpose,
                                     format_host_port(request.host, request.port),
                                     gai_strerror(found.error()), request.flag));
}

std::string listen_error(const ListenRequest& request, int error) {
  return fmt::format("could not listen for {} on {}: {}; {}", request.purpose,
                     format_host_port(request.host, request.port), uv_strerror(error),
                     listen_error_advice(error, request.flag));
}

Result<> bind_unix_socket(int socket, const std::string& path, uint32_t mode) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof address.sun_path) {
    return std::unexpected(
        fmt::format("the path is longer than {} bytes", sizeof address.sun_path - 1));
  }
  path.copy(address.sun_path, path.size());
  if (is_stale_unix_socket(address)) ::unlink(path.c_str());
  // Nobody can connect before listen(), so the permissions come in time.
  if (::bind(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
      (mode == 0 || ::chmod(path.c_str(), mode) == 0)) {
    return {};
  }
  if (errno != EADDRINUSE) return std::unexpected(std::strerror(errno));
  return std::unexpected("another process is listening on this path, or the file is not a socket");
}

uint64_t source_of_formatted(const std::string& address) {
  const auto parsed = numeric_address(std::string(split_address(address).host), 0);
  return parsed ? source_of(*parsed) : 0;
}

size_t queued_bytes(int socket) {
  int received = 0;
  int unsent = 0;
  if (ioctl(socket, FIONREAD, &received) != 0 || ioctl(socket, TIOCOUTQ, &unsent) != 0) return 0;
  return static_cast<size_t>(received) + static_cast<size_t>(unsent);
}

void keep_open_until_exit(int socket) {
  const std::lock_guard lock(kept_sockets_mutex);
  kept_sockets.push_back({socket, Descriptor(::fcntl(socket, F_DUPFD_CLOEXEC, 0))});
}

bool is_kept_open(int socket) {
  const std::lock_guard lock(kept_sockets_mutex);
  return std::ranges::count(kept_sockets, socket, &KeptSocket::original) != 0;
}

void close_kept_sockets() {
  const std::lock_guard lock(kept_sockets_mutex);
  for (KeptSocket& socket : kept_sockets) socket.duplicate.close();
}

void ignore_sigpipe() {
  std::signal(SIGPIPE, SIG_IGN);
}

}  // namespace raftkv::server
