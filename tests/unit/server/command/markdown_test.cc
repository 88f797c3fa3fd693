// The generated page docs/reference/commands.md.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "server/command/core/command.h"

namespace raftkv::server {
namespace {

std::vector<std::string> split_lines(const std::string& text) {
  std::vector<std::string> lines;
  for (size_t at = 0; at < text.size();) {
    const size_t end = std::min(text.find('\n', at), text.size());
    lines.push_back(text.substr(at, end - at));
    at = end + 1;
  }
  return lines;
}

// Counts the bars that separate cells, but not escaped ones.
size_t bars_in(const std::string& line) {
  size_t bars = 0;
  for (size_t i = 0; i < line.size(); ++i)
    bars += line[i] == '|' && (i == 0 || line[i - 1] != '\\');
  return bars;
}

auto has_row(const std::string& name) {
  return testing::AnyOf(testing::HasSubstr("| `" + name + "` |"),
                        testing::HasSubstr("| `" + name + " <"),
                        testing::HasSubstr("| `" + name + " ["));
}

TEST(Markdown, HasARowForEveryCommandAndSubcommand) {
  const std::string text = commands_markdown(CommandTable::instance());
  for (const CommandSpec* spec : CommandTable::instance().all()) {
    std::string name = spec->name;
    std::ranges::transform(name, name.begin(), ::toupper);
    EXPECT_THAT(text, has_row(name));
    for (const CommandSpec& subcommand : spec->subcommands) {
      std::string second = subcommand.name;
      std::ranges::transform(second, second.begin(), ::toupper);
      EXPECT_THAT(text, has_row(name + " " + second));
    }
  }
}

TEST(Markdown, HasRowsOfEqualWidthBehindAHeading) {
  const std::vector<std::string> lines = split_lines(commands_markdown(CommandTable::instance()));
  size_t rows = 0;
  for (const std::string& line : lines) {
    if (!line.starts_with("|")) continue;
    EXPECT_EQ(bars_in(line), 8u) << line;
    ++rows;
  }
  EXPECT_GT(rows, CommandTable::instance().all().size());
  EXPECT_EQ(lines.front(), "# Commands");
  EXPECT_EQ(std::ranges::count(lines, "## String"), 1);
  EXPECT_EQ(std::ranges::count(lines, "## Generic"), 1);
}

TEST(Markdown, ListsInternalCommandsOnlyInTheLastChapter) {
  const std::string text = commands_markdown(CommandTable::instance());
  const size_t last = text.rfind("\n## ");
  EXPECT_THAT(text.substr(last), testing::StartsWith("\n## Internal commands\n"));
  EXPECT_GT(text.find("| `RAFT.EVICT` |"), last);
  EXPECT_GT(text.find("| `RAFT.SHARD FENCE` |"), last);
  EXPECT_LT(text.rfind("| `RAFT.MEMBERS ADD <"), last);
}

TEST(Markdown, ShowsTheSyntaxAndReleaseOfRaftCommands) {
  const std::string text = commands_markdown(CommandTable::instance());
  const size_t row = text.find("| `RAFT.MEMBERS REMOVE <id> [FORCE] [DRYRUN]` |");
  ASSERT_NE(row, std::string::npos);
  EXPECT_THAT(text.substr(row, text.find('\n', row) - row), testing::HasSubstr("| RaftKV 1.0 |"));
}

TEST(Markdown, IsTheSameEveryTime) {
  EXPECT_EQ(commands_markdown(CommandTable::instance()),
            commands_markdown(CommandTable::instance()));
}

}  // namespace
}  // namespace raftkv::server
