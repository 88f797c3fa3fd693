#include "resp/reply_buffer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <random>
#include <string>
#include <utility>

namespace raftkv::resp {
namespace {

using Value = std::shared_ptr<const std::string>;

Value value_of(std::string text) {
  return std::make_shared<const std::string>(std::move(text));
}

// Takes the content as a socket does that accepts `step` bytes at a time.
std::string taken(ReplyBuffer& buffer, size_t step, size_t pieces_max) {
  std::string all;
  while (!buffer.empty()) {
    std::string next;
    size_t pieces = 0;
    buffer.for_each_piece([&](std::string_view piece) {
      EXPECT_FALSE(piece.empty());
      next += piece;
      return ++pieces < pieces_max;
    });
    EXPECT_GT(pieces, 0U);
    next.resize(std::min(next.size(), step));
    buffer.drop_front(next.size());
    all += next;
  }
  return all;
}

TEST(ReplyBuffer, GivesTextAndHeldStringsInTheirOrder) {
  const Value a = value_of("aaaa");
  const Value b = value_of("bbbb");
  for (const size_t step : {1, 2, 3, 5, 100}) {
    for (const size_t pieces : {1, 2, 3, 10}) {
      ReplyBuffer buffer;
      buffer.text() += "one";
      buffer.append_shared(a, *a);
      buffer.append_shared(b, std::string_view(*b).substr(1, 2));
      buffer.text() += "two";
      buffer.append_shared(a, *a);
      EXPECT_EQ(buffer.size(), 16U);
      EXPECT_EQ(buffer.str(), "oneaaaabbtwoaaaa");
      EXPECT_EQ(taken(buffer, step, pieces), "oneaaaabbtwoaaaa");
      EXPECT_EQ(buffer.size(), 0U);
    }
  }
}

TEST(ReplyBuffer, ReleasesWhatItHeldAsSoonAsThatIsTaken) {
  const Value value = value_of("value");
  ReplyBuffer buffer;
  buffer.text() += "x";
  buffer.append_shared(value, *value);
  buffer.append_shared(value, *value);
  buffer.text() += "y";
  buffer.drop_front(5);
  EXPECT_EQ(value.use_count(), 3);
  buffer.drop_front(1);
  EXPECT_EQ(value.use_count(), 2);
  buffer.clear();
  EXPECT_EQ(value.use_count(), 1);
}

TEST(ReplyBuffer, TruncatingUndoesWhatWasAppended) {
  const Value value = value_of("value");
  ReplyBuffer buffer;
  buffer.text() += "kept";
  buffer.append_shared(value, *value);
  const ReplyBuffer::Position end = buffer.end();
  buffer.text() += "dropped";
  buffer.append_shared(value, *value);
  buffer.truncate_to(end);
  EXPECT_EQ(buffer.str(), "keptvalue");
  EXPECT_EQ(buffer.size(), 9U);
  EXPECT_EQ(value.use_count(), 2);
}

TEST(ReplyBuffer, MovesAnyPartToTheEndOfAnother) {
  std::mt19937 random(1);
  for (int round = 0; round < 200; ++round) {
    ReplyBuffer from;
    for (int i = 0; i < 6; ++i) {
      const Value value = value_of(std::string(1 + random() % 4, static_cast<char>('a' + i)));
      if (random() % 2 == 0) {
        from.text() += *value;
      } else {
        from.append_shared(value, *value);
      }
    }
    const std::string all = from.str();
    const size_t skipped = random() % all.size();
    const size_t moved = random() % (all.size() - skipped);
    ReplyBuffer to;
    to.text() = "before";
    from.drop_front(skipped);
    from.move_front(moved, to);
    EXPECT_EQ(to.str(), "before" + all.substr(skipped, moved));
    to.append(from);
    EXPECT_EQ(to.str(), "before" + all.substr(skipped));
    EXPECT_EQ(to.size(), to.str().size());
    EXPECT_TRUE(from.empty());
  }
}

TEST(ReplyBuffer, KeepsLittleMemoryForTheNextReplies) {
  ReplyBuffer buffer;
  buffer.text().assign(1000, 'x');
  buffer.clear();
  EXPECT_GE(buffer.text().capacity(), 1000U);
  buffer.text().assign(1'000'000, 'x');
  buffer.clear();
  EXPECT_LT(buffer.text().capacity(), 100'000U);
}

}  // namespace
}  // namespace raftkv::resp
