// The reader of arguments, and numbers as Redis reads and writes them.

#include "server/command/args/args.h"

#include <gtest/gtest.h>

#include <limits>

namespace raftkv::server {
namespace {

TEST(ArgReader, TakesAnOptionInAnyCaseIfItsValuesFollow) {
  const std::string_view args[] = {"cmd", "limit", "1", "2", "Desc"};
  ArgReader in(args, 1);
  EXPECT_FALSE(in.option("LIMITS"));
  EXPECT_FALSE(in.option("LIMIT", 4));
  EXPECT_TRUE(in.option("LIMIT", 3));
  EXPECT_EQ(in.integer(), 1);
  EXPECT_EQ(in.number({2, 2}, "ERR not 2"), 2);
  EXPECT_EQ(in.choice<int>({{"ASC", 1}, {"DESC", -1}}), -1);
  in.expect_end();
  EXPECT_EQ(in.result(7), 7);
}

TEST(ArgReader, KeepsTheFirstErrorAndReadsNothingAfterIt) {
  const std::string_view args[] = {"-1", "NX", "5"};
  ArgReader in(args, 0);
  EXPECT_EQ(in.integer({.min = 0}, "ERR first"), 0);
  EXPECT_FALSE(in.more());
  EXPECT_FALSE(in.option("NX"));
  EXPECT_EQ(in.integer("ERR second"), 0);
  in.fail("ERR third");
  EXPECT_EQ(in.result(7).error().text, "ERR first");
}

TEST(ArgReader, TellsAMissingNumberFromAMalformedOneAndOneOutOfRange) {
  const auto error_for = [](std::initializer_list<std::string_view> args) {
    ArgReader in({args.begin(), args.size()}, 0);
    in.integer({1, 9}, "ERR range");
    return in.error();
  };
  EXPECT_EQ(error_for({}), kSyntaxError);
  EXPECT_EQ(error_for({"x"}), kNotAnInteger);
  EXPECT_EQ(error_for({"10"}), "ERR range");
  EXPECT_EQ(error_for({"9"}), "");
}

TEST(Integers, AreReadInCanonicalFormOnly) {
  EXPECT_EQ(parse_integer("0"), 0);
  EXPECT_EQ(parse_integer("-1"), -1);
  EXPECT_EQ(parse_integer("9223372036854775807"), std::numeric_limits<int64_t>::max());
  EXPECT_EQ(parse_integer("-9223372036854775808"), std::numeric_limits<int64_t>::min());
  for (const std::string_view text :
       {"", "-", "+1", "-0", "00", "01", "-01", " 1", "1 ", "1.0", "1e3", "0x1", "a", "--1",
        "9223372036854775808", "-9223372036854775809", "99999999999999999999999999"}) {
    EXPECT_EQ(parse_integer(text), std::nullopt) << text;
  }
  EXPECT_EQ(parse_integer(std::string_view("1\0", 2)), std::nullopt);
}

TEST(Floats, AreReadAsCDoesButAsAWhole) {
  EXPECT_EQ(parse_long_double("0.5"), 0.5L);
  EXPECT_EQ(parse_long_double("+5"), 5.0L);
  EXPECT_EQ(parse_long_double("-.5e1"), -5.0L);
  EXPECT_EQ(parse_long_double("0x10"), 16.0L);
  EXPECT_EQ(parse_long_double("5."), 5.0L);
  EXPECT_EQ(parse_long_double("inf"), std::numeric_limits<long double>::infinity());
  for (const std::string_view text : {"", " 1", "1 ", "a", "1a", "1e", "nan", "1e5000", "-1e5000",
                                      "1e-6000", "\t1", "--1", "0x"}) {
    EXPECT_EQ(parse_long_double(text), std::nullopt) << text;
  }
  EXPECT_EQ(parse_long_double(std::string_view("1\0", 2)), std::nullopt);
  EXPECT_EQ(parse_long_double(std::string(5 * 1024, '0')), std::nullopt);
  EXPECT_EQ(parse_long_double(std::string(5 * 1024 - 1, '0')), 0.0L);
}

TEST(Floats, AreWrittenWithoutExponentAndTrailingZeros) {
  EXPECT_EQ(format_long_double(0), "0");
  EXPECT_EQ(format_long_double(-0.0L), "0");
  EXPECT_EQ(format_long_double(3), "3");
  EXPECT_EQ(format_long_double(10), "10");
  EXPECT_EQ(format_long_double(-1.5L), "-1.5");
  EXPECT_EQ(format_long_double(0.1L + 0.2L), "0.3");
  EXPECT_EQ(format_long_double(1e-17L), "0.00000000000000001");
  EXPECT_EQ(format_long_double(1e-18L), "0");
  EXPECT_EQ(format_long_double(1e20L), "100000000000000000000");
  EXPECT_EQ(format_long_double(std::numeric_limits<long double>::max()).size(), 4933u);
}

TEST(Floats, DoNotDependOnTheLocaleOfTheProcess) {
  // A locale with a decimal comma. If the machine has none, the test shows less.
  const std::string before = setlocale(LC_ALL, nullptr);
  setlocale(LC_ALL, "de_DE.UTF-8");
  EXPECT_EQ(format_long_double(1.5L), "1.5");
  EXPECT_EQ(parse_long_double("1.5"), 1.5L);
  EXPECT_EQ(parse_long_double("1,5"), std::nullopt);
  setlocale(LC_ALL, before.c_str());
}

}  // namespace
}  // namespace raftkv::server
