// Patterns of KEYS, SCAN and COMMAND LIST.

#include "server/command/args/glob.h"

#include <fnmatch.h>

#include <random>

#include "tests/support/cpu_time.h"

namespace raftkv::server {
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
}  // namespace raftkv::server
