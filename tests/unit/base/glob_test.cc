// Patterns of KEYS, SCAN and COMMAND LIST.

#include "base/pattern/glob.h"

#include <fnmatch.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <random>

#include "tests/support/cpu_time.h"

namespace raftkv {
namespace {

bool glob_match(std::string_view pattern, std::string_view text, Case letters = Case::kSensitive) {
  return Glob::compile(pattern, letters).value().matches(text);
}

TEST(Glob, TakesOtherBytesLiterally) {
  EXPECT_TRUE(glob_match("abc", "abc"));
  EXPECT_FALSE(glob_match("abc", "ab"));
  EXPECT_FALSE(glob_match("ab", "abc"));
  EXPECT_FALSE(glob_match("abc", "aBc"));
  EXPECT_TRUE(glob_match(std::string_view("a\0b", 3), std::string_view("a\0b", 3)));
}

TEST(Glob, QuestionMarkIsOneByte) {
  EXPECT_TRUE(glob_match("h?llo", "hello"));
  EXPECT_FALSE(glob_match("h?llo", "hllo"));
  EXPECT_FALSE(glob_match("?", ""));
}

TEST(Glob, StarIsAnyText) {
  EXPECT_TRUE(glob_match("*", "anything"));
  EXPECT_TRUE(glob_match("h*o", "ho"));
  EXPECT_TRUE(glob_match("h*o", "hello, o"));
  EXPECT_FALSE(glob_match("h*o", "hell"));
  EXPECT_TRUE(glob_match("*a*b*", "xxaxxbxx"));
  EXPECT_FALSE(glob_match("*a*b*", "xxbxxaxx"));
  EXPECT_TRUE(glob_match("a***b", "ab"));
  EXPECT_TRUE(glob_match("*ab", "aab"));
  EXPECT_TRUE(glob_match("a*", "a"));
}

TEST(Glob, EmptyTextIsMatchedByTheEmptyPatternOnly) {
  EXPECT_TRUE(glob_match("", ""));
  EXPECT_FALSE(glob_match("*", ""));
  EXPECT_FALSE(glob_match("", "a"));
}

TEST(Glob, ClassIsOneOfItsBytes) {
  EXPECT_TRUE(glob_match("h[ae]llo", "hallo"));
  EXPECT_FALSE(glob_match("h[ae]llo", "hillo"));
  EXPECT_TRUE(glob_match("h[a-c]llo", "hbllo"));
  EXPECT_FALSE(glob_match("h[a-c]llo", "hdllo"));
  EXPECT_TRUE(glob_match("[c-a]", "b")) << "a range may be given backwards";
  EXPECT_TRUE(glob_match("[a-cx-z]", "y"));
  EXPECT_FALSE(glob_match("[]", "a"));
}

TEST(Glob, ClassMayBeNegated) {
  EXPECT_TRUE(glob_match("h[^e]llo", "hallo"));
  EXPECT_FALSE(glob_match("h[^e]llo", "hello"));
  EXPECT_TRUE(glob_match("[^a-z]", "A"));
  EXPECT_TRUE(glob_match("[a^]", "^"));
}

TEST(Glob, BackslashMakesTheNextByteLiteral) {
  EXPECT_TRUE(glob_match("\\*", "*"));
  EXPECT_FALSE(glob_match("\\*", "a"));
  EXPECT_TRUE(glob_match("[\\]]", "]"));
  EXPECT_TRUE(glob_match("[a\\-c]", "-"));
  EXPECT_FALSE(glob_match("[a\\-c]", "b"));
  EXPECT_TRUE(glob_match("a\\", "a\\")) << "at the end it stands for itself";
}

TEST(Glob, ClassThatIsNotClosedEndsWithThePattern) {
  EXPECT_TRUE(glob_match("[ab", "b"));
  EXPECT_FALSE(glob_match("[ab", "c"));
  EXPECT_FALSE(glob_match("[", "a"));
  EXPECT_TRUE(glob_match("[^", "a"));
  EXPECT_TRUE(glob_match("[a-", "-"));
}

TEST(Glob, MayIgnoreTheCaseOfLetters) {
  EXPECT_TRUE(glob_match("GeT*", "getrange", Case::kIgnored));
  EXPECT_TRUE(glob_match("[A-C]", "b", Case::kIgnored));
  EXPECT_TRUE(glob_match("\\A", "a", Case::kIgnored));
  EXPECT_FALSE(glob_match("[^B]", "b", Case::kIgnored));
}

TEST(Glob, AgreesWithFnmatch) {
  constexpr const char* kElements[] = {"a", "b",    "c",    "*",     "*",
                                       "?", "[ab]", "[^a]", "[b-c]", "\\a"};
  std::mt19937 random(1);
  for (int round = 0; round < 20'000; ++round) {
    std::string pattern;
    std::string text;
    for (auto left = random() % 8; left != 0; --left) {
      pattern += kElements[random() % std::size(kElements)];
    }
    for (auto left = 1 + random() % 9; left != 0; --left) text += "aabc"[random() % 4];
    ASSERT_EQ(glob_match(pattern, text), fnmatch(pattern.c_str(), text.c_str(), 0) == 0)
        << pattern << " " << text;
  }
}

TEST(Glob, ARangeHasTheSignedBytesBetweenItsBounds) {
  for (const int low : {-128, -127, -65, -64, -1, 0, 63, 64, 127}) {
    for (int high = low; high <= 127; ++high) {
      const std::string range = {static_cast<char>(low), '-', static_cast<char>(high)};
      const Glob inside = Glob::compile("[" + range + "]").value();
      const Glob outside = Glob::compile("[^" + range + "]").value();
      for (int byte = -128; byte <= 127; ++byte) {
        const std::string text(1, static_cast<char>(byte));
        ASSERT_EQ(inside.matches(text), byte >= low && byte <= high) << low << " " << high;
        ASSERT_NE(outside.matches(text), inside.matches(text)) << low << " " << high;
      }
    }
  }
}

TEST(Glob, AClassMayHaveEveryOtherByte) {
  std::string pattern = "[";
  for (int byte = 0; byte < 256; byte += 2) pattern += {'\\', static_cast<char>(byte)};
  for (int byte = 0; byte < 256; ++byte) {
    EXPECT_EQ(glob_match(pattern + "]x", std::string{static_cast<char>(byte), 'x'}), byte % 2 == 0);
  }
}

std::string longest_pattern_of(std::string_view element) {
  std::string pattern;
  while (pattern.size() + element.size() < Glob::kPatternBytesMax) pattern += element;
  return pattern;
}

TEST(Glob, AWideRangeIsCompiledAboutAsFastAsANarrowOne) {
  const auto time_of = [](std::string_view range) {
    const std::string pattern = "[" + longest_pattern_of(range);
    return test::cpu_ms([&] {
      for (int i = 0; i < 10; ++i) EXPECT_TRUE(Glob::compile(pattern));
    });
  };
  EXPECT_LT(time_of("\x80-\x7f"), 6 * time_of("a-b"));
}

TEST(Glob, ACompiledPatternTakesAFewTimesItsLength) {
  const auto allocated = [] { return mallinfo2().uordblks + mallinfo2().hblkhd; };
  for (const char* element : {"?", "a*", "?*", "[]", "[ac]", "?aaaaaaa"}) {
    const std::string pattern = longest_pattern_of(element);
    const size_t before = allocated();
    const auto glob = Glob::compile(pattern);
    EXPECT_LT(allocated(), before + 6 * pattern.size()) << element;
  }
}

TEST(Glob, ThePatternsOfOneCommandAreLimitedTogether) {
  const std::string longest(Glob::kPatternBytesMax, '?');
  std::vector<std::string_view> patterns(Glob::kCommandBytesMax / longest.size(), longest);
  EXPECT_EQ(Glob::compile_all(patterns).value().size(), patterns.size());
  patterns.push_back("a");
  EXPECT_FALSE(Glob::compile_all(patterns));
}

TEST(Glob, TheTimeDoesNotGrowWithThePatternsLength) {
  const std::string text(1'000'000, 'a');
  const auto time_of = [&](const std::string& pattern) {
    return test::cpu_ms([&] { EXPECT_FALSE(glob_match(pattern, text)); });
  };
  const double short_ms = time_of("*?b*");
  std::string stars;
  for (int i = 0; i < 200; ++i) stars += "a*";
  for (const std::string& pattern :
       {stars + "b*", "*" + std::string(30'000, 'a') + "b", "*" + std::string(30'000, 'a') + "b*",
        "*" + std::string(255, '?') + "b*", "*[" + std::string(30'000, 'b') + "]*"}) {
    EXPECT_LT(time_of(pattern), 10 * short_ms) << pattern.substr(0, 10);
  }
}

TEST(Glob, OnlyPatternsThatCannotBeMatchedCheaplyAreRefused) {
  const std::string longest(Glob::kSearchedSetsMax, '?');
  EXPECT_TRUE(glob_match("*" + longest + "*", longest));
  EXPECT_TRUE(glob_match(longest + "?*?" + longest, longest + "ab" + longest));
  EXPECT_FALSE(Glob::compile("*a" + longest + "*"));
  EXPECT_TRUE(Glob::compile(std::string(Glob::kPatternBytesMax, 'a')));
  EXPECT_FALSE(Glob::compile(std::string(Glob::kPatternBytesMax + 1, 'a')));
}

}  // namespace
}  // namespace raftkv
