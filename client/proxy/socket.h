// Non-blocking sockets on a libuv loop. They use poll handles, because tls::Stream reads from the
// descriptor itself. Loop thread only.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/address.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/tls/stream.h"
#include "client/proxy/core/byte_queue.h"

namespace raftkv::client::proxy {

struct Endpoint {
  sockaddr_storage address{};
  socklen_t size = 0;
};

// Calls `done` from the loop, with no endpoints if the lookup has failed.
void resolve(uv_loop_t* loop, const Address& address,
             std::function<void(std::vector<Endpoint>)> done);

// Both return a listening socket. The file of a Unix socket on which nobody listens is replaced.
Result<Descriptor> listen_on_tcp(const Address& address);
Result<Descriptor> listen_on_path(const std::string& path);

class Socket {
 public:
  // Called when the socket may be readable or writable, or has failed. It may destroy the socket.
  using OnReady = std::function<void()>;

  // Takes a listening or an accepted socket.
  Socket(uv_loop_t* loop, Descriptor descriptor, OnReady on_ready);
  // Connects, with TLS unless `tls` is null. ended() may be true at once.
  Socket(uv_loop_t* loop, const Endpoint& to, std::unique_ptr<tls::Stream> tls, OnReady on_ready);
  ~Socket();
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  // Returns an invalid descriptor if no client waits.
  Descriptor accept();
  // Appends a bounded amount of input.
  void receive(ByteQueue& into);
  // Consumes as much as the socket takes.
  void send(ByteQueue& from);
  // Asks for on_ready when the last send() can continue, and if `reads`, when there is input.
  void watch(bool reads);
  void shut_down_output();

  // True if no more input will come.
  bool ended() const { return eof_ || failed(); }
  bool failed() const { return !error_.empty(); }
  std::string why_ended() const { return failed() ? error_ : "connection closed"; }
  size_t memory() const { return tls_ ? tls_->output().capacity() : 0; }

 private:
  struct Handle;

  void step_handshake();
  size_t write(std::string_view bytes);
  void check_errno();

  Descriptor descriptor_;
  Handle* handle_ = nullptr;  // libuv needs it until after the destructor
  std::unique_ptr<tls::Stream> tls_;
  bool in_handshake_ = false;
  bool output_waits_ = false;
  bool eof_ = false;
  int events_ = 0;
  std::string error_;
};

}  // namespace raftkv::client::proxy
