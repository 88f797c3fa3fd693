#include "resp/translate_reply.h"

#include <gtest/gtest.h>

#include <functional>

namespace raftkv::resp {
namespace {

using Write = std::function<void(ReplyWriter&)>;

std::string reply_bytes(Protocol protocol, const Write& write) {
  ReplyBuffer out;
  ReplyWriter writer(out, protocol);
  write(writer);
  return out.str();
}

std::string translated(std::string_view reply, Protocol from, Protocol to) {
  ReplyBuffer source;
  source.text() = reply;
  ReplyBuffer out;
  out.text() = "before";
  ReplyWriter writer(out, to);
  translate_reply(source, from, writer);
  EXPECT_TRUE(source.empty());
  return out.str().substr(6);
}

// All types of replies except the null array, which RESP3 can't distinguish from other nulls.
const std::vector<Write> kEveryType = {
    [](ReplyWriter& w) { w.ok(); },
    [](ReplyWriter& w) { w.error("ERR $5 is %2"); },
    [](ReplyWriter& w) { w.integer(-17); },
    [](ReplyWriter& w) { w.bulk("*1\r\n_\r\n"); },
    [](ReplyWriter& w) { w.bulk(""); },
    [](ReplyWriter& w) { w.null(); },
    [](ReplyWriter& w) {
      w.array(2);
      w.null();
      w.array(0);
    },
    [](ReplyWriter& w) {
      w.map(2);
      w.bulk("a");
      w.double_value(1.5);
      w.bulk("b");
      w.set(1);
      w.boolean(true);
    },
    [](ReplyWriter& w) { w.boolean(false); },
    [](ReplyWriter& w) { w.double_value(-3e300); },
    [](ReplyWriter& w) { w.big_number("123456789012345678901234567890"); },
    [](ReplyWriter& w) { w.verbatim("txt", "a\r\nb"); },
    [](ReplyWriter& w) {
      w.push(1);
      w.integer(0);
    },
};

TEST(TranslateReply, MakesOfResp3ExactlyWhatResp2WouldHaveBeenWritten) {
  for (size_t i = 0; i < kEveryType.size(); ++i) {
    EXPECT_EQ(translated(reply_bytes(Protocol::kResp3, kEveryType[i]), Protocol::kResp3,
                         Protocol::kResp2),
              reply_bytes(Protocol::kResp2, kEveryType[i]))
        << i;
  }
}

TEST(TranslateReply, ChangesOnlyTheNullsOfResp2) {
  EXPECT_EQ(
      translated("*4\r\n$-1\r\n*-1\r\n$2\r\nxy\r\n:1\r\n", Protocol::kResp2, Protocol::kResp3),
      "*4\r\n_\r\n_\r\n$2\r\nxy\r\n:1\r\n");
}

TEST(TranslateReply, CopiesWhatIsOfTheSameProtocol) {
  for (const Protocol protocol : {Protocol::kResp2, Protocol::kResp3}) {
    for (const Write& write : kEveryType) {
      const std::string reply = reply_bytes(protocol, write);
      EXPECT_EQ(translated(reply, protocol, protocol), reply);
    }
  }
}

TEST(TranslateReply, KeepsSharedStringsShared) {
  const auto value = std::make_shared<const std::string>("*1\r\n:0\r\n");
  for (const Protocol to : {Protocol::kResp2, Protocol::kResp3}) {
    ReplyBuffer reply;
    ReplyWriter source(reply, Protocol::kResp3);
    source.array(3);
    source.bulk(value, *value);
    source.null();
    source.bulk(value, *value);
    ReplyBuffer out;
    ReplyWriter writer(out, to);
    translate_reply(reply, Protocol::kResp3, writer);
    EXPECT_EQ(value.use_count(), 3);
    const std::string null = to == Protocol::kResp3 ? "_\r\n" : "$-1\r\n";
    const std::string bulk = "$8\r\n" + *value + "\r\n";
    EXPECT_EQ(out.str(), "*3\r\n" + bulk + null + bulk);
  }
}

TEST(TranslateReplyDeathTest, AbortsOnBytesThatAreNoReply) {
  for (const char* bytes : {"$5\r\nab\r\n", "?1\r\n", "+OK", "*x\r\n", "=3\r\ntxt\r\n"}) {
    EXPECT_DEATH(translated(bytes, Protocol::kResp3, Protocol::kResp2), "translate_reply") << bytes;
  }
}

}  // namespace
}  // namespace raftkv::resp
