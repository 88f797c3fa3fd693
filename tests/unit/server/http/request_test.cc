#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "server/http/access.h"
#include "server/http/http_request_parser.h"
#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using Status = HttpRequestParser::Status;

// Parses the text in parts of this size. Returns the status of the first request.
Status parse_in_parts(HttpRequestParser& parser, std::string_view text, size_t part) {
  while (!text.empty()) {
    std::string_view input = text.substr(0, part);
    const size_t before = input.size();
    const Status status = parser.parse(input);
    text.remove_prefix(before - input.size());
    if (status != Status::kNeedMore) return status;
  }
  return Status::kNeedMore;
}

int refusal_of(std::string_view text) {
  HttpRequestParser parser;
  return parse_in_parts(parser, text, text.size()) == Status::kError ? parser.error() : 0;
}

TEST(HttpRequestParser, ReadsARequestHoweverItIsSplit) {
  constexpr std::string_view kText =
      "GET /api/status?since=12&x HTTP/1.1\r\nHOST: localhost:8001\r\nAccept: */*\r\n"
      "authorization: Basic abcd\r\n\r\n";
  for (size_t part : {size_t{1}, size_t{7}, kText.size()}) {
    HttpRequestParser parser;
    ASSERT_EQ(parse_in_parts(parser, kText, part), Status::kRequest) << part;
    const HttpRequest& request = parser.request();
    EXPECT_EQ(request.path, "/api/status");
    EXPECT_EQ(request.parameter("since"), "12");
    EXPECT_TRUE(request.has_parameter("x"));
    EXPECT_FALSE(request.has_parameter("sinc"));
    EXPECT_EQ(request.host, "localhost:8001");
    EXPECT_EQ(request.authorization, "Basic abcd");
    EXPECT_TRUE(request.keep_alive);
    EXPECT_FALSE(request.head);
  }
}

TEST(HttpRequestParser, ReadsATargetWithItsHost) {
  struct Case {
    std::string_view target;
    std::string host;
    std::string path;
    std::string query;
  };
  for (const Case& wanted :
       {Case{"http://10.0.0.1:8001/livez", "10.0.0.1:8001", "/livez", ""},
        Case{"HTTP://[::1]:8001/a?b=http://c/d", "[::1]:8001", "/a", "b=http://c/d"},
        Case{"http://who@localhost", "localhost", "/", ""},
        Case{"http://localhost?since=1", "localhost", "/", "since=1"},
        Case{"/a?b=http://c/d", "named", "/a", "b=http://c/d"}}) {
    HttpRequestParser parser;
    const std::string text =
        "GET " + std::string(wanted.target) + " HTTP/1.1\r\nHost: named\r\n\r\n";
    ASSERT_EQ(parse_in_parts(parser, text, text.size()), Status::kRequest) << wanted.target;
    EXPECT_EQ(parser.request().host, wanted.host);
    EXPECT_EQ(parser.request().path, wanted.path);
    EXPECT_EQ(parser.request().query, wanted.query);
  }
}

TEST(HttpRequestParser, TakesOneRequestAtATime) {
  std::string_view input = "HEAD /a HTTP/1.1\r\n\r\nGET /b HTTP/1.0\r\n\r\n";
  HttpRequestParser parser;
  ASSERT_EQ(parser.parse(input), Status::kRequest);
  EXPECT_EQ(parser.request().path, "/a");
  EXPECT_TRUE(parser.request().head);
  ASSERT_EQ(parser.parse(input), Status::kRequest);
  EXPECT_EQ(parser.request().path, "/b");
  EXPECT_FALSE(parser.request().keep_alive);
  EXPECT_TRUE(input.empty());
}

TEST(HttpRequestParser, RefusesWhatWouldChangeSomething) {
  EXPECT_EQ(refusal_of("POST / HTTP/1.1\r\nContent-Length: 0\r\n\r\n"), 405);
  EXPECT_EQ(refusal_of("DELETE / HTTP/1.1\r\n\r\n"), 405);
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc"), 413);
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"), 413);
  EXPECT_EQ(refusal_of("*1\r\n$4\r\nPING\r\n"), 400);
}

TEST(HttpRequestParser, AcceptsBareLineFeedsAndLeadingEmptyLines) {
  std::string_view input = "\r\n\nGET /livez HTTP/1.1\nHost: a\n\n";
  HttpRequestParser parser;
  ASSERT_EQ(parser.parse(input), Status::kRequest);
  EXPECT_EQ(parser.request().path, "/livez");
  EXPECT_EQ(parser.request().host, "a");
}

TEST(HttpRequestParser, RefusesAmbiguousRequestsAndOtherProtocols) {
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n"), 400);
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nTransfer-Encoding: gzip\r\n\r\n"), 400);
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"), 413);
  EXPECT_EQ(refusal_of("\x16\x03\x01"), 400);
  EXPECT_EQ(refusal_of("PING\r\n"), 400);
}

TEST(HttpRequestParser, RefusesLongHeads) {
  const std::string long_line(HttpRequestParser::kHeadBytesMax, 'a');
  EXPECT_EQ(refusal_of("GET /" + long_line), 431);
  EXPECT_EQ(refusal_of("GET / HTTP/1.1\r\nCookie: " + long_line), 431);
}

TEST(HttpAccess, TakesUserAndPassword) {
  EXPECT_EQ(basic_credentials("Basic ZGVmYXVsdDpvcGVuIHNlc2FtZQ==")->password, "open sesame");
  EXPECT_EQ(basic_credentials("basic ZGVmYXVsdDphOmI=")->password, "a:b");
  EXPECT_EQ(basic_credentials("Basic ZGVmYXVsdDo=")->password, "");
  EXPECT_EQ(basic_credentials("Basic YWRtaW46YTpi")->user, "admin");
  for (const char* wrong :
       {"", "Basic ", "Basic ZGVm", "Bearer ZGVmYXVsdDphOmI=", "Basic !!!!", "Basic ="}) {
    EXPECT_FALSE(basic_credentials(wrong)) << wrong;
  }
}

struct AccessTest : testing::Test {
  int status(const HttpRequest& request) {
    const auto refusal = http_refusal(host, request);
    return refusal ? refusal->status : 200;
  }
  test::FakeHost host;
};

TEST_F(AccessTest, WithoutAPasswordOnlyThisMachineIsAnswered) {
  EXPECT_EQ(status({.host = "127.0.0.1:8001", .from_loopback = true}), 200);
  EXPECT_EQ(status({.host = "10.0.0.1:8001", .from_loopback = false}), 403);
  host.settings_field.push_back({"protected-mode", "no", true});
  EXPECT_EQ(status({.host = "10.0.0.1:8001", .from_loopback = false}), 200);
}

TEST_F(AccessTest, TheStandbyAcceptsTheRightPasswordAfterAnyNumberOfWrongOnes) {
  host.require_password("open sesame");
  FailedLogins failed;
  const StandbyAccess access{.accounts = host.access().accounts().get(), .failed_logins = &failed};
  const auto is_refused = [&](const std::string& credentials) {
    const std::string header = "Basic " + credentials;
    return http_refusal(host, access, {.authorization = header}).has_value();
  };
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(is_refused("ZGVmYXVsdDpv" + std::to_string(1000 + i)));
  EXPECT_FALSE(is_refused("ZGVmYXVsdDpvcGVuIHNlc2FtZQ=="));
  EXPECT_EQ(failed.count, 100U);
}

// A web page of another site could otherwise read the answers, if the name of its site leads to
// 127.0.0.1 by now.
TEST_F(AccessTest, ANameOfAStrangerIsRefused) {
  for (const char* own : {"localhost", "LocalHost:8001", "127.0.0.1", "[::1]:8001", ""}) {
    EXPECT_EQ(status({.host = own, .from_loopback = true}), 200) << own;
  }
  for (const char* name : {"rebind.example:8001", "localhost.example", "1.2.3.4.example"}) {
    EXPECT_EQ(status({.host = name, .from_loopback = true}), 403) << name;
  }
}

TEST_F(AccessTest, WithAPasswordEverybodyGivesIt) {
  host.require_password("a:b");
  EXPECT_EQ(status({.host = "localhost", .from_loopback = true}), 401);
  EXPECT_EQ(status({.authorization = "Basic ZGVmYXVsdDphOmI="}), 200);
  EXPECT_EQ(status({.authorization = "Basic ZGVmYXVsdDo="}), 401);
  EXPECT_EQ(status({.query = "since=1&no_prompt", .authorization = "Basic ZGVmYXVsdDo="}), 403);
}

}  // namespace
}  // namespace raftkv::server
