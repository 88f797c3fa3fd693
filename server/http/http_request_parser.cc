#include "server/http/http_request_parser.h"

#include <algorithm>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <cctype>
#include <utility>

namespace raftkv::server {

namespace http = boost::beast::http;

bool HttpRequest::has_parameter(std::string_view name) const {
  std::string_view rest = query;
  while (!rest.empty()) {
    const std::string_view one = rest.substr(0, rest.find('&'));
    if (one.substr(0, one.find('=')) == name) return true;
    rest.remove_prefix(std::min(rest.size(), one.size() + 1));
  }
  return false;
}

std::string_view HttpRequest::parameter(std::string_view name) const {
  std::string_view rest = query;
  while (!rest.empty()) {
    const std::string_view one = rest.substr(0, rest.find('&'));
    const size_t equals = one.find('=');
    if (equals != std::string_view::npos && one.substr(0, equals) == name) {
      return one.substr(equals + 1);
    }
    rest.remove_prefix(std::min(rest.size(), one.size() + 1));
  }
  return {};
}

// The target is "/metrics" or, from clients that use this node as a proxy,
// "http://10.0.0.1:8001/metrics". In the second form the host in the target replaces the Host
// header (RFC 9112, 3.2.2).
void HttpRequestParser::read_target(std::string_view target) {
  constexpr std::string_view kBeforeHost = "://";
  const size_t scheme_end = target.starts_with('/') ? std::string::npos : target.find(kBeforeHost);
  if (scheme_end != std::string::npos) {
    target.remove_prefix(scheme_end + kBeforeHost.size());
    const std::string_view authority = target.substr(0, target.find_first_of("/?"));
    target.remove_prefix(authority.size());
    // The host follows "user@". Without a user, npos + 1 is 0.
    request_.host = authority.substr(authority.find('@') + 1);
  }
  const size_t question = target.find('?');
  request_.path = target.substr(0, question);
  if (request_.path.empty()) request_.path = "/";
  if (question != std::string::npos) request_.query = target.substr(question + 1);
}

// Parses the lines so far. True if they are a complete and acceptable request.
bool HttpRequestParser::parse_head() {
  http::request_parser<http::empty_body> parser;
  parser.header_limit(2 * kHeadBytesMax);  // each bare LF has become CRLF
  boost::beast::error_code error;
  parser.put(boost::asio::buffer(head_), error);
  if (error == http::error::need_more) return false;
  const auto& message = parser.get();
  // RFC 9112, 3.2 and 6.3. Older releases of Beast accept a body of unknown length.
  const bool ambiguous = message.count(http::field::host) > 1 ||
                         (message.count(http::field::transfer_encoding) != 0 && !parser.chunked());
  if ((error && error != http::error::body_limit) || ambiguous) {
    error_ = 400;
  } else if (message.method() != http::verb::get && message.method() != http::verb::head) {
    error_ = 405;
  } else if (!parser.is_done()) {
    error_ = 413;
  }
  if (error_ != 0) return false;
  request_ = {.head = message.method() == http::verb::head,
              .host = std::string(message[http::field::host]),
              .authorization = std::string(message[http::field::authorization]),
              .keep_alive = parser.keep_alive()};
  read_target(std::string(message.target()));
  head_.clear();
  head_bytes_ = 0;
  return true;
}

// Accepts a bare LF as the end of a line, and empty lines before a request (RFC 9112, 2.2). True at
// the end of a request.
bool HttpRequestParser::end_line() {
  std::string line = std::exchange(line_, {});
  line.resize(line.size() - (line.ends_with("\r\n") ? 2 : 1));
  const bool first = head_.empty();
  if (first && line.empty()) return false;
  head_ += line + "\r\n";
  // The first line is checked immediately, so that a client of another protocol gets an error.
  return (first || line.empty()) && parse_head();
}

HttpRequestParser::Status HttpRequestParser::parse(std::string_view& input) {
  while (error_ == 0 && !input.empty()) {
    const char c = input.front();
    input.remove_prefix(1);
    line_ += c;
    if (++head_bytes_ > kHeadBytesMax) {
      error_ = 431;
    } else if (c == '\n') {
      if (end_line()) return Status::kRequest;
    } else if (head_.empty() && c != '\r' && std::iscntrl(static_cast<unsigned char>(c)) != 0) {
      error_ = 400;  // a binary protocol, such as TLS, may never send a line end
    }
  }
  return error_ == 0 ? Status::kNeedMore : Status::kError;
}

}  // namespace raftkv::server
