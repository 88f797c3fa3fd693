// Helpers for sockets: addresses as text, and where to listen. byte_stream.h has the connections.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"

namespace raftkv::server {

// "127.0.0.1:7001" or "[::1]:7001"; "/run/a.sock:0" for a unix socket, as in Redis; else "?".
std::string format_address(const sockaddr_storage& address);
std::string format_host_port(const std::string& host, uint16_t port);
uint16_t port_of(const sockaddr_storage& address);  // 0 if it is neither IPv4 nor IPv6
// True if an address is a unix socket or on the loopback interface: other machines can't reach it.
bool is_loopback(const sockaddr_storage& address);
// A number for the origin of a connection: the IPv4 address, or the first 64 bits of an IPv6
// address. (A machine can choose the other 64 bits freely, so they don't tell clients apart.)
uint64_t source_of(const sockaddr_storage& address);
// The same for a result of format_address(); 0 for a unix socket.
uint64_t source_of_formatted(const std::string& address);
// The bytes that the kernel holds for the socket, in both directions.
size_t queued_bytes(int socket);

// An address given in numbers ("10.0.0.1", "::1"); nothing if it is a name.
std::optional<sockaddr_storage> numeric_address(const std::string& host, uint16_t port);

// The host of an address in numbers, as numeric_address() reads it.
std::string numeric_host(const sockaddr_storage& address);
// True if the address belongs to an interface of this machine.
bool is_local(const sockaddr_storage& address);
sockaddr_storage with_port(sockaddr_storage address, uint16_t port);

// The addresses of a host, at least one and the best first, or an error code of getaddrinfo().
using LookupResult = std::expected<std::vector<sockaddr_storage>, int>;
// Blocks, for many seconds if a name server is silent. An empty host has the loopback addresses.
// Any thread may call this.
LookupResult look_up(const std::string& host);

struct TlsPolicy;

struct ListenRequest {
  std::string host;     // a name or an address; empty or "*": every interface
  uint16_t port = 0;    // 0: any free one
  const char* purpose;  // "clients": for the error text
  const char* flag;     // "--listen": what the operator may change
  int backlog = 511;
  TlsPolicy* tls = nullptr;  // null: plain text only
  bool ipv6_only = false;    // an IPv6 socket does not accept IPv4 connections
  bool plaintext = false;    // `tls` does not apply: Redis's `port` beside a `tls-port`
  int shared_socket = -1;    // see ListeningSocket::share()
};

// The address to listen on. Resolving a name blocks. The error is one line for the operator.
Result<sockaddr_storage> listen_address(const ListenRequest& request);
// What went wrong, and what the operator can do, as one line. `error` is a libuv error.
std::string listen_error(const ListenRequest& request, int error);

// Binds a unix socket to `path`, with the permissions `mode` unless that is 0. It replaces the
// socket file of a process that has crashed, but no other file. The error is only the reason.
Result<> bind_unix_socket(int socket, const std::string& path, uint32_t mode);

// From now on, closing the descriptor `socket` leaves the socket open until close_kept_sockets().
// A script may start the next server as soon as SHUTDOWN returns or the port is free. Any thread
// may call these three functions.
void keep_open_until_exit(int socket);
// If true, the descriptor's owner must not announce the end of the connection in any other way.
bool is_kept_open(int socket);
// Closes the sockets in the order in which they were kept.
void close_kept_sockets();

// Makes a write to a connection that the other side closed return an error. Without this, a signal
// would kill the process.
void ignore_sigpipe();

}  // namespace raftkv::server
