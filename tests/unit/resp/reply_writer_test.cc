#include "resp/reply_writer.h"

#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <limits>

namespace raftkv::resp {
namespace {

std::string written(Protocol protocol, const std::function<void(ReplyWriter&)>& write) {
  ReplyBuffer out;
  ReplyWriter writer(out, protocol);
  write(writer);
  return out.str();
}

// Makes the same call for RESP2 and for RESP3.
void expect_written(const std::function<void(ReplyWriter&)>& write, const std::string& resp2,
                    const std::string& resp3) {
  EXPECT_EQ(written(Protocol::kResp2, write), resp2);
  EXPECT_EQ(written(Protocol::kResp3, write), resp3);
}

void expect_same(const std::function<void(ReplyWriter&)>& write, const std::string& both) {
  expect_written(write, both, both);
}

TEST(ReplyWriter, AppendsToWhatTheBufferHolds) {
  ReplyBuffer out;
  out.text() = ":1\r\n";
  ReplyWriter writer(out);
  writer.ok();
  writer.integer(2);
  EXPECT_EQ(out.str(), ":1\r\n+OK\r\n:2\r\n");
}

TEST(ReplyWriter, WritesStatusAndError) {
  expect_same([](auto& w) { w.simple("PONG"); }, "+PONG\r\n");
  expect_same([](auto& w) { w.error("ERR no such key"); }, "-ERR no such key\r\n");
}

TEST(ReplyWriter, ALineNeverBreaks) {
  expect_same([](auto& w) { w.error("ERR unknown command 'a\r\n+OK\r\n'"); },
              "-ERR unknown command 'a  +OK  '\r\n");
  expect_same([](auto& w) { w.simple("a\nb"); }, "+a b\r\n");
  EXPECT_EQ(written(Protocol::kResp3, [](auto& w) { w.big_number("1\n2"); }), "(1 2\r\n");
}

TEST(ReplyWriter, WritesIntegersOverTheWholeRange) {
  for (const int64_t value :
       {int64_t{0}, int64_t{9}, int64_t{10}, int64_t{-1}, int64_t{-10},
        std::numeric_limits<int64_t>::max(), std::numeric_limits<int64_t>::min()}) {
    const std::string digits = std::to_string(value);
    expect_same([value](auto& w) { w.integer(value); }, ":" + digits + "\r\n");
    expect_same([value](auto& w) { w.bulk_integer(value); },
                "$" + std::to_string(digits.size()) + "\r\n" + digits + "\r\n");
  }
}

TEST(ReplyWriter, BulkStringsAreBinarySafe) {
  const std::string bytes("a\0\r\n", 4);
  expect_same([&](auto& w) { w.bulk(bytes); }, "$4\r\n" + bytes + "\r\n");
  expect_same([](auto& w) { w.bulk(""); }, "$0\r\n\r\n");
}

TEST(ReplyWriter, NullHasOneFormInResp3AndTwoInResp2) {
  expect_written([](auto& w) { w.null(); }, "$-1\r\n", "_\r\n");
  expect_written([](auto& w) { w.null_array(); }, "*-1\r\n", "_\r\n");
}

TEST(ReplyWriter, AggregatesAreArraysInResp2) {
  expect_same([](auto& w) { w.array(0); }, "*0\r\n");
  expect_same([](auto& w) { w.array(12345); }, "*12345\r\n");
  expect_written([](auto& w) { w.map(3); }, "*6\r\n", "%3\r\n");
  expect_written([](auto& w) { w.set(2); }, "*2\r\n", "~2\r\n");
  expect_written([](auto& w) { w.push(3); }, "*3\r\n", ">3\r\n");
}

TEST(ReplyWriter, BooleansAreIntegersInResp2) {
  expect_written([](auto& w) { w.boolean(true); }, ":1\r\n", "#t\r\n");
  expect_written([](auto& w) { w.boolean(false); }, ":0\r\n", "#f\r\n");
}

// The expected texts are those of Redis 8.8 and Valkey 9.1.
TEST(ReplyWriter, DoublesArePrintedAsRedisDoes) {
  const auto both = [](double value, const std::string& text) {
    expect_written([value](auto& w) { w.double_value(value); },
                   "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n", "," + text + "\r\n");
  };
  both(0, "0");
  both(-0.0, "-0");
  both(3, "3");
  both(-1.5, "-1.5");
  both(3.1, "3.1");
  both(100.05, "100.05");
  both(-999999999.999999, "-999999999.999999");
  both(0.1 + 0.2, "0.30000000000000004");
  both(1e-7, "1e-7");
  both(1700000000.123, "1700000000.123");
  both(0.1234567891, "0.1234567891");
  both(0.0012345678901234567, "0.0012345678901234567");
  both(0.00012345678901234567, "1.2345678901234567e-4");
  both(12345.6789012, "1.23456789012e+4");
  both(0.000001, "0.000001");
  both(-1.5e-6, "-1.5e-6");
  both(200000000, "200000000");
  both(111611290811449344.0, "111611290811449344");
  both(0x1p62, "4611686018427387904");
  both(0x1p62 + 1024, "4611686018427389000");
  both(5e18, "5e+18");
  both(-1.2345678901234567e23, "-123456789012345670000000");
  both(1.2345678901234568e24, "1.2345678901234568e+24");
  both(1e20, "1e+20");
  both(1e16, "10000000000000000");
  both(1e-7, "1e-7");
  both(17179869184, "17179869184");
  both(std::numeric_limits<double>::max(), "1.7976931348623157e+308");
  both(std::numeric_limits<double>::denorm_min(), "5e-324");
  both(std::numeric_limits<double>::infinity(), "inf");
  both(-std::numeric_limits<double>::infinity(), "-inf");
  both(std::numeric_limits<double>::quiet_NaN(), "nan");
  both(-std::numeric_limits<double>::quiet_NaN(), "nan");
}

TEST(ReplyWriter, BigNumbersAreBulkStringsInResp2) {
  expect_written([](auto& w) { w.big_number("-12345678901234567890"); },
                 "$21\r\n-12345678901234567890\r\n", "(-12345678901234567890\r\n");
}

TEST(ReplyWriter, VerbatimTextLosesItsFormatInResp2) {
  expect_written([](auto& w) { w.verbatim("txt", "a\r\nb"); }, "$4\r\na\r\nb\r\n",
                 "=8\r\ntxt:a\r\nb\r\n");
}

TEST(ReplyWriterDeathTest, AVerbatimFormatHasThreeCharacters) {
  EXPECT_DEATH(written(Protocol::kResp3, [](auto& w) { w.verbatim("text", "a"); }),
               "a format has 3 characters");
}

TEST(UnreadReplies, AreCountedButTakeNoMemory) {
  ReplyBuffer all;
  ReplyBuffer unread = ReplyBuffer::unread();
  for (ReplyBuffer* buffer : {&all, &unread}) {
    ReplyWriter reply(*buffer, Protocol::kResp3);
    for (int i = 0; i < 10'000; ++i) {
      reply.array(3);
      reply.bulk(std::string(static_cast<size_t>(i % 300), 'x'));
      reply.double_value(i + 0.5);
      reply.null();
    }
  }
  EXPECT_TRUE(unread.truncated());
  EXPECT_EQ(unread.size(), all.size());
  EXPECT_LT(unread.text().capacity(), 2000u);
  unread.truncate_to({});
  ReplyWriter(unread).error("ERR no");
  EXPECT_EQ(unread.str(), "-ERR no\r\n");
}

}  // namespace
}  // namespace raftkv::resp
