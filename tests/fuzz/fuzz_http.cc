// Gives arbitrary bytes to the HTTP request parser, and each request to the code that reads it
// before a password is checked. The result must not depend on how the stream is cut, and a request
// can't make the parser keep more than the limit of a head.
//
// Input: one byte for the size of the pieces, then the stream.
#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "server/http/access.h"
#include "server/http/http_request_parser.h"
#include "tests/fuzz/seeds.h"

namespace {

using raftkv::fuzz::require;
using raftkv::server::HttpRequest;
using raftkv::server::HttpRequestParser;
using Status = HttpRequestParser::Status;

struct Outcome {
  std::vector<HttpRequest> requests;
  int error = 0;
};

bool same(const HttpRequest& one, const HttpRequest& other) {
  const auto fields = [](const HttpRequest& r) {
    return std::tie(r.head, r.path, r.query, r.host, r.authorization, r.keep_alive);
  };
  return fields(one) == fields(other);
}

// Like a connection, it stops after a request that does not keep the connection alive.
Outcome parse_in_pieces(std::string_view stream, size_t piece_size) {
  HttpRequestParser parser;
  Outcome outcome;
  while (!stream.empty()) {
    // An exact copy, so that the sanitizer notices each byte that is read after its end.
    const std::vector<char> piece(stream.begin(),
                                  stream.begin() + std::min(piece_size, stream.size()));
    stream.remove_prefix(piece.size());
    for (std::string_view input(piece.data(), piece.size()); !input.empty();) {
      const Status status = parser.parse(input);
      if (status == Status::kError) {
        outcome.error = parser.error();
        require(outcome.error >= 400 && outcome.error < 500, "an error is the client's");
        require(parser.parse(input) == Status::kError, "an error is the end");
        return outcome;
      }
      if (status == Status::kNeedMore) {
        require(input.empty(), "the parser asks for more only when it has read everything");
        continue;
      }
      outcome.requests.push_back(parser.request());
      if (!parser.request().keep_alive) return outcome;
    }
  }
  return outcome;
}

void check_request(const HttpRequest& request) {
  const std::string kept = request.path + request.query + request.host + request.authorization;
  require(kept.size() <= HttpRequestParser::kHeadBytesMax, "a request has a limited size");
  require(!request.path.empty(), "a request has a path");
  require(request.has_parameter("since") || request.parameter("since").empty(),
          "only a parameter that is there has a value");
  if (const auto given = raftkv::server::basic_credentials(request.authorization)) {
    require(given->password.size() < request.authorization.size(),
            "a password comes from the header");
  }
  const std::string_view name = raftkv::server::host_name(request.host);
  require(request.host.contains(name), "a name comes from the header");
  if (raftkv::server::is_safe_from_dns_rebinding(name) && name.contains('.')) {
    require(name.contains(':') || name.find_first_not_of("0123456789.") == std::string_view::npos,
            "a name with a dot is safe only if it is an IP address");
  }
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {
          "\x05GET /metrics HTTP/1.1\r\nHost: 10.0.0.1:8001\r\n\r\nHEAD /livez HTTP/1.0\r\n\r\n",
          "\x03GET /api/status?since=12&no_prompt HTTP/1.1\r\nHost: [::1]:8001\r\n"
          "Authorization: Basic ZGVmYXVsdDpzZWNyZXQ=\r\nConnection: close\r\n\r\n",
          "\x02GET http://user@kv1.example:8001/readyz?verbose HTTP/1.1\r\nHost: kv1\r\n\r\n",
          "\x02GET / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\nHost:\r\n a\r\n\r\n",
          "\x01GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
          "\x01POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nab",
          "\x7fGET / HTTP/1.1\r\nCookie: " + std::string(HttpRequestParser::kHeadBytesMax, 'c'),
      });
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string stream(data + 1, data + size);
  const Outcome whole = parse_in_pieces(stream, stream.size());
  const Outcome cut = parse_in_pieces(stream, 1 + data[0]);
  require(std::ranges::equal(cut.requests, whole.requests, same) && cut.error == whole.error,
          "what the parser says does not depend on where the stream is cut");
  std::ranges::for_each(whole.requests, check_request);
  return 0;
}
