#include "client/address.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/error_class.h"

namespace raftkv::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

TEST(Address, ReadsHostAndPort) {
  EXPECT_EQ(parse_address("127.0.0.1:7001"), (Address{"127.0.0.1", 7001}));
  EXPECT_EQ(parse_address("node-1.example:65535"), (Address{"node-1.example", 65535}));
}

TEST(Address, ReadsIpV6WithAndWithoutBrackets) {
  EXPECT_EQ(parse_address("[::1]:7001"), (Address{"::1", 7001}));
  EXPECT_EQ(parse_address("::1:7001"), (Address{"::1", 7001}));
  EXPECT_EQ((Address{"::1", 7001}).to_string(), "[::1]:7001");
}

TEST(Address, RefusesInvalidInput) {
  for (const std::string_view text :
       {"", ":", "a", "a:", ":1", "a:0", "a:65536", "a:-1", "a:1x", "a: 1"}) {
    EXPECT_FALSE(parse_address(text)) << text;
  }
  EXPECT_THAT(parse_address("a:0").error().text, HasSubstr("1 to 65535"));
  EXPECT_THAT(parse_address("localhost").error().text, HasSubstr("host:port"));
}

TEST(Address, AUrlIsRefusedAndNotShown) {
  for (const char* url : {"redis://:sesame@a:1", "redis://:sesame@a:1/0", "me:sesame@a:1"}) {
    const auto address = parse_address(url);
    ASSERT_FALSE(address) << url;
    EXPECT_THAT(address.error().text, ::testing::Not(HasSubstr("sesame")));
  }
}

TEST(Address, AListIsSeparatedByCommas) {
  EXPECT_THAT(*parse_addresses("a:1,b:2,"), ElementsAre(Address{"a", 1}, Address{"b", 2}));
  EXPECT_THAT(parse_addresses("").error().text, HasSubstr("no address"));
  EXPECT_THAT(parse_addresses("a:1,b").error().text, HasSubstr("'b'"));
  EXPECT_THAT(parse_addresses("a:1,b:2,a:1").error().text,
              HasSubstr("a:1 is listed more than once"));
}

TEST(Answer, SaysWhatAnErrorMeans) {
  EXPECT_EQ(classify_error("MOVED 1 a:1"), ErrorClass::kMoved);
  EXPECT_EQ(classify_error("CLUSTERDOWN"), ErrorClass::kTransient);
  EXPECT_EQ(classify_error("UNKNOWN x"), ErrorClass::kUnknown);
  EXPECT_EQ(classify_error("ERR x"), ErrorClass::kFinal);
  EXPECT_EQ(classify_error("MOVEDX"), ErrorClass::kFinal);
  EXPECT_EQ(classify_error("UNKNOWNCMD x"), ErrorClass::kFinal);
  EXPECT_EQ(classify_error(""), ErrorClass::kFinal);
}

TEST(Answer, FindsTheAddressOfARedirect) {
  const Address from = {"10.0.0.1", 7001};
  EXPECT_EQ(moved_to("MOVED 16287 10.0.0.2:7002", from), (Address{"10.0.0.2", 7002}));
  EXPECT_EQ(moved_to("MOVED 16287 ::1:7002", from), (Address{"::1", 7002}));
  EXPECT_EQ(moved_to("MOVED 16287 :7002", from), (Address{"10.0.0.1", 7002}));
  EXPECT_EQ(moved_to("MOVED", from), std::nullopt);
  EXPECT_EQ(moved_to("MOVED 1 nowhere", from), std::nullopt);
}

TEST(Urls, GiveTlsUserAndPasswordToAllAddresses) {
  const auto urls = split_urls("a:1,rediss://app:p%2C%40:@x@[::1]:2/,redis://c:3");
  ASSERT_TRUE(urls) << urls.error();
  EXPECT_EQ(urls->addresses, "a:1,[::1]:2,c:3");
  EXPECT_TRUE(urls->tls);
  EXPECT_EQ(urls->user + " " + urls->password, "app p,@:@x");
  for (const char* url : {"redis://:sesame@a:1", "redis://sesame@a:1"}) {
    EXPECT_EQ(split_urls(url)->user + split_urls(url)->password, "sesame");
  }
  for (const char* wrong :
       {"redis://a:sesame%@a:1", "redis://a:sesame%4@a:1", "redis://a:sesame,x@a:1",
        "redis://a:sesame@a:1,redis://b:sesame@b:1"}) {
    const auto refused = split_urls(wrong);
    ASSERT_FALSE(refused) << wrong;
    EXPECT_FALSE(refused.error().text.contains("sesame"));
  }
}

}  // namespace
}  // namespace raftkv::client
