// Parses HTTP/1 requests from a byte stream, one after the other. Accepts GET and HEAD only,
// without a body.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv::server {

struct HttpRequest {
  bool head = false;    // the method is HEAD: the reply is that of GET without its body
  std::string path{};   // "/metrics"
  std::string query{};  // "since=12", without the question mark
  std::string host{};   // as the client names this server, with the port
  std::string authorization{};
  bool keep_alive = false;
  // Set by the connection.
  std::string address{};  // of the client
  bool from_loopback = false;
  std::string_view tls_refusal{};  // why the client port would not take this connection

  // The value of `name` in the query, empty if it is not there.
  std::string_view parameter(std::string_view name) const;
  bool has_parameter(std::string_view name) const;
};

class HttpRequestParser {
 public:
  static constexpr size_t kHeadBytesMax = size_t{8} << 10;

  enum class Status : uint8_t { kNeedMore, kRequest, kError };

  // Removes the bytes that it has parsed from the front of `input`. It stops at the end of a
  // request.
  Status parse(std::string_view& input);
  // After kRequest, until the next parse().
  HttpRequest& request() { return request_; }
  // After kError: the status code for the response. The parser can't read any more requests.
  int error() const { return error_; }

 private:
  bool end_line();
  bool parse_head();
  void read_target(std::string_view target);

  HttpRequest request_;
  std::string head_;  // the complete lines so far, each with CRLF
  std::string line_;
  size_t head_bytes_ = 0;  // as received
  int error_ = 0;
};

}  // namespace raftkv::server
