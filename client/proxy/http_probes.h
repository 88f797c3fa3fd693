// Serves /livez, /readyz and /metrics, one request per connection. Loop thread only.
#pragma once

#include <list>

#include "client/proxy/client_pool.h"

namespace raftkv::client::proxy {

class HttpProbes {
 public:
  // `why_not_ready` returns an empty text if the proxy is ready.
  HttpProbes(const Environment& environment, const ClientPool& clients, Descriptor listener,
             std::function<std::string_view()> why_not_ready);

 private:
  struct Exchange {
    std::optional<Socket> socket;
    ByteQueue request;
    ByteQueue response;
  };

  void accept();
  // False if the exchange is over.
  bool serve(Exchange& exchange) const;
  std::string respond(std::string_view request) const;
  std::string metrics() const;

  const Environment& environment_;
  const ClientPool& clients_;
  const std::function<std::string_view()> why_not_ready_;
  Socket listener_;
  std::list<Exchange> exchanges_;  // the oldest first
};

}  // namespace raftkv::client::proxy
