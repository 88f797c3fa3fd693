#include "resp/peek_keys.h"

#include <gtest/gtest.h>

#include <array>
#include <string>
#include <vector>

namespace raftkv::resp {
namespace {

std::vector<std::string_view> peeked(std::string_view input) {
  std::array<std::string_view, 3> keys;
  return {keys.begin(), keys.begin() + peek_keys(input, keys)};
}

using Keys = std::vector<std::string_view>;

const std::string kGetA = "*2\r\n$3\r\nGET\r\n$1\r\na\r\n";
const std::string kSetB = "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$4\r\n*2\r\n\r\n";

TEST(PeekKeys, FindsTheFirstArgumentOfAsManyRequestsAsThereIsRoomFor) {
  EXPECT_EQ(peeked(kGetA + kSetB + kGetA + kSetB), (Keys{"a", "b", "a"}));
  EXPECT_EQ(peeked("*1\r\n$4\r\nPING\r\n" + kSetB), Keys{"b"});
}

TEST(PeekKeys, FindsTheFirstKeyOfAScript) {
  const std::string rest = "\r\n$1\r\nf\r\n$1\r\n1\r\n$1\r\nk\r\n";
  EXPECT_EQ(peeked("*4\r\n$7\r\nevalsha" + rest + "*4\r\n$5\r\nFCALL" + rest + kGetA),
            (Keys{"k", "k", "a"}));
}

TEST(PeekKeys, EndsAtAnythingElse) {
  for (const char* other :
       {"GET x\r\n", "*-1\r\n", "*2\r\n$99999999999999999999\r\n", "*999\r\n"}) {
    EXPECT_EQ(peeked(kGetA + other + kSetB), Keys{"a"}) << other;
  }
}

TEST(PeekKeys, ReturnsNoPartOfAKey) {
  const std::string input = "*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n";
  for (size_t size = 0; size < input.size(); ++size) {
    EXPECT_EQ(peeked(std::string_view(input).substr(0, size)), Keys{}) << size;
  }
}

}  // namespace
}  // namespace raftkv::resp
