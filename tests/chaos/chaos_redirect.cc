// Is preloaded into a client under test. Its connections to 127.0.0.1 then go to the same port of
// 127.0.0.2, where chaos_proxy listens. So one client can be partitioned, although it gets the same
// addresses from the nodes as all others.
#include <dlfcn.h>
#include <netinet/in.h>
#include <sys/socket.h>

extern "C" int connect(int fd, const sockaddr* address, socklen_t size) {
  static const auto real = reinterpret_cast<decltype(&connect)>(dlsym(RTLD_NEXT, "connect"));
  if (address->sa_family != AF_INET) return real(fd, address, size);
  sockaddr_in target = *reinterpret_cast<const sockaddr_in*>(address);
  if (ntohl(target.sin_addr.s_addr) == INADDR_LOOPBACK) {
    target.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1);
  }
  return real(fd, reinterpret_cast<const sockaddr*>(&target), sizeof target);
}
