#include "base/wire.h"

#include <gtest/gtest.h>

#include <string>

namespace raftkv {
namespace {

TEST(Wire, WritesIntegersInTheOrderThatTheNameSays) {
  std::string out;
  put_fixed(out, uint16_t{0x0102});
  put_little_endian(out, 0xff030405, 3);
  put_big_endian(out, 0xff060708, 3);
  EXPECT_EQ(out, "\x02\x01\x05\x04\x03\x06\x07\x08");
  store_fixed(out.data() + 1, uint32_t{0x11121314});
  EXPECT_EQ(out, "\x02\x14\x13\x12\x11\x06\x07\x08");
}

TEST(Wire, ReadsIntegersInTheOrderThatTheNameSays) {
  EXPECT_EQ(load_fixed<uint32_t>("\x01\x02\x03\xf4"), 0xf4030201U);
  EXPECT_EQ(load_little_endian("\x01\x02\xf3"), 0xf30201U);
  EXPECT_EQ(load_little_endian({}), 0U);
  EXPECT_EQ(load_big_endian("\xf1\x02\x03"), 0xf10203U);
  EXPECT_EQ(load_signed("\xfe\xff\xff"), -2);
  EXPECT_EQ(load_signed("\xfe\x7f"), 0x7ffe);
}

TEST(Wire, AReaderFailsAtAnIntegerThatIsTruncated) {
  WireReader in("\x01\x02\x03\x04\x05\x06\x07\x08\x09");
  EXPECT_EQ(in.fixed64("the first"), 0x0807060504030201U);
  EXPECT_EQ(in.fixed64("the second"), 0U);
  EXPECT_EQ(in.error(), "unexpected end of data while reading the second");
}

}  // namespace
}  // namespace raftkv
