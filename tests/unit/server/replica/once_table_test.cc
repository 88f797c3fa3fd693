// The table of sessions: which commands are executed, and which replies are kept for how long.
#include "server/replica/state/once_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>
#include <set>

namespace raftkv::server {
namespace {

using OnceVerdict = OnceTable::Verdict;

constexpr uint64_t kSecondUs = 1'000'000;

class Once : public testing::Test {
 protected:
  SessionOpenRecord opening{.ttl_s = 10,
                            .protocol = resp::Protocol::kResp2,
                            .replies_max = 3,
                            .reply_bytes_max = 100,
                            .sessions_max = 2};
  OnceTable table;
  uint64_t now = 1'700'000'000 * kSecondUs;

  uint64_t open() { return table.open(opening, now).value(); }
  // Sends a command. Returns true if it was executed, and not answered from the table.
  bool execute(uint64_t id, uint64_t sequence, const std::string& reply = ":1\r\n",
               uint64_t lowest = 0) {
    if (table.arrived(id, sequence, lowest, now).verdict != OnceVerdict::kFresh) return false;
    table.executed(id, sequence, reply);
    return true;
  }
  OnceVerdict ask(uint64_t id, uint64_t sequence) {
    return table.arrived(id, sequence, 0, now).verdict;
  }
};

TEST_F(Once, ACommandIsExecutedOnceAndItsRetryGetsTheFirstReply) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 1, ":7\r\n"));
  EXPECT_FALSE(execute(id, 1, ":8\r\n"));
  const OnceTable::Answer again = table.arrived(id, 1, 0, now);
  EXPECT_EQ(again.verdict, OnceVerdict::kKept);
  EXPECT_EQ(again.reply, ":7\r\n");
}

TEST_F(Once, SessionsDoNotShareNumbers) {
  const uint64_t one = open();
  const uint64_t two = open();
  EXPECT_NE(one, two);
  EXPECT_TRUE(execute(one, 1));
  EXPECT_TRUE(execute(two, 1));
}

TEST_F(Once, NumbersGrowWithTimeAndAreNeverGivenTwice) {
  const uint64_t one = open();
  EXPECT_GE(one, now);
  EXPECT_TRUE(table.close(one, now));
  EXPECT_GT(open(), one);
  now += 100 * kSecondUs;
  EXPECT_GE(open(), now);
}

TEST_F(Once, ACommandThatOvertookAnotherDoesNotMakeItADuplicate) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 5, ":5\r\n"));
  EXPECT_TRUE(execute(id, 2, ":2\r\n"));
  EXPECT_TRUE(execute(id, 4, ":4\r\n"));
  EXPECT_FALSE(execute(id, 2));
  EXPECT_TRUE(execute(id, 1));
  EXPECT_TRUE(execute(id, 3));
  for (uint64_t sequence = 1; sequence <= 5; ++sequence) EXPECT_FALSE(execute(id, sequence));
  EXPECT_EQ(table.list(0, 1, now)[0].executed, 5u);
}

TEST_F(Once, TheLastRepliesAreKeptByNumberAndOfOthersItIsKnownThatTheyWereExecuted) {
  const uint64_t id = open();
  for (uint64_t sequence = 1; sequence <= 5; ++sequence) EXPECT_TRUE(execute(id, sequence));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kReplyGone);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kReplyGone);
  EXPECT_EQ(ask(id, 3), OnceVerdict::kKept);
  EXPECT_EQ(ask(id, 5), OnceVerdict::kKept);
  EXPECT_EQ(ask(id, 6), OnceVerdict::kFresh);
}

TEST_F(Once, TheLastExecutedAreKeptNotTheHighest) {
  const uint64_t id = open();
  for (const uint64_t sequence : {10, 11, 12, 1}) EXPECT_TRUE(execute(id, sequence));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kKept);
  EXPECT_EQ(ask(id, 10), OnceVerdict::kReplyGone);
}

TEST_F(Once, TheLastRepliesAreKeptByBytes) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 1, std::string(60, 'a')));
  EXPECT_TRUE(execute(id, 2, std::string(40, 'b')));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kKept);
  EXPECT_TRUE(execute(id, 3, "c"));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kReplyGone);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kKept);
}

TEST_F(Once, AReplyThatIsLargerThanTheLimitIsNotKeptAndEvictsNoOther) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 1));
  EXPECT_TRUE(execute(id, 2, std::string(101, 'x')));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kKept);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kReplyGone);
}

TEST_F(Once, WhatTheClientNeedsNoMoreIsForgotten) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 1));
  EXPECT_TRUE(execute(id, 3));
  const size_t before = table.bytes();
  EXPECT_TRUE(execute(id, 4, ":4\r\n", 4));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kAcked);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kAcked);
  EXPECT_EQ(ask(id, 3), OnceVerdict::kAcked);
  EXPECT_EQ(table.arrived(id, 3, 0, now).acked, 4u);
  EXPECT_EQ(ask(id, 4), OnceVerdict::kKept);
  EXPECT_LT(table.bytes(), before);
  // An older ACK that arrives late changes nothing.
  EXPECT_EQ(table.arrived(id, 2, 1, now).verdict, OnceVerdict::kAcked);
}

TEST_F(Once, AckWithinAGapLeavesItsUpperPart) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 10));
  EXPECT_TRUE(execute(id, 8, ":8\r\n", 5));
  EXPECT_EQ(ask(id, 4), OnceVerdict::kAcked);
  EXPECT_TRUE(execute(id, 5));
  EXPECT_FALSE(execute(id, 10));
}

TEST_F(Once, GapsAreLimitedAndARefusedCommandIsNotExecuted) {
  const uint64_t id = open();
  uint64_t sequence = 0;
  for (size_t i = 0; i < OnceTable::kGapsMax; ++i) EXPECT_TRUE(execute(id, sequence += 4));
  EXPECT_EQ(ask(id, sequence + 2), OnceVerdict::kTooManyGaps);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kTooManyGaps);  // would split a gap
  EXPECT_TRUE(execute(id, sequence + 1));            // leaves no new gap
  EXPECT_TRUE(execute(id, 1));                       // makes a gap smaller
  EXPECT_TRUE(execute(id, 3));
  EXPECT_EQ(ask(id, sequence + 3), OnceVerdict::kTooManyGaps);
  EXPECT_TRUE(execute(id, 2));  // closes a gap
  EXPECT_TRUE(execute(id, sequence + 3));
  // ACK removes gaps, so there is room again.
  EXPECT_TRUE(execute(id, sequence + 5, ":1\r\n", sequence + 5));
}

TEST_F(Once, ASessionExpiresByTheTimeSinceItsLastUse) {
  const uint64_t id = open();
  now += 10 * kSecondUs - 1;
  EXPECT_TRUE(execute(id, 1));
  now += 10 * kSecondUs - 1;
  EXPECT_EQ(ask(id, 1), OnceVerdict::kKept);
  now += 10 * kSecondUs;
  EXPECT_EQ(ask(id, 1), OnceVerdict::kNoSession);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kNoSession);
  EXPECT_FALSE(table.close(id, now));
  EXPECT_TRUE(table.list(0, 10, now).empty());
  EXPECT_EQ(table.count(), 1u);  // until an entry removes it
  table.expire(now, 100);
  EXPECT_EQ(table.count(), 0u);
  EXPECT_EQ(table.bytes(), 0u);
}

TEST_F(Once, ExpiryIsDoneInSlicesEarliestFirst) {
  opening.sessions_max = 10;
  const uint64_t first = open();
  ++now;
  const uint64_t second = open();
  now += 10 * kSecondUs;
  table.expire(now, 1);
  EXPECT_EQ(table.count(), 1u);
  EXPECT_FALSE(table.close(first, now));
  table.expire(now, 1);
  EXPECT_EQ(table.count(), 0u);
  EXPECT_FALSE(table.close(second, now));
}

TEST_F(Once, SessionsAreLimitedAndAnExpiredOneMakesRoom) {
  open();
  now += kSecondUs;
  const uint64_t second = open();
  EXPECT_EQ(table.open(opening, now), std::nullopt);
  now += 9 * kSecondUs;
  const auto third = table.open(opening, now);
  ASSERT_TRUE(third);
  EXPECT_EQ(table.open(opening, now), std::nullopt);
  EXPECT_TRUE(table.close(second, now));
  EXPECT_TRUE(table.open(opening, now));
}

TEST_F(Once, UnknownSessionsAreNeverMade) {
  EXPECT_EQ(ask(12345, 1), OnceVerdict::kNoSession);
  EXPECT_EQ(table.count(), 0u);
  const uint64_t id = open();
  EXPECT_TRUE(table.close(id, now));
  EXPECT_FALSE(table.close(id, now));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kNoSession);
  EXPECT_EQ(table.bytes(), 0u);
}

TEST_F(Once, LimitsAreThoseOfTheOpening) {
  const uint64_t one = open();
  opening.replies_max = 1;
  const uint64_t two = open();
  for (const uint64_t id : {one, two}) {
    EXPECT_TRUE(execute(id, 1));
    EXPECT_TRUE(execute(id, 2));
  }
  EXPECT_EQ(ask(one, 1), OnceVerdict::kKept);
  EXPECT_EQ(ask(two, 1), OnceVerdict::kReplyGone);
}

TEST_F(Once, ListReportsSessionsFromANumberOn) {
  const uint64_t one = open();
  now += kSecondUs;
  const uint64_t two = open();
  execute(two, 3);
  ASSERT_EQ(table.list(0, 10, now).size(), 2u);
  EXPECT_EQ(table.list(0, 1, now)[0].id, one);
  const OnceTable::SessionInfo info = table.list(one + 1, 10, now)[0];
  EXPECT_EQ(info.id, two);
  EXPECT_EQ(info.executed, 1u);
  EXPECT_EQ(info.next, 4u);
  EXPECT_EQ(info.replies, 1u);
  EXPECT_EQ(info.reply_bytes, 4u);
  EXPECT_EQ(info.used_us, now);
}

// --- the limit of the table's bytes --------------------------------------------------------------

class OnceUnderMemoryLimit : public Once {
 protected:
  OnceUnderMemoryLimit() {
    opening.sessions_max = 1000;
    opening.replies_max = 1000;
    opening.reply_bytes_max = 1 << 20;
    opening.table_bytes_max = 100'000;
  }

  std::string reply_of(size_t bytes) { return std::string(bytes, 'r'); }
  size_t kept(uint64_t id) { return table.list(id, 1, now)[0].replies; }
};

TEST_F(OnceUnderMemoryLimit, TheSessionsThatExpireFirstLoseTheRepliesThatWereExecutedFirst) {
  const uint64_t idle = open();
  const uint64_t busy = open();
  for (uint64_t sequence = 1; sequence <= 40; ++sequence) execute(idle, sequence, reply_of(1000));
  ++now;
  for (uint64_t sequence = 1; sequence <= 60; ++sequence) execute(busy, sequence, reply_of(1000));
  EXPECT_LE(table.bytes(), 100'000u);
  EXPECT_EQ(kept(busy), 60u);
  EXPECT_LT(kept(idle), 40u);
  EXPECT_EQ(ask(idle, 1), OnceVerdict::kReplyGone);
  EXPECT_EQ(ask(idle, 40), OnceVerdict::kKept);
  // When the other session has no replies left, this one loses its own oldest ones.
  for (uint64_t sequence = 61; sequence <= 200; ++sequence) execute(busy, sequence, reply_of(1000));
  EXPECT_LE(table.bytes(), 100'000u);
  EXPECT_EQ(kept(idle), 0u);
  EXPECT_EQ(ask(busy, 61), OnceVerdict::kReplyGone);
  EXPECT_EQ(ask(busy, 200), OnceVerdict::kKept);
}

TEST_F(OnceUnderMemoryLimit, AReplyThatCouldNeverFitPushesNoOtherOut) {
  const uint64_t id = open();
  EXPECT_TRUE(execute(id, 1));
  EXPECT_TRUE(execute(id, 2, reply_of(100'000)));
  EXPECT_EQ(ask(id, 1), OnceVerdict::kKept);
  EXPECT_EQ(ask(id, 2), OnceVerdict::kReplyGone);
}

TEST_F(OnceUnderMemoryLimit, NoSessionIsOpenedWhereNoReplyIsLeftToMakeRoom) {
  uint64_t last = open();
  execute(last, 1, reply_of(50'000));
  size_t opened = 1;
  while (const auto id = table.open(opening, now)) {
    last = *id;
    ++opened;
  }
  EXPECT_GT(opened, 100u);
  EXPECT_LE(table.bytes(), 100'000u);
  EXPECT_EQ(table.open(opening, now), std::nullopt);
  // Sessions that are open still work, but their replies are not kept.
  EXPECT_TRUE(execute(last, 1));
  EXPECT_FALSE(execute(last, 1));
  EXPECT_TRUE(table.close(last, now));
  EXPECT_TRUE(table.open(opening, now));
}

TEST_F(OnceUnderMemoryLimit, NumbersAreLeftOutOnlyAsLongAsThatCanBeRemembered) {
  opening.table_bytes_max = 20'000;
  const uint64_t id = open();
  uint64_t sequence = 0;
  while (execute(id, sequence += 2)) {
  }
  EXPECT_LT(sequence, 2 * OnceTable::kGapsMax);
  EXPECT_EQ(ask(id, sequence), OnceVerdict::kTooManyGaps);
  EXPECT_LE(table.bytes(), 20'000u);
  EXPECT_TRUE(execute(id, 1)) << "which leaves none";
}

TEST_F(OnceUnderMemoryLimit, TheGapsOfOneClientLeaveRoomForOtherSessions) {
  opening.table_bytes_max = 20'000;
  const uint64_t hostile = open();
  for (uint64_t sequence = 2; execute(hostile, sequence);) sequence += 2;
  const auto other = table.open(opening, now);
  ASSERT_TRUE(other);
  EXPECT_TRUE(execute(*other, 2)) << "which leaves a gap";
}

TEST_F(OnceUnderMemoryLimit, ALoweredLimitIsReachedStepByStepAndNewRepliesAreKeptMeanwhile) {
  opening.table_bytes_max = 10 << 20;
  opening.replies_max = 100'000;
  const uint64_t id = open();
  for (uint64_t sequence = 1; sequence <= 10'000; ++sequence) execute(id, sequence);
  const size_t before = table.bytes();
  opening.table_bytes_max = 10'000;
  open();
  EXPECT_GT(table.bytes(), before / 2) << "all replicas would wait for more at once";
  EXPECT_TRUE(execute(id, 10'001));
  EXPECT_EQ(ask(id, 10'001), OnceVerdict::kKept);
  for (int entry = 0; entry < 20; ++entry) table.expire(now, 1);
  EXPECT_LE(table.bytes(), 10'000u);
  EXPECT_EQ(ask(id, 10'001), OnceVerdict::kKept);
}

// --- encoding ----------------------------------------------------------------------------------

TEST_F(Once, SurvivesItsEncoding) {
  opening.protocol = resp::Protocol::kResp3;
  const uint64_t id = open();
  for (const uint64_t sequence : {1, 2, 9, 5}) {
    execute(id, sequence, ":" + std::to_string(sequence) + "\r\n", 2);
  }
  open();
  auto copy = OnceTable::decode(table.encode());
  ASSERT_TRUE(copy.has_value()) << copy.error();
  EXPECT_EQ(copy->encode(), table.encode());
  EXPECT_EQ(copy->digest(), table.digest());
  EXPECT_EQ(copy->bytes(), table.bytes());
  // The copy also behaves in the same way from now on: numbers, replies, what it drops next, and
  // expiry.
  const OnceTable::Answer kept = copy->arrived(id, 5, 0, now);
  EXPECT_EQ(kept.verdict, OnceVerdict::kKept);
  EXPECT_EQ(kept.reply, ":5\r\n");
  EXPECT_EQ(kept.protocol, resp::Protocol::kResp3);
  for (OnceTable* each : {&table, &*copy}) {
    EXPECT_EQ(each->arrived(id, 7, 0, now).verdict, OnceVerdict::kFresh);
    each->executed(id, 7, ":7\r\n");
    each->expire(now + 10 * kSecondUs, 1);
    EXPECT_TRUE(each->open(opening, now));
  }
  EXPECT_EQ(copy->encode(), table.encode());
}

TEST_F(Once, AnEmptyTableSurvivesItsEncodingToo) {
  EXPECT_EQ(OnceTable::decode(table.encode())->encode(), table.encode());
  // Numbers of closed sessions are not used again.
  table.close(open(), now);
  auto copy = OnceTable::decode(table.encode());
  EXPECT_EQ(copy->open(opening, now), table.open(opening, now));
}

// Random commands run, and sessions are opened and closed, between the steps of the cut.
TEST_F(Once, ASnapshotScanIsTheTableOfTheMomentAtWhichItBegan) {
  opening.sessions_max = 200;
  opening.replies_max = 20;
  opening.reply_bytes_max = 1000;
  for (uint32_t seed = 0; seed < 50; ++seed) {
    std::mt19937 random(seed);
    const auto below = [&random](uint64_t bound) { return random() % bound; };
    opening.table_bytes_max = seed % 2 == 0 ? 0 : 30'000;
    table = OnceTable();
    std::vector<uint64_t> ids;
    const auto change = [&] {
      now += below(200'000);
      table.expire(now, below(3));
      if (ids.empty() || below(10) == 0) {
        if (const auto id = table.open(opening, now)) ids.push_back(*id);
        return;
      }
      const uint64_t id = ids[below(ids.size())];
      if (below(50) == 0) table.close(id, now);
      const uint64_t sequence = 1 + below(60);
      const uint64_t lowest = below(10) == 0 ? 1 + below(sequence) : 0;
      if (table.arrived(id, sequence, lowest, now).verdict == OnceVerdict::kFresh) {
        table.executed(id, sequence, std::string(below(60), 'x'));
      }
    };
    for (int i = 0; i < 1000; ++i) change();
    for (int cut = 0; cut < 3; ++cut) {
      const std::string before = table.encode();
      std::string bytes;
      table.begin_scan([&bytes](std::string_view piece) { bytes += piece; });
      do {
        for (uint64_t i = below(30); i > 0; --i) change();
      } while (table.advance_scan(1 + below(20)));
      const auto read = OnceTable::decode(bytes);
      ASSERT_TRUE(read.has_value()) << read.error();
      ASSERT_EQ(read->encode(), before) << seed;
    }
  }
}

TEST_F(Once, ASnapshotScanContinuesInStepsAndMayBeEndedEarly) {
  opening.sessions_max = 100;
  for (int i = 0; i < 100; ++i) execute(open(), 1);
  size_t pieces = 0;
  const auto count = [&pieces](std::string_view) { ++pieces; };
  table.begin_scan(count);
  EXPECT_TRUE(table.advance_scan(10));
  EXPECT_LE(pieces, 11u);
  table.abandon_scan();
  table.close(table.list(0, 100, now).back().id, now);
  EXPECT_LE(pieces, 11u);
  pieces = 0;
  table.begin_scan(count);
  while (table.advance_scan(10)) {
  }
  EXPECT_EQ(pieces, 100u) << "the head, and 99 sessions";
}

TEST_F(Once, RefusesTruncatedAndMalformedBytes) {
  const uint64_t id = open();
  for (const uint64_t sequence : {1, 5, 300}) execute(id, sequence);
  const std::string bytes = table.encode();
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(OnceTable::decode(bytes.substr(0, size)).has_value()) << size;
  }
  EXPECT_FALSE(OnceTable::decode(bytes + '\0').has_value());
  std::string later = bytes;
  later[0] = 3;
  const auto refused = OnceTable::decode(later);
  ASSERT_FALSE(refused.has_value());
  EXPECT_THAT(refused.error().text, testing::HasSubstr("version 3"));
}

TEST_F(Once, NoDamageOfOneByteIsTakenForATableThatCanNotContinue) {
  const uint64_t id = open();
  for (const uint64_t sequence : {1, 5, 300}) execute(id, sequence);
  const std::string bytes = table.encode();
  for (size_t i = 0; i < bytes.size(); ++i) {
    for (const int flip : {1, 0x80, 0xff}) {
      std::string damaged = bytes;
      damaged[i] = static_cast<char>(damaged[i] ^ flip);
      auto read = OnceTable::decode(damaged);
      if (!read) continue;
      EXPECT_EQ(OnceTable::decode(read->encode())->encode(), read->encode());
      for (uint64_t sequence = 1; sequence < 12; ++sequence) {
        if (read->arrived(id, sequence, 0, now).verdict == OnceVerdict::kFresh) {
          read->executed(id, sequence, ":1\r\n");
        }
      }
    }
  }
}

TEST_F(Once, TheDigestDistinguishesTables) {
  const uint64_t id = open();
  execute(id, 1, ":1\r\n");
  auto other = OnceTable::decode(table.encode());
  EXPECT_EQ(other->digest(), table.digest());
  execute(id, 2, ":2\r\n");
  EXPECT_NE(other->digest(), table.digest());
  other->arrived(id, 2, 0, now);
  other->executed(id, 2, ":3\r\n");
  EXPECT_NE(other->digest(), table.digest());
}

// --- comparison with a model -------------------------------------------------------------------

// The simplest implementation of a session. It remembers everything.
struct Model {
  std::set<uint64_t> executed;
  std::vector<std::pair<uint64_t, std::string>> kept;  // in the order of execution
  uint64_t acked = 1;

  OnceVerdict arrived(uint64_t sequence, uint64_t lowest, std::string* reply) {
    acked = std::max(acked, lowest);
    std::erase_if(kept, [this](const auto& one) { return one.first < acked; });
    if (sequence < acked) return OnceVerdict::kAcked;
    if (!executed.contains(sequence)) return OnceVerdict::kFresh;
    for (const auto& [number, text] : kept) {
      if (number != sequence) continue;
      *reply = text;
      return OnceVerdict::kKept;
    }
    return OnceVerdict::kReplyGone;
  }
  void done(uint64_t sequence, const std::string& reply, const SessionOpenRecord& limits) {
    executed.insert(sequence);
    if (reply.size() > limits.reply_bytes_max) return;
    kept.emplace_back(sequence, reply);
    const auto bytes = [this] {
      size_t sum = 0;
      for (const auto& one : kept) sum += one.second.size();
      return sum;
    };
    while (kept.size() > limits.replies_max || bytes() > limits.reply_bytes_max) {
      kept.erase(kept.begin());
    }
  }
};

TEST_F(Once, DoesAsASimpleModelDoes) {
  opening.replies_max = 6;
  for (uint32_t seed = 0; seed < 20; ++seed) {
    std::mt19937 random(seed);
    const auto below = [&random](uint64_t bound) { return random() % bound; };
    table = OnceTable();
    const uint64_t id = open();
    Model model;
    uint64_t front = 1;
    for (int step = 0; step < 3000; ++step) {
      front += below(3);
      const uint64_t back = std::min<uint64_t>(front - 1, below(30));
      const uint64_t sequence = std::max<uint64_t>(front - back, 1);
      const uint64_t lowest = below(20) == 0 ? sequence - std::min(sequence - 1, below(10)) : 0;
      std::string reply;
      const OnceVerdict expected = model.arrived(sequence, lowest, &reply);
      const OnceTable::Answer answer = table.arrived(id, sequence, lowest, now);
      ASSERT_EQ(answer.verdict, expected) << seed << " " << step << " " << sequence;
      ASSERT_EQ(answer.reply, reply);
      if (expected == OnceVerdict::kFresh) {
        const std::string fresh(below(40) == 0 ? 101 : below(50), 'x');
        table.executed(id, sequence, fresh);
        model.done(sequence, fresh, opening);
      }
      if (below(100) == 0) {
        auto copy = OnceTable::decode(table.encode());
        ASSERT_TRUE(copy.has_value()) << copy.error();
        ASSERT_EQ(copy->bytes(), table.bytes());
        table = *std::move(copy);
      }
    }
    ASSERT_EQ(table.list(0, 1, now)[0].executed, model.executed.size());
    table.close(id, now);
    ASSERT_EQ(table.bytes(), 0u);
  }
}

}  // namespace
}  // namespace raftkv::server
