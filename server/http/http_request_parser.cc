#include "server/http/http_request_parser.h"

#include <algorithm>
#include <cctype>
#include <utility>

namespace raftkv::server {

namespace {

char lower(char c) {
  return static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
}

}  // namespace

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

const http_parser_settings HttpRequestParser::kParserCallbacks = [] {
  const auto self = [](http_parser* parser) -> HttpRequestParser& {
    return *static_cast<HttpRequestParser*>(parser->data);
  };
  static constexpr auto kSelf = self;
  http_parser_settings settings{};
  settings.on_url = [](http_parser* parser, const char* at, size_t length) {
    kSelf(parser).url_.append(at, length);
    return 0;
  };
  settings.on_header_field = [](http_parser* parser, const char* at, size_t length) {
    return kSelf(parser).add_to_name({at, length});
  };
  settings.on_header_value = [](http_parser* parser, const char* at, size_t length) {
    return kSelf(parser).add_to_value({at, length});
  };
  settings.on_headers_complete = [](http_parser* parser) { return kSelf(parser).end_head(); };
  settings.on_message_complete = [](http_parser* parser) {
    kSelf(parser).complete_ = true;
    http_parser_pause(parser, 1);
    return 0;
  };
  return settings;
}();

HttpRequestParser::HttpRequestParser() {
  http_parser_init(&parser_, HTTP_REQUEST);
  parser_.data = this;
}

int HttpRequestParser::add_to_name(std::string_view part) {
  if (!std::exchange(in_name_, true)) header_.clear();
  for (const char c : part) header_ += lower(c);
  return 0;
}

int HttpRequestParser::add_to_value(std::string_view part) {
  in_name_ = false;
  if (header_ == "host") request_.host += part;
  if (header_ == "authorization") request_.authorization += part;
  return 0;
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

int HttpRequestParser::end_head() {
  if (parser_.method != HTTP_GET && parser_.method != HTTP_HEAD) {
    error_ = 405;
    return -1;
  }
  const bool has_length = (parser_.flags & F_CONTENTLENGTH) != 0 && parser_.content_length != 0;
  if (has_length || (parser_.flags & F_CHUNKED) != 0) {
    error_ = 413;
    return -1;
  }
  read_target(url_);
  request_.head = parser_.method == HTTP_HEAD;
  request_.keep_alive = http_should_keep_alive(&parser_) != 0;
  return 0;
}

HttpRequestParser::Status HttpRequestParser::parse(std::string_view& input) {
  if (error_ != 0) return Status::kError;
  if (std::exchange(complete_, false)) {
    http_parser_pause(&parser_, 0);
    request_ = {};
    url_.clear();
    head_bytes_ = 0;
  }
  const std::string_view part = input.substr(0, kHeadBytesMax + 1 - head_bytes_);
  const size_t taken = http_parser_execute(&parser_, &kParserCallbacks, part.data(), part.size());
  head_bytes_ += taken;
  input.remove_prefix(taken);
  if (complete_) return Status::kRequest;
  if (HTTP_PARSER_ERRNO(&parser_) != HPE_OK) {
    if (error_ == 0) error_ = 400;
  } else if (head_bytes_ > kHeadBytesMax) {
    error_ = 431;
  }
  return error_ == 0 ? Status::kNeedMore : Status::kError;
}

}  // namespace raftkv::server
