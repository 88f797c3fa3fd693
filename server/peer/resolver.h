// Looks up the names of peers, and remembers the last answer for each. A lookup belongs to no
// connection attempt. So however slow it is, its answer is used. Confined to its event loop.
//
// Each lookup has a thread of its own, because getaddrinfo() can't be interrupted. On libuv's pool
// a silent name server would delay other names, disk work, and the end of the process.
#pragma once

#include <uv.h>

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "server/net/sockets.h"

namespace raftkv::server {

class Resolver {
 public:
  // Runs in the thread of a lookup, which may outlive the resolver.
  using LookUp = std::function<LookupResult(const std::string& host)>;
  // Called from the loop at the end of each lookup. `error` is empty after a success.
  using Answered = std::function<void(const std::string& host, const std::string& error)>;

  Resolver(uv_loop_t* loop, LookUp look_up, Answered answered);
  // If refresh() was ever called, stop() must be called before the resolver is destroyed.
  ~Resolver();
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;

  // Starts a lookup, unless one for this host is in flight.
  void refresh(const std::string& host);
  // The last answer, without ports. It stays while no name server can be reached, and is forgotten
  // when one denies the name. Valid until the next call of refresh() or `answered`.
  std::span<const sockaddr_storage> addresses(const std::string& host) const;
  // Abandons the lookups in flight. The loop must run once more, to close their handles.
  void stop();

 private:
  struct Lookup;
  void finish(Lookup& lookup);

  uv_loop_t* loop_;
  const LookUp look_up_;
  const Answered answered_;
  std::map<std::string, Lookup*> in_flight_;  // each owns itself until its handle is closed
  std::map<std::string, std::vector<sockaddr_storage>> answers_;
};

}  // namespace raftkv::server
